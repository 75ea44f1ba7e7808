//! The stage that chooses hosts.

use std::sync::Arc;

use cell::TaskId;

use super::filters::{Filters, SharedRulesOnly};
use super::roles::{Advising, KubeSettings, Planner, Reclaiming, RecordedCluster, Turns};
use super::{Order, PendingLimit, Plan, QueueOrder, Renamed, SavedPlace, Step, Victims};
use crate::loss::Objective;
use crate::speed::Speed;
use crate::state::snapshot::Snapshot;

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
    /// What chooses between victims and waiting, if no [`Victims`] stage does.
    pub objective: Option<Objective>,
    /// Whether a task that finds no room may evict others.
    pub may_preempt: bool,
}

/// The stage that chooses hosts. It owns the snapshot, and the queue of single tasks.
///
/// A method without a comment does the same as that of [`Session`](crate::Session), without the other stages.
/// What only some stages can do is a [role](super::roles), which the last methods return if the stage has it.
pub(crate) trait Place<'c> {
    /// Decides about a queue of tasks in a single pass.
    fn run(self: Box<Self>, tasks: &[TaskId]) -> Plan<'c>;

    /// Is told that a task has arrived, in whichever queue it waits.
    fn learn(&mut self, _task: TaskId) {}

    /// Begins to keep a [`Rota`](super::Rota), if users take turns.
    fn remember_turns(&mut self) {}

    fn snapshot(&self) -> &Snapshot<'c>;
    fn submit(&mut self, task: TaskId, now_ms: u64);
    fn withdraw(&mut self, task: TaskId);
    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64);
    fn remove(&mut self, task: TaskId) -> Vec<TaskId>;
    fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64);
    fn pass(&mut self, now_ms: u64) -> Vec<Step>;

    fn save(&self) -> SavedPlace;

    /// Goes on from a saved state, after the running tasks were put back.
    fn restore(&mut self, saved: SavedPlace, renamed: Renamed<'_>, now_ms: u64) {
        saved.waiting.into_iter().filter_map(renamed).for_each(|task| self.submit(task, now_ms));
    }

    fn waiting(&self) -> Vec<TaskId> {
        Vec::new()
    }

    fn wakes_at_ms(&self) -> Option<u64> {
        None
    }

    /// Returns the tasks that found no room in the last pass, if [`Place::waiting`] does not have them.
    fn refused(&self) -> Vec<TaskId> {
        Vec::new()
    }

    /// Returns the tasks that a plan or the [`Victims`] stage has held back since the last call.
    fn take_held_back(&mut self) -> Vec<TaskId> {
        Vec::new()
    }

    /// Returns the stage's filters, for the cluster autoscaler.
    fn filters(&self) -> &dyn Filters {
        &SharedRulesOnly
    }

    /// Leaves victims to the batch queue, which knows where they wait. Returns whether there can be such a queue.
    fn keep_victims_out(&mut self) -> bool;

    fn planner(&mut self) -> Option<&mut dyn Planner<'c>> {
        None
    }

    fn advising(&mut self) -> Option<&mut dyn Advising> {
        None
    }

    fn reclaiming(&mut self) -> Option<&mut dyn Reclaiming> {
        None
    }

    fn turns(&mut self) -> Option<&mut dyn Turns> {
        None
    }

    fn recorded_cluster(&mut self) -> Option<&mut dyn RecordedCluster> {
        None
    }

    fn kube_settings(&mut self) -> Option<&mut dyn KubeSettings> {
        None
    }
}
