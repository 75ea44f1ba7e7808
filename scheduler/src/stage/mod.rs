//! The stages of scheduling, in the order in which a task meets them. The registry (`policy`) gives a policy its
//! stages, and a `session` drives them.
//!
//! | stage | decides | implementations |
//! |---|---|---|
//! | `dispatch::Dispatch` | when an arriving job is decided, in simulated time | one server, Omega's schedulers |
//! | `Admit` | when a task joins the queue | hooks |
//! | `Order` | whose turn it is | `QueueOrder`, [`Ordering`], hooks; for whole jobs, a `queue::Discipline` |
//! | `Place` | the host | `pass`, `kube_pass`, an external kube-scheduler |
//! | `Victims` | who makes room | a [`Preemption`] rule or a hook; without one, the objective in `loss`, or the rules of the `Place` stage |
//! | `session::Improve` | better decisions than those of the pass | the optimizer's search |
//! | `maintain::Maintain` | reservations, migrations, limits and numbers of running tasks | hooks, the autoscaler |
//! | `migration` | which tasks move, so that one that fits nowhere can start | the same for every `Place` stage |
//! | `provision` | which machines are rented and returned | three cluster autoscalers, a hook |
//!
//! A stage is made for one run, so it may keep state. With `Listen` it hears of arrivals, starts and ends.

mod advice;
mod events;
mod filters;
mod order;
mod place;
mod plan;
mod roles;
mod rota;
mod saved;
mod victims;

use std::fmt::Debug;

use cell::TaskId;

pub use self::advice::{Advice, ScoredRow};
pub(crate) use self::events::Listen;
pub use self::events::{Event, EventKind};
pub(crate) use self::filters::Filters;
pub(crate) use self::order::{LargestFirst, Order, Queue, sort};
pub use self::order::{Ordering, QueueOrder};
pub(crate) use self::place::{Place, Settings};
pub(crate) use self::plan::Picky;
pub use self::plan::{Assignment, PendingLimit, Plan, Step};
pub(crate) use self::roles::{Advising, KubeSettings, Planner, Reclaiming, RecordedCluster, Turns};
pub use self::rota::Rota;
pub use self::saved::Renamed;
pub(crate) use self::saved::{
    FailedGroup, SavedFailures, SavedKube, SavedLearner, SavedPass, SavedPatience, SavedPlace,
};
pub use self::victims::Preemption;
pub(crate) use self::victims::{Costs, RandomVictims, Victims, YoungestVictims};
use crate::state::snapshot::Snapshot;

/// The owner's number of a task, which stays the same when an update gives the task another id.
pub type TaskNumber = u32;

/// From this time on, a task is held until something happens. No trace lasts 30,000 years.
pub(crate) const NEVER_MS: u64 = 1_000_000_000_000_000;

/// The stage that holds tasks back before their first run.
pub(crate) trait Admit: Debug + Send + Sync {
    /// Returns the millisecond until which each task is held; 0 if it is admitted.
    fn held_until_ms(&self, snapshot: &Snapshot<'_>, tasks: &[TaskId]) -> Vec<u64>;
}

/// A running task, and the row to which it migrates; `None` evicts it.
pub type Move = (TaskId, Option<usize>);

/// A task of a running elastic job, and the number of tasks that the job is to have.
pub type Resize = (TaskId, u32);

/// The row of a machine for rent, and whether it is asked for or returned.
pub type Rental = (usize, bool);
