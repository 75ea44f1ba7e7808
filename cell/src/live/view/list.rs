//! Makes the views of jobs, tasks, machines, quota and the cell, one by one and in pages.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Included, Unbounded};

use super::{
    CellStatus, Filter, JobStatus, MachineStatus, Page, Paging, PhaseCounts, PhaseKind,
    QuotaStatus, Rollout, Room, TaskStatus,
};
use crate::band::Band;
use crate::id::{JobId, MachineId, TaskId};
use crate::job::{Host, JobKind};
use crate::live::account::Account;
use crate::live::charge::UNADMITTED;
use crate::live::{JobRecord, MachineRecord, Phase, State};
use crate::resources::GPU_DEVICE;

/// Maximum number of jobs to name that keep tasks on a drained machine. Our own limit: enough to go on
/// with, and a page of machines still fits into a message.
const HELD_BY_COUNT_MAX: usize = 5;

impl State {
    /// Returns the job or alloc set with this name, ended or not.
    #[must_use]
    pub fn job_status(&self, name: &str) -> Option<JobStatus> {
        self.job_names.get(name).map(|&slot| self.status_of_job(slot))
    }

    /// Lists jobs and alloc sets by name, including those that ended and are still kept.
    #[must_use]
    pub fn list_jobs(&self, filter: &Filter, paging: &Paging) -> Page<JobStatus> {
        let from = paging.after.as_deref();
        let jobs = self.jobs_from(filter.job.as_deref(), from.map_or(Unbounded, Excluded));
        let machine = match self.wanted_machine(filter) {
            Ok(machine) => machine,
            Err(NoSuchMachine) => return Page::empty(),
        };
        let is_wanted = |task: TaskId| self.is_wanted_task(task, filter.phase, machine);
        let wanted = jobs
            .filter(|&(_, slot)| self.is_wanted_user(slot, filter))
            .filter(|&(_, slot)| {
                (filter.phase.is_none() && machine.is_none()) || self.tasks_of(slot).any(is_wanted)
            })
            .map(|(name, slot)| (name.to_owned(), slot));
        page(wanted, paging, |slot| self.status_of_job(slot))
    }

    /// Returns the task or alloc called `JOB/INDEX`.
    #[must_use]
    pub fn task_status(&self, name: &str) -> Option<TaskStatus> {
        self.task_named(name).map(|id| self.status_of_task(id))
    }

    /// Returns the id of the task or alloc called `JOB/INDEX`.
    #[must_use]
    pub fn task_named(&self, name: &str) -> Option<TaskId> {
        let (job, position) = read_task_name(name)?;
        let slot = *self.job_names.get(job)?;
        let count = self.job_at(slot).tasks.len();
        ((position as usize) < count).then_some(TaskId { job: slot, position })
    }

    /// Lists tasks and allocs, by the name of their job and their index.
    #[must_use]
    pub fn list_tasks(&self, filter: &Filter, paging: &Paging) -> Page<TaskStatus> {
        let after = paging.after.as_deref().map(|name| {
            // A job that is gone by now still has its place in the order of names.
            read_task_name(name).unwrap_or((name, u32::MAX))
        });
        let machine = match self.wanted_machine(filter) {
            Ok(machine) => machine,
            Err(NoSuchMachine) => return Page::empty(),
        };
        let from = after.map_or(Unbounded, |(job, _)| Included(job));
        let tasks = self
            .jobs_from(filter.job.as_deref(), from)
            .filter(|&(_, slot)| self.is_wanted_user(slot, filter))
            .flat_map(|(name, slot)| {
                let first = match after {
                    Some((job, index)) if job == name => u64::from(index) + 1,
                    _ => 0,
                };
                self.tasks_of(slot).filter(move |id| u64::from(id.position) >= first)
            })
            .filter(|&id| self.is_wanted_task(id, filter.phase, machine))
            .map(|id| (self.task_name(id), id));
        page(tasks, paging, |id| self.status_of_task(id))
    }

    /// Returns the machine with this name.
    #[must_use]
    pub fn machine_status(&self, name: &str) -> Option<MachineStatus> {
        self.machine(name).map(|id| self.status_of_machine(id))
    }

