//! What a hook sees of the cell: the snapshot, and the past that the owner of the cell keeps beside it.
//!
//! Times are in seconds, CPU is in cores, RAM and disk are in GiB, and GPUs are in devices.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, PoisonError, RwLockReadGuard};

use cell::cost::{Series, Terms};
use cell::{Job, JobId, TaskId};

use super::amounts::UNITS;
use super::services::{HISTORY_HOURS, HOUR_S};
use crate::state::snapshot::Snapshot;

/// Length of a window of usage in seconds.
pub const WINDOW_S: u64 = 300;

/// The past of a waiting or running task.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct Past {
    /// Time of its first submission.
    pub submitted: f64,
    /// Time and row of the start of its present run.
    pub start: Option<(f64, usize)>,
    /// Whether it has ever started.
    pub has_run: bool,
    /// Whether it was there at the beginning, so that its real submission and start are unknown.
    pub is_initial: bool,
    /// Running time of earlier runs that was not lost.
    pub progress: f64,
    /// The user's estimate of the run time.
    pub requested: Option<f64>,
    /// What the oracle says about the length of the present or next run; infinite for an endless task.
    pub run_time: Option<f64>,
    /// A number that jobs share which run the same program.
    pub logical_name: Option<usize>,
    /// The owner's numbers of job and task.
    pub key: (u64, u32),
    /// The milli-cores and bytes that it was submitted with, if an autoscaler may have changed its limits.
    pub submitted_limit: Option<[u64; 2]>,
    /// Its present speed, with all factors, if it runs under a model of speeds.
    pub speed: Option<f64>,
}

/// What the owner knows about the kinds and speeds of its jobs.
pub trait Profiles: Send + Sync {
    /// The kind of a job, by which a table of speeds knows it.
    fn kind(&self, job: JobId) -> &str;
    /// The least, the submitted and the greatest number of tasks of an elastic job.
    fn task_counts(&self, job: JobId) -> Option<[u32; 3]>;
    /// The three speeds of [`View::speeds_on`].
    fn speeds(&self, task: TaskId, row: usize, task_count: u32) -> [f64; 3];
}

/// A job that has ended.
#[derive(Clone, Debug, Default, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct FinishedJob {
    /// Its name.
    pub job: String,
    /// Its user.
    pub user: String,
    /// As in [`Past`].
    pub logical_name: Option<usize>,
    /// Time of its submission.
    pub submitted: f64,
    /// First start of a task, if that was seen.
    pub started: Option<f64>,
    /// End of its last task.
    pub finished: f64,
    /// The user's estimate of the run time.
    pub requested: Option<f64>,
    /// Whether it did its work.
    pub success: bool,
}

/// Returns the milli-cores and bytes that a task used, from its [key](Past::key), its limits and a window's number.
pub type Usage = Box<dyn Fn((u64, u32), [u64; 2], u64) -> [u64; 2] + Send + Sync>;

/// The past of a cell, which its owner keeps current between passes.
#[derive(Default)]
#[non_exhaustive]
pub struct Timeline {
    /// The time.
    pub now: f64,
    /// All waiting and running tasks.
    pub tasks: BTreeMap<TaskId, Past>,
    /// Jobs in the order of their ends.
    pub finished: Vec<FinishedJob>,
    /// Past usage, if the owner knows it.
    pub usage: Option<Usage>,
    /// The kinds and speeds of jobs, if the owner knows them.
    pub profiles: Option<Arc<dyn Profiles>>,
    /// The state of each machine, if there is an autoscaler.
    pub machines: Vec<MachineState>,
    /// Grams of CO₂ for a kilowatt-hour.
    pub carbon: Option<Arc<Series>>,
}

/// The state of a machine under a cluster autoscaler.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum MachineState {
    /// It is not for rent.
    #[default]
    Owned,
    /// It can be asked for.
    Available,
    /// The spot market has no more of its type.
    Unavailable,
    /// It was asked for.
    Booting,
    /// It is up.
    Rented,
}

impl MachineState {
    /// Returns the name in lower case.
    #[must_use]
    pub const fn name(self) -> &'static str {
        ["owned", "available", "unavailable", "booting", "rented"][self as usize]
    }
}

impl fmt::Debug for Timeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Timeline").field("now", &self.now).finish_non_exhaustive()
    }
}

/// The cell at the moment of a decision. In a packing all times are 0.
#[derive(Debug)]
pub struct View<'a> {
    /// The machines, and the tasks on them.
    pub snapshot: &'a Snapshot<'a>,
    timeline: Option<RwLockReadGuard<'a, Timeline>>,
}

