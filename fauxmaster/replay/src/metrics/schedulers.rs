//! What is kept about the work of [Omega's schedulers](crate::Schedulers).

use scheduler::internal::{self, JobClass};
use serde::{Deserialize, Serialize};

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

impl Work {
    pub(crate) fn add(&mut self, work: internal::Work, now_us: u64, warm_us: u64) {
        match work {
            internal::Work::Waited { arrived_us, is_attempted } if arrived_us >= warm_us => {
                self.job_count += 1;
                self.wait_us += now_us - arrived_us;
                self.unattempted_count += u64::from(!is_attempted);
            }
            internal::Work::Busy { from_us, until_us } => {
                self.busy_us += until_us.saturating_sub(from_us.max(warm_us));
            }
            internal::Work::Committed { has_claims, has_conflict, is_abandoned }
                if now_us >= warm_us =>
            {
                self.conflict_count += u64::from(has_conflict);
                self.success_count += u64::from(has_claims && !has_conflict);
                self.abandoned_count += u64::from(is_abandoned);
            }
            internal::Work::Waited { .. } | internal::Work::Committed { .. } => {}
        }
    }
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
