//! Time limits (`run.time_limit_seconds`): a task that runs for too long is stopped, and fails.
//!
//! Such a task ends with [`ExitCause::Stopped`], which no other failure has.

use super::Context;
use crate::borglet::ExitCause;
use crate::id::TaskId;
use crate::live::{
    AfterStop, DeathCause, JobRecord, Left, Phase, Place, State, TaskRecord, Timestamp, UNSET,
};

impl JobRecord {
    /// Returns whether a task that began at this time has used up its job's time limit.
    pub(super) fn is_overdue(&self, index: u32, since: Timestamp, now: Timestamp) -> bool {
        let limit_ms = self.spec.run.time_limit_seconds.map(|it| u64::from(it) * 1000);
        !self.is_killed
            && index < self.spec.count
            && limit_ms.is_some_and(|limit_ms| now.since_ms(since) >= limit_ms)
    }
}

impl State {
    /// Iterates over the running tasks that have used up their time limit.
    pub(super) fn overdue_tasks(&self, now: Timestamp) -> impl Iterator<Item = TaskId> {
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
        for id in self.overdue_tasks(self.now).collect::<Vec<_>>() {
            self.stop(context, id, AfterStop::Die);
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
