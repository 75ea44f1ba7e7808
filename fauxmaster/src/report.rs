//! Results of `pack` and `compact`. The fields are the keys of their `--json` output.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A figure per resource: `cpu`, `ram` and, where machines state them, `disk` and `gpu`.
pub type ByResource = BTreeMap<&'static str, f64>;

/// Number of tasks by the name of their priority band; bands without tasks are left out.
pub type ByBand = BTreeMap<&'static str, usize>;

/// The result of packing a workload onto machines once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct PackReport {
    /// Name of the policy.
    pub policy: String,
    /// Name of the accounting: `limits`, `reclaimed` or `right-sized`.
    pub accounting: &'static str,
    /// The seed of everything random.
    pub seed: u64,
    /// Number of machines.
    pub machine_count: usize,
    /// Number of tasks; allocs are not counted.
    pub task_count: usize,
    /// Number of tasks that were placed.
    pub placed_count: usize,
    /// Number of tasks that found no place.
    pub pending_count: usize,
    /// Placed tasks by priority band.
    pub placed_by_band: ByBand,
    /// Pending tasks by priority band.
    pub pending_by_band: ByBand,
    /// Number of running tasks that were preempted; 0 when packing from scratch.
    pub preempted_count: usize,
    /// Charged resources as a share of the machines' capacity, 0..=1.
    pub allocation: ByResource,
    /// Stranded resources as a share of the machines' capacity, 0..=1. On each machine, the part of
    /// a resource is stranded by which its free fraction exceeds the smallest free fraction of the
    /// machine's resources.
    pub stranding: ByResource,
    /// Number of machines without tasks and allocs.
    pub machines_empty: usize,
    /// Wall time of the packing in seconds, without reading the trace.
    pub seconds: f64,
    /// Tasks decided (placed or found to fit nowhere) per second.
    pub decisions_per_second: f64,
    /// Peak resident memory of the process so far; `None` if the system does not report it.
    pub peak_memory_bytes: Option<u64>,
    /// SHA-256 over one line per placed task, in the order of tasks: its name, its host and its GPU
    /// devices.
    pub assignment_hash: String,
}

/// The result of cell compaction.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CompactReport {
    /// Name of the policy.
    pub policy: String,
    /// Name of the accounting.
    pub accounting: &'static str,
    /// The seed from which the seed of each trial is derived.
    pub seed: u64,
    /// Number of trials.
    pub trials: usize,
    /// The result: 90th percentile (nearest rank) of the machines needed.
    pub machines_p90: usize,
    /// Median of the machines needed (nearest rank).
    pub machines_median: usize,
    /// Fewest machines needed in any trial.
    pub machines_min: usize,
    /// Most machines needed in any trial.
    pub machines_max: usize,
    /// Machines needed in each trial. Trials with the same seed and number remove machines in the
    /// same order under every policy, as long as `clones` is the same.
    pub machines_by_trial: Vec<usize>,
    /// Lower bound for every trial: the smallest of `lower_bound_by_trial`.
    pub lower_bound: usize,
    /// Volume bound for each trial's order of machines, with the same pending allowance.
    pub lower_bound_by_trial: Vec<usize>,
    /// Number of copies of the cell's machines that the trials drew from.
    pub clones: usize,
    /// Number of tasks packed.
    pub task_count: usize,
    /// Number of tasks that may stay pending.
    pub pending_allowed: usize,
    /// Whether only picky tasks may stay pending. If not, the workload has no picky tasks, and any
    /// task may.
    pub pending_only_picky: bool,
    /// Number of jobs whose hard constraints were made soft because the job is larger than half the
    /// cell.
    pub jobs_softened: usize,
    /// Number of packings made in all trials.
    pub packings: usize,
    /// Wall time in seconds.
    pub seconds: f64,
}

/// The charged share of one machine after a packing.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct MachineFill {
    /// Fraction of CPU charged, 0..=1.
    pub cpu: f64,
    /// Fraction of RAM charged, 0..=1.
    pub ram: f64,
}
