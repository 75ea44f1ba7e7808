//! Connections between the programs of a cell, and who is at their other end.
//!
//! Tasks share their machine's network, so whoever comes over it may be anybody, even from the same
//! machine. Two things prove who somebody is:
//! - **The kernel**, to programs of the same machine. They connect through sockets in the file system, where
//!   it names the user at the other end. That takes no password and no key, and nothing has to be typed:
//!   each server at an address of this machine has such a socket too, and clients look for it first.
//! - **A key**, over the network. Each program has one, and the cell keeps the public keys of its members.
//!
//! In: addresses `HOST:PORT`, and the members that the cell knows. Out: connections ([`Connector`] for
//! clients, [`Incoming`] for servers), and the [`Caller`] of each request that a [`Door`] lets in.
//!
//! Modules:
//! - `place`: where the sockets are, and why nobody else can put one there.
//! - `account`: the names of this machine's users.
//! - `key`, `tls`: a program's key, and encrypted connections by which both ends prove theirs.
//! - `trust`: the members that this program knows.
//! - `peers`: connections between the nodes of a batch job.
//! - `token`: bearer tokens, by which browsers and Prometheus act for a caller.
//! - `socket`: a connection of any kind.
//! - `listener`: the port of a server, and its socket in the file system.
//! - `incoming`, `connection`: the connections that a server accepts, and what each one proves.
//! - `intake`, `frames`: how much of each caller's input it reads before it turns to others.
//! - `door`: which callers a service answers.
//! - `limit`, `turns`: how many calls of each user it takes in, and when it works on them.
//! - `audit`: the log of who did what.

mod account;
mod audit;
mod connection;
mod door;
mod frames;
mod incoming;
mod intake;
mod key;
mod limit;
mod listener;
mod peers;
mod place;
mod security;
mod socket;
mod tls;
mod token;
mod trust;
mod turns;

pub use account::system_user;
pub use audit::{Attempt, Audit, Deed, Refusals};
pub use connection::Connection;
pub use door::{Door, caller_of};
pub use incoming::Incoming;
pub use key::{Key, hash, secret};
pub use limit::Fair;
pub use listener::Listener;
pub use peers::Peer;
pub use place::shared_socket_folders;
pub use security::Security;
pub use socket::{Connector, Socket};
pub use token::{Bearer, Scope};
pub use trust::{Proof, Server, Trust};
pub use turns::{PLACE_COUNT_MAX, Turn, Turns};

use serde::{Deserialize, Serialize};
use tonic::Status;

/// The program at the other end of a connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Caller {
    /// Nobody knows who it is.
    Unknown,
    /// A program of this user: one with an account on this machine, or a member of the cell.
    User(String),
    /// The borglet of this machine.
    Machine(String),
    /// This replica of the master.
    Replica(u64),
    /// A program of root, or of the user who runs this one too: it may speak for everybody.
    Trusted,
}

impl Caller {
    /// Checks whether the caller may ask for something in the name of `user`. Replicas may, because they
    /// pass requests on. Machines ask for themselves as `machine/NAME`.
    ///
    /// # Errors
    /// If it may not; in words for users.
    pub fn speaks_for(&self, user: &str) -> Result<(), Status> {
        let denied = |who: &str| {
            Err(Status::permission_denied(format!(
                "you are {who}: only administrators may act as {user}, and on the cell's own machine root and whoever runs it"
            )))
        };
        match self {
            Self::Trusted | Self::Replica(_) => Ok(()),
            Self::User(own) if own == user => Ok(()),
            Self::User(own) => denied(own),
            Self::Machine(own) if user.strip_prefix("machine/") == Some(own) => Ok(()),
            Self::Machine(own) => denied(&format!("machine {own}")),
            Self::Unknown => Err(door::unknown()),
        }
    }
}
