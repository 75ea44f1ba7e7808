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

mod advisor;
mod dispatch;
mod draft;
mod hooks;
mod kube_pass;
mod loss;
mod maintain;
mod migration;
mod need_index;
mod pass;
mod policy;
mod provision;
mod random;
mod session;
mod speed;
mod stage;
mod state;

pub use draft::Draft;
pub use pass::Examine;
pub use policy::{Base, PassOptions, Policy, UnknownPolicy, pass, pass_on, policies};
pub use provision::ClusterAutoscaler;
pub use random::mix;
pub use session::Session;
pub use speed::Speed;
pub use stage::{Assignment, Ordering, PendingLimit, Plan, QueueOrder, Step};
pub use state::accounting::{Accounting, UsageRatio};
pub use state::feasible;
pub use state::occupancy::Occupancy;
pub use state::snapshot::{Gpus, Placement, Slot, Snapshot};

/// What the other crates of this workspace need. It is unstable: any release may change it.
#[doc(hidden)]
pub mod internal {
    pub use crate::advisor::Advisor;
    pub use crate::dispatch::{
        Arrival, DecisionTime, Dispatched, JobClass, SavedDispatch, SavedSerial, SavedShared,
        Schedulers, Undecided, Work,
    };
    pub use crate::hooks::{DECIDES_ALONE, NO_RECLAMATION};
    pub use crate::loss::alternatives::of_proposal;
    pub use crate::loss::cover::{Candidate, Cover, cheapest};
    pub use crate::loss::objective::{Loss, Objective, PATIENCE_MS, stake_of};
    pub use crate::loss::space::{Space, demand_of};
    pub use crate::maintain::{
        CountRule, JobKey, JobKind, JobUse, LimitRule, Rules, Size, TaskUse,
    };
    pub use crate::migration::{Clearing, MoveLimits};
    pub use crate::policy::{Abilities, Additions, System, Uncarried};
    pub use crate::provision::{
        Binding, Decision, Fleet, Lease, MACHINE_LIFETIME_US, MachineType, Market, Outlook,
        Proposal, ReturnCause, Situation, WaitingTask,
    };
    pub use crate::session::{Correction, Improve, Saved, SavedSearch};
    pub use crate::stage::{Advice, Preemption, Renamed, ScoredRow, TaskNumber};
    pub use crate::state::rule_summary::{ClusterResource, Coupling, PodFilters, machine_limit};
    pub use crate::state::services::{
        HISTORY_HOURS, HISTORY_WINDOWS, HOUR_S, Services, UsageHistory, Used,
    };
    pub use crate::state::snapshot::Demand;
    pub use crate::state::stakes::{
        Activity, Alternatives, Outcome, Patience, Setback, Stake, Stakes, Way,
    };
}

/// Earlier names, kept for programs that use them.
#[doc(hidden)]
pub use self::{kube as k8s, state::occupancy::Occupancy as Rooms};
