//! The status of a cell at a log index: its jobs, its pending tasks and its machines.

use borgmaster_core::ask::with_snapshot;
use cell::live::view::{self, Filter, Paging, PhaseKind};
use cell::live::{Health, JobEnd, State};
use scheduler::Snapshot;
use serde::Serialize;

use super::seconds;
use crate::pack::{allocation, stranding};
use crate::report::ByResource;

/// The status of a cell at an index of its log.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct StatusReport {
    /// The cell's name.
    pub cell: String,
    /// The log index.
    pub index: u64,
    /// The cell's time at this index, in milliseconds since 1970.
    pub at_ms: u64,
    /// Jobs and alloc sets, in the order of their submission.
    pub jobs: Vec<JobStatus>,
    /// Machines that are not removed.
    pub machines: Vec<MachineStatus>,
    /// Number of tasks that run, start or stop.
    pub running_count: u64,
    /// Number of tasks and allocs that wait for a place.
    pub pending_count: usize,
    /// Charged resources as a share of the machines' capacity, 0..=1.
    pub allocation: ByResource,
    /// Stranded resources as a share of the machines' capacity, 0..=1; see [`stranding`].
    pub stranding: ByResource,
}

/// A job or an alloc set, as a master shows it, with sums over phases.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct JobStatus {
    /// The job.
    #[serde(flatten)]
    pub job: view::JobStatus,
    /// `living`, `finished`, `failed` or `killed`.
    pub state: &'static str,
    /// Number of tasks that run or start.
    pub running: usize,
    /// Number of tasks that have a place and wait for preempted tasks there to stop.
    pub assigned: usize,
    /// Number of tasks that were told to stop.
    pub stopping: usize,
    /// Number of tasks that wait for a place, including the next two.
    pub pending: usize,
    /// Number of pending tasks that back off after a failure.
    pub backing_off: usize,
    /// Number of pending tasks that cannot be placed yet because their job starts after others.
    pub held: usize,
    /// Number of tasks that ended.
    pub dead: usize,
    /// Longest time that any of the job's pending tasks has waited.
    pub longest_wait_seconds: f64,
}

/// A machine, as a master shows it, with its load.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct MachineStatus {
    /// The machine.
    #[serde(flatten)]
    pub machine: view::MachineStatus,
    /// `up`, `down`, `drained` or `unknown` (the master has not heard from it yet). A machine that does not work is
    /// `closed`, `closed-to-some` users, or `on-trial`.
    pub state: &'static str,
    /// Number of tasks and allocs on the machine.
    pub tasks: usize,
    /// Charged CPU as a share of capacity, 0..=1; 0 if the machine has none.
    pub cpu: f64,
    /// Charged RAM as a share of capacity, 0..=1.
    pub ram: f64,
}

/// Returns the status of a cell.
#[must_use]
pub fn status(state: &State) -> StatusReport {
    let all = Paging { limit: u32::MAX, after: None };
    let mut jobs = state.list_jobs(&Filter::default(), &all).items;
    jobs.sort_by_key(|job| job.uid);
    with_snapshot(state, |snapshot| StatusReport {
        cell: state.settings().cell_name.clone(),
        index: state.index(),
        at_ms: state.now().0,
        jobs: jobs.into_iter().map(|job| status_of_job(state, job)).collect(),
        machines: (0..snapshot.machine_count())
            .filter_map(|row| status_of_machine(state, snapshot, row))
            .collect(),
        running_count: state.running_count(),
        pending_count: state.waiting_count(),
        allocation: allocation(snapshot),
        stranding: stranding(snapshot),
    })
}

fn status_of_job(state: &State, job: view::JobStatus) -> JobStatus {
    let sum = |phases: &[PhaseKind]| -> usize {
        phases.iter().map(|&phase| job.counts.get(phase) as usize).sum()
    };
    let pending = sum(&[PhaseKind::Pending]);
    JobStatus {
        state: match job.ended {
            None => "living",
            Some((_, JobEnd::Finished)) => "finished",
            Some((_, JobEnd::Failed)) => "failed",
            Some((_, JobEnd::Killed)) => "killed",
        },
        running: sum(&[PhaseKind::Starting, PhaseKind::Running]),
        assigned: sum(&[PhaseKind::Assigned]),
        stopping: sum(&[PhaseKind::Stopping]),
        pending,
        backing_off: job.backing_off_count as usize,
        held: if job.waits_for.is_empty() { 0 } else { pending },
        dead: sum(&[PhaseKind::Finished, PhaseKind::Failed, PhaseKind::Killed]),
        longest_wait_seconds: job
            .waiting_since
            .map_or(0.0, |since| seconds(state.now().since_ms(since))),
        job,
    }
}

fn status_of_machine(state: &State, snapshot: &Snapshot<'_>, row: usize) -> Option<MachineStatus> {
    let name = &state.cell().machine(snapshot.slot(row).machine).name;
    let machine = state.machine_status(name)?;
    let used = |free: Option<f64>| 1.0 - free.unwrap_or(1.0).clamp(0.0, 1.0);
    let [cpu, ram, _, _] = snapshot.free_fractions(row);
    Some(MachineStatus {
        state: match machine.health {
            Health::Down { .. } => "down",
            Health::Unknown => "unknown",
            Health::Up if machine.is_drained => "drained",
            Health::Up => match state.closure(snapshot.slot(row).machine) {
                Some(closure) if closure.is_on_trial => "on-trial",
                Some(closure) if closure.is_for_everyone => "closed",
                Some(_) => "closed-to-some",
                None => "up",
            },
        },
        tasks: machine.task_count as usize,
        cpu: used(cpu),
        ram: used(ram),
        machine,
    })
}
