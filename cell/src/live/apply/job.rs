//! Submitting and killing jobs, and dropping them long after their end.
//!
//! Source: Borg (EuroSys '15) §2.3 and §2.5.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::admission::Admission;
use super::{Capability, Context};
use crate::band::Band;
use crate::borglet::TaskKey;
use crate::cow::CowVec;
use crate::id::{JobId, TaskId, UserId};
use crate::job::{Job, JobKind, TaskState};
use crate::live::charge::{band_of, charge_of};
use crate::live::home::with_format;
use crate::live::outcome::{Change, Done, Outcome, Rejected, What};
use crate::live::quota::Amounts;
use crate::live::record::{AfterStop, DeathCause, JobRecord, Phase, TaskRecord};
use crate::live::{QueuePlace, State, Timestamp, hash};
use crate::resources::Resources;
use crate::spec::{JobSpec, SpecError, check_count, read_job};

/// Number of tasks above which ended jobs are dropped: an ended job goes once the jobs that ended
/// after it have this many tasks. Our own limit, which keeps the past in a master's memory to a
/// fraction of what a large cell runs.
const DEAD_TASK_COUNT_MAX: usize = 200_000;

impl State {
    pub(super) fn submit(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        spec: &JobSpec,
        is_alloc_set: bool,
        job: Option<Job>,
    ) -> Outcome {
        let kind = if is_alloc_set { JobKind::AllocSet } else { JobKind::Job };
        let living = self.job(&spec.name).filter(|job| job.ended.is_none());
        let spec = &*self.in_effect_as(spec, kind, living.map(|job| &*job.spec));
        let job =
            self.read(spec, kind, job.filter(|job| job.tasks.len() == spec.count as usize))?;
        let (waits_for, admission) = self.check_submit(user, spec, &job)?;
        let job = Job { user: self.user_id(&spec.user), ..job };

        // A job replaces an ended job of the same name.
        let uid = self.next_uid;
        if let Some(slot) = self.job_names.get(&spec.name).copied() {
            self.hand_over_dependents(context, self.job_at(slot).uid, uid);
            self.drop_job(context, slot);
        }
        // The tasks of a job array get the numbers that follow their job's.
        let array_size = spec.run.extended().script.and_then(|script| script.array_size);
        self.next_uid += 1 + u64::from(array_size.unwrap_or(0));
        let first = self.first_time(spec);
        let is_there =
            |index: u32| !spec.run.every_machine || self.is_taken(&job.constraints, index);
        let tasks = job.tasks.iter().map(|task| match is_there(task.index) {
            true => self.new_task(task.limit, 1, first),
            false => self.vacant_task(task.limit, 1),
        });
        let tasks: CowVec<TaskRecord> = tasks.collect();
        let alive = tasks.iter().filter(|task| !matches!(task.phase, Phase::Dead { .. })).count();
        let alloc_set = job.alloc_set.map(|set| self.job_at(set).uid);
        let slot = self.free_slots.pop_first().unwrap_or_else(|| {
            self.jobs.push(None);
            self.cell.jobs.push(Self::empty_job());
            JobId::from_index(self.jobs.len() - 1)
        });
        let record = JobRecord {
            uid,
            kind,
            alloc_set,
            spec: Arc::new(spec.clone()),
            previous: None,
            version: 1,
            restart_below: 1,
            submitted_at: self.now,
            waits_for,
            is_killed: false,
            ended: None,
            tasks,
            name: Arc::from(spec.name.as_str()),
            disrupted: 0,
            alive: u32::try_from(alive).expect("a job has fewer than 2^32 tasks"),
            on_machine: BTreeMap::new(),
            charge: Default::default(),
            spec_hash: 0,
        };
        if admission == Admission::Later {
            Arc::make_mut(&mut self.queue).held.insert(uid);
        }
        self.enter(slot, record, job);
        if admission == Admission::TaskByTask {
            self.queue_sweep(slot);
        }
        self.show_homes(slot, 0);
        context.change(Change::Job(slot));
        context.event(self.now, What::Submitted { job: Arc::from(spec.name.as_str()), uid });
        self.take_public_ports(context, spec);
        Ok(Done::Job { uid, version: 1 })
    }

