//! What the owner of a cell knows about its services: which tasks are replicas of each other, and what they have used.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Add;
use std::panic::RefUnwindSafe;

use cell::{Cell, JobId, TaskId};

/// The length of the usage history that policies read: a week.
pub const HISTORY_HOURS: usize = 168;

/// The length of the five-minute history that `least-loss` reads: two days.
pub const HISTORY_WINDOWS: usize = 576;

/// Seconds per hour.
pub const HOUR_S: u64 = 3600;

/// The CPU and the memory that one task uses.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Used {
    /// CPU in milli-cores.
    pub milli_cpu: f32,
    /// Memory in bytes.
    pub bytes: f32,
}

impl Used {
    /// Returns the maximum of each resource.
    #[must_use]
    pub const fn max(self, other: Self) -> Self {
        Self { milli_cpu: self.milli_cpu.max(other.milli_cpu), bytes: self.bytes.max(other.bytes) }
    }
}

impl Add for Used {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self { milli_cpu: self.milli_cpu + other.milli_cpu, bytes: self.bytes + other.bytes }
    }
}

/// The past usage of a cell's jobs. Each series describes one task or the mean task of a job, and goes on when the job is deployed again.
pub trait UsageHistory: Debug + Send + Sync + RefUnwindSafe {
    /// Returns the second up to which usage has been measured. No answer depends on later usage.
    fn measured_until_s(&self) -> u64;

    /// Returns the number of a task's series, if the task has one.
    fn series_of(&self, cell: &Cell, task: TaskId) -> Option<usize>;

    /// Returns the peak of a series in an hour of the owner's clock; `None` if nothing was measured in that hour.
    fn peak(&self, series: usize, hour: u64) -> Option<Used>;

    /// Returns the CPU of a series in one of the latest [`HISTORY_WINDOWS`] five-minute windows of the owner's clock.
    fn milli_cpu_in_window(&self, series: usize, window: u64) -> Option<f32>;

    /// Returns the latest measurement of a series, unless it is older than a few minutes.
    fn latest(&self, series: usize) -> Option<Used>;

    /// Returns a number that rises when the past of any series changes, as it does for a task that loses its progress.
    fn revision(&self) -> u64 {
        0
    }

    /// Returns the [revision](Self::revision) at which the past of one series last changed.
    fn revision_of(&self, _series: usize) -> u64 {
        0
    }
}

/// The services of a cell. Without these facts, each production job counts as a service.
#[derive(Clone, Debug, Default)]
pub struct Services {
    /// For each job of a service, the service's first job.
    first_job: Vec<Option<JobId>>,
    /// The other jobs of each service that has several, by its first job.
    other_jobs: BTreeMap<JobId, Vec<JobId>>,
}

impl Services {
    /// Adds a job to the service whose first job is `first`.
    pub fn add(&mut self, job: JobId, first: JobId) {
        if self.first_job.len() <= job.index() {
            self.first_job.resize(job.index() + 1, None);
        }
        self.first_job[job.index()] = Some(first);
        if job != first {
            self.other_jobs.entry(first).or_default().push(job);
        }
    }

    pub(crate) fn first_job(&self, job: JobId) -> Option<JobId> {
        *self.first_job.get(job.index())?
    }

    pub(crate) fn other_jobs(&self, first: JobId) -> &[JobId] {
        self.other_jobs.get(&first).map_or(&[], Vec::as_slice)
    }
}
