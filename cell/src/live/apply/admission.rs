//! Admission: whether quota allows a job or its change, and the jobs and tasks that wait for quota instead of being
//! refused.
//!
//! Those of a user in a band are admitted in the order of their submission. From version 5 of the rules on, a job
//! passes one that waits for a resource which it does not ask for. A sweep is admitted task by task, like a job
//! array of Slurm: it is a job with `run.max_running`, or one that waits for quota and is larger than all of it.
//! Source: the batch scheduler in Tirmazi et al., "Borg: the Next Generation" (EuroSys '20) §3.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Context;
use super::dependencies::lets_start;
use crate::band::Band;
use crate::id::{JobId, TaskId};
use crate::job::TaskState;
use crate::live::charge::{UNADMITTED, band_of, charge_of};
use crate::live::{Amounts, Change, DeathCause, JobRecord, Phase, Rejected, State};
use crate::spec::{JobSpec, SpecError};

/// How a new job gets its quota.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Admission {
    Now,
    Later,
    TaskByTask,
}

/// How a job gets another spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SpecChange {
    /// Killed and failed tasks come back.
    Update,
    /// Ended tasks stay so.
    Scaling,
}

/// Why a task is not admitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum QuotaWait {
    /// As many tasks of its job as `run.max_running` allows are admitted.
    MaxRunning(u32),
    /// It needs more of this resource than its owner's whole quota, by itself or with the rest of its job.
    TooLarge(&'static str),
    /// Its job is admitted once the jobs that it starts after have ended.
    Predecessors,
    /// Other tasks of its owner use the quota, or wait for it ahead of this one.
    InUse,
}

/// A set of the resources that quota limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ResourceSet {
    cpu: bool,
    ram: bool,
    disk: bool,
    gpu: bool,
}

impl ResourceSet {
    /// Returns the resources whose amounts are not zero.
    const fn of(amounts: Amounts) -> Self {
        Self {
            cpu: amounts.cpu_milli > 0,
            ram: amounts.ram_bytes > 0,
            disk: amounts.disk_bytes > 0,
            gpu: amounts.gpu_milli > 0,
        }
    }

    fn is_within(self, other: Self) -> bool {
        self.cpu <= other.cpu
            && self.ram <= other.ram
            && self.disk <= other.disk
            && self.gpu <= other.gpu
    }
}

/// Returns the quota that the tasks of a job that have not ended need by its newest spec.
fn charge_of_living(job: &JobRecord) -> Amounts {
    let living =
        (0..).zip(&job.tasks).filter(|(_, task)| !matches!(task.phase, Phase::Dead { .. }));
    living.map(|(index, _)| charge_of(&job.spec, index)).sum()
}

