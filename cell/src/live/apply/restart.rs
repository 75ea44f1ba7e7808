//! Starting tasks of a job again on request.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::Context;
use super::surge::charge_of_surge;
use crate::id::{JobId, TaskId};
use crate::job::JobKind;
use crate::live::State;
use crate::live::charge::{band_of, charge_of};
use crate::live::op::EvictCause;
use crate::live::outcome::{Change, Done, Outcome, Rejected};
use crate::live::quota::Amounts;
use crate::live::record::{AfterStop, DeathCause, Phase};
use crate::spec::SpecError;

impl State {
    pub(super) fn restart(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        name: &str,
        indexes: Option<&BTreeSet<u32>>,
        leaves_data: bool,
    ) -> Outcome {
        let slot = self.slot_named(name)?;
        if self.has_rules_3() && self.job_at(slot).ended.is_some() {
            return self.rerun(context, user, slot, indexes, leaves_data);
        }
        let slot = self.check_change(user, name)?;
        let spec = Arc::clone(&self.job_at(slot).spec);
        let Some(indexes) = indexes else {
            let job = self.check_spec(user, slot, &spec, None)?;
            if leaves_data {
                let ids = (0..spec.count).map(|position| TaskId { job: slot, position });
                ids.for_each(|id| self.leave_data(self.data_of(id)));
            }
            if let Some(extra) = spec.run.max_surge {
                let charge = charge_of_surge(&spec, extra.min(spec.count) as usize);
                let more = charge.minus(self.job_at(slot).surge_charge());
                self.is_within_quota(&spec.user, band_of(&spec), more)?;
                // Only jobs with a history get extra tasks.
                self.put_history(slot, Some(Arc::new(self.history(slot))));
            }
            return self.change_spec(context, slot, &spec, job, true);
        };
        self.restart_tasks(context, slot, indexes, leaves_data)
    }

    /// Runs tasks of an ended job again; by default those that did not finish, or all if all did.
    fn rerun(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        slot: JobId,
        indexes: Option<&BTreeSet<u32>>,
        leaves_data: bool,
    ) -> Outcome {
        let job = self.job_at(slot);
        let spec = &job.spec;
        self.may_change(user, &spec.user)?;
        let set = job.alloc_set.and_then(|uid| self.job_of(uid));
        // What these jobs consisted of is gone.
        if job.kind == JobKind::AllocSet
            || job.is_on_every_machine()
            || spec.count == 0
            || set.is_some_and(|set| set.ended.is_some())
        {
            return Err(Rejected::Ended(spec.name.clone()));
        }
        if job.is_killed && indexes.is_some() {
            let problem = "a job that was killed starts again as a whole";
            return Err(SpecError::new("restart.indexes", problem).into());
        }
        self.may_use_band(user, spec)?;
        // A job from before the default time limit has none, and could not be given one now.
        let timed = self.in_effect_as(spec, job.kind, None);
        self.check_cell_limits(&timed, job.kind, None)?;
        if timed.run.time_limit_seconds != spec.run.time_limit_seconds {
            let problem = "the job has none, and this cell now gives each one: submit it anew";
            return Err(SpecError::new("run.time_limit_seconds", problem).into());
        }
        self.check_service(user, spec)?;
        let has_finished = |index: &u32| {
            let phase = &job.tasks[*index as usize].phase;
            matches!(phase, Phase::Dead { cause: DeathCause::Finished, .. })
        };
        let mut unfinished: BTreeSet<u32> =
            (0..spec.count).filter(|it| !has_finished(it)).collect();
        if unfinished.is_empty() || self.starts_as_gang(slot) {
            unfinished.extend(0..spec.count);
        }
        // Some tasks of a gang would be ended at once without the others.
        if spec.run.gang {
            unfinished.extend(indexes.into_iter().flatten());
        }
        let indexes = indexes.filter(|it| !it.is_empty() && !spec.run.gang).unwrap_or(&unfinished);
        self.restart_tasks(context, slot, indexes, leaves_data)
    }

    pub(super) fn restart_tasks(
        &mut self,
        context: &mut Context,
        slot: JobId,
        indexes: &BTreeSet<u32>,
        leaves_data: bool,
    ) -> Outcome {
        let spec = Arc::clone(&self.job_at(slot).spec);
        self.check_indexes(slot, Some(indexes), spec.count)?;
        let ids: Vec<TaskId> =
            indexes.iter().map(|&position| TaskId { job: slot, position }).collect();
        let runs = |id: &TaskId| matches!(self.record(*id).phase, Phase::Running { .. });
        let running: Vec<TaskId> = ids.iter().copied().filter(runs).collect();
        if !self.can_disrupt(&running) {
            let problem =
                "the job's `max_disrupted` does not allow so many tasks to be down at once";
            return Err(SpecError::new("restart.indexes", problem).into());
        }
        let dead = ids.iter().filter(|id| matches!(self.record(**id).phase, Phase::Dead { .. }));
        let needs = |id: &TaskId| charge_of(&spec, id.position).minus(self.charge_of_task(*id));
        let more: Amounts = dead.clone().map(needs).sum();
        self.may_have_more_tasks(&spec.user, dead.count())?;
        match self.is_sweep(&spec) {
            true => self.check_sweep(&spec)?,
            false => self.is_within_quota(&spec.user, band_of(&spec), more)?,
        }
        self.undo_end(slot);
        for id in ids {
            if leaves_data {
                self.leave_data(self.data_of(id));
            }
            self.restart_task(context, id);
        }
        self.follow_count(context, slot, spec.count);
        context.change(Change::Job(slot));
        let job = self.job_at(slot);
        let done = Done::Job { uid: job.uid, version: job.version };
        self.take_public_ports(context, &spec);
        Ok(done)
    }

    /// Makes a job a living one again, if it has ended.
    pub(super) fn undo_end(&mut self, slot: JobId) {
        if let Some((at, _)) = self.job_at(slot).ended {
            self.dead.remove(&(at, self.job_at(slot).uid));
            self.change_job(slot, |job| (job.ended, job.is_killed) = (None, false));
        }
    }

    fn restart_task(&mut self, context: &mut Context, id: TaskId) {
        self.forget_lost_run(id);
        match self.record(id).phase {
            Phase::Running { .. } => {
                self.stop(context, id, AfterStop::Requeue(EvictCause::Updated));
            }
            Phase::Waiting { .. } => self.begin_anew(id, self.now),
            Phase::Dead { .. } | Phase::Stopping { then: AfterStop::Die, .. } => {
                self.renew(id, self.job_at(id.job).version);
                if matches!(self.record(id).phase, Phase::Waiting { .. }) {
                    self.begin_anew(id, self.now);
                }
            }
            // The task is about to start anyway.
            Phase::Assigned(_) | Phase::Stopping { .. } => {}
        }
    }
}