    /// Kills the jobs whose fixed ports go to the public ports of a job.
    pub(super) fn take_public_ports(&mut self, context: &mut Context, spec: &JobSpec) {
        if spec.service.as_ref().is_none_or(|it| it.public.is_empty()) {
            return;
        }
        let living = self.jobs().filter(|(_, job)| job.ended.is_none() && !job.is_killed);
        let losers = living.filter(|(_, job)| self.loses_port(&job.spec, spec));
        for name in losers.map(|(_, job)| Arc::clone(&job.name)).collect::<Vec<_>>() {
            // A job may have ended with the one before it, which held its allocs.
            let _ = self.kill(context, None, &name, None);
        }
    }

    /// Checks whether a job can be submitted, and returns the jobs that it waits for, and how it gets its
    /// quota.
    fn check_submit(
        &self,
        user: Option<&str>,
        spec: &JobSpec,
        job: &Job,
    ) -> Result<(BTreeSet<u64>, Admission), Rejected> {
        self.check_name_is_free(spec)?;
        self.may_change(user, &spec.user)?;
        self.may_use_band(user, spec)?;
        self.check_cell_limits(spec, job.kind, None)?;
        self.check_service(user, spec)?;
        // The room in an alloc is what its owner's quota pays for.
        if let Some(set) = job.alloc_set.filter(|_| self.has_rules_3()) {
            self.may_change(user, &self.job_at(set).spec.user)?;
        }
        let waits_for = self.predecessors(spec)?;
        let tasks = job
            .tasks
            .iter()
            .filter(|task| !spec.run.every_machine || self.is_taken(&job.constraints, task.index));
        self.may_have_more_tasks(&spec.user, tasks.clone().count())?;
        let asked = tasks.fold(Amounts::default(), |sum, task| sum.plus(Amounts::of(&task.limit)));
        let admission = self.check_admission(spec, asked)?;
        if self.has_rules_2()
            && let Some(port) = self.port_taken_everywhere(&job.ports, self.band_paid_by(spec))
        {
            let problem = format!(
                "port {port} is taken on every machine of the cell; 0 asks for a free port instead"
            );
            return Err(SpecError::new("container.ports", problem).into());
        }
        Ok((waits_for, admission))
    }

    /// Puts a job into a free slot.
    pub(in crate::live) fn enter(&mut self, slot: JobId, mut record: JobRecord, job: Job) {
        record.spec_hash = hash::of_specs(&record);
        record.charge = Default::default();
        let uid = record.uid;
        self.sum.add(hash::of_job(&record));
        for (task, index) in record.tasks.iter_mut().zip(0..) {
            task.hash = hash::of_task(uid, index, task);
            self.sum.add(task.hash);
            if matches!(task.phase, Phase::Waiting { .. }) {
                let task = TaskKey { job: uid, index };
                self.waiting.insert(QueuePlace { rank: Reverse(job.priority), task });
            }
        }
        for before in record.waits_for.iter().chain(&record.alloc_set) {
            self.dependents.entry(*before).or_default().insert(uid);
        }
        self.slots.insert(uid, slot);
        self.job_names.insert(job.name.clone(), slot);
        if let Some((at, _)) = record.ended {
            self.dead.insert((at, uid));
        }
        *self.task_counts.entry(job.user).or_default() += u64::from(record.alive);
        self.jobs[slot.index()] = Some(record);
        self.cell.jobs[slot.index()] = job;
        self.recharge(slot);
    }

    pub(super) fn new_task(
        &self,
        limit: Resources,
        version: u32,
        not_before: Timestamp,
    ) -> TaskRecord {
        TaskRecord {
            phase: Phase::Waiting { since: self.now, not_before, after: None },
            version,
            limit,
            reservation: None,
            failures: 0,
            failed_on: Vec::new(),
            avoid: Vec::new(),
            is_disrupted: false,
            placed_count: 0,
            past: None,
            hash: 0,
        }
    }

    /// Returns the task of a machine that is not there for it.
    pub(in crate::live) fn vacant_task(&self, limit: Resources, version: u32) -> TaskRecord {
        let phase = Phase::Dead { at: self.now, cause: DeathCause::Killed };
        TaskRecord { phase, ..self.new_task(limit, version, self.now) }
    }

    /// Lets schedulers see which machines the tasks from this position on belong to.
    pub(in crate::live) fn show_homes(&mut self, slot: JobId, from: usize) {
        for position in (0..).take(self.job_at(slot).tasks.len()).skip(from) {
            let id = TaskId { job: slot, position };
            if self.home(id).is_some() {
                self.update_view(id, TaskState::Pending);
            }
        }
    }

