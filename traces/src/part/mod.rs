//! A random part of a cell: some of its machines, and what runs there.
//!
//! In: a trace, a number of machines and a seed. Out: a trace with so many of the machines, and the
//! tasks that run on them. Tasks that wait, or run on a machine that the trace does not describe, are
//! kept with the same probability as a machine. So a part is about as full as the whole cell and has
//! the same mix of tasks, but smaller jobs. Machines and tasks keep their names.

mod over_time;

use std::collections::BTreeMap;

use cell::{Cell, Host, Job, Machine, MachineId, Task, TaskState};
use traces_model::error::TraceError;

use crate::scaled::scatter;
use crate::source::{Derivation, Source};
use crate::trace::Trace;

pub(crate) use over_time::draw as draw_over_time;

/// Size and seed of a part as written, and the trace that it is drawn from.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wish<'a> {
    pub(crate) machine_count: usize,
    pub(crate) seed: u64,
    pub(crate) of: &'a Source,
}

impl<'a> Wish<'a> {
    /// Reads the source `part:N[,seed=S]:TRACE`; `None` if it is another one.
    pub(crate) fn read(source: &'a Source) -> Option<Result<Self, TraceError>> {
        if source.format != "part" || source.path.is_none() {
            return None;
        }
        let read = || {
            let Derivation { arguments: drawn, of } = source.derivation.as_ref()?;
            let (count, seed) = drawn.split_once(",seed=").unwrap_or((drawn, "0"));
            Some(Self { machine_count: count.parse().ok()?, seed: seed.parse().ok()?, of })
        };
        Some(read().ok_or_else(|| {
            source.error(
                "write `part:N:TRACE` or `part:N,seed=S:TRACE`, such as `part:200:google-2011-t0`",
            )
        }))
    }

    /// Checks that the cell has so many machines.
    pub(crate) fn check(&self, source: &Source, machines: &[Machine]) -> Result<(), TraceError> {
        let have = records_by_name(machines).len();
        if (1..=have).contains(&self.machine_count) {
            return Ok(());
        }
        Err(source.error(format!("N is not in 1..={have}")))
    }
}

/// Returns the records of each machine, by its name. Over time, a machine whose capacity changes has
/// several.
fn records_by_name(machines: &[Machine]) -> BTreeMap<&str, Vec<usize>> {
    let mut records: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (index, machine) in machines.iter().enumerate() {
        records.entry(&machine.name).or_default().push(index);
    }
    records
}

/// Draws the part with these machines.
pub(crate) fn draw(trace: Trace, machine_count: usize, seed: u64) -> Trace {
    let Trace { cell: whole, .. } = &trace;
    let part = Part::new(&whole.machines, machine_count, seed);
    let jobs = whole.jobs.iter().enumerate().map(|(index, job)| part.job(index, job));
    let cell = Cell {
        machines: part.machines.keys().map(|id| whole.machine(*id).clone()).collect(),
        users: whole.users.clone(),
        jobs: jobs.filter(|job| !job.tasks.is_empty()).collect(),
        ..Cell::default()
    };
    Trace { cell, ..trace }
}

struct Part {
    seed: u64,
    /// The new id of each machine that is kept.
    machines: BTreeMap<MachineId, MachineId>,
    /// The share of machines that are kept, in units of 2^-32.
    share: u64,
}

impl Part {
    fn new(machines: &[Machine], wanted: usize, seed: u64) -> Self {
        let mut records: Vec<Vec<usize>> = records_by_name(machines).into_values().collect();
        let share = ((wanted as u64) << 32) / (records.len().max(1) as u64);
        records.sort_by_key(|records| (lot(seed, 0, records[0]), records[0]));
        let mut kept: Vec<usize> = records.into_iter().take(wanted).flatten().collect();
        kept.sort_unstable();
        let ids = kept.into_iter().map(MachineId::from_index);
        Self { seed, machines: ids.zip((0..).map(MachineId::from_index)).collect(), share }
    }

    /// Returns a job with those of its tasks that are kept.
    fn job(&self, index: usize, job: &Job) -> Job {
        let is_kept = |task: &&Task| self.has(index, task);
        let tasks = job.tasks.iter().filter(is_kept).map(|task| self.moved(task)).collect();
        Job { tasks, ..job.clone() }
    }

    /// Whether a task of a job is kept.
    fn has(&self, job: usize, task: &Task) -> bool {
        match task.state {
            TaskState::Running { on: Some(Host::Machine(id)) } => self.machines.contains_key(&id),
            TaskState::Pending | TaskState::Running { .. } => {
                lot(self.seed, job + 1, task.index as usize) >> 32 < self.share
            }
        }
    }

    /// Returns a task that is kept, with the new ids of its machines.
    fn moved(&self, task: &Task) -> Task {
        let state = match task.state {
            TaskState::Running { on: Some(Host::Machine(id)) } => {
                TaskState::Running { on: Some(Host::Machine(self.machines[&id])) }
            }
            state @ (TaskState::Pending | TaskState::Running { .. }) => state,
        };
        let avoid = task.avoid.iter().filter_map(|id| self.machines.get(id).copied()).collect();
        let only_on = task.only_on.and_then(|id| self.machines.get(&id).copied());
        Task { state, avoid, only_on, ..task.clone() }
    }
}

/// Draws a number for one thing of a kind.
fn lot(seed: u64, kind: usize, index: usize) -> u64 {
    scatter(scatter(scatter(seed) ^ kind as u64) ^ index as u64)
}
