//! The batch queue by the rules of a live cell, for the master and for replays that follow it.

use std::collections::BTreeSet;

use cell::TaskId;

use super::{JobQueue, Queued};

impl JobQueue {
    /// Most reservations that a pass of the master makes, so that no job holds the others up. It is Slurm's default.
    pub const LIVE_RESERVATION_COUNT_MAX: usize = 500;

    /// Time that a task without a limit takes in the master's plans: a century. It then ends after all others, so the job
    /// at the head still gets a reservation, and no such task is backfilled onto that.
    pub const LIVE_ENDLESS_MS: u64 = 100 * 365 * 86_400_000;

    /// Plans as the master does, and keeps each victim out of its queue until [`JobQueue::set_stopping`] lets it in.
    pub(crate) fn follow_master(&mut self) {
        self.limit_reservations(Self::LIVE_RESERVATION_COUNT_MAX);
        self.set_work_conserving(true);
        (self.slot, self.stopping) = (None, Some(BTreeSet::new()));
    }

    /// Takes the job of a task without a place out of its queue, or lets it in. Returns false if the task is not of this queue.
    pub(crate) fn set_stopping(&mut self, task: TaskId, is_stopping: bool) -> bool {
        let is_member = self.leave(task, false).is_some();
        if is_member {
            self.mark_stopping(task, is_stopping);
            self.loose.insert(task);
        }
        is_member
    }

    pub(super) fn mark_stopping(&mut self, task: TaskId, is_stopping: bool) {
        if let Some(all) = &mut self.stopping {
            _ = if is_stopping { all.insert(task) } else { all.remove(&task) };
        }
    }

    pub(super) fn is_stopping(&self, id: Queued) -> bool {
        self.stopping
            .as_ref()
            .is_some_and(|all| self.entry(id).tasks.iter().any(|it| all.contains(it)))
    }
}
