//! A scheduler for cells in which there is always room: every task gets a place at once, whether or
//! not it fits. Shows what a workload does by itself.

use std::collections::BTreeSet;

use cell::TaskId;

use crate::stage::{Place, Plan, Renamed, SavedPlace, Step};
use crate::state::snapshot::Snapshot;

/// The cell and the queue.
pub(super) struct Unlimited<'c> {
    snapshot: Snapshot<'c>,
    waiting: BTreeSet<TaskId>,
    /// Row of the last placement. Machines take turns, so that none has very many tasks.
    last_row: usize,
}

impl<'c> Unlimited<'c> {
    pub(super) fn new(snapshot: Snapshot<'c>) -> Self {
        Self { snapshot, waiting: BTreeSet::new(), last_row: 0 }
    }
}

impl<'c> Place<'c> for Unlimited<'c> {
    fn run(self: Box<Self>, _tasks: &[TaskId]) -> Plan<'c> {
        unreachable!("no policy has this stage, only a session")
    }

    fn snapshot(&self) -> &Snapshot<'c> {
        &self.snapshot
    }

    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, _now_ms: u64) {
        self.snapshot.place_recorded(task, row, devices);
    }

    fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        self.snapshot.remove(task)
    }

    fn set_open(&mut self, row: usize, is_open: bool, _now_ms: u64) {
        if is_open { self.snapshot.open(row) } else { self.snapshot.close(row) }
    }

    fn save(&self) -> SavedPlace {
        let waiting = self.waiting.iter().copied().collect();
        SavedPlace { waiting, start: self.last_row, ..SavedPlace::default() }
    }

    fn restore(&mut self, saved: SavedPlace, renamed: Renamed<'_>, _now_ms: u64) {
        self.waiting = saved.waiting.into_iter().filter_map(renamed).collect();
        self.last_row = saved.start;
    }

    /// Nothing queues where there is always room.
    fn keep_victims_out(&mut self) -> bool {
        false
    }

    fn submit(&mut self, task: TaskId, _now_ms: u64) {
        self.waiting.insert(task);
    }

    fn withdraw(&mut self, task: TaskId) {
        assert!(self.waiting.remove(&task), "the task is in the queue");
    }

    fn pass(&mut self, _now_ms: u64) -> Vec<Step> {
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
