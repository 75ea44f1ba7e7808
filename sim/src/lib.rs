//! Deterministic simulation of a whole cell in one thread: replicas of the master, borglets,
//! clients, the network between them and the disks under them. Faults strike under a virtual clock,
//! and a single seed decides everything.
//!
//! In: a seed. Out: whether every invariant held after every step; how often each fault, operation
//! and change of leader occurred; and a trace that is the same byte for byte for the same seed. The
//! code under test is that of the daemons: [`borgmaster_replica::replica::Replica`], the link shard
//! and the borglet's agent. Only network, disk, clock and processes are simulated. This crate never
//! reads a real clock or draws a number outside its seeded streams.
//!
//! A run has two phases. In the first, faults strike. Then everything heals, and the cell has to
//! converge.
//!
//! - `world`: carries out all events in the order of their time. Its modules are `links` (machines
//!   and the network), `asking` (clients), `optimizing`, `trespassing`, `fault`, `restoring`, `end` (healing and
//!   convergence), and `met` (the effects of crashes, and crashes that wait for a rare operation).
//! - `masters`, `machines`, `clients`, `network`: the parts of the cell, each with its own faults.
//! - `behaviour`, `tasks`: what simulated tasks do, and which jobs clients submit.
//! - `probes`: jobs whose right end is known, whatever faults strike.
//! - `members`: how clients change who belongs to the cell.
//! - `faults`: the list of faults.
//! - `restores`: in one seed of four, an administrator takes cell files and restores the cell from
//!   them.
//! - `oracle`: applies the log as the first replica to reach each index does, and checks every
//!   invariant after each entry.
//! - [`invariant`]: the invariants, one file each.
//! - `history`: what clients were told, checked against the log (linearizability).
//! - [`coverage`]: which operations, messages and timers were struck by which faults.
//! - `queue`, `trace`: the events to come, and a record of those that happened.
//!
//! [`Mutations`] are known bugs that can be enabled in builds with debug assertions, to check that
//! the simulation finds them.

pub mod coverage;
pub mod invariant;

mod behaviour;
mod clients;
mod faults;
mod history;
mod machines;
mod masters;
mod members;
mod network;
mod oracle;
mod probes;
mod queue;
mod restores;
mod tasks;
mod trace;
mod world;

pub use faults::Fault;
pub use masters::Mutations;
pub use world::{Failure, Options, Summary, run};

/// The purpose of a stream of random numbers. Each purpose has its own stream, so that one more
/// draw for one of them does not change the others.
#[derive(Clone, Copy, Debug)]
enum Stream {
    Network = 1,
    Disk,
    Faults,
    Clients,
    Restores,
    Trespasses,
    Probes,
}

fn stream(seed: u64, purpose: Stream) -> rand_chacha::ChaCha8Rng {
    use rand::SeedableRng;
    let mut bytes = [0; 32];
    bytes[..8].copy_from_slice(&seed.to_le_bytes());
    bytes[8] = purpose as u8;
    rand_chacha::ChaCha8Rng::from_seed(bytes)
}