    /// Returns the job that a spec describes, as schedulers see it, except for its user. `job` is
    /// what was read of the spec already, if anything.
    pub(super) fn read(
        &self,
        spec: &JobSpec,
        kind: JobKind,
        job: Option<Job>,
    ) -> Result<Job, SpecError> {
        if !self.has_rules_2() {
            check_count(spec.count, 1)?;
        }
        for (i, task) in spec.tasks.iter().enumerate() {
            let given = [
                ("machine", task.machine.is_some()),
                ("alloc", task.alloc.is_some()),
                ("ran_seconds", task.ran_seconds.is_some()),
            ];
            if let Some((name, _)) = given.iter().find(|(_, is_given)| *is_given) {
                let problem = "a submitted task has no place yet";
                return Err(SpecError::new(format!("tasks[{i}].{name}"), problem));
            }
        }
        let alloc_set = match &spec.alloc_set {
            None => None,
            Some(_) if kind == JobKind::AllocSet => {
                return Err(SpecError::new("alloc_set", "an alloc set cannot run in another"));
            }
            Some(name) => {
                let slot = self.job_names.get(name).copied();
                let slot = slot.filter(|&slot| {
                    let set = self.job_at(slot);
                    set.kind == JobKind::AllocSet && set.ended.is_none()
                });
                let unknown = || format!("no alloc set is called {name:?}");
                let slot = slot.ok_or_else(|| SpecError::new("alloc_set", unknown()))?;
                // Preempting an alloc evicts the tasks in it, and production is never preempted.
                if band_of(spec).is_prod() && !band_of(&self.job_at(slot).spec).is_prod() {
                    let problem = format!(
                        "{name:?} is below production and may be preempted: production cannot run in it"
                    );
                    return Err(SpecError::new("alloc_set", problem));
                }
                Some(slot)
            }
        };
        let job = match job.filter(|job| job.kind == kind) {
            Some(job) => Job { alloc_set, ..job },
            None => read_job(spec, kind, UserId(0), alloc_set)?,
        };
        Ok(self.kept_off_gpu_machines(spec, with_format(spec, job)))
    }

    pub(in crate::live) fn user_id(&mut self, name: &str) -> UserId {
        if let Some(&user) = self.user_names.get(name) {
            return user;
        }
        let user = UserId::from_index(self.cell.users.len());
        self.cell.users.push(name.to_owned());
        self.user_names.insert(name.to_owned(), user);
        user
    }

    /// Checks that a user may change the jobs of an owner.
    pub(super) fn may_change(&self, user: Option<&str>, owner: &str) -> Result<(), Rejected> {
        #[cfg(debug_assertions)]
        let user = user.filter(|_| !self.is_mutated(crate::live::Mutation::SkipOwnerCheck));
        match user {
            Some(user) if user != owner => self.require(Some(user), Capability::AnyJob),
            _ => Ok(()),
        }
    }

    pub(super) fn may_use_band(&self, user: Option<&str>, spec: &JobSpec) -> Result<(), Rejected> {
        match band_of(spec) {
            Band::Monitoring => self.require(user, Capability::Monitoring),
            Band::Free | Band::Batch | Band::Mid | Band::Production => Ok(()),
        }
    }

    /// Returns the slot of a job that has not ended.
    fn living(&self, name: &str) -> Result<JobId, Rejected> {
        let slot = self.slot_named(name)?;
        match self.job_at(slot).ended {
            None => Ok(slot),
            Some(_) => Err(Rejected::Ended(name.to_owned())),
        }
    }

    /// Checks that a user may change a job, and returns the job's slot.
    pub(super) fn check_change(&self, user: Option<&str>, name: &str) -> Result<JobId, Rejected> {
        let slot = self.living(name)?;
        self.may_change(user, &self.job_at(slot).spec.user)?;
        if self.waits_for_quota(self.job_at(slot).uid) {
            return Err(SpecError::new(
                "run.wait_for_quota",
                "the job waits for quota: kill it, and submit it anew",
            )
            .into());
        }
        Ok(slot)
    }

    /// Checks that a job has these tasks, of those below `count`.
    pub(super) fn check_indexes(
        &self,
        slot: JobId,
        indexes: Option<&BTreeSet<u32>>,
        count: u32,
    ) -> Result<(), Rejected> {
        let is_missing = |index: &&u32| {
            **index >= count || self.is_vacant(TaskId { job: slot, position: **index })
        };
        match indexes.into_iter().flatten().find(is_missing) {
            None => Ok(()),
            Some(index) => {
                let name = format!("{}/{index}", self.job_at(slot).name);
                Err(Rejected::Unknown { kind: "task".to_owned(), name })
            }
        }
    }

