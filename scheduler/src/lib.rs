//! The scheduler: decides which task goes to which machine, as Borg or Kubernetes would.
//!
//! [`pass()`] takes a [`Snapshot`] of a cell, the tasks that wait, a [`Policy`] and a seed, and
//! returns a [`Plan`]. [`why`] explains why a task found no place. Borg's and Kubernetes' placement
//! share the snapshot and differ in queue order, in scores, and in how many hosts they look at.
//!
//! The crate is pure. It reads no clock, environment or file, draws no randomness except from the
//! seed, and iterates nothing in hash order. It never changes the cell: a plan is a proposal.
//! Resources are integers; floats occur only inside scores.
//!
//! The state of a cell:
//!
//! - `state`: hosts with their tasks, and the hard rules ([`feasible`]).
//! - `draft`: a snapshot that a search changes by trial.
//!
//! Decisions:
//!
//! - `policy`: the list of policies. Each has a score, weights, a queue order, and a rule for which
//!   hosts are scored.
//! - `pass`: the loop over the queue: choose a host, preempt if necessary, place. Its header
//!   describes the steps.
//! - `session`: a scheduler that stays while its cell changes, and keeps what it computed.
//! - `unlimited`: a session for which there is always room.
//! - [`queue`]: the order of tasks, and the batch queue with its gangs and disciplines.
//! - [`score`]: Borg's scores, one file each, and the weighted terms beside them.
//! - [`peers`]: the placement of other systems and papers, one file each.
//! - [`kube`]: kube-scheduler's plugins, one file each, and a faster way to the same decisions.
//! - `kube_pass`: that model on a snapshot.
//! - [`own`]: policies from outside of this workspace.
//! - [`why`]: explanations for pending tasks.

pub mod kube;
pub mod own;
pub mod peers;
pub mod queue;
pub mod score;
pub mod why;

mod draft;
mod kube_pass;
mod pass;
mod policy;
mod random;
mod session;
mod speed;
mod state;
mod unlimited;

pub use draft::Draft;
pub use pass::{Assignment, PassOptions, PendingLimit, Plan, pass, pass_on};
pub use policy::{Base, Examine, Policy, UnknownPolicy, policies};
pub use queue::QueueOrder;
pub use random::mix;
pub use session::{Session, Step};
pub use speed::Speed;
pub use state::accounting::{Accounting, UsageRatio};
pub use state::feasible;
pub use state::occupancy::Occupancy;
pub use state::snapshot::{Gpus, Placement, Slot, Snapshot};

/// Earlier names, kept for programs that use them.
#[doc(hidden)]
pub use self::{kube as k8s, state::occupancy::Occupancy as Rooms};
