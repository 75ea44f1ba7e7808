//! Gangs: their tasks get places in one step or not at all, start together, and lose their places together.

use std::collections::BTreeSet;

use super::Context;
use crate::id::{JobId, TaskId};
use crate::live::outcome::{Change, Refusal};
use crate::live::queue::has_finished;
use crate::live::{
    AfterStop, Assignment, Choice, EvictCause, Phase, State, TaskRecord, TaskStep, What,
};

/// Returns the number of the job, if an event says that one of its tasks has ended for good.
pub(super) fn died_in(what: &What) -> Option<u64> {
    if let What::Task { task, step: TaskStep::Died(_), .. } = what { Some(task.job) } else { None }
}

impl State {
    /// Carries out all assignments of a gang's tasks, or none. They are tried on a copy, because each may take the room
    /// of the one before.
    pub(super) fn assign_gang(
        &mut self,
        context: &mut Context,
        slot: JobId,
        assignments: &[(&Assignment, Option<Choice>)],
    ) -> Result<(), Refusal> {
        let mut trial = self.clone();
        let mut own = Context::new(context.index);
        assignments.iter().try_for_each(|&(it, choice)| trial.assign_one(&mut own, it, choice))?;
        if trial.job_at(slot).is_broken_gang() {
            return Err(Refusal::NotYet);
        }
        trial.start_gang(&mut own, slot);
        *self = trial;
        context.append(own);
        Ok(())
    }

    /// Returns whether a job is a gang whose tasks wait for each other's room.
    pub(super) fn starts_as_gang(&self, slot: JobId) -> bool {
        self.has_rules_4() && self.job_at(slot).spec.run.gang
    }

    /// Starts the assigned tasks of a gang if all of them have their room. Those that join a running gang do not wait for
    /// each other.
    pub(super) fn promote_gang(&mut self, context: &mut Context, slot: JobId) {
        let job = self.job_at(slot);
        let runs =
            |task: &TaskRecord| matches!(task.phase, Phase::Running { .. }) || has_finished(task);
        let has_begun = || job.tasks.iter().take(job.spec.count as usize).any(runs);
        let lacks_room = self.assigned_of(slot).any(|id| self.lacks_its_room(id));
        if (lacks_room && !has_begun()) || job.is_broken_gang() || job.is_lost_gang() {
            return;
        }
        for id in self.assigned_of(slot).collect::<Vec<_>>() {
            self.promote(context, id);
        }
    }

    /// Does the same as [`State::promote_gang`] after tasks have got places, and hurries lower bands that are in its way.
    pub(super) fn start_gang(&mut self, context: &mut Context, slot: JobId) {
        if !self.starts_as_gang(slot) {
            return;
        }
        self.promote_gang(context, slot);
        let machines = self.assigned_of(slot).filter_map(|id| Some(self.task_place(id)?.machine));
        for machine in machines.collect::<BTreeSet<_>>() {
            self.hurry(context, machine);
        }
    }

    /// Lets all tasks of a gang wait for new places, from version 4 of the rules on also those that have finished.
    pub(super) fn restart_gang(&mut self, context: &mut Context, slot: JobId) {
        let job = self.job_at(slot);
        let (count, version) = (job.spec.count, job.version);
        let comes_back = self.has_rules_4() && job.ended.is_none() && !job.is_killed;
        for position in (0..).take(job.tasks.len()) {
            let id = TaskId { job: slot, position };
            self.stop(context, id, AfterStop::Requeue(EvictCause::GangBroken));
            if comes_back && position < count && has_finished(self.record(id)) {
                self.renew(id, version);
                context.change(Change::Waits(id));
            }
        }
    }

    /// Stops the rest of each gang that the changes and events from two positions on have broken. A gang that can never be whole
    /// again ends.
    pub(super) fn settle_gangs(
        &mut self,
        context: &mut Context,
        (first_change, first_event): (usize, usize),
    ) {
        #[cfg(debug_assertions)]
        if self.is_mutated(crate::live::Mutation::SplitGangs) {
            return;
        }
        let is_gang = |slot: &JobId| {
            self.jobs
                .get(slot.index())
                .and_then(Option::as_ref)
                .is_some_and(|job| job.spec.run.gang)
        };
        // A task that is killed while it waits changes nothing for schedulers.
        let died = context.applied.events[first_event..].iter().filter_map(|it| died_in(&it.what));
        let mut touched: BTreeSet<JobId> =
            died.filter_map(|uid| self.slots.get(&uid).copied()).filter(is_gang).collect();
        for change in &context.applied.changes[first_change..] {
            match *change {
                Change::Removed(id) | Change::Waits(id) if is_gang(&id.job) => {
                    _ = touched.insert(id.job)
                }
                Change::Job(slot) if is_gang(&slot) => _ = touched.insert(slot),
                Change::Restored => touched.extend(self.jobs().map(|it| it.0).filter(is_gang)),
                Change::Removed(_)
                | Change::Waits(_)
                | Change::Job(_)
                | Change::JobGone(_)
                | Change::Placed(_)
                | Change::Recharged(..)
                | Change::Machines
                | Change::Open(..)
                | Change::Wanted(..) => {}
            }
        }
        for slot in touched {
            let job = self.job_at(slot);
            let tasks = (0..).take(job.tasks.len()).map(|position| TaskId { job: slot, position });
            if job.is_lost_gang() || job.has_released_its_nodes() {
                for id in tasks {
                    self.remember_lost_run(id, true);
                    self.stop(context, id, AfterStop::Die);
                }
            } else if job.is_broken_gang() || (self.has_rules_4() && job.misses_finished_tasks()) {
                tasks.for_each(|id| self.remember_lost_run(id, false));
                self.restart_gang(context, slot);
            } else if self.has_rules_4() {
                // The task that the others waited for may have gone.
                self.promote_gang(context, slot);
            }
        }
    }
}
