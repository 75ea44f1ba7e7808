//! Changing jobs: updates, undoing them, and tasks that come back.
//!
//! Source: Borg (EuroSys '15) §2.3.

use std::cmp::Reverse;
use std::sync::Arc;

use super::Context;
use super::admission::SpecChange;
use super::release::Way;
use super::surge::charge_of_surge;
use crate::borglet::TaskKey;
use crate::id::{JobId, TaskId};
use crate::job::{Job, JobKind, TaskState};
use crate::live::charge::{UNADMITTED, band_of};
use crate::live::home::keeps_data;
use crate::live::outcome::{Change, Done, Outcome, Rejected, What};
use crate::live::record::{AfterStop, DeathCause, Phase, Place, TaskRecord};
use crate::live::{EvictCause, QueuePlace, State, Timestamp, hash};
use crate::spec::{JobSpec, SpecError, task_limit};

impl State {
    pub(super) fn update(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        spec: &JobSpec,
        job: Option<Job>,
    ) -> Outcome {
        let slot = self.check_change(user, &spec.name)?;
        self.release(context, user, slot, (spec, job), Way::Forward)
    }

    pub(super) fn undo(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        name: &str,
    ) -> Outcome {
        let slot = self.check_change(user, name)?;
        let previous = self.job_at(slot).previous.clone();
        let previous = previous.ok_or_else(|| Rejected::NothingToUndo(name.to_owned()))?;
        self.release(context, user, slot, (&previous, None), Way::Back)
    }

    /// Checks whether a job can be given another spec, and returns the job as it would be.
    pub(super) fn check_spec(
        &self,
        user: Option<&str>,
        slot: JobId,
        spec: &JobSpec,
        job: Option<Job>,
    ) -> Result<Job, Rejected> {
        let kind = self.job_at(slot).kind;
        let old = &self.job_at(slot).spec;
        let job = self.read(spec, kind, job)?;
        let fixed = [
            ("user", spec.user == old.user),
            ("alloc_set", spec.alloc_set == old.alloc_set),
            ("run.start_after", spec.run.jobs_to_finish() == old.run.jobs_to_finish()),
            (
                "run.start_after_end",
                spec.run.extended().start_after_end == old.run.extended().start_after_end,
            ),
            ("different_machines", spec.different_machines == old.different_machines),
            ("spread", spec.spread == old.spread),
            ("run.gang", spec.run.gang == old.run.gang),
            ("run.script", spec.run.extended().script == old.run.extended().script),
            ("run.every_machine", spec.run.every_machine == old.run.every_machine),
        ];
        if let Some((field, _)) = fixed.iter().find(|(_, is_same)| !is_same) {
            let problem = "an update cannot change it: submit another job";
            return Err(SpecError::new(*field, problem).into());
        }
        self.check_more_time(user, slot, spec)?;
        let (band, old_band) = (band_of(spec), band_of(old));
        if band.is_prod() != old_band.is_prod() {
            let problem = "an update cannot move a job into production or out of it";
            return Err(SpecError::new("priority", problem).into());
        }
        if kind == JobKind::AllocSet && (spec.count < old.count || spec.limit != old.limit) {
            let problem = "allocs cannot be removed or resized by an update";
            return Err(SpecError::new("count", problem).into());
        }
        self.may_use_band(user, spec)?;
        // The cell's own rollback returns to what was allowed once.
        if user.is_some() {
            self.check_cell_limits(spec, kind, Some(old))?;
        }
        self.check_service(user, spec)?;
        if self.is_sweep(spec)
            && (spec.limit, &spec.tasks, band) != (old.limit, &old.tasks, old_band)
        {
            self.check_sweep(spec)?;
        }
        let after = self.charge_under(slot, spec, SpecChange::Update);
        // A surge update that could not start its extra tasks would never go on.
        let extra = spec.run.max_surge.filter(|_| needs_restart(old, spec)).unwrap_or(0);
        let extra = charge_of_surge(spec, extra.min(spec.count) as usize);
        let (present, charge) = (self.job_at(slot), self.job_at(slot).charge.1);
        let (before, after) = match self.has_rules_4() {
            // Both sums have the extra tasks that run now, whose place the new ones take.
            true => (charge, after.plus(extra.minus(present.placed_surge_charge(spec.count)))),
            false => (charge.plus(present.surge_charge()), after.plus(extra)),
        };
        let more = if band == old_band { after.minus(before) } else { after };
        let tasks = self.living_after(slot, spec).count();
        let more_tasks = tasks.saturating_sub(self.job_at(slot).alive as usize);
        self.may_have_more_tasks(&spec.user, more_tasks)?;
        let admitted = self.is_within_quota(&spec.user, band, more);
        #[cfg(debug_assertions)]
        let admitted = match self.is_mutated(crate::live::Mutation::ForgetQuotaOnUpdate) {
            true => Ok(()),
            false => admitted,
        };
        admitted.map(|()| job)
    }

