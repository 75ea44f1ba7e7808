//! Messages between clients, masters, borglets and replicas.
//!
//! The crate owns the wire format and its checks. It opens no sockets, and knows neither raft nor
//! storage. [`wire`] is generated from the `.proto` files in `proto/wire`: five gRPC services and
//! their messages. The other modules convert these messages into types of [`cell`] and back, with
//! `TryFrom`. A field that is missing, out of range or too large ends in a [`WireError`] that names
//! it, so nothing malformed gets past this crate.
//!
//! The service `Cell`, for clients of a master:
//! - [`mutate`]: requests that change the cell.
//! - [`status`]: questions about the cell, its jobs, tasks, machines and quota.
//! - [`explain`]: why a task is pending, how many more tasks would fit, and why a job was scaled.
//! - [`plan`]: what job files would change, and the last specs of a job.
//! - [`directory`]: services and their tasks.
//! - [`propose`]: the log for a scheduler outside of the master, and its plans.
//! - [`event`]: events of the cell.
//! - [`operate`]: cell files, and the replicas of the master.
//! - [`members`]: who belongs to the cell; also how new members join (`Entrance`).
//! - [`web`]: logins to the web page and to metrics.
//! - [`reply`]: every reply is an answer, a rejection, or the reason why this replica does not
//!   serve.
//!
//! Other services:
//! - [`node`] (`Node`): usage, logs and commands, for users of a borglet.
//! - [`link`] (`Borglet`): wanted states and reports, between a master and borglets.
//! - [`script`] (`Script`): the calls of running batch scripts, which their borglets forward.
//! - [`peer`] (`Replica`): consensus messages between replicas.
//!
//! Shared modules:
//! - [`limits`]: the sizes of messages and their parts.
//! - `field`: how each type of field is written and checked, and macros that convert whole messages.
//! - `parts`: enums, resources and specs that several services use.
//! - `error`: [`WireError`].
//!
//! `proto/wire/cell.proto` has the rules by which messages may change. `tests/wire.hex` has the
//! bytes of an example of every message, field and value. Its lines never change, and
//! `tests/it/stored.rs` fails if a message has other bytes than before, or no line yet.

pub mod directory;
pub mod event;
pub mod explain;
pub mod limits;
pub mod link;
pub mod members;
pub mod mutate;
pub mod node;
pub mod operate;
pub mod peer;
pub mod plan;
pub mod propose;
pub mod reply;
pub mod script;
pub mod status;
pub mod web;

mod error;
mod field;
mod parts;

pub use error::WireError;

/// Generated messages and services.
#[allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::wildcard_enum_match_arm,
    reason = "generated"
)]
pub mod wire {
    tonic::include_proto!("cellmanager.v1");
    /// Descriptors of all messages, as a `FileDescriptorSet`.
    pub const DESCRIPTORS: &[u8] = tonic::include_file_descriptor_set!("descriptors");
}
