//! Drives the stage that takes time for arriving jobs.

use std::collections::BTreeSet;

use cell::queue::Rack;
use cell::{JobId, TaskId};

use super::Session;
use crate::dispatch::{Arrival, Dispatch, Dispatched, Moment, Planner, SavedDispatch, Undecided};
use crate::queue::rows_of_chosen_racks;
use crate::stage::{Assignment, Renamed};
use crate::state::snapshot::{Placement, Snapshot};

impl<'a, 'c: 'a> Session<'a, 'c> {
    /// Offers a waiting task to that stage. If this returns false, the owner has to submit it.
    pub fn dispatch(&mut self, arrival: Arrival, now_us: u64) -> bool {
        let job = self.snapshot().cell.job(arrival.task.job);
        self.stages.dispatch.as_mut().is_some_and(|it| it.offer(arrival, job, now_us))
    }

    /// Whether the batch queue has a waiting or running task of a job.
    #[must_use]
    pub fn has_queued_task_of(&self, job: JobId) -> bool {
        self.job_queue().is_some_and(|queue| queue.has_task_of(job))
    }

    /// Tells the stage of a gang that wants one rack, before its tasks are offered.
    pub fn set_rack_for_dispatch(&mut self, job: JobId, rack: Rack) {
        if let Some(stage) = &mut self.stages.dispatch {
            stage.set_rack(job, rack);
        }
    }

    /// Returns when the owner has to call [`Session::conclude`], follow that up, and call [`Session::commence`].
    #[must_use]
    pub fn decides_at_us(&self) -> Option<u64> {
        self.stages.dispatch.as_ref()?.wakes_at_us()
    }

    /// Ends the decisions whose time is over.
    pub fn conclude(&mut self, now_us: u64, undecided: Undecided<'_>) -> Vec<Dispatched> {
        self.lend(|stage, cell| stage.conclude(cell, Moment { now_us, undecided }))
    }

    /// Begins the next decisions.
    pub fn commence(&mut self, now_us: u64, undecided: Undecided<'_>) -> Vec<Dispatched> {
        self.flush_events();
        self.lend(|stage, cell| stage.commence(cell, Moment { now_us, undecided }))
    }

    /// Lets the policy plan tasks while all other machines than those in some rows are closed.
    fn plan_within(&mut self, tasks: &[TaskId], rows: &BTreeSet<usize>) -> Vec<Assignment> {
        let snapshot = self.placer.snapshot();
        let others: Vec<usize> = (0..snapshot.machine_count())
            .filter(|row| !snapshot.is_closed(*row) && !rows.contains(row))
            .collect();
        others.iter().for_each(|&row| self.placer.set_open(row, false, self.now_ms));
        let plan = self.planner().plan(tasks);
        others.iter().for_each(|&row| self.placer.set_open(row, true, self.now_ms));
        plan
    }

    fn lend(
        &mut self,
        call: impl FnOnce(&mut dyn Dispatch, &mut Self) -> Vec<Dispatched>,
    ) -> Vec<Dispatched> {
        let Some(mut stage) = self.stages.dispatch.take() else { return Vec::new() };
        let done = call(&mut *stage, self);
        self.stages.dispatch = Some(stage);
        done
    }

    /// Returns the work that is cut off if the run ends now.
    #[must_use]
    pub fn unfinished(&self, now_us: u64) -> Vec<Dispatched> {
        self.stages.dispatch.as_ref().map_or(Vec::new(), |it| it.unfinished(now_us))
    }

    /// Has to be called for every start of a task.
    pub fn started(&mut self, row: usize) {
        self.stages.dispatch.iter_mut().for_each(|it| it.started(row));
    }

    /// Returns the state of that stage. It is apart from [`Session::save`], because it has the owner's numbers of tasks.
    #[must_use]
    pub fn save_dispatch(&self) -> SavedDispatch {
        self.stages.dispatch.as_ref().map(|it| it.save()).unwrap_or_default()
    }

    /// Goes on from that state.
    pub fn restore_dispatch(
        &mut self,
        saved: SavedDispatch,
        renamed: Renamed<'_>,
        undecided: Undecided<'_>,
    ) {
        if let Some(stage) = &mut self.stages.dispatch {
            stage.restore(saved, renamed, undecided);
        }
    }
}

impl<'a, 'c: 'a> Planner<'c> for Session<'a, 'c> {
    fn snapshot(&self) -> &Snapshot<'c> {
        self.placer.snapshot()
    }

    fn plan(&mut self, tasks: &[TaskId], rack: Option<Rack>) -> Vec<Assignment> {
        let Some(rack) = rack else {
            let greedy = self.planner().plan(tasks);
            let better = self.improve.as_mut().and_then(|it| it.plan(tasks, &greedy));
            return better.filter(|it| self.admits_all(it)).unwrap_or(greedy);
        };
        if tasks.len() < 2 {
            return self.planner().plan(tasks);
        }

        // Racks are chosen by their free room alone, so the policy's filters may still refuse them.
        let mut refused_rows = BTreeSet::new();
        while let Some(rows) = rows_of_chosen_racks(self.snapshot(), tasks, rack, &refused_rows) {
            let plan = self.plan_within(tasks, &rows);
            if plan.len() == tasks.len() {
                return plan;
            }
            refused_rows.extend(rows);
        }
        if rack == Rack::Preferred && !refused_rows.is_empty() {
            self.planner().plan(tasks)
        } else {
            Vec::new()
        }
    }

    fn claim(&mut self, task: TaskId, at: Placement, now_ms: u64) -> bool {
        let is_admitted = self.admits(task, at);
        if is_admitted {
            self.placer.learn(task);
            self.put(task, at.row, Some(at.gpu_devices), now_ms);
        }
        is_admitted
    }

    fn give_up(&mut self, task: TaskId) {
        self.remove(task);
    }
}