    /// Gives a job another spec. Waiting tasks take it at once. Running tasks that must be
    /// restarted for it are evicted little by little by the leader ([`EvictCause::Updated`]); with
    /// `restarts_all`, these are all, and the spec is the present one.
    pub(super) fn change_spec(
        &mut self,
        context: &mut Context,
        slot: JobId,
        spec: &JobSpec,
        job: Job,
        restarts_all: bool,
    ) -> Outcome {
        let old = self.job_at(slot).spec.clone();
        let job = Job { user: self.user_id(&spec.user), ..job };
        // A run of a scheduled job goes on; the next one is of the new version.
        let is_scheduled = spec.run.schedule.is_some();
        let is_restarted = restarts_all || (!is_scheduled && needs_restart(&old, spec));
        // If this update takes back the last one, tasks that the last one has not reached yet are
        // already as wanted.
        let is_taken_back = !restarts_all
            && self
                .job_at(slot)
                .previous
                .as_deref()
                .is_some_and(|spec_then| !needs_restart(spec_then, spec));
        let restart_below = self.job_at(slot).restart_below;
        // The same spec once more, as programs send it that try again, leaves an undo what it had.
        let is_new = !restarts_all && (!self.has_rules_2() || *old != *spec);
        let version = self.change_job(slot, |job| {
            job.version += 1;
            if is_restarted {
                job.restart_below = job.version;
            }
            let before = std::mem::replace(&mut job.spec, Arc::new(spec.clone()));
            if is_new {
                job.previous = Some(before);
            }
            job.spec_hash = hash::of_specs(job);
            job.version
        });
        if is_restarted {
            self.forget_quick_failures(context, slot);
        }
        let taken = if spec.run.every_machine { self.taken(slot) } else { Vec::new() };
        // Before any task ends, or the job would end with the last one that has not ended yet.
        for position in 0..spec.count.min(old.count) {
            if self.comes_back(slot, position) {
                self.renew(TaskId { job: slot, position }, version);
            }
        }
        self.resize(context, slot, spec, job, version);
        for position in old.count..spec.count {
            self.renew(TaskId { job: slot, position }, version);
        }
        // A job that grows takes over the extra tasks of a surge update.
        let known = old.count + old.run.max_surge.unwrap_or(0);
        for position in 0..spec.count.min(known) {
            let id = TaskId { job: slot, position };
            let record = self.record(id);
            let is_waiting = matches!(record.phase, Phase::Waiting { .. });
            let is_of_before = record.version + 2 == version;
            let is_as_wanted = (!is_restarted && record.version >= restart_below)
                || (is_taken_back && is_of_before);
            if is_waiting || is_as_wanted {
                let limit = task_limit(spec, position)?;
                self.change_task(id, |record| {
                    record.version = version;
                    if is_waiting {
                        record.limit = limit;
                    }
                });
                if is_waiting && is_restarted && self.has_rules_2() {
                    self.begin_anew(id, self.now);
                } else if is_waiting && spec.run.schedule != old.run.schedule {
                    self.begin_anew(id, self.first_time(spec));
                    context.change(Change::Waits(id));
                }
                if is_waiting {
                    self.update_view(id, TaskState::Pending);
                }
            }
        }
        for (position, was_taken) in (0..).zip(taken) {
            self.follow_machine(context, TaskId { job: slot, position }, was_taken);
        }
        if keeps_data(&old) != keeps_data(spec) {
            for position in (0..).take(self.job_at(slot).tasks.len()) {
                let id = TaskId { job: slot, position };
                self.update_view(id, self.cell.task(id).state);
            }
        }
        self.follow_count(context, slot, old.count);
        context.change(Change::Job(slot));
        let name = self.job_at(slot).name.clone();
        context.event(self.now, What::Updated { job: name, version });
        // Details of what its machines should run (grace period, priority) may have changed.
        let tasks = self.job_at(slot).tasks.iter().zip(0..);
        let placed: Vec<(TaskId, Place)> = tasks
            .filter_map(|(task, position)| {
                Some((TaskId { job: slot, position }, *task.phase.place()?))
            })
            .collect();
        for (task, place) in placed {
            self.touch(context, task, &place);
        }
        let uid = self.job_at(slot).uid;
        self.take_public_ports(context, spec);
        Ok(Done::Job { uid, version })
    }