    /// Lists machines by name, without removed ones. Only the filter's machine counts.
    #[must_use]
    pub fn list_machines(&self, filter: &Filter, paging: &Paging) -> Page<MachineStatus> {
        let from = paging.after.as_deref().map_or(Unbounded, Excluded);
        let wanted = self
            .machine_names
            .range::<str, _>((from, Unbounded))
            .filter(|(name, _)| filter.machine.as_ref().is_none_or(|wanted| wanted == *name))
            .filter(|&(_, &id)| !self.machine_at(id).is_removed)
            .map(|(name, &id)| (name.clone(), id));
        page(wanted, paging, |id| self.status_of_machine(id))
    }

    /// Lists quota that was granted or is used, by user and band. Only the filter's user counts.
    #[must_use]
    pub fn list_quotas(&self, filter: &Filter, paging: &Paging) -> Page<QuotaStatus> {
        let mut keys: Vec<&(String, Band)> =
            self.quotas.keys().chain(self.quota_used.keys()).collect();
        keys.sort_unstable();
        keys.dedup();
        let after = paging.after.as_deref().map(|name| {
            let (user, band) = name.rsplit_once('/').unwrap_or((name, ""));
            (user, Band::ALL.into_iter().find(|known| known.name() == band))
        });
        let wanted = keys
            .into_iter()
            .filter(|(user, _)| filter.user.as_ref().is_none_or(|wanted| wanted == user))
            .filter(|(user, band)| {
                after.is_none_or(|(after, last)| (user.as_str(), Some(*band)) > (after, last))
            })
            .map(|key| (format!("{}/{}", key.0, key.1.name()), key));
        page(wanted, paging, |key| {
            let quota = self.quotas.get(key);
            QuotaStatus {
                user: key.0.clone(),
                band: key.1,
                granted: quota.map(|quota| quota.amounts),
                used: self.quota_used(&key.0, key.1).plus(self.surge_quota(&key.0, key.1)),
                until: quota.and_then(|quota| quota.until),
            }
        })
    }

    /// Returns the status of the cell as a whole.
    #[must_use]
    pub fn cell_status(&self) -> CellStatus {
        let is_drained = |id: &MachineId| {
            let machine = self.machine_at(*id);
            machine.is_drained && !machine.is_removed
        };
        let (machine_count, machine_down_count) = self.machine_counts();
        let mut status = CellStatus {
            name: self.settings.cell_name.clone(),
            now: self.now,
            index: self.index,
            hash: self.hash(),
            machine_count,
            machine_down_count,
            machine_drained_count: count(self.machine_names.values().filter(|id| is_drained(id))),
            is_mass_loss: self.is_mass_loss(),
            job_count: 0,
            alloc_set_count: 0,
            ended_count: 0,
            tasks: PhaseCounts::default(),
            session_count: count(self.sessions.iter()),
            settings: self.settings.clone(),
            planning: None,
        };
        for (_, job) in self.jobs() {
            match (job.ended, job.kind) {
                (Some(_), _) => status.ended_count += 1,
                (None, JobKind::Job) => status.job_count += 1,
                (None, JobKind::AllocSet) => status.alloc_set_count += 1,
            }
            if job.kind == JobKind::Job {
                job.tasks.iter().for_each(|task| status.tasks.count(PhaseKind::of(&task.phase)));
            }
        }
        status
    }

