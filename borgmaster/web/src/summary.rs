//! Sums over all tasks by band, job and machine: one walk for each snapshot, which pages and metrics share.

use cell::borglet::Usage;
use cell::live::view::{CellStatus, PhaseCounts, PhaseKind};
use cell::live::{Amounts, Health, Phase, State, Timestamp};
use cell::{Band, Host, JobId, JobKind, TaskId};
use proto::web::PlacementUsage;

/// What the tasks with a place take. As in `borgcfg machines`, those that are stopping count as gone.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Load {
    /// Sum of limits. An alloc counts in place of the tasks in it.
    pub limit: Amounts,
    /// Sum of reservations, in the same way.
    pub reservation: Amounts,
    /// Sum of the last reported usage of CPU and RAM.
    pub usage: Amounts,
}

impl Load {
    fn add(&mut self, other: &Self) {
        self.limit = self.limit.plus(other.limit);
        self.reservation = self.reservation.plus(other.reservation);
        self.usage = self.usage.plus(other.usage);
    }
}

/// The tasks of one band.
#[derive(Clone, Copy, Debug, Default)]
pub struct BandSummary {
    /// Number of tasks in each phase, without allocs.
    pub tasks: PhaseCounts,
    /// What they take.
    pub load: Load,
    /// The task that has been eligible for a place for longest, and since when. Tasks that back off, or wait for their
    /// schedule, for quota, for another job or as daemons for their machine, are not eligible.
    pub oldest_pending: Option<(Timestamp, TaskId)>,
}

/// What lists of jobs are filtered and sorted by.
#[derive(Clone, Copy, Debug)]
pub(crate) struct JobSummary {
    pub slot: JobId,
    pub tasks: PhaseCounts,
    pub waiting_since: Option<Timestamp>,
}

/// Sums over a cell.
#[derive(Debug)]
pub struct Summary {
    /// The counts that `borgcfg status` prints.
    pub cell: CellStatus,
    /// Resources of the machines that are up.
    pub capacity: Amounts,
    /// Number of those machines.
    pub up_count: u32,
    bands: [BandSummary; Band::ALL.len()],
    pub(crate) total: Load,
    /// Loads by `MachineId`.
    pub(crate) machines: Vec<Load>,
    pub(crate) jobs: Vec<JobSummary>,
    /// Running tasks that do not pass their health check.
    pub(crate) unhealthy: Vec<TaskId>,
}

impl Summary {
    pub(crate) fn new(state: &State, usage: &[PlacementUsage], now: Timestamp) -> Self {
        let mut summary = Self {
            cell: state.cell_status(),
            capacity: Amounts::default(),
            up_count: 0,
            bands: Default::default(),
            total: Load::default(),
            machines: vec![Load::default(); state.cell().machines.len()],
            jobs: Vec::new(),
            unhealthy: Vec::new(),
        };
        for (id, _) in state.machines().filter(|(_, it)| it.health == Health::Up && !it.is_removed)
        {
            let capacity = Amounts::of_capacity(&state.cell().machine(id).capacity);
            summary.capacity = summary.capacity.plus(capacity);
            summary.up_count += 1;
        }
        state.jobs().for_each(|(slot, _)| summary.add_job(state, slot, usage, now));
        summary.bands.iter().for_each(|band| summary.total.add(&band.load));
        summary
    }

    /// Iterates over the bands, the highest first.
    pub fn bands(&self) -> impl Iterator<Item = (Band, &BandSummary)> + Clone {
        Band::ALL.into_iter().zip(&self.bands).rev()
    }

    fn add_job(&mut self, state: &State, slot: JobId, usage: &[PlacementUsage], now: Timestamp) {
        let job = state.job_at(slot);
        let band = &mut self.bands[state.cell().job(slot).priority.band() as usize];
        if job.kind == JobKind::Job {
            job.tasks.iter().for_each(|task| band.tasks.count(PhaseKind::of(&task.phase)));
        }
        let mut own = JobSummary { slot, tasks: PhaseCounts::default(), waiting_since: None };
        for (position, task) in job.present_tasks() {
            let id = TaskId { job: slot, position };
            match &task.phase {
                &Phase::Waiting { since, not_before, .. } => {
                    own.waiting_since = Some(own.waiting_since.map_or(since, |it| it.min(since)));
                    let from = since.max(not_before);
                    if band.oldest_pending.is_none_or(|(oldest, _)| from < oldest)
                        && state.is_eligible(state.key(id), now)
                        && !is_away(state, id)
                    {
                        band.oldest_pending = Some((from, id));
                    }
                }
                Phase::Assigned(place) | Phase::Running { place, .. } => {
                    let mut load = Load::default();
                    if matches!(place.on, Host::Machine(_)) {
                        load.limit = Amounts::of(&task.limit);
                        load.reservation = Amounts::of(&task.reservation.unwrap_or(task.limit));
                    }
                    let used = usage_of(state, usage, id).unwrap_or_default();
                    (load.usage.cpu_milli, load.usage.ram_bytes) = (used.cpu_milli, used.ram_bytes);
                    band.load.add(&load);
                    self.machines[place.machine.index()].add(&load);
                    if matches!(task.phase, Phase::Running { is_healthy: false, .. }) {
                        self.unhealthy.push(id);
                    }
                }
                Phase::Dead { .. } if state.is_vacant(id) => continue,
                Phase::Stopping { .. } | Phase::Dead { .. } => {}
            }
            own.tasks.count(PhaseKind::of(&task.phase));
        }
        self.jobs.push(own);
    }
}

/// Returns whether a task of a job on every machine waits only because its machine is down or drained.
fn is_away(state: &State, id: TaskId) -> bool {
    state.job_at(id.job).spec.run.every_machine
        && state.home(id).is_some_and(|home| !state.machine_at(home).is_open())
}

/// Looks up a running task's usage. The last report of a machine that is down says nothing about the present.
pub(crate) fn usage_of(state: &State, usage: &[PlacementUsage], id: TaskId) -> Option<Usage> {
    let Phase::Running { place, .. } = &state.record(id).phase else { return None };
    let at = usage.binary_search_by_key(&place.incarnation.0, |it| it.incarnation).ok()?;
    let PlacementUsage { cpu_milli, ram_bytes, .. } = usage[at];
    (!state.machine_at(place.machine).is_down()).then_some(Usage { cpu_milli, ram_bytes })
}