    /// Settles a job that had this many tasks, and may have got others.
    pub(super) fn follow_count(&mut self, context: &mut Context, slot: JobId, count_before: u32) {
        self.queue_sweep(slot);
        self.hold_back_waiting(slot);
        // Its tasks were told their number at their start.
        if self.starts_as_gang(slot) && self.job_at(slot).spec.count != count_before {
            self.restart_gang(context, slot);
        }
    }

    /// Iterates over the tasks that the job would have under this spec. Tasks that ended stay ended,
    /// except those that ended because the job shrank, and those that the update brings back.
    fn living_after(&self, slot: JobId, spec: &JobSpec) -> impl Iterator<Item = u32> {
        let job = self.job_at(slot);
        let is_dead = move |index: u32| {
            let task = job.tasks.get(index as usize);
            index < job.spec.count
                && task.is_some_and(|task| matches!(task.phase, Phase::Dead { .. }))
                && !self.comes_back(slot, index)
        };
        (0..spec.count).filter(move |&index| !is_dead(index))
    }

    /// Adds tasks, or ends those beyond the new count, and applies the new priority and rules.
    pub(super) fn resize(
        &mut self,
        context: &mut Context,
        slot: JobId,
        spec: &JobSpec,
        job: Job,
        version: u32,
    ) {
        let count = self.job_at(slot).tasks.len();
        let wanted = spec.count as usize;
        // Waiting tasks move to the queue places of the new priority.
        let rank = Reverse(job.priority);
        if self.cell.job(slot).priority != job.priority {
            let waiting: Vec<QueuePlace> = self.waiting_of(slot).collect();
            for before in waiting {
                self.waiting.remove(&before);
                self.waiting.insert(QueuePlace { rank, ..before });
            }
        }
        // Schedulers see the new rules, and the tasks where they are.
        let old = std::mem::replace(&mut self.cell.jobs[slot.index()], job);
        let view = &mut self.cell.jobs[slot.index()];
        let mut tasks = old.tasks;
        tasks.extend(view.tasks.drain(..).skip(count));
        view.tasks = tasks;
        view.max_disrupted = old.max_disrupted;
        if wanted > count {
            let first = self.first_time(spec);
            let new: Vec<TaskRecord> = (count..wanted)
                .map(|index| {
                    let index = u32::try_from(index).expect("checked");
                    self.new_task(task_limit(spec, index).expect("admitted"), version, first)
                })
                .collect();
            self.add_tasks(slot, new);
            self.show_homes(slot, count);
        }
        for position in spec.count..u32::try_from(count).expect("checked") {
            let id = TaskId { job: slot, position };
            self.stop(context, id, AfterStop::Die);
        }
        let job = self.job_at(slot);
        let left = job.spec.max_disrupted.map(|max| max.saturating_sub(job.disrupted));
        self.cell.jobs[slot.index()].max_disrupted = left;
    }