impl<'a> View<'a> {
    /// Looks at a snapshot.
    #[must_use]
    pub fn of(snapshot: &'a Snapshot<'a>) -> Self {
        let timeline =
            snapshot.timeline.as_ref().map(|it| it.read().unwrap_or_else(PoisonError::into_inner));
        Self { snapshot, timeline }
    }

    /// Returns the time.
    #[must_use]
    pub fn now(&self) -> f64 {
        self.timeline.as_ref().map_or(0.0, |it| it.now)
    }

    /// Returns the running tasks, machine by machine. An alloc stands for the tasks inside it.
    #[must_use]
    pub fn running(&self) -> Vec<TaskId> {
        (0..self.snapshot.machine_count())
            .flat_map(|row| self.snapshot.tasks_on(row))
            .copied()
            .collect()
    }

    /// Returns the waiting tasks, admitted or not.
    #[must_use]
    pub fn waiting(&self) -> Vec<TaskId> {
        let waits = |task: &TaskId| self.snapshot.placement(*task).is_none();
        match &self.timeline {
            Some(timeline) => timeline.tasks.keys().copied().filter(waits).collect(),
            None => self.snapshot.cell.tasks().map(|it| it.0).filter(waits).collect(),
        }
    }

    /// Returns the jobs that have ended, the latest last.
    #[must_use]
    pub fn finished(&self) -> &[FinishedJob] {
        self.timeline.as_ref().map_or(&[], |it| &it.finished)
    }

    /// Whether the cell has a task of this id.
    #[must_use]
    pub fn has(&self, task: TaskId) -> bool {
        self.snapshot
            .cell
            .jobs
            .get(task.job.index())
            .is_some_and(|it| (task.position as usize) < it.tasks.len())
    }

