//! The identity of a task in its trace, and the trace's clock.

use serde::{Deserialize, Serialize};

/// Time in microseconds; 0 means "before the trace", and 2^63 − 1 "after its end".
pub type TimeUs = u64;

/// A task's identity in the trace: its job's id and its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TaskKey {
    /// The job's id.
    pub job: u64,
    /// The task's index in its job.
    pub index: u32,
}

/// Distance between the ids of a job and of its copies. The ids of recorded jobs are far below.
pub const JOB_IDS: u64 = 1 << 48;

/// Returns the id of the job that one is a copy of, or else its own.
#[must_use]
pub const fn original_job(job: u64) -> u64 {
    job % JOB_IDS
}

/// Converts the position of a task or an act.
pub fn small(index: usize) -> u32 {
    u32::try_from(index).expect("a history has fewer than 2^32 tasks and acts")
}
