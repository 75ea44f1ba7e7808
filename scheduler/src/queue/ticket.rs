//! What the batch queue knows of a task beside the cell.

use cell::Priority;
use cell::queue::Rack;
use serde::{Deserialize, Serialize};

/// The rule that a job's tasks start and are evicted together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Gang {
    /// Least number of tasks that run together; `None`: all that have not ended.
    pub min: Option<u32>,
    /// Whether these go to one rack.
    pub rack: Option<Rack>,
}

/// A task's claim in the batch queue. The queue keeps its times current when it evicts the task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Ticket {
    /// Time or serial number of the submission. Ties go by the order of the cell's tasks.
    pub submitted: u64,
    /// Time from which its age counts, where a discipline weighs that.
    pub submitted_ms: u64,
    /// The gang of all tasks of the job, if they form one.
    pub gang: Option<Gang>,
    /// Requested time that is left for the next run; `None`: the task never ends in a plan.
    pub left_ms: Option<u64>,
    /// Running time in earlier runs.
    pub ran_ms: u64,
    /// Whether an eviction throws the run's work away, so that [`Ticket::left_ms`] stays.
    pub restarts: bool,
    /// Time that a preemption adds to [`Ticket::left_ms`] of a task that does not restart.
    pub preemption_ms: u64,
    /// Whether the discipline may not preempt the task for one of its own priority.
    pub is_protected: bool,
    /// The discipline's own note about the job.
    pub mark: Option<u64>,
    /// The number of the job's [account](cell::queue::QueueSettings::accounts); 0 if there are none.
    pub account: u32,
    /// Priority of the queue that the task waits in, if that is lower than its job's. Only a live cell sets it.
    #[serde(skip)]
    pub rank: Option<Priority>,
}

impl Ticket {
    /// Returns the ticket after a run.
    pub(super) fn after(self, run_ms: u64, is_preempted: bool) -> Self {
        let cost_ms = if is_preempted { self.preemption_ms } else { 0 };
        let rest = |left: u64| left.saturating_sub(run_ms).saturating_add(cost_ms);
        Self {
            left_ms: if self.restarts { self.left_ms } else { self.left_ms.map(rest) },
            ran_ms: self.ran_ms + run_ms,
            ..self
        }
    }
}