    /// Iterates over the jobs from a name on, or over the single job `only` if its name is in that
    /// range.
    fn jobs_from<'a>(
        &'a self,
        only: Option<&'a str>,
        from: std::ops::Bound<&str>,
    ) -> impl Iterator<Item = (&'a str, JobId)> + 'a {
        let from = match (only, from) {
            (Some(only), Unbounded) => Included(only.to_owned()),
            (Some(only), Included(name)) => Included(only.max(name).to_owned()),
            (Some(only), Excluded(name)) if name < only => Included(only.to_owned()),
            (_, Included(name)) => Included(name.to_owned()),
            (_, Excluded(name)) => Excluded(name.to_owned()),
            (None, Unbounded) => Unbounded,
        };
        self.job_names
            .range::<String, _>((from, Unbounded))
            .map(|(name, &slot)| (name.as_str(), slot))
            .take_while(move |&(name, _)| only.is_none_or(|only| name == only))
    }

    pub(in crate::live) fn tasks_of(&self, slot: JobId) -> impl Iterator<Item = TaskId> + '_ {
        let tasks = self.job_at(slot).present_tasks();
        let ids = tasks.map(move |(position, _)| TaskId { job: slot, position });
        ids.filter(|&id| !self.is_vacant(id))
    }

    fn is_wanted_user(&self, slot: JobId, filter: &Filter) -> bool {
        filter.user.as_ref().is_none_or(|user| *user == self.job_at(slot).spec.user)
    }

    fn is_wanted_task(
        &self,
        id: TaskId,
        phase: Option<PhaseKind>,
        machine: Option<MachineId>,
    ) -> bool {
        let record = self.record(id);
        phase.is_none_or(|wanted| wanted == PhaseKind::of(&record.phase))
            && machine.is_none_or(|wanted| {
                record.phase.place().is_some_and(|place| place.machine == wanted)
            })
    }

    fn wanted_machine(&self, filter: &Filter) -> Result<Option<MachineId>, NoSuchMachine> {
        let Some(name) = &filter.machine else { return Ok(None) };
        self.machine(name).map(Some).ok_or(NoSuchMachine)
    }

    fn status_of_job(&self, slot: JobId) -> JobStatus {
        let job = self.job_at(slot);
        let mut counts = PhaseCounts::default();
        self.tasks_of(slot).for_each(|id| counts.count(PhaseKind::of(&self.record(id).phase)));
        let waits_for = job.waits_for.iter().filter_map(|&uid| self.job_of(uid));
        let waits = job.tasks.iter().filter_map(|task| {
            let Phase::Waiting { since, not_before, .. } = task.phase else { return None };
            Some((since, not_before))
        });
        JobStatus {
            name: job.name().to_owned(),
            uid: job.uid,
            user: job.spec.user.clone(),
            priority: self.cell.job(slot).priority,
            kind: job.kind,
            version: job.version,
            submitted_at: job.submitted_at,
            counts,
            ended: job.ended,
            rollout: rollout(job).map(|rollout| Rollout {
                failed_task: self.update_failure(slot),
                is_held: self.disruptions_left(slot) == Some(0),
                needs_promotion: self.canaries_left(slot) == Some(0) && job.waits_for.is_empty(),
                ..rollout
            }),
            waits_for: waits_for.map(|job| job.name().to_owned()).collect(),
            backing_off_count: count(
                waits.clone().filter(|(_, until)| *until > self.now && *until != UNADMITTED),
            ),
            waiting_since: waits.map(|(since, _)| since).min(),
            next_run: self.next_run(slot),
            autoscaled: super::scaling::autoscaled(&job.spec),
            unhealthy_count: count(
                job.tasks
                    .iter()
                    .filter(|task| matches!(task.phase, Phase::Running { is_healthy: false, .. })),
            ),
        }
    }

    fn status_of_task(&self, id: TaskId) -> TaskStatus {
        let record = self.record(id);
        let place = record.phase.place();
        let (mut not_before, mut deadline, mut is_healthy) = (None, None, true);
        let since = match &record.phase {
            Phase::Waiting { since, not_before: until, .. } => {
                not_before = (until > since && *until < UNADMITTED).then_some(*until);
                *since
            }
            Phase::Assigned(place) => place.since,
            Phase::Running { place, started_at, is_healthy: passes } => {
                is_healthy = *passes;
                started_at.unwrap_or(place.since)
            }
            Phase::Stopping { place, deadline: until, .. } => {
                deadline = Some(*until);
                place.since
            }
            Phase::Dead { at, .. } => *at,
        };
        TaskStatus {
            name: self.task_name(id),
            phase: PhaseKind::of(&record.phase),
            since,
            machine: place.map(|place| self.cell.machine(place.machine).name.clone()),
            alloc: place.and_then(|place| match place.on {
                Host::Machine(_) => None,
                Host::Alloc(alloc) => Some(self.task_name(alloc)),
            }),
            incarnation: place.map(|place| place.incarnation),
            version: record.version,
            is_healthy,
            last_cause: self.last_cause(id).map(|last| last.text),
            failures: record.failures,
            placed_count: record.placed_count,
            not_before,
            deadline,
            limit: record.limit,
            reservation: record.reservation,
            usage: None,
            host: place.map(|place| self.machine_at(place.machine).host().to_owned()),
            ports: self.details(id).map(|details| details.ports.clone()).unwrap_or_default(),
        }
    }

    /// Returns whether a task stays where it is only because its job's `max_disrupted` lets no more tasks
    /// be down.
    #[must_use]
    pub fn is_held(&self, id: TaskId) -> bool {
        matches!(self.record(id).phase, Phase::Running { .. })
            && self.disruptions_left(id.job) == Some(0)
    }

    /// Returns the jobs that keep tasks on a drained machine.
    fn held_by(&self, record: &MachineRecord) -> Vec<String> {
        if !record.is_drained || record.is_down() {
            return Vec::new();
        }
        let tasks = record.tasks().iter().map(|&(_, id)| id);
        let jobs: BTreeSet<&str> = tasks
            .filter(|&id| self.is_held(id) && self.is_drained_off(id, self.now))
            .map(|id| self.job_at(id.job).name())
            .collect();
        jobs.into_iter().take(HELD_BY_COUNT_MAX).map(str::to_owned).collect()
    }

    fn status_of_machine(&self, id: MachineId) -> MachineStatus {
        let record = self.machine_at(id);
        let machine = self.cell.machine(id);
        let capacity = Room {
            cpu_milli: machine.capacity.cpu.0,
            ram_bytes: machine.capacity.ram.0,
            disk_bytes: machine.capacity.disk.map(|disk| disk.0),
            gpu_milli: u64::from(machine.capacity.gpu_count) * GPU_DEVICE.0,
        };
        let without = |sums: &[u64; 3], account: &Account| Room {
            cpu_milli: capacity.cpu_milli.saturating_sub(sums[0]),
            ram_bytes: capacity.ram_bytes.saturating_sub(sums[1]),
            disk_bytes: capacity.disk_bytes.map(|disk| disk.saturating_sub(sums[2])),
            gpu_milli: capacity.gpu_milli.saturating_sub(account.gpu.iter().sum()),
        };
        let account = record.future();
        MachineStatus {
            name: machine.name.clone(),
            address: record.address.clone(),
            health: record.health,
            is_drained: record.is_drained,
            capacity,
            free_by_limits: without(&account.promised, account),
            free_by_reservations: without(&account.reserved, account),
            task_count: count(record.tasks().iter()),
            held_by: self.held_by(record),
        }
    }
}

