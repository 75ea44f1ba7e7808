//! The roles that a [`Place`] stage may have besides placing its queue.
//!
//! A method without a comment does the same as that of [`Session`](crate::Session), without the other stages.

use cell::{Bytes, MilliCpu, TaskId};

use super::{Advice, Assignment, Place, Renamed, SavedPlace};
use crate::speed::Speed;
use crate::state::snapshot::Placement;

/// Decides about tasks that are not in the stage's own queue: for the batch queue, migration and Omega's schedulers.
pub(crate) trait Planner<'c>: Place<'c> {
    fn plan(&mut self, tasks: &[TaskId]) -> Vec<Assignment>;
    fn admits(&mut self, task: TaskId, at: Placement) -> bool;

    /// Places a task, and returns its row.
    fn place_one(
        &mut self,
        task: TaskId,
        preempts: bool,
        now_ms: u64,
        victims: &mut Vec<TaskId>,
    ) -> Option<usize>;

    /// Begins a pass of the batch queue, in which all evictions together stay within the disruption budgets.
    fn renew_budgets(&mut self) {}

    fn resized(&mut self, task: TaskId, now_ms: u64);
    fn speed(&self) -> Speed;

    /// Whether a decision may depend on random numbers, and so on the number of attempts before it.
    fn draws(&self) -> bool {
        true
    }

    /// Whether later decisions are the same with and without a [`Planner::place_one`] that fails or is undone, for a task without
    /// packages. `preempts` says whether the last such attempt for the task may preempt.
    fn forgets_failures(&self, _preempts: bool) -> bool {
        false
    }

    fn shuffle_independently(&mut self) {}
}

/// Shows the stage's scores.
pub(crate) trait Advising {
    /// Scores the offered machines for a task and chooses one, but places nothing.
    fn advise(&mut self, task: TaskId, is_offered: &[bool]) -> Advice;

    /// Decides about a queue of tasks, and says in sentences why one of them got its place.
    fn explain(&mut self, _tasks: &[TaskId], _task: TaskId) -> Vec<String> {
        Vec::new()
    }
}

/// Charges a running task its reservation instead of its limit.
pub(crate) trait Reclaiming {
    fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes);
}

/// Orders the queue as the live master does.
pub(crate) trait Turns {
    /// Orders the queue by the turns of [`Turns::submit_in_turn`] alone, and leaves victims to the session.
    fn follow_master(&mut self);

    /// Adds a task to the queue ahead of all with later turns. No two have the same, and each is below 2^62.
    fn submit_in_turn(&mut self, task: TaskId, turn: u64, now_ms: u64);
}

/// Follows the changes of a recorded Kubernetes cluster.
pub(crate) trait RecordedCluster {
    fn set_present(&mut self, row: usize, is_present: bool, now_ms: u64);
    fn set_disruptions_allowed(&mut self, allowed: Vec<i64>);
}

/// What only the model of kube-scheduler has to be told.
pub(crate) trait KubeSettings {
    /// Prepares for many passes instead of [`Place::run`].
    fn stay(&mut self);

    /// Lets users take turns in the queue.
    fn take_turns(&mut self);

    fn lift_pod_limit(&mut self);

    /// Begins to go on from a saved state, before the running tasks are put back.
    fn prepare(&mut self, saved: &SavedPlace, renamed: Renamed<'_>);
}
