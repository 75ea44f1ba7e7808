//! The filters of a policy, for a planner that places tasks on machines that are not there yet.

use cell::{Cell, JobId, TaskId};

use crate::state::rule_summary::machine_limit;
use crate::state::snapshot::{Demand, Gpus, Snapshot};

/// How a [`Place`](super::Place) stage counts room, and what it demands beyond the hard rules that all policies share.
pub(crate) trait Filters {
    /// Returns the room that a task takes.
    fn demand(&self, snapshot: &Snapshot<'_>, task: TaskId) -> Demand {
        snapshot.demand(task)
    }

    /// Returns what the running tasks leave of a machine's GPUs.
    fn free_gpus(&self, snapshot: &Snapshot<'_>, row: usize) -> Gpus {
        snapshot.gpus(row)
    }

    /// Returns the maximum number of tasks on a machine once it is open; 0 if the policy never uses the machine.
    fn task_limit(&self, _row: usize) -> usize {
        usize::MAX
    }

    /// Returns the maximum number of a job's tasks on one machine; `None` if there is no limit.
    fn job_limit(&self, cell: &Cell, job: JobId) -> Option<u32> {
        machine_limit(cell, job)
    }
}

/// The filters of a policy that adds nothing to the shared hard rules.
pub(super) struct SharedRulesOnly;

impl Filters for SharedRulesOnly {}
