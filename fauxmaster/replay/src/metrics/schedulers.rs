//! What is kept about the work of [Omega's schedulers](crate::Schedulers).

use cell::Band;
use serde::{Deserialize, Serialize};

/// Omega's two kinds of jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum JobClass {
    /// Below production.
    Batch,
    /// Production and monitoring.
    Service,
}

impl JobClass {
    pub(crate) fn of(band: Band) -> Self {
        if band.is_prod() { Self::Service } else { Self::Batch }
    }
}

/// The schedulers' work for one class of jobs, after the warm-up.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Work {
    pub job_count: u64,
    /// Sum of the jobs' waits for their first attempt.
    pub wait_us: u64,
    /// Number of jobs that had none, because they were killed or the replay ended.
    pub unattempted_count: u64,
    pub abandoned_count: u64,
    pub busy_us: u64,
    /// Numbers of transactions with a conflict, and without.
    pub conflict_count: u64,
    pub success_count: u64,
}

/// That work by [`JobClass`], with the schedulers that did it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Activity {
    pub work: [Work; 2],
    pub batch_count: u16,
    /// Time after the warm-up.
    pub window_us: u64,
}

impl Activity {
    /// Returns the time that the schedulers of these classes had between them.
    pub(super) fn available_us(&self, classes: &[JobClass]) -> u64 {
        let of = |class: &JobClass| match class {
            JobClass::Batch => u64::from(self.batch_count),
            JobClass::Service => 1,
        };
        // A monolithic scheduler serves both.
        classes.iter().map(of).sum::<u64>().max(1) * self.window_us
    }
}
