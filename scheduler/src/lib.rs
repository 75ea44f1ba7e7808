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
//! - `snapshot`: a cell with its occupancy, made from the cell's records or from an
//!   occupancy that was kept.
//! - `occupancy`: hosts with their free resources and tasks, without the cell. The owner of a
//!   changing cell keeps it from pass to pass and reports each change.
//! - `host`, `amounts`, `gpus`: a row of the occupancy, its integer amounts, and its GPU devices.
//! - `ports`: the fixed ports that are taken on each machine.
//! - `accounting`: what a task is charged: its limit, or its reservation by Borg's rule (§5.5).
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
//! - [`feasible`]: whether a host can run a task, and all reasons why not, in a fixed order.
//! - `job_state`: the hosts that a job's own placements forbid (different machines, spread).
//! - [`score`]: Borg's scores, one file each, and the weighted terms beside them.
//! - [`peers`]: the placement of other systems and papers, one file each.
//! - [`kube`]: kube-scheduler's plugins, one file each, and a faster way to the same decisions.
//! - [`own`]: policies from outside of this workspace.
//! - [`why`]: explanations for pending tasks.
//!
//! Preemption:
//!
//! - `preempt`: chooses the host and a minimal set of victims.
//! - `evictable`: the possible victims on each host.
//! - `offers`: how much a preemption on each machine would hurt, by class of tasks; a lower bound
//!   until the exact value matters.
//! - `disruption`: how many more tasks of each job a pass may evict.
//!
//! Speed. None of these changes a plan:
//!
//! - `equivalence`: tasks with the same demand and rules share a class.
//! - `score_cache`: keeps the scores of each class, and notes how current they are.
//! - `score_table`: a key for each machine, with an index, for policies that sample and scores
//!   without an upper bound.
//! - `score_bounds`: one bound for each block of similar machines, for the exact best of scores
//!   that have an upper bound.

pub mod feasible;
pub mod kube;
pub mod own;
pub mod peers;
pub mod queue;
pub mod score;
pub mod why;

mod accounting;
mod amounts;
mod disruption;
mod draft;
mod equivalence;
mod evictable;
mod gpus;
mod host;
mod job_state;
mod occupancy;
mod offers;
mod pass;
mod policy;
mod ports;
mod preempt;
mod score_bounds;
mod score_cache;
mod score_table;
mod session;
mod snapshot;
mod unlimited;

pub use accounting::{Accounting, UsageRatio};
pub use draft::Draft;
pub use equivalence::mix;
pub use occupancy::Occupancy;
pub use pass::{Assignment, PassOptions, PendingLimit, Plan, Speed, pass, pass_on};
pub use policy::{Base, Examine, Policy, UnknownPolicy, policies};
pub use queue::QueueOrder;
pub use session::{Session, Step};
pub use snapshot::{Gpus, Placement, Slot, Snapshot};

/// Earlier names, kept for programs that use them.
#[doc(hidden)]
pub use self::{kube as k8s, occupancy::Occupancy as Rooms};
