//! The proxy and name server of a machine, by which programs reach the cell's services.
//!
//! In: the directory of services, from the borglet. Out: connections to tasks, and answers by DNS. It is a process of
//! its own, which goes on with the last directory while no borglet runs. It never talks to a master.
//!
//! - `control`: the socket between the borglet and this process.
//! - `addresses`: the fixed address of each service on this machine.
//! - `doors`: the listening sockets. `steering` lets them share port numbers with tasks.
//! - `pool`: chooses a task for each connection. `relay` carries the bytes.
//! - `zone`: the answers for `borg.internal`. `dns` serves them.

mod addresses;
mod control;
mod dns;
mod doors;
mod pool;
mod relay;
mod steering;
#[cfg(test)]
mod testing;
mod zone;

pub use control::{Control, Served, Settings, serve};
pub use steering::Steering;
