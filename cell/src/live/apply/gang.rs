//! Gangs: their tasks get places in one step or not at all, and lose them together.

use std::collections::BTreeSet;

use super::Context;
use crate::id::{JobId, TaskId};
use crate::live::outcome::{Applied, Change, Refusal};
use crate::live::{AfterStop, Assignment, Choice, EvictCause, State, TaskStep, What};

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
        let mut own = Context { applied: Applied::default(), index: context.index };
        assignments.iter().try_for_each(|&(it, choice)| trial.assign_one(&mut own, it, choice))?;
        if trial.job_at(slot).is_broken_gang() {
            return Err(Refusal::NotYet);
        }
        *self = trial;
        context.applied.events.append(&mut own.applied.events);
        context.applied.changes.append(&mut own.applied.changes);
        Ok(())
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
            let then = match job.is_lost_gang() {
                true => AfterStop::Die,
                false if job.is_broken_gang() => AfterStop::Requeue(EvictCause::GangBroken),
                false => continue,
            };
            for position in (0..).take(job.tasks.len()) {
                self.stop(context, TaskId { job: slot, position }, then);
            }
        }
    }
}
