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
//! Each module imports only those above it in this list, and a test checks that:
//!
//! - `random`, `speed`: the hash behind all random numbers, and switches that change no decision.
//! - `need_index`: finds the first waiting task or job that fits some room.
//! - [`kube`]: kube-scheduler's plugins, one file each, and a faster way to the same decisions.
//! - `state`: hosts with their tasks, and the hard rules ([`feasible`]).
//! - `draft`: a snapshot that a search changes by trial.
//! - `loss`: the objective of `least-loss`, and the victims that lose least by it.
//! - `stage`: the stages of scheduling, as traits.
//! - [`score`]: Borg-style scores, one file each, and the weighted terms beside them.
//! - [`peers`]: the scores of other systems and papers, one file each.
//! - `pass`: Borg's pass: chooses a host by a score, and preempts if necessary.
//! - `kube_pass`: the same stage by the rules of [`kube`].
//! - [`queue`]: the batch queue with its gangs and disciplines.
//! - `dispatch`: decision time, and Omega's schedulers.
//! - `maintain`: the stage that looks after running tasks, and the autoscaler.
//! - `migration`: the stage that moves running tasks to make room for waiting ones.
//! - `provision`: the stage that rents and returns machines.
//! - `hooks`: functions from outside as stages.
//! - `policy`: the registry, which gives each name its stages.
//! - `session`: drives the stages while a cell changes.
//! - `advisor`: asks the stages about single pods, for an extender of a real kube-scheduler.
//! - [`why`]: explanations for pending tasks.
//! - [`own`]: what a policy from outside of this workspace is made of.

pub mod kube;
pub mod own;
pub mod peers;
pub mod queue;
pub mod score;
pub mod why;

pub mod advisor;
pub mod dispatch;
mod draft;
pub mod hooks;
mod kube_pass;
pub mod loss;
pub mod maintain;
pub mod migration;
mod need_index;
mod pass;
pub mod policy;
pub mod provision;
mod random;
pub mod session;
mod speed;
pub mod stage;
pub mod state;

pub use draft::Draft;
pub use pass::Examine;
pub use policy::{Base, PassOptions, Policy, UnknownPolicy, pass, pass_on, policies};
pub use provision::ClusterAutoscaler;
pub use random::mix;
pub use session::Session;
pub use speed::Speed;
pub use stage::{Assignment, Ordering, PendingLimit, Plan, QueueOrder, Rota, Step};
pub use state::accounting::{Accounting, UsageRatio};
pub use state::feasible;
pub use state::occupancy::Occupancy;
pub use state::snapshot::{Gpus, Placement, Slot, Snapshot};
