//! One replica of the master: the replicated log on raft-rs, with the master's decisions
//! ([`borgmaster_core`]) on top of it.
//!
//! The owner of a replica steps it: the crate has no sockets, no disk, no clock and no randomness
//! of its own, so that the daemon and the simulation run the same code. It decides nothing about
//! the cell.
//!
//! - [`replica`]: log and core together. It answers clients, serves reads by read index, makes
//!   checkpoints, and stops the replica if its state or log is not that of the others.
//! - [`node`]: the log, by raft-rs's Ready loop with asynchronous appends.
//! - [`engine`]: the storage trait, the encoding of its records, an engine in memory with faults,
//!   and the tests that every engine must pass.
//! - [`recovery`]: the log of a single replica that carries a cell on after the others are lost.
//! - `log`: the log in memory, as raft reads it.
//! - `transfer`: snapshots in parts, for replicas that are far behind.
//! - `checkpoint`: the data of a snapshot, made on any thread.
//! - `hashes`: comparison of the replicas' states.
//! - `history`: the newest checkpoint and the log after it, as a cell file.
//! - `wire`: messages between replicas, as bytes.
//! - `types`: entries, snapshots and writes as plain data.
//!
//! Source: Ongaro and Ousterhout, "In search of an understandable consensus algorithm" (ATC '14);
//! Ongaro, "Consensus: bridging theory and practice" (2014).

pub mod engine;
pub mod node;
pub mod recovery;
pub mod replica;

/// Instruction to let a replica join its cell again, for errors that leave no other way.
pub(crate) const JOIN_AGAIN: &str = "under a new number (`borgcfg replicas remove`, `borgmaster --join`, \
                                     `borgcfg replicas add`)";

mod checkpoint;
mod hashes;
mod history;
mod log;
mod transfer;
mod types;
mod versions;
mod wire;

pub use checkpoint::{CheckpointError, CheckpointRequest, Checkpointed};
pub use history::{History, HistoryError};
pub use types::{Entry, EntryKind, HardState, Loaded, Members, Snapshot, Write};
pub use wire::{MESSAGE_BYTE_COUNT_MAX, WireError, check as check_message};
