//! Ends a cycle in which the autoscaler drains a machine, the policy places the tasks otherwise than planned, and the
//! autoscaler has to rent the machine again.
//!
//! The real autoscalers have no such guard. Without it, a deterministic replay may repeat one cycle for ever.

use std::collections::BTreeMap;

use cell::MachineId;
use serde::{Deserialize, Serialize};
use traces_model::history::TaskNumber;
use warnings::Warning;

use crate::kernel::Kernel;

/// A task that was drained this many times keeps its machine until the workload changes. Our choice.
const DRAINS_MAX: u32 = 20;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Churn {
    /// The drains of each task since a task last arrived or ended, by the ids of the job and the task in the trace.
    drain_counts: BTreeMap<u64, BTreeMap<u32, u32>>,
    /// The name of the first task that has reached [`DRAINS_MAX`].
    first_protected: Option<String>,
}

impl Churn {
    /// Counts a consolidation of some machines.
    pub(super) fn count_drain(&mut self, rows: &[usize], kernel: &Kernel<'_, '_>) {
        for task in rows.iter().flat_map(|&row| kernel.workload_on(MachineId::from_index(row))) {
            let key = kernel.setup().life(task).key;
            let count = self.drain_counts.entry(key.job).or_default().entry(key.index).or_default();
            *count += 1;
            if *count >= DRAINS_MAX {
                self.first_protected.get_or_insert_with(|| kernel.tasks().name(task));
            }
        }
    }

    /// Forgets the drains so far, because there is a new reason to consolidate.
    pub(super) fn reset(&mut self) {
        self.drain_counts.clear();
    }

    /// Whether a machine has a task that must not be consolidated again.
    pub(super) fn protects(&self, machine: MachineId, kernel: &Kernel<'_, '_>) -> bool {
        let is_protected = |task: TaskNumber| {
            let key = kernel.setup().life(task).key;
            let count = self.drain_counts.get(&key.job).and_then(|of_job| of_job.get(&key.index));
            count.is_some_and(|&count| count >= DRAINS_MAX)
        };
        self.first_protected.is_some() && kernel.workload_on(machine).any(is_protected)
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        let task = self.first_protected.as_ref()?;
        Some(Warning::DrainLoopStopped { task: task.clone(), drain_count: DRAINS_MAX })
    }
}
