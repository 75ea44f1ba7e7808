//! The stage that looks after running tasks, for the owner of the cell.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use cell::TaskId;

use super::Session;
use crate::loss::objective::{next_review_ms, stake_of};
use crate::maintain::{JobKey, JobUse, Size};
use crate::migration::{self, Clearing, MoveLimits};
use crate::queue::JobQueue;
use crate::stage::{Move, Queue, QueueOrder, Rental, Resize, Step};

impl Session<'_, '_> {
    /// Returns the milli-cores and bytes that the policy reserves for running tasks, where it has an opinion.
    pub fn reservations(&mut self) -> BTreeMap<TaskId, [Option<u64>; 2]> {
        self.flush_events();
        self.stages.maintain.iter().flat_map(|it| it.reservations(self.placer.snapshot())).collect()
    }

    /// Returns the period of [`Session::moves`], and the cost of a migration.
    #[must_use]
    pub fn timing(&self) -> Option<(Duration, Duration)> {
        self.stages.maintain.iter().find_map(|it| it.timing())
    }

    /// Returns the migrations and evictions that the policy proposes.
    pub fn moves(&mut self) -> Vec<Move> {
        self.flush_events();
        self.stages.maintain.iter().flat_map(|it| it.moves(self.placer.snapshot())).collect()
    }

    /// Returns the sizes that the policy proposes for elastic jobs.
    pub fn resizes(&mut self) -> Vec<Resize> {
        self.flush_events();
        self.stages.maintain.iter().flat_map(|it| it.resizes(self.placer.snapshot())).collect()
    }

    /// Returns the machines that the policy asks for and returns.
    pub fn rentals(&mut self) -> Vec<Rental> {
        self.flush_events();
        self.stages.maintain.iter().flat_map(|it| it.rentals(self.placer.snapshot())).collect()
    }

    /// Whether a hook keeps a task out of the queue.
    #[must_use]
    pub fn holds_back(&self, task: TaskId) -> bool {
        self.admission.holds(task)
    }

    /// Plans migrations that let tasks start for which the last pass found no room. The cell stays as it is.
    pub fn make_room(&mut self, limits: MoveLimits<'_>) -> Vec<Clearing> {
        let mut tasks = self.waiting();
        tasks.extend(self.refused());
        let snapshot = self.placer.snapshot();
        let mut queue = Queue::new(snapshot.cell, &tasks, QueueOrder::Fifo);
        let order = self.stages.order.as_deref();
        let tasks: Vec<TaskId> = std::iter::from_fn(|| queue.next(order, snapshot)).collect();
        let jobs = self.jobs.as_deref();
        let groups = tasks.chunks(1).chain(jobs.into_iter().flat_map(JobQueue::refused_gangs));
        let is_open = |task, row| jobs.is_none_or(|it| it.leaves_open(task, row));
        let Some(planner) = self.placer.planner() else { return Vec::new() };
        let plan =
            migration::plan(planner, groups, limits, self.stages.objective, &is_open, self.now_ms);
        self.review_moves_at_ms = plan.has_patient_tasks.then(|| next_review_ms(self.snapshot()));
        plan.all
    }

    /// Returns the victims of the pass that has just ended which have another place, and lose less if the owner moves them there.
    pub fn victims_to_move(&self, steps: &[Step]) -> BTreeSet<TaskId> {
        let snapshot = self.snapshot();
        let move_count_max = snapshot.stakes().map_or(0, |stakes| stakes.victim_moves_left());
        let Some(objective) = self.stages.objective.filter(|_| move_count_max > 0) else {
            return BTreeSet::new();
        };
        let saving = |step: &Step| {
            let Step::Evicted { task, .. } = *step else { return None };
            snapshot.placement(task)?;
            let stake = stake_of(snapshot, task);
            let saving = objective.of_eviction(snapshot, task, &stake)
                - objective.of_move(snapshot, task, &stake)?;
            (saving > 0.0).then_some((Reverse(saving.to_bits()), task))
        };
        let by_saving: BTreeSet<_> = steps.iter().filter_map(saving).collect();
        by_saving.into_iter().take(move_count_max).map(|(_, task)| task).collect()
    }

    /// Tells what all jobs have used in a window of five minutes, and returns the sizes that they should have.
    pub fn sizes(&mut self, jobs: &BTreeMap<JobKey, JobUse>) -> Vec<(JobKey, Size)> {
        let (snapshot, now_ms) = (self.placer.snapshot(), self.now_ms);
        self.stages.maintain.iter_mut().flat_map(|it| it.sizes(snapshot, jobs, now_ms)).collect()
    }
}
