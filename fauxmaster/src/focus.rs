//! What a replay of a workload is judged by.

use traces::history::History;

/// A kind of workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Focus {
    /// A cell of services and batch work, where placement decides what waits.
    #[default]
    Placement,
    /// The log of a batch system.
    Jobs,
    /// A [GPU cluster](History::is_gpu_cluster).
    Gpus,
    /// The recording of a Kubernetes cluster, whose owner asks how many nodes it needs.
    Nodes,
}

/// A metric by its key and its statistic.
pub type Measure = [&'static str; 2];

/// What a study shows beside the main metrics if a log has starts.
const AGAINST_RECORD: [&str; 3] =
    ["recorded_wait_s", "wait_over_recorded", "wait_rank_correlation"];

/// Metrics that a replay has only if its options or its input ask for them, so that they are what the user came for.
pub const ASKED_FOR: &[&str] = &[
    "machines",
    "cost",
    "energy_kwh",
    "carbon_kg",
    "cpu_unserved",
    "memory_shortage_share",
    "placement_slowdown",
    "machine_failures",
    "task_recovery_s",
    "machine_exposure",
    "migrations",
    "scheduler_busyness",
    "conflict_fraction",
    "recorded_wait_s",
    "nodes_after_drain",
];

impl Focus {
    /// Returns the kind of a history.
    #[must_use]
    pub fn of(history: &History) -> Self {
        if history.cell.kube_recording().is_some() {
            Self::Nodes
        } else if history.is_gpu_cluster() {
            Self::Gpus
        } else if traces::traits(&history.source).is_job_log {
            Self::Jobs
        } else {
            Self::Placement
        }
    }

    /// Returns the metrics that are shown first.
    #[must_use]
    pub const fn main(self) -> [Measure; 4] {
        match self {
            Self::Placement => [
                ["cpu_waiting", "value"],
                ["stranded_cpu", "value"],
                ["preemptions", "value"],
                ["spread", "value"],
            ],
            Self::Jobs => [
                ["wait_s", "mean"],
                ["wait_s", "p99"],
                ["bounded_slowdown", "mean"],
                ["fairness", "value"],
            ],
            Self::Gpus => [
                ["completion_time_s", "mean"],
                ["wait_s", "mean"],
                ["gpu_waiting", "value"],
                ["gpu_allocation", "value"],
            ],
            Self::Nodes => [
                ["nodes", "value"],
                ["nodes_in_use", "value"],
                ["cpu_waiting", "value"],
                ["preemptions", "value"],
            ],
        }
    }

    /// Returns the most important metric, of which less is better.
    #[must_use]
    pub const fn decisive(self) -> Measure {
        match self {
            Self::Placement => ["cpu_waiting", "value"],
            Self::Nodes => ["nodes_in_use", "value"],
            Self::Jobs => ["wait_s", "mean"],
            Self::Gpus => ["completion_time_s", "mean"],
        }
    }

    /// Returns the names of the metrics that a study of a history shows beside the usual ones.
    pub(crate) fn names_for(history: &History, resamples: bool) -> Vec<String> {
        let focus = Self::of(history);
        let main = (focus != Self::Placement).then(|| focus.main()).into_iter().flatten();
        let mut names: Vec<String> =
            main.map(|measure| measure.join(".").trim_end_matches(".value").to_owned()).collect();
        if !history.log.starts.is_empty() && !resamples {
            names.extend(AGAINST_RECORD.map(str::to_owned));
        }
        names
    }
}

/// Returns the names of the metrics that suit a trace, beside [`main_metrics`](crate::measure::main_metrics).
#[must_use]
pub fn metrics_for(input: &crate::measure::Input, resamples: bool) -> Vec<String> {
    input.history().map_or(Vec::new(), |it| Focus::names_for(it, resamples))
}