    /// Returns the job of a task.
    #[must_use]
    pub fn job(&self, task: TaskId) -> &'a Job {
        self.snapshot.cell.job(task.job)
    }

    /// Returns the past of a task.
    #[must_use]
    pub fn past(&self, task: TaskId) -> Past {
        self.timeline.as_ref().and_then(|it| it.tasks.get(&task)).copied().unwrap_or_default()
    }

    /// Returns the row of the machine on which a task runs.
    #[must_use]
    pub fn machine(&self, task: TaskId) -> Option<usize> {
        self.snapshot.placement(task).map(|at| self.snapshot.hosts.machine_row(at.row))
    }

    /// Returns the length of a task's present run; 0 if it waits, or was placed in this pass.
    #[must_use]
    pub fn age(&self, task: TaskId) -> f64 {
        let start = self.past(task).start.filter(|it| Some(it.1) == self.machine(task));
        start.map_or(0.0, |it| self.now() - it.0)
    }

    /// Returns the running time that a task would have to repeat after a restart.
    #[must_use]
    pub fn progress(&self, task: TaskId) -> f64 {
        self.past(task).progress + self.age(task)
    }

    /// Returns the run time that a task has left; `None` unless the policy has declared an [oracle](crate::own::Hooks::oracle).
    #[must_use]
    pub fn remaining(&self, task: TaskId) -> Option<f64> {
        self.past(task).run_time.map(|it| (it - self.age(task)).max(0.0))
    }

    fn profiles(&self) -> Option<&dyn Profiles> {
        self.timeline.as_ref()?.profiles.as_deref()
    }

    /// Returns the kind of a task's job; empty if it has none.
    #[must_use]
    pub fn kind(&self, task: TaskId) -> &str {
        self.profiles().map_or("", |it| it.kind(task.job))
    }

    /// Returns the type of a machine; empty if it has none.
    #[must_use]
    pub fn machine_type(&self, row: usize) -> &'a str {
        self.snapshot.cell.machine(self.snapshot.slot(row).machine).machine_type()
    }

    /// Returns the price, the boot delay and the power of a machine.
    #[must_use]
    pub fn terms(&self, row: usize) -> Terms {
        self.snapshot.cell.machine(self.snapshot.slot(row).machine).terms()
    }

    /// Returns whether a machine is rented or can be.
    #[must_use]
    pub fn machine_state(&self, row: usize) -> MachineState {
        self.timeline.as_ref().and_then(|it| it.machines.get(row).copied()).unwrap_or_default()
    }

    /// Returns the grams of CO₂ for a kilowatt-hour at any time, as by a perfect forecast; `None` without a series.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "it saturates")]
    pub fn carbon(&self, seconds: f64) -> Option<f64> {
        Some(self.timeline.as_ref()?.carbon.as_ref()?.at((seconds * 1e6).round() as u64).0)
    }

    /// Returns the least, the present and the greatest number of tasks of a task's job. They differ only if it is elastic.
    #[must_use]
    pub fn task_counts(&self, task: TaskId) -> [u32; 3] {
        let elastic = || {
            let [least, submitted, most] = self.profiles()?.task_counts(task.job)?;
            let all = TaskId { position: 0, ..task }..TaskId { position: most, ..task };
            let last = self.timeline.as_ref()?.tasks.range(all).next_back();
            Some([least, last.map_or(submitted, |it| it.0.position + 1), most])
        };
        elastic().unwrap_or([u32::try_from(self.job(task).tasks.len()).unwrap_or(u32::MAX); 3])
    }

    /// Returns the speed that a task's job would have alone on a machine: 0 if it cannot run there, and 1 without a table.
    #[must_use]
    pub fn speed_on(&self, task: TaskId, row: usize) -> f64 {
        self.speeds_on(task, row, self.task_counts(task)[1])[0]
    }

    /// Does the same for the job with so many tasks: on that machine, on several of its type, and in several racks.
    #[must_use]
    pub fn speeds_on(&self, task: TaskId, row: usize, task_count: u32) -> [f64; 3] {
        let [least, _, most] = self.task_counts(task);
        match (least..=most).contains(&task_count) {
            true => self.profiles().map_or([1.0; 3], |it| it.speeds(task, row, task_count)),
            false => [0.0; 3],
        }
    }

    /// Returns the present speed of a task, with its neighbours and its share of the CPU; 0 while it waits.
    #[must_use]
    pub fn speed(&self, task: TaskId) -> f64 {
        self.machine(task)
            .map_or(0.0, |row| self.past(task).speed.unwrap_or_else(|| self.speed_on(task, row)))
    }

    /// Returns the CPU, RAM, disk and GPUs that a task is charged.
    #[must_use]
    pub fn charged(&self, task: TaskId) -> [f64; 4] {
        let charged = self.snapshot.charged(task);
        std::array::from_fn(|at| charged[at] as f64 / UNITS[at])
    }

    /// Returns the CPU and RAM limits of a task.
    #[must_use]
    pub fn limit(&self, task: TaskId) -> [f64; 2] {
        let limit = self.snapshot.cell.task(task).limit;
        in_units([limit.cpu.0, limit.ram.0])
    }

    /// Returns the CPU, RAM, disk and GPUs of a machine.
    #[must_use]
    pub fn capacity(&self, row: usize) -> [f64; 4] {
        let capacity = self.snapshot.capacities(row);
        std::array::from_fn(|at| capacity[at] / UNITS[at])
    }

    /// Returns what is free of those.
    #[must_use]
    pub fn free(&self, row: usize) -> [f64; 4] {
        let (free, capacity) = (self.snapshot.free(row), self.capacity(row));
        std::array::from_fn(|at| (free[at] as f64 / UNITS[at]).min(capacity[at]))
    }

    /// Iterates over the CPU and RAM that a task used in the complete windows of its present run, the latest first.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "times are not negative"
    )]
    pub fn usage(&self, task: TaskId) -> impl Iterator<Item = [f64; 2]> {
        let (past, limit) = (self.past(task), self.snapshot.cell.task(task).limit);
        let submitted = past.submitted_limit.unwrap_or([limit.cpu.0, limit.ram.0]);
        let windows = ((self.now() - self.age(task)).round() as u64).div_ceil(WINDOW_S)
            ..self.now() as u64 / WINDOW_S;
        let usage = self.timeline.as_ref().and_then(|it| it.usage.as_ref());
        windows.rev().map_while(move |window| Some(in_units(usage?(past.key, submitted, window))))
    }

    /// Iterates over the past 168 hours, beginning with the present one. Each item is the peak CPU and RAM that a task of this
    /// task's service or job reached, also in earlier deployments; `None` if nothing was measured in that hour.
    pub fn hourly_peaks(&self, task: TaskId) -> impl Iterator<Item = Option<[f64; 2]>> {
        (0..HISTORY_HOURS as u64).map(move |age| {
            let history = self.snapshot.usage_history()?;
            let hour = (history.measured_until_s() / HOUR_S).checked_sub(age)?;
            let peak = history.peak(history.series_of(self.snapshot.cell, task)?, hour)?;
            Some([f64::from(peak.milli_cpu) / UNITS[0], f64::from(peak.bytes) / UNITS[1]])
        })
    }
}

fn in_units(amounts: [u64; 2]) -> [f64; 2] {
    [0, 1].map(|at| amounts[at] as f64 / UNITS[at])
}
