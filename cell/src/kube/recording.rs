//! What the recording of a cluster has beyond a dump. Times are microseconds on the recording's clock.
//!
//! A node has one row of the cell for each of its *states*: its labels, taints, cordon and size. At most one of these rows is
//! present at a time. A *daemon* is a task of a job that is tied to machines. It starts on its row `only_on` without a scheduler.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::Objects;
use crate::{Cell, JobId, TaskId};

/// The facts about a cluster over time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recording {
    /// One entry for each of [`Objects::nodes`].
    pub nodes: Vec<RecordedNode>,
    /// One entry for each of [`Live::specs`](super::Live::specs).
    pub specs: Vec<RecordedSpec>,
    /// One entry for each of [`Objects::budgets`].
    pub budgets: Vec<RecordedBudget>,
}

/// One state of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedNode {
    /// When the node has this state.
    pub time_us: Range<u64>,
    /// Whether the state ends with the node's deletion.
    pub is_deleted: bool,
    /// From when on the node is drained in this state.
    pub drained_from_us: Option<u64>,
    /// Whether an autoscaler has closed the node, so that its drain spares protected pods.
    pub is_closed_by_autoscaler: bool,
    /// For the key of each `NoExecute` taint of this state, since when the node has had the taint.
    pub tainted_since_us: BTreeMap<String, u64>,
    /// Whether an annotation forbids autoscalers to remove the node.
    pub is_protected: bool,
    /// A number that the nodes for rent of one pool, zone and type share.
    pub node_group: Option<usize>,
}

/// What decides about the eviction of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedSpec {
    /// The positions of the budgets that select the pod.
    pub budgets: Vec<usize>,
    /// `tolerationSeconds` of each of the pod's tolerations.
    pub toleration_seconds: Vec<Option<u32>>,
    /// Whether an autoscaler must not evict the pod.
    pub keeps_node: bool,
}

/// A disruption budget while its rule and its selector stay the same.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordedBudget {
    /// When the budget is in force.
    pub time_us: Range<u64>,
    /// How many pods it protects.
    pub rule: BudgetRule,
}

/// The rule of a disruption budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BudgetRule {
    /// `minAvailable`.
    MinAvailable(PodCount),
    /// `maxUnavailable`.
    MaxUnavailable(PodCount),
}

/// A number of pods in a [`BudgetRule`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum PodCount {
    /// A fixed number.
    Number(u32),
    /// A percentage of the expected pods, rounded up.
    Percent(u32),
}

impl BudgetRule {
    /// Returns how many of the `expected` pods have to stay healthy. Source: `pkg/controller/disruption`, v1.36.
    #[must_use]
    pub fn required(self, expected: i64) -> i64 {
        let number = |count| match count {
            PodCount::Number(number) => i64::from(number),
            PodCount::Percent(percent) => (i64::from(percent) * expected + 99) / 100,
        };
        match self {
            Self::MinAvailable(count) => number(count),
            Self::MaxUnavailable(count) => (expected - number(count)).max(0),
        }
    }
}

impl RecordedBudget {
    /// Returns how many of the `expected` pods have to be healthy at a time.
    #[must_use]
    pub fn required_at(&self, now_us: u64, expected: i64) -> i64 {
        if self.time_us.contains(&now_us) { self.rule.required(expected) } else { 0 }
    }
}

impl Cell {
    /// Returns the facts over time, if the cell is the recording of a Kubernetes cluster.
    #[inline]
    #[must_use]
    pub fn kube_recording(&self) -> Option<&Recording> {
        self.kube.as_ref()?.live.recording.as_ref()
    }

    /// Returns what decides about the eviction of a recorded pod.
    #[inline]
    #[must_use]
    pub fn recorded_spec(&self, task: TaskId) -> Option<&RecordedSpec> {
        self.kube_recording()?.specs.get(self.kube.as_ref()?.live.pods.get(&task)?.spec)
    }

    /// Whether a task is a recorded pod that comes and goes with its node.
    #[inline]
    #[must_use]
    pub fn is_daemon(&self, task: TaskId) -> bool {
        self.kube_recording().is_some() && self.job(task.job).tied_to_machines
    }
}

impl Objects {
    /// Adds the pods of a new last job, whose tasks are copies of those at these positions of another job.
    pub fn copy_job(&mut self, job: JobId, positions: impl Iterator<Item = u32>) {
        let new_job = JobId::from_index(self.pods.len());
        self.pods.push(self.pods[job.index()].clone());
        for (new_position, position) in (0..).zip(positions) {
            if let Some(pod) = self.live.pods.get(&TaskId { job, position }).cloned() {
                self.live.pods.insert(TaskId { job: new_job, position: new_position }, pod);
            }
        }
    }
}
