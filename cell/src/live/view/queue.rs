//! The batch queue as users see it.

use serde::Serialize;

use crate::live::Timestamp;
use crate::queue::QueueSettings;

/// The waiting jobs of the batch queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Queue {
    /// Its settings.
    pub settings: QueueSettings,
    /// The first rows: by priority, then by partition, then in the discipline's order; at last jobs that are held.
    pub jobs: Vec<QueuedJob>,
    /// Number of all rows.
    pub row_count: u32,
    /// Index of the last entry that the answer reflects.
    pub index: u64,
}

/// Tasks of one job that wait for one reason, one behind the other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct QueuedJob {
    /// Name of the job.
    pub job: String,
    /// Its owner.
    pub user: String,
    /// Its priority.
    pub priority: u32,
    /// Its partition, if it has one.
    pub partition: Option<String>,
    /// Number of the tasks.
    pub task_count: u32,
    /// `starts`, `resources`, `reservation`, `order`, `too-large`, `quota`, `dependency` or `back-off`.
    pub reason: String,
    /// When the first of them starts if all jobs run to their time limits and no other comes; `None`: unknown.
    pub expected_start: Option<Timestamp>,
    /// The first machines that are reserved for it.
    pub reserved: Vec<String>,
}
