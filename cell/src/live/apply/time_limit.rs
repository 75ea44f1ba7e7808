//! Time limits (`run.time_limit_seconds`): a task that runs for too long is stopped, and fails.
//!
//! Such a task ends with [`ExitCause::Stopped`], which no other failure has.
//!
//! Up to version 4 of the rules, the state compares the times of log entries, which jump with the leader's clock. From
//! version 5 on, the leader names the tasks, by the run times that their machines measure.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Context;
use crate::borglet::{ExitCause, Incarnation, TaskKey};
use crate::id::{JobId, TaskId};
use crate::live::{
    AfterStop, Capability, Change, DeathCause, Done, JobRecord, Left, Outcome, Phase, Place, State,
    TaskRecord, Timestamp, UNSET, What, hash,
};
use crate::spec::{JobSpec, RestartPolicy, SpecError};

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

    /// Returns when a running task will reach its time limit, by the times in the log.
    #[must_use]
    pub fn time_limit_at(&self, id: TaskId) -> Option<Timestamp> {
        let Phase::Running { started_at, .. } = self.record(id).phase else { return None };
        let seconds = self.job_at(id.job).spec.run.time_limit_seconds?;
        Some(started_at.unwrap_or(self.now).plus_ms(u64::from(seconds) * 1000))
    }

    /// Changes a job's time limit. Unlike an update, this makes no new version, and brings back no task that has ended.
    pub(super) fn set_time_limit(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        name: &str,
        seconds: u32,
    ) -> Outcome {
        let slot = self.check_change(user, name)?;
        let kind = self.job_at(slot).kind;
        let mut spec = JobSpec::clone(&self.job_at(slot).spec);
        spec.run.time_limit_seconds = Some(seconds);
        self.read(&spec, kind, None)?;
        self.check_more_time(user, slot, &spec)?;
        if !self.may_extend_time_limits(user) {
            self.check_cell_limits(&spec, kind, Some(&self.job_at(slot).spec))?;
        }

        self.change_job(slot, |job| {
            job.spec = Arc::new(spec);
            // A rollback must not end the tasks that were given more time.
            if let Some(previous) = &mut job.previous
                && previous.run.time_limit_seconds.is_some()
            {
                Arc::make_mut(previous).run.time_limit_seconds = Some(seconds);
            }
            job.spec_hash = hash::of_specs(job);
        });
        context.change(Change::Job(slot));
        let job = self.job_at(slot);
        let how = format!("to a time limit of {seconds} s");
        context.event(self.now, What::Scaled { job: job.name.clone(), version: job.version, how });
        Ok(Done::Job { uid: job.uid, version: job.version })
    }

    fn may_extend_time_limits(&self, user: Option<&str>) -> bool {
        self.rules >= 6 && user.is_some_and(|user| self.may(user, Capability::AnyJob))
    }

    /// Refuses to give more time to tasks that the batch queue has let in, because reservations and the order of the queue
    /// rest on that time.
    pub(super) fn check_more_time(
        &self,
        user: Option<&str>,
        slot: JobId,
        asked: &JobSpec,
    ) -> Result<(), SpecError> {
        let lasts = |spec: &JobSpec| {
            let run = &spec.run;
            let limit = run.time_limit_seconds.filter(|_| run.restart != RestartPolicy::Always);
            limit.map_or(u64::MAX, |limit| u64::from(limit) + u64::from(run.grace_seconds))
        };
        let job = self.job_at(slot);
        let is_refused = self.queue.settings.discipline.is_some()
            && self.is_queued(slot)
            && lasts(asked) > lasts(&job.spec)
            && !self.may_extend_time_limits(user)
            && job.tasks.iter().any(|task| task.phase.place().is_some());
        if !is_refused {
            return Ok(());
        }
        let problem = if self.rules >= 6 {
            "under a queue discipline, only an administrator can give running tasks more time"
        } else {
            "under a queue discipline, running tasks get no more time"
        };
        Err(SpecError::new("run.time_limit_seconds", problem))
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
                // The task may only have been waiting for a peer that is dead.
                if self.is_gang_broken_by_silence(id.job) {
                    self.restart_gang(context, id.job);
                    continue;
                }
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