impl State {
    /// Returns a resource of which a job's owner could not have this much even without other jobs.
    fn beyond_whole_quota(&self, spec: &JobSpec, asked: Amounts) -> Option<&'static str> {
        let band = band_of(spec);
        let is_limited = band != Band::Free && self.settings.needs_quota;
        is_limited.then(|| asked.exceeds(&self.granted(&spec.user, band))).flatten()
    }

    /// Returns whether a job with this spec is admitted task by task.
    pub(super) fn is_sweep(&self, spec: &JobSpec) -> bool {
        let run = &spec.run;
        let whole = || (0..spec.count).map(|index| charge_of(spec, index)).sum();
        self.has_rules_4()
            && (run.extended().max_running.is_some()
                || (run.wait_for_quota
                    && !run.gang
                    && run.schedule.is_none()
                    && self.beyond_whole_quota(spec, whole()).is_some()))
    }

    /// Checks that each task of a sweep fits into the whole quota.
    pub(super) fn check_sweep(&self, spec: &JobSpec) -> Result<(), Rejected> {
        let largest =
            (0..spec.count).map(|it| charge_of(spec, it)).fold(Amounts::default(), Amounts::most);
        match self.beyond_whole_quota(spec, largest) {
            Some(_) => self.is_within_quota(&spec.user, band_of(spec), largest),
            None => Ok(()),
        }
    }

    /// Checks the quota for a new job.
    pub(super) fn check_admission(
        &self,
        spec: &JobSpec,
        asked: Amounts,
    ) -> Result<Admission, Rejected> {
        let (user, band) = (&spec.user, band_of(spec));
        let is_ahead = |&uid: &u64| {
            self.job_of(uid).is_some_and(|it| it.spec.user == *user && band_of(&it.spec) == band)
        };
        // It would take the quota for which the other job waits, and both would wait for ever.
        let has_none = |job: &JobRecord| {
            self.waits_for_quota(job.uid) || (job.alive > 0 && self.admitted_count(job) == 0)
        };
        let before = || spec.run.predecessors().filter_map(|name| self.job(&name));
        let leaves_enough = |job: &JobRecord| {
            let held = self
                .queue
                .held
                .iter()
                .filter(|it| is_ahead(it))
                .filter_map(|&uid| self.job_of(uid));
            self.defers_admission(job)
                && self.waits_for_quota(job.uid)
                && self
                    .is_within_quota(user, band, asked.plus(held.map(charge_of_living).sum()))
                    .is_ok()
        };
        if !spec.run.wait_for_quota
            && (band != Band::Free || !self.has_rules_4())
            && before().any(|it| has_none(it) && is_ahead(&it.uid) && !leaves_enough(it))
        {
            return Err(SpecError::new(
                "run.wait_for_quota",
                "a job before this one waits for quota, so this one has to",
            )
            .into());
        }
        if self.is_sweep(spec) {
            self.check_sweep(spec)?;
            if let Some(most) = spec.run.extended().max_running.filter(|_| !spec.run.wait_for_quota)
            {
                self.is_within_quota(
                    user,
                    band,
                    (0..most.min(spec.count)).map(|it| charge_of(spec, it)).sum(),
                )?;
            }
            return Ok(Admission::TaskByTask);
        }
        let waiting = self.queue.held.iter().chain(self.unadmitted.keys());
        let is_behind =
            || waiting.filter(|it| is_ahead(it)).any(|it| self.holds_up(self.slots[it], asked));
        // It would hold quota that the jobs before it, or their next attempts, may need.
        let is_early =
            || self.has_rules_4() && band != Band::Free && before().any(|it| !lets_start(it, spec));
        match self.is_within_quota(user, band, asked) {
            Ok(()) if spec.run.wait_for_quota && (is_behind() || is_early()) => {
                Ok(Admission::Later)
            }
            Ok(()) => Ok(Admission::Now),
            Err(_) if spec.run.wait_for_quota && self.beyond_whole_quota(spec, asked).is_none() => {
                Ok(Admission::Later)
            }
            Err(refusal) => Err(refusal),
        }
    }

    /// Returns whether a later job of the same account, which asks for `asked`, waits behind a job that is not admitted whole.
    fn holds_up(&self, slot: JobId, asked: Amounts) -> bool {
        let job = self.job_at(slot);
        let first = self.unadmitted.get(&job.uid).and_then(BTreeSet::first);
        let id = TaskId { job: slot, position: first.copied().unwrap_or(0) };
        !self.has_rules_4()
            || (job.ended.is_none()
                && self.quota_wait(id) == Some(QuotaWait::InUse)
                && self
                    .awaited_resources(&job.spec, self.next_charge(slot))
                    .is_within(ResourceSet::of(asked)))
    }

    /// Returns the quota that a waiting job needs next: for all its tasks, or for the next task of a sweep.
    fn next_charge(&self, slot: JobId) -> Amounts {
        let job = self.job_at(slot);
        match self.unadmitted.get(&job.uid).and_then(BTreeSet::first) {
            Some(&position) if !self.waits_for_quota(job.uid) => {
                self.charge_to_admit(TaskId { job: slot, position })
            }
            Some(_) | None => charge_of_living(job),
        }
    }

    /// Returns the resources of which a job's owner has too little quota left. Only jobs that ask for all of them wait behind
    /// the job. It cannot starve: once these resources are free, it holds up the jobs that use whatever else it lacks.
    fn awaited_resources(&self, spec: &JobSpec, asked: Amounts) -> ResourceSet {
        if !self.has_rules_5() {
            return ResourceSet::default();
        }
        let band = band_of(spec);
        let used = self.quota_used(&spec.user, band).plus(self.surge_quota(&spec.user, band));
        ResourceSet::of(asked.minus(self.granted(&spec.user, band).minus(used)))
    }

    /// Returns the quota that a job would use with another spec. Tasks from the present count on are new.
    pub(super) fn charge_under(&self, slot: JobId, spec: &JobSpec, change: SpecChange) -> Amounts {
        let (job, is_sweep) = (self.job_at(slot), self.is_sweep(spec));
        let comes_back = |index| change == SpecChange::Update && self.comes_back(slot, index);
        // An update or another count ends the waiting extra tasks of a surge update, but other limits do not.
        let keeps_extra =
            self.has_rules_4() && change == SpecChange::Scaling && spec.count == job.spec.count;
        let extra = job.surge_tasks().filter(|(_, it)| keeps_extra && it.phase.place().is_none());
        let extra: BTreeSet<u32> = extra.map(|(index, _)| index).collect();
        let charge = |index: u32| {
            if extra.contains(&index) {
                return Some(self.charge_of_task(TaskId { job: slot, position: index }));
            }
            let (task, wanted) = (job.tasks.get(index as usize), charge_of(spec, index));
            let Some(task) = task.filter(|it| !matches!(it.phase, Phase::Dead { .. })) else {
                let is_kept = self.has_rules_4()
                    && spec.run.gang
                    && task.is_some_and(|it| {
                        matches!(it.phase, Phase::Dead { cause: DeathCause::Finished, .. })
                    });
                let is_new = index >= job.spec.count || comes_back(index);
                return (is_kept || (is_new && !is_sweep)).then_some(wanted);
            };
            let waits = task.phase.place().is_none();
            if task.is_unadmitted() || (is_sweep && waits && task.placed_count == 0) {
                return None;
            }
            let keeps_limit = !waits || (job.is_outdated(task) && index < spec.count);
            let held = (self.has_rules_4() && keeps_limit).then(|| Amounts::of(&task.limit));
            Some(wanted.most(held.unwrap_or_default()))
        };
        (0..).take(job.tasks.len().max(spec.count as usize)).filter_map(charge).sum()
    }

    fn admitted_count(&self, job: &JobRecord) -> usize {
        job.alive as usize - self.unadmitted.get(&job.uid).map_or(0, BTreeSet::len)
    }

    /// Returns how many more tasks `run.max_running` lets a job have admitted; below 0 after it was lowered.
    pub(super) fn running_left(&self, job: &JobRecord) -> i64 {
        let most = job.spec.run.extended().max_running.unwrap_or(u32::MAX);
        i64::from(most) - i64::try_from(self.admitted_count(job)).unwrap_or(i64::MAX)
    }

    /// Takes the admission of a waiting task back.
    pub(super) fn unadmit(&mut self, id: TaskId) {
        self.change_task(id, |record| {
            if let Phase::Waiting { not_before, .. } = &mut record.phase {
                *not_before = UNADMITTED;
            }
        });
    }

    /// Does so if the task's job has more admitted tasks than it may.
    pub(super) fn keep_max_running(&mut self, id: TaskId) {
        if self.has_rules_4() && self.running_left(self.job_at(id.job)) < 0 {
            self.unadmit(id);
        }
    }

    /// Lets the tasks of a sweep that have not run yet wait for their turn, after a change that may have added some.
    pub(super) fn queue_sweep(&mut self, slot: JobId) {
        if !self.is_sweep(&self.job_at(slot).spec) {
            return;
        }
        let ids = self.waiting_of(slot).map(|it| TaskId { job: slot, position: it.task.index });
        let (new, others): (Vec<_>, Vec<_>) =
            ids.partition(|&id| self.record(id).placed_count == 0);
        new.into_iter().for_each(|id| self.unadmit(id));
        others.into_iter().for_each(|id| self.keep_max_running(id));
    }

    /// Returns whether a job lets others have the quota, because it could not use it yet.
    fn defers_admission(&self, job: &JobRecord) -> bool {
        self.has_rules_4() && job.spec.run.wait_for_quota && !job.waits_for.is_empty()
    }

    /// Admits the waiting jobs and tasks for which there is quota now.
    pub(super) fn admit_held_jobs(&mut self, context: &mut Context) {
        // What the earlier jobs of each account wait for.
        let mut awaited: BTreeMap<_, BTreeSet<ResourceSet>> = BTreeMap::new();
        let mut all: Vec<u64> =
            self.queue.held.iter().chain(self.unadmitted.keys()).copied().collect();
        all.sort_unstable();
        for uid in all {
            let slot = self.slots[&uid];
            let (job, view) = (self.job_at(slot), self.cell.job(slot));
            let account = (view.user, view.priority.band());
            // A job that does not wait for quota has no place in that order.
            let is_in_order = job.spec.run.wait_for_quota || !self.has_rules_4();
            let is_behind = |earlier: &BTreeSet<ResourceSet>| {
                // The tasks of most jobs are alike, and one of them is quicker to look at than all.
                let asked = match job.tasks.first().filter(|_| job.spec.tasks.is_empty()) {
                    Some(task) => Amounts::of(&task.limit),
                    None => self.next_charge(slot),
                };
                earlier.iter().any(|resources| resources.is_within(ResourceSet::of(asked)))
            };
            if job.ended.is_some()
                || (is_in_order && awaited.get(&account).is_some_and(is_behind))
                || self.defers_admission(job)
            {
                continue;
            }
            let lacking = match self.waits_for_quota(uid) {
                true => self.admit_job(context, slot),
                false => self.admit_tasks(context, slot),
            };
            // What is larger than a grant that has shrunk holds nobody up.
            let spec = &self.job_at(slot).spec;
            if let Some(asked) =
                lacking.filter(|&asked| self.beyond_whole_quota(spec, asked).is_none())
            {
                awaited.entry(account).or_default().insert(self.awaited_resources(spec, asked));
            }
        }
    }

    /// Admits a job that waits as a whole, or returns the quota that it waits for.
    fn admit_job(&mut self, context: &mut Context, slot: JobId) -> Option<Amounts> {
        let job = self.job_at(slot);
        let (uid, asked) = (job.uid, charge_of_living(job));
        let fits = self.is_within_quota(&job.spec.user, band_of(&job.spec), asked).is_ok();
        if !fits && !self.is_sweep(&job.spec) {
            return Some(asked);
        }
        Arc::make_mut(&mut self.queue).held.remove(&uid);
        self.recharge(slot);
        context.change(Change::Job(slot));
        if fits {
            return None;
        }
        self.queue_sweep(slot);
        self.admit_tasks(context, slot)
    }

    /// Admits a job's tasks in the order of their indexes. Returns the quota that the next one waits for.
    fn admit_tasks(&mut self, context: &mut Context, slot: JobId) -> Option<Amounts> {
        let (uid, spec) = (self.job_at(slot).uid, Arc::clone(&self.job_at(slot).spec));
        for _ in 0..self.running_left(self.job_at(slot)) {
            let id = TaskId { job: slot, position: *self.unadmitted.get(&uid)?.first()? };
            let asked = self.charge_to_admit(id);
            if self.is_within_quota(&spec.user, band_of(&spec), asked).is_err() {
                return Some(asked);
            }
            let first = self.first_time(&spec);
            self.change_task(id, |record| {
                if let Phase::Waiting { not_before, .. } = &mut record.phase {
                    *not_before = first;
                }
            });
            self.update_view(id, TaskState::Pending);
            context.change(Change::Waits(id));
        }
        None
    }

    fn charge_to_admit(&self, id: TaskId) -> Amounts {
        charge_of(&self.job_at(id.job).spec, id.position).most(Amounts::of(&self.record(id).limit))
    }

    /// Says why a task is not admitted; `None` if it is.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn quota_wait(&self, id: TaskId) -> Option<QuotaWait> {
        let job = self.job_at(id.job);
        let asked = match self.unadmitted.get(&job.uid).and_then(BTreeSet::first) {
            _ if self.waits_for_quota(job.uid) => charge_of_living(job),
            Some(&position) if self.record(id).is_unadmitted() => {
                self.charge_to_admit(TaskId { position, ..id })
            }
            Some(_) | None => return None,
        };
        let most = job.spec.run.extended().max_running.filter(|_| self.running_left(job) <= 0);
        let too_large = self.beyond_whole_quota(&job.spec, asked).map(QuotaWait::TooLarge);
        let deferred = self.defers_admission(job).then_some(QuotaWait::Predecessors);
        too_large.or(most.map(QuotaWait::MaxRunning)).or(deferred).or(Some(QuotaWait::InUse))
    }
}