    /// Starts or ends the task of a machine that came or went. `was_taken`: whether the machine was there for
    /// it before.
    pub(super) fn follow_machine(&mut self, context: &mut Context, id: TaskId, was_taken: bool) {
        let is_taken = self.is_taken(&self.cell.job(id.job).constraints, id.position);
        if was_taken && !is_taken {
            self.stop(context, id, AfterStop::Die);
        }
        if is_taken && !was_taken {
            let (spec, before) = (Arc::clone(&self.job_at(id.job).spec), self.charge_of_task(id));
            let more = charge_of(&spec, id.position).minus(before);
            let is_paid = self.is_within_quota(&spec.user, band_of(&spec), more).is_ok();
            self.renew(id, self.job_at(id.job).version);
            if self.has_rules_4() && !is_paid {
                self.unadmit(id);
            }
        }
    }

    pub(super) fn kill(
        &mut self,
        context: &mut Context,
        user: Option<&str>,
        name: &str,
        indexes: Option<&BTreeSet<u32>>,
    ) -> Outcome {
        let slot = self.slot_named(name)?;
        let has_ended = self.job_at(slot).ended.is_some();
        // A job that has failed with a silent machine may still run there.
        if !has_ended || !self.has_lost_runs(slot) {
            self.living(name)?;
        }
        self.may_change(user, &self.job_at(slot).spec.user)?;
        let count = self.job_at(slot).tasks.len();
        let count = u32::try_from(count).expect("a job has fewer than 2^32 tasks");
        self.check_indexes(slot, indexes, count)?;
        if indexes.is_none() && !has_ended {
            self.change_job(slot, |job| job.is_killed = true);
        }
        if let Some(indexes) = indexes {
            self.note_killed_scripts(slot, indexes);
        }
        for position in 0..count {
            if indexes.is_none_or(|indexes| indexes.contains(&position)) {
                let id = TaskId { job: slot, position };
                self.forget_lost_run(id);
                self.stop(context, id, AfterStop::Die);
            }
        }
        // A job without tasks has no last one to end it.
        let job = self.job_at(slot);
        if job.ended.is_none() && job.is_over() {
            self.end_job(context, slot);
        }
        Ok(Done::Done)
    }

    /// Drops jobs that ended too long ago, and the oldest ended jobs while too many of them, or too
    /// many of their tasks, are kept. Jobs that others depend on stay.
    pub(super) fn drop_dead_jobs(&mut self, context: &mut Context) {
        let (keep, most) =
            (self.settings.dead_job_keep_ms, self.settings.dead_job_count_max as usize);
        let (mut later_count, mut later_task_count) = (0, 0);
        let mut dropped = Vec::new();
        for &(at, uid) in self.dead.iter().rev() {
            let slot = self.slots[&uid];
            let is_old = self.now.since_ms(at) > keep;
            let is_over = later_count >= most || later_task_count >= DEAD_TASK_COUNT_MAX;
            if (is_old || is_over) && !self.dependents.contains_key(&uid) {
                dropped.push(slot);
            }
            later_count += 1;
            later_task_count += self.job_at(slot).tasks.len();
        }
        dropped.reverse();
        for slot in dropped {
            self.drop_job(context, slot);
        }
    }

    fn drop_job(&mut self, context: &mut Context, slot: JobId) {
        let of_job = TaskId { job: slot, position: 0 }..=TaskId { job: slot, position: u32::MAX };
        let told: Vec<TaskId> = self.details.range(of_job).map(|(&id, _)| id).collect();
        for id in told {
            self.put_details(id, None);
        }
        self.put_history(slot, None);
        let Some(job) = self.jobs[slot.index()].take() else { return };
        self.sum.remove(hash::of_job(&job));
        for task in &job.tasks {
            self.sum.remove(task.hash);
        }
        if let Some((at, _)) = job.ended {
            self.dead.remove(&(at, job.uid));
        }
        for before in job.waits_for.iter().chain(&job.alloc_set) {
            if let Some(dependents) = self.dependents.get_mut(before) {
                dependents.remove(&job.uid);
                if dependents.is_empty() {
                    self.dependents.remove(before);
                }
            }
        }
        self.slots.remove(&job.uid);
        self.job_names.remove(&*job.name);
        self.cell.jobs[slot.index()] = Self::empty_job();
        self.free_slots.insert(slot);
        context.change(Change::JobGone(slot));
    }
}