/// Marks that the filter names a machine that does not exist, so that nothing can match.
struct NoSuchMachine;

impl<T> Page<T> {
    fn empty() -> Self {
        Self { items: Vec::new(), next: None }
    }
}

/// Splits a task's name, `JOB/INDEX`.
fn read_task_name(name: &str) -> Option<(&str, u32)> {
    let (job, index) = name.rsplit_once('/')?;
    Some((job, index.parse().ok()?))
}

fn count(things: impl Iterator) -> u32 {
    u32::try_from(things.count()).unwrap_or(u32::MAX)
}

/// Returns the progress of an update, which is under way while a task must still be restarted for
/// it.
fn rollout(job: &JobRecord) -> Option<Rollout> {
    let alive = || job.tasks.iter().filter(|task| !matches!(task.phase, Phase::Dead { .. }));
    let is_new = |version: u32| version >= job.restart_below;
    if alive().all(|task| is_new(task.version)) {
        return None;
    }
    let done = alive()
        .filter(|task| is_new(task.version) && PhaseKind::of(&task.phase) == PhaseKind::Running);
    Some(Rollout {
        done: count(done),
        total: count(alive()),
        failed_task: None,
        is_held: false,
        needs_promotion: false,
    })
}

/// Makes a page of the first items in a list that starts where the page does. Only these items are
/// made.
fn page<K, T>(
    mut list: impl Iterator<Item = (String, K)>,
    paging: &Paging,
    make: impl Fn(K) -> T,
) -> Page<T> {
    let mut items = Vec::new();
    let mut last = None;
    let limit = paging.limit.max(1) as usize;
    for (name, key) in list.by_ref().take(limit) {
        items.push(make(key));
        last = Some(name);
    }
    let next = if list.next().is_some() { last } else { None };
    Page { items, next }
}
