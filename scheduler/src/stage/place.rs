//! The stage that chooses hosts.

use std::sync::Arc;

use cell::{Bytes, MilliCpu, TaskId};

use super::filters::{Filters, SharedRulesOnly};
use super::{
    Assignment, Order, PendingLimit, Plan, QueueOrder, Renamed, SavedPlace, Step, Victims,
};
use crate::speed::Speed;
use crate::state::snapshot::{Placement, Snapshot};

/// What a [`Place`] stage begins with: the options of its passes, and the stages that it asks.
#[derive(Clone, Debug)]
pub(crate) struct Settings<'a> {
    pub queue: QueueOrder,
    pub seed: u64,
    pub speed: Speed,
    pub pending_limit: Option<PendingLimit<'a>>,
    /// Whether the order of submission holds also where the stage has a queue of its own.
    pub is_by_submission: bool,
    pub order: Option<Arc<dyn Order>>,
    pub victims: Option<Arc<dyn Victims>>,
    /// Whether a task that finds no room may evict others.
    pub may_preempt: bool,
}

/// A policy's score of a machine. The largest is the best.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ScoredRow {
    /// The machine's row.
    pub row: usize,
    /// The score, on the policy's own scale.
    pub score: f64,
}

/// What a policy thinks of the machines that are offered for a task.
#[derive(Clone, Debug, Default)]
pub struct Advice {
    /// The offered machines on which the task fits.
    pub scores: Vec<ScoredRow>,
    /// The row that the policy chooses among them.
    pub row: Option<usize>,
    /// The number of machines on which the task fits, offered or not.
    pub feasible_count: usize,
}

impl Advice {
    /// Chooses the largest score, and among equal scores the row with the largest `tie`.
    pub(crate) fn of(
        scores: Vec<ScoredRow>,
        feasible_count: usize,
        tie: impl Fn(usize) -> u64,
    ) -> Self {
        let largest = scores.iter().map(|scored| scored.score).fold(f64::NEG_INFINITY, f64::max);
        let best_rows =
            scores.iter().filter(|scored| scored.score == largest).map(|scored| scored.row);
        Self { row: best_rows.max_by_key(|&row| tie(row)), scores, feasible_count }
    }

    /// Returns the score of a row, if the row is offered and the task fits there.
    #[must_use]
    pub fn score_of(&self, row: usize) -> Option<f64> {
        self.scores.iter().find(|scored| scored.row == row).map(|scored| scored.score)
    }
}

/// The stage that chooses hosts. It owns the snapshot, and the queue of single tasks.
///
/// A method without a comment does the same as that of [`Session`](crate::Session), without the other stages.
pub(crate) trait Place<'c> {
    /// Decides about a queue of tasks in a single pass.
    fn run(self: Box<Self>, tasks: &[TaskId]) -> Plan<'c>;

    /// Does the same, and says in sentences why one of them got its place.
    fn explain(self: Box<Self>, _tasks: &[TaskId], _task: TaskId) -> Vec<String> {
        Vec::new()
    }

    /// Scores the offered machines for a task and chooses one, but places nothing.
    fn advise(&mut self, _task: TaskId, _is_offered: &[bool]) -> Advice {
        Advice::default()
    }

    /// Is told that a task has arrived, in whichever queue it waits.
    fn learn(&mut self, _task: TaskId) {}

    /// Prepares for many passes instead of [`Place::run`].
    fn stay(&mut self) {}

    fn snapshot(&self) -> &Snapshot<'c>;
    fn submit(&mut self, task: TaskId, now_ms: u64);
    fn withdraw(&mut self, task: TaskId);
    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64);
    fn remove(&mut self, task: TaskId) -> Vec<TaskId>;
    fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64);
    fn pass(&mut self, now_ms: u64) -> Vec<Step>;

    fn save(&self) -> SavedPlace;

    /// Begins to go on from a saved state, before the running tasks are put back.
    fn prepare(&mut self, _saved: &SavedPlace, _renamed: Renamed<'_>) {}

    /// Does the rest after that.
    fn restore(&mut self, saved: SavedPlace, renamed: Renamed<'_>, now_ms: u64) {
        saved.waiting.into_iter().filter_map(renamed).for_each(|task| self.submit(task, now_ms));
    }

    fn resized(&mut self, _task: TaskId, _now_ms: u64) {}
    fn set_present(&mut self, _row: usize, _is_present: bool, _now_ms: u64) {}
    fn set_disruptions_allowed(&mut self, _allowed: Vec<i64>) {}

    fn waiting(&self) -> Vec<TaskId> {
        Vec::new()
    }

    fn wakes_at_ms(&self) -> Option<u64> {
        None
    }

    /// Lets users take turns in a queue that would not by the settings alone.
    fn take_turns(&mut self) {}

    /// Returns the tasks that found no room in the last pass, if [`Place::waiting`] does not have them.
    fn refused(&self) -> Vec<TaskId> {
        Vec::new()
    }

    fn speed(&self) -> Speed {
        Speed::default()
    }

    /// Whether a decision may depend on random numbers, and so on the number of attempts before it.
    fn draws(&self) -> bool {
        true
    }

    /// Returns the stage's filters, for the cluster autoscaler.
    fn filters(&self) -> &dyn Filters {
        &SharedRulesOnly
    }

    fn lift_pod_limit(&mut self) {}
    fn shuffle_independently(&mut self) {}

    /// Returns the tasks that a plan or the [`Victims`] stage has held back since the last call.
    fn take_held_back(&mut self) -> Vec<TaskId> {
        Vec::new()
    }

    /// Leaves victims to the batch queue, which knows where they wait. Returns whether there can be such a queue.
    fn keep_victims_out(&mut self) -> bool;

    /// Orders the queue by the turns of [`Place::submit_in_turn`] alone, and leaves victims to the session.
    fn follow_master(&mut self) {}

    /// Adds a task to the queue ahead of all with later turns. No two have the same, and each is below 2^62.
    fn submit_in_turn(&mut self, task: TaskId, _turn: u64, now_ms: u64) {
        self.submit(task, now_ms);
    }

    /// Begins a pass of the batch queue, in which all evictions together stay within the disruption budgets.
    fn renew_budgets(&mut self) {}

    /// Places a task of the batch queue, and returns the row.
    fn place_one(
        &mut self,
        _task: TaskId,
        _preempts: bool,
        _now_ms: u64,
        _victims: &mut Vec<TaskId>,
    ) -> Option<usize> {
        None
    }

    fn reclaims(&self) -> bool {
        false
    }

    fn reserve(&mut self, _task: TaskId, _cpu: MilliCpu, _ram: Bytes) {}

    fn plan(&mut self, _tasks: &[TaskId]) -> Vec<Assignment> {
        panic!("this session plans only in its passes")
    }

    fn admits(&mut self, _task: TaskId, _at: Placement) -> bool {
        panic!("this session plans only in its passes")
    }
}
