//! Scaling: changes the number of a job's tasks or their limits, and makes no new version.
//!
//! The spec before the last update is changed alike, so that an undo takes back a release and no scaling.

use std::borrow::Cow;
use std::sync::Arc;

use super::Context;
use super::admission::SpecChange;
use crate::id::{JobId, TaskId};
use crate::job::{JobKind, TaskState};
use crate::live::account::Need;
use crate::live::charge::band_of;
use crate::live::outcome::{Change, Done, Outcome, Rejected, What};
use crate::live::{AfterStop, Amounts, EvictCause, Phase, Place, State, hash};
use crate::resources::{Bytes, MilliCpu, Resources};
use crate::spec::{JobSpec, SpecError, task_limit};

impl State {
    /// Returns a spec as a job would have it: with the number of tasks, the limits and the time limit that the cell has set,
    /// where the spec leaves them to it.
    #[must_use]
    pub fn in_effect<'a>(&self, asked: &'a JobSpec) -> Cow<'a, JobSpec> {
        let living = self.job(&asked.name).filter(|job| job.ended.is_none());
        self.in_effect_beside(asked, living.map(|job| &*job.spec))
    }

    /// Does the same as [`State::in_effect`] for a job whose spec is `present`; `None`: for a new job.
    #[must_use]
    pub fn in_effect_beside<'a>(
        &self,
        asked: &'a JobSpec,
        present: Option<&JobSpec>,
    ) -> Cow<'a, JobSpec> {
        let kind = present.and_then(|it| self.job(&it.name)).map_or(JobKind::Job, |job| job.kind);
        self.in_effect_as(asked, kind, present)
    }

    pub(super) fn in_effect_as<'a>(
        &self,
        asked: &'a JobSpec,
        kind: JobKind,
        present: Option<&JobSpec>,
    ) -> Cow<'a, JobSpec> {
        let mut spec = self.sized(asked);
        if let Some(seconds) = self.default_time_limit(asked, kind) {
            spec.to_mut().run.time_limit_seconds = Some(seconds);
        }
        if let Some(scale) = asked.scaled() {
            // A job without tasks is paused, and stays so.
            let count = present.map_or(asked.count, |it| it.count);
            spec.to_mut().count = if count == 0 { 0 } else { count.max(scale.min).min(scale.max) };
        }
        if let Some(present) = present.filter(|_| asked.auto.is_some()) {
            take_limits(spec.to_mut(), present.limit.cpu, present.limit.ram);
        }
        spec
    }

    pub(super) fn scale(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        name: &str,
        count: u32,
        why: &str,
    ) -> Outcome {
        let slot = self.check_change(user, name)?;
        let record = self.job_at(slot);
        let (before, uid, version) = (record.spec.count, record.uid, record.version);
        self.check_scale(user, slot, count)?;
        if count == before {
            return Ok(Done::Job { uid, version });
        }
        let spec = JobSpec { count, ..(*record.spec).clone() };
        let mut job = self.read(&spec, record.kind, None)?;
        job.user = self.cell.job(slot).user;
        self.may_have_more_tasks(&spec.user, count.saturating_sub(before) as usize)?;
        self.check_cell_limits(&spec, record.kind, Some(&record.spec))?;
        self.rescale(slot, &spec, |previous| previous.count = count)?;
        self.resize(context, slot, &spec, job, version);
        for position in before..count {
            self.renew(TaskId { job: slot, position }, version);
        }
        self.follow_count(context, slot, before);
        let colon = if why.is_empty() { "" } else { ": " };
        self.scaled(context, slot, format!("from {before} to {count} tasks{colon}{why}"));
        Ok(Done::Job { uid, version })
    }

    fn check_scale(&self, user: Option<&str>, slot: JobId, count: u32) -> Result<(), Rejected> {
        let job = self.job_at(slot);
        if job.is_killed {
            return Err(Rejected::Ended(job.name().to_owned()));
        }
        let scale = job.spec.scaled();
        let problem = if job.is_on_every_machine() {
            "the job has a task on every machine; its `constraints` say on which ones".to_owned()
        } else if job.kind == JobKind::AllocSet && count < job.spec.count {
            "allocs cannot be removed".to_owned()
        } else if (1..job.spec.count).contains(&count)
            && (0..count).all(|it| self.comes_back(slot, it))
        {
            "only killed and failed tasks would be left: `borgcfg restart` starts them again"
                .to_owned()
        } else if user.is_none() && (scale.is_none() || job.spec.count == 0) {
            "the job's owner has taken it from the autoscaler".to_owned()
        } else if let Some(it) =
            scale.filter(|it| count != 0 && !(it.min..=it.max).contains(&count))
        {
            format!("the job's `scale` allows {} to {} tasks, or 0 for a pause", it.min, it.max)
        } else {
            return self.may_use_band(user, &job.spec);
        };
        Err(SpecError::new("count", problem).into())
    }

    /// Gives a job other limits. Tasks take them in place where their machine has room. Of the others one is
    /// moved, so the leader repeats the operation until all have them.
    pub(super) fn set_limits(
        &mut self,
        context: &mut Context,
        name: &str,
        (cpu, ram): (Option<MilliCpu>, Option<Bytes>),
        why: &str,
    ) -> Outcome {
        let slot = self.check_change(None, name)?;
        let mut spec = (*self.job_at(slot).spec).clone();
        if spec.moving_limits() == (false, false) {
            return Ok(Done::Done);
        }
        take_limits(&mut spec, cpu, ram);
        let limit = task_limit(&spec, 0)?;
        if spec.limit != self.job_at(slot).spec.limit {
            self.rescale(slot, &spec, |previous| take_limits(previous, cpu, ram))?;
            self.queue_sweep(slot);
            self.scaled(context, slot, why.to_owned());
        }
        let mut cramped = None;
        for id in self.with_other_limits(slot) {
            let phase = &self.record(id).phase;
            if let Phase::Running { place, .. } = *phase {
                if !self.limit_in_place(context, id, place, limit) {
                    cramped.get_or_insert(id);
                }
            } else if matches!(phase, Phase::Waiting { .. }) {
                self.change_task(id, |record| record.limit = limit);
                self.update_view(id, TaskState::Pending);
                context.change(Change::Waits(id));
            }
        }
        // A task whose data stays could go nowhere else.
        if let Some(id) = cramped.filter(|&id| self.home(id).is_none())
            && (self.rollout_left(slot, self.now) > 0 || self.is_whole_without_surge(slot))
            && self.can_disrupt(&[id])
        {
            self.stop(context, id, AfterStop::Requeue(EvictCause::Updated));
        }
        Ok(Done::Done)
    }

    /// Returns the tasks of a job's newest version that do not have the job's limits yet.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn with_other_limits(&self, slot: JobId) -> Vec<TaskId> {
        let job = self.job_at(slot);
        let differ = (0..job.spec.count).zip(&job.tasks).filter(|(index, task)| {
            matches!(task.phase, Phase::Waiting { .. } | Phase::Running { .. })
                && !job.is_outdated(task)
                && task_limit(&job.spec, *index).is_ok_and(|limit| limit != task.limit)
        });
        differ.map(|(position, _)| TaskId { job: slot, position }).collect()
    }

    /// Changes the limit of a running task. Returns whether its host has room for that.
    fn limit_in_place(
        &mut self,
        context: &mut Context,
        id: TaskId,
        place: Place,
        limit: Resources,
    ) -> bool {
        let within = |it: Resources| Resources {
            cpu: it.cpu.min(limit.cpu),
            ram: it.ram.min(limit.ram),
            ..limit
        };
        let reservation = self.record(id).reservation.map(within);
        let before = self.need(id, place.gpu_devices);
        let promise = before.promise.map(|_| limit);
        let after = Need { reservation: reservation.unwrap_or(limit), promise, ..before };
        let size = self.size(place.on);
        let is_less = within(self.record(id).limit) == limit;
        let (present, future) = self.accounts_mut(place.on);
        present.remove(&before);
        future.remove(&before);
        let fits =
            is_less || present.lacks(&after, &size).or(future.lacks(&after, &size)).is_none();
        present.add(if fits { &after } else { &before });
        future.add(if fits { &after } else { &before });
        if fits {
            self.change_task(id, |record| {
                (record.limit, record.reservation) = (limit, reservation)
            });
            self.update_view(id, TaskState::Running { on: Some(place.on) });
            context.change(Change::Recharged(id, true));
            self.touch(context, id, &place);
            self.promote_all(context, place.machine);
        }
        fits
    }

    /// Checks whether the user's quota allows a job to be scaled to this spec, and returns what the job would use.
    ///
    /// # Errors
    /// If it does not.
    ///
    /// # Panics
    /// If no job has the slot.
    pub fn quota_to_scale(&self, slot: JobId, spec: &JobSpec) -> Result<Amounts, Rejected> {
        let after = self.charge_under(slot, spec, SpecChange::Scaling);
        self.is_within_quota(&spec.user, band_of(spec), after.minus(self.job_at(slot).charge.1))?;
        Ok(after)
    }

    /// Replaces the spec of a job within its user's quota, and lets `alike` change the spec before it.
    fn rescale(
        &mut self,
        slot: JobId,
        spec: &JobSpec,
        alike: impl Fn(&mut JobSpec),
    ) -> Result<(), Rejected> {
        self.quota_to_scale(slot, spec)?;
        self.change_job(slot, |job| {
            job.spec = Arc::new(spec.clone());
            if let Some(previous) = job.previous.as_mut().filter(|it| it.tasks.is_empty()) {
                alike(Arc::make_mut(previous));
            }
            job.spec_hash = hash::of_specs(job);
        });
        Ok(())
    }

    fn scaled(&self, context: &mut Context, slot: JobId, how: String) {
        let job = self.job_at(slot);
        context.change(Change::Job(slot));
        context.event(self.now, What::Scaled { job: job.name.clone(), version: job.version, how });
    }
}

/// Gives a spec those of these limits that it leaves to the autoscaler.
fn take_limits(spec: &mut JobSpec, cpu: Option<MilliCpu>, ram: Option<Bytes>) {
    let (moves_cpu, moves_ram) = spec.moving_limits();
    spec.limit.cpu = cpu.filter(|_| moves_cpu).or(spec.limit.cpu);
    spec.limit.ram = ram.filter(|_| moves_ram).or(spec.limit.ram);
}
