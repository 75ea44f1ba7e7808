//! Two observers of one replay.

use std::ops::ControlFlow;

use cell::{MachineId, TaskId};
use traces_model::events::{Happened, RunEnd};
use traces_model::history::History;
use traces_model::keys::TaskKey;

use crate::Paused;
use crate::records::{AttemptRecord, JobRecord, RentalRecord, TaskRecord};
use crate::report::{Point, Report};
use crate::watch::{Demand, SampledCell, Wait, Watch};

/// Tells two observers what each has asked for. Only the first one sees the cell.
pub struct Both<'a> {
    first: &'a mut dyn Watch,
    second: &'a mut dyn Watch,
    /// Whether the baseline of autoscaling runs, which an observer hears only if it asks to.
    is_in_baseline: bool,
}

impl std::fmt::Debug for Both<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Both")
    }
}

impl<'a> Both<'a> {
    /// Combines two observers.
    pub fn new(first: &'a mut dyn Watch, second: &'a mut dyn Watch) -> Self {
        Self { first, second, is_in_baseline: false }
    }

    fn each(&mut self) -> impl Iterator<Item = &mut (dyn Watch + 'a)> {
        let is_in_baseline = self.is_in_baseline;
        [&mut *self.first, &mut *self.second]
            .into_iter()
            .filter(move |watch| !is_in_baseline || watch.follows_baseline())
    }
}

#[deny(clippy::missing_trait_methods, reason = "a new method has to be passed on too")]
impl Watch for Both<'_> {
    fn begins(&mut self, history: &History) {
        self.first.begins(history);
        self.second.begins(history);
    }

    fn paused(&mut self, paused: &Paused) {
        self.first.paused(paused);
        self.second.paused(paused);
    }

    fn happened(&mut self, event: Happened, history: &History) {
        for watch in self.each() {
            watch.happened(event, history);
        }
    }

    fn run_ends(&mut self, task: TaskKey, end: RunEnd) {
        self.first.run_ends(task, end);
        self.second.run_ends(task, end);
    }

    fn rental(&mut self, time_us: u64, machine: MachineId, is_up: bool, history: &History) {
        self.first.rental(time_us, machine, is_up, history);
        self.second.rental(time_us, machine, is_up, history);
    }

    fn wants_records(&self) -> bool {
        self.first.wants_records() || self.second.wants_records()
    }

    fn wants_processors(&self) -> bool {
        self.first.wants_processors()
            || self.second.wants_records() && self.second.wants_processors()
    }

    fn task_event(&mut self, event: Happened, at: (u32, Option<&str>), history: &History) {
        for watch in self.each().filter(|watch| watch.wants_records()) {
            watch.task_event(event, at, history);
        }
    }

    fn task_ended(&mut self, record: TaskRecord) {
        for watch in self.each().filter(|watch| watch.wants_records()) {
            watch.task_ended(record.clone());
        }
    }

    fn job_ended(&mut self, record: JobRecord) {
        for watch in self.each().filter(|watch| watch.wants_records()) {
            watch.job_ended(record.clone());
        }
    }

    fn wants_attempts_and_rentals(&self) -> bool {
        self.first.wants_attempts_and_rentals() || self.second.wants_attempts_and_rentals()
    }

    fn attempt_ended(&mut self, record: AttemptRecord) {
        for watch in self.each().filter(|watch| watch.wants_attempts_and_rentals()) {
            watch.attempt_ended(record.clone());
        }
    }

    fn rental_ended(&mut self, record: RentalRecord) {
        for watch in self.each().filter(|watch| watch.wants_attempts_and_rentals()) {
            watch.rental_ended(record.clone());
        }
    }

    fn passes(&mut self, time_us: u64) {
        for watch in self.each() {
            watch.passes(time_us);
        }
    }

    fn is_over(&mut self) -> bool {
        self.first.is_over() || self.second.is_over()
    }

    fn preempted(&mut self, task: TaskId, by: TaskId, on: MachineId, history: &History) {
        self.first.preempted(task, by, on, history);
        self.second.preempted(task, by, on, history);
    }

    fn wants_cell(&self) -> bool {
        self.first.wants_cell()
    }

    fn cell_sampled(&mut self, cell: &SampledCell<'_>) {
        self.first.cell_sampled(cell);
    }

    fn follows_baseline(&self) -> bool {
        self.first.follows_baseline() || self.second.follows_baseline()
    }

    fn baseline_begins(&mut self) {
        self.is_in_baseline = true;
        for watch in self.each() {
            watch.baseline_begins();
        }
    }

    fn reported(&mut self, report: &Report) {
        self.first.reported(report);
        self.second.reported(report);
    }

    fn wants_waits(&self) -> bool {
        self.first.wants_waits() || self.second.wants_waits()
    }

    fn wait_ended(&mut self, wait: Wait) {
        self.first.wait_ended(wait);
        self.second.wait_ended(wait);
    }

    fn time_passes(&mut self, duration_us: u64, waiting: Demand) {
        self.first.time_passes(duration_us, waiting);
        self.second.time_passes(duration_us, waiting);
    }

    fn next_look_us(&self) -> Option<u64> {
        self.first.next_look_us()
    }

    fn sampled(&mut self, point: &Point) -> ControlFlow<()> {
        self.first.sampled(point)?;
        self.second.sampled(point)
    }
}
