//! A scheduler for cells in which there is always room: every task gets a place at once, whether or
//! not it fits. Shows what a workload does by itself.

use std::collections::BTreeSet;

use cell::TaskId;

use crate::session::Step;
use crate::state::snapshot::Snapshot;

/// The cell and the queue.
pub(crate) struct Unlimited<'c> {
    pub(crate) snapshot: Snapshot<'c>,
    waiting: BTreeSet<TaskId>,
    /// Row of the last placement. Machines take turns, so that none has very many tasks.
    last_row: usize,
}

impl<'c> Unlimited<'c> {
    pub(crate) fn new(snapshot: Snapshot<'c>) -> Self {
        Self { snapshot, waiting: BTreeSet::new(), last_row: 0 }
    }

    pub(crate) fn submit(&mut self, task: TaskId) {
        self.waiting.insert(task);
    }

    pub(crate) fn withdraw(&mut self, task: TaskId) {
        assert!(self.waiting.remove(&task), "the task is in the queue");
    }

    pub(crate) fn pass(&mut self) -> Vec<Step> {
        let row_count = self.snapshot.machine_count();
        let mut steps = Vec::with_capacity(self.waiting.len());
        while let Some(&task) = self.waiting.first() {
            let mut next = (1..=row_count).map(|turn| (self.last_row + turn) % row_count);
            let Some(row) = next.find(|&row| !self.snapshot.is_closed(row)) else { break };
            self.last_row = row;
            self.waiting.remove(&task);
            self.snapshot.place_recorded(task, row, None);
            steps.push(Step::Placed { task, row });
        }
        steps
    }
}