    /// Adds tasks after the last one of a job.
    pub(in crate::live) fn add_tasks(&mut self, slot: JobId, mut new: Vec<TaskRecord>) {
        let rank = Reverse(self.cell.job(slot).priority);
        let (uid, count) = (self.job_at(slot).uid, self.job_at(slot).tasks.len());
        let mut alive = 0;
        for (task, index) in new.iter_mut().zip(count..) {
            let index = u32::try_from(index).expect("a job has fewer than 2^32 tasks");
            task.hash = hash::of_task(uid, index, task);
            self.sum.add(task.hash);
            if matches!(task.phase, Phase::Waiting { .. }) {
                self.waiting.insert(QueuePlace { rank, task: TaskKey { job: uid, index } });
                alive += 1;
            }
        }
        self.change_job(slot, |job| job.tasks.extend(new));
        self.count_living(slot, alive);
    }

    /// Returns whether an update starts a task again that ended or is about to: one that was killed, or
    /// that failed for good. What finished its work stays finished.
    pub(super) fn comes_back(&self, slot: JobId, position: u32) -> bool {
        let job = self.job_at(slot);
        let id = TaskId { job: slot, position };
        if !self.has_rules_2() || job.is_killed || self.is_vacant(id) {
            return false;
        }
        match &job.tasks[position as usize].phase {
            Phase::Dead { cause, .. } => *cause != DeathCause::Finished,
            Phase::Stopping { then, .. } => *then == AfterStop::Die,
            Phase::Waiting { .. } | Phase::Assigned(_) | Phase::Running { .. } => false,
        }
    }

    /// Lets a waiting task begin at this time, without a pause, without failures, and on any machine.
    pub(super) fn begin_anew(&mut self, id: TaskId, at: Timestamp) {
        self.change_task(id, |record| {
            record.forget_failures();
            if let Phase::Waiting { not_before, .. } = &mut record.phase
                && *not_before != UNADMITTED
            {
                *not_before = at;
            }
        });
        self.update_view(id, TaskState::Pending);
    }

    /// Renews a task that ended, because its job had shrunk and has grown again, or because it is to
    /// come back. A task that is still stopping is renewed once it has gone.
    pub(super) fn renew(&mut self, id: TaskId, version: u32) {
        match self.record(id).phase {
            Phase::Dead { .. } => {
                let spec = Arc::clone(&self.job_at(id.job).spec);
                let limit = task_limit(&spec, id.position).expect("admitted");
                let new = self.new_task(limit, version, self.first_time(&spec));
                self.change_task(id, |record| *record = new);
                self.count_living(id.job, 1);
                self.waiting.insert(self.queue_place(id));
                self.update_view(id, TaskState::Pending);
            }
            Phase::Stopping { place, deadline, then: AfterStop::Die } => {
                let then = AfterStop::Requeue(EvictCause::Updated);
                self.change_task(id, |record| {
                    record.phase = Phase::Stopping { place, deadline, then };
                    record.failures = 0;
                    record.failed_on.clear();
                    record.avoid.clear();
                });
                self.update_view(id, TaskState::Pending);
            }
            // The task was added just now.
            Phase::Waiting { .. }
            | Phase::Assigned(_)
            | Phase::Running { .. }
            | Phase::Stopping { .. } => {}
        }
    }
}

/// Returns whether tasks must be restarted to match the new spec.
pub(super) fn needs_restart(old: &JobSpec, new: &JobSpec) -> bool {
    let of = |spec: &JobSpec| {
        let limits: Vec<_> = spec.tasks.iter().map(|task| (task.index, task.limit)).collect();
        let run = spec.run.extended();
        (
            (run.working_directory, run.output, run.error_output),
            spec.limit,
            limits,
            spec.constraints.clone(),
            spec.packages.clone(),
            spec.run.command.clone(),
            spec.run.latency_sensitive,
            spec.container.clone(),
        )
    };
    of(old) != of(new)
}
