//! Time limits (`run.time_limit_seconds`): a task that runs for too long is stopped, and fails.
//!
//! Such a task ends with [`ExitCause::Stopped`], which no other failure has.
//!
//! Up to version 4 of the rules, the state compares the times of log entries, which jump with the leader's clock. From
//! version 5 on, the leader names the tasks, by the run times that their machines measure.

use std::collections::BTreeMap;

use super::Context;
use crate::borglet::{ExitCause, Incarnation, TaskKey};
use crate::id::TaskId;
use crate::live::{
    AfterStop, DeathCause, JobRecord, Left, Phase, Place, State, TaskRecord, Timestamp, UNSET,
};

impl JobRecord {
    /// Returns whether the leader has stopped this placement of a task at its time limit, and nobody has ended the task since.
    pub(super) fn has_timed_out(&self, index: u32, place: &Place) -> bool {
        let timed_out = self.tasks[index as usize].past.as_ref().and_then(|past| past.timed_out);
        !self.is_killed && index < self.spec.count && timed_out == Some(place.incarnation)
    }

    /// Returns whether a task that began at this time has used up its job's time limit.
    pub(super) fn is_overdue(&self, index: u32, since: Timestamp, now: Timestamp) -> bool {
        let limit_ms = self.spec.run.time_limit_seconds.map(|it| u64::from(it) * 1000);
        !self.is_killed
            && index < self.spec.count
            && limit_ms.is_some_and(|limit_ms| now.since_ms(since) >= limit_ms)
    }
}

impl State {
    /// Iterates over the running tasks that have used up their time limit, by the times in the log.
    #[doc(hidden)]
    pub fn overdue_tasks(&self, now: Timestamp) -> impl Iterator<Item = TaskId> {
        let limited = self
            .jobs()
            .filter(|(_, job)| job.ended.is_none() && job.spec.run.time_limit_seconds.is_some());
        limited.flat_map(move |(slot, job)| {
            let overdue = (0..).zip(&job.tasks).filter(move |(index, task)| {
                matches!(task.phase, Phase::Running { started_at: Some(at), .. }
                    if job.is_overdue(*index, at, now))
            });
            overdue.map(move |(position, _)| TaskId { job: slot, position })
        })
    }

    pub(super) fn stop_overdue_tasks(&mut self, context: &mut Context) {
        if self.has_rules_5() {
            return;
        }
        for id in self.overdue_tasks(self.now).collect::<Vec<_>>() {
            self.stop(context, id, AfterStop::Die);
        }
    }

    /// Stops the placements that the leader has found to be at their time limit.
    pub(super) fn stop_at_time_limit(
        &mut self,
        context: &mut Context,
        tasks: &BTreeMap<Incarnation, TaskKey>,
    ) {
        for (&incarnation, &key) in tasks {
            let Some(id) = self.task_id(key) else { continue };
            if matches!(self.record(id).phase, Phase::Running { place, .. } if place.incarnation == incarnation)
            {
                self.change_task(id, |record| record.past_mut().timed_out = Some(incarnation));
                self.stop(context, id, AfterStop::Die);
            }
        }
    }

    /// Marks the tasks that are stopping at their time limit when the cell adopts version 5 of the rules.
    pub(super) fn mark_timed_out_tasks(&mut self) {
        let placed =
            self.machines.iter().flat_map(|machine| machine.tasks().iter().map(|&(_, id)| id));
        for id in placed.collect::<Vec<_>>() {
            if let Phase::Stopping { place, then: AfterStop::Die, .. } = self.record(id).phase
                && self.is_at_time_limit(id, &place)
            {
                self.change_task(id, |record| {
                    record.past_mut().timed_out = Some(place.incarnation)
                });
            }
        }
    }

    /// Returns whether a task that was told to end fails because of its time limit.
    pub(super) fn is_at_time_limit(&self, id: TaskId, place: &Place) -> bool {
        let job = self.job_at(id.job);
        match self.has_rules_5() {
            true => job.has_timed_out(id.position, place),
            false => job.is_overdue(id.position, place.since, self.now),
        }
    }

    /// Ends the run of a task that was stopped at its time limit. Another attempt would take as long.
    pub(super) fn time_out(&mut self, context: &mut Context, id: TaskId, place: Place) {
        let cause = ExitCause::Stopped;
        if self.job_at(id.job).spec.run.schedule.is_none() {
            return self.die_at(context, id, Some(place), DeathCause::Failed(cause));
        }
        self.change_task(id, TaskRecord::forget_failures);
        self.requeue(context, id, Left::Exited(cause.clone()), UNSET.0, false);
        self.exit_event(context, id, place, &cause);
    }
}
