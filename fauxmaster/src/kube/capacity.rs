//! How many more replicas of a pod fit on a cluster as it stands, without preemption.
//!
//! Replicas are placed one after the other until one fits nowhere, as `cluster-capacity` does. Under spread and
//! affinity rules, another policy may find another number.

use std::collections::BTreeMap;

use cell::{Cell, JobId, Task, TaskId};
use scheduler::why::{explain, explain_in_kubernetes};
use scheduler::{Accounting, PassOptions, PendingLimit, Policy, Slot, Snapshot, pass_on};
use serde::Serialize;

use crate::{PackOptions, workload};

/// Maximum number of replicas that are tried: more than 5,000 nodes with 110 pods each hold.
pub const REPLICAS_MAX: u32 = 1_000_000;

/// The room for a pod.
#[derive(Clone, Debug, Serialize)]
pub struct Capacity {
    /// The policy that placed the replicas.
    pub policy: String,
    /// Number of replicas that fit, at most [`REPLICAS_MAX`].
    pub count: usize,
    /// Their numbers by node.
    pub nodes: BTreeMap<String, usize>,
    /// Why the next one does not fit: the first reason of each node, counted.
    pub ruled_out: Vec<(String, usize)>,
    /// Number of the cluster's own pods that wait. Only a nominated one keeps room.
    pub pending_count: usize,
}

/// Counts the replicas of the last job that fit, in a cell from [`traces::manifests::load_with_pod`].
///
/// # Panics
/// If the cell is not from there.
#[must_use]
pub fn capacity(cell: &Cell, policy: &Policy, seed: u64) -> Capacity {
    let mut cell = super::without_preemption(cell);
    let first = TaskId { job: JobId::from_index(cell.jobs.len() - 1), position: 0 };
    let limit = cell.task(first).limit;
    let kube = cell.kube.as_mut().expect("it is a cluster");
    let slot_count = kube.nodes.iter().map(|node| node.pods).fold(1, i64::saturating_add);
    let positions = 0..u32::try_from(slot_count).unwrap_or(u32::MAX).min(REPLICAS_MAX);
    let tasks: Vec<TaskId> =
        positions.clone().map(|position| TaskId { position, ..first }).collect();
    if let Some(with_volumes) = kube.live.pods.get(&first).cloned() {
        kube.live.pods.extend(tasks.iter().map(|&task| (task, with_volumes.clone())));
    }
    cell.jobs[first.job.index()].tasks = positions.map(|index| Task::new(index, limit)).collect();

    let snapshot = Snapshot::recorded(&cell, &Slot::all(&cell), Accounting::Limits);
    let pending_count = workload::waiting(&snapshot).len() - tasks.len();
    let pending_limit = Some(PendingLimit { max: 0, picky: None });
    let plan = pass_on(
        snapshot,
        &tasks,
        &PassOptions { pending_limit, ..PackOptions::new(policy.clone(), seed).pass(seed) },
    );
    let mut nodes = BTreeMap::new();
    for assignment in &plan.assignments {
        *nodes.entry(cell.machines[assignment.row].name.clone()).or_default() += 1;
    }
    let ruled_out =
        plan.pending.first().map_or_else(Vec::new, |&next| ruled_out(policy, &plan.end, next));
    Capacity {
        policy: policy.name().to_owned(),
        count: plan.assignments.len(),
        nodes,
        ruled_out,
        pending_count,
    }
}

/// Counts the nodes by the first reason for which a pod does not fit, in the policy's words.
pub(super) fn ruled_out(
    policy: &Policy,
    snapshot: &Snapshot<'_>,
    task: TaskId,
) -> Vec<(String, usize)> {
    match explain_in_kubernetes(policy, snapshot, task) {
        Some(explanation) => crate::table::in_words(&explanation.ruled_out),
        None => crate::table::in_words(&explain(snapshot, task).ruled_out),
    }
}
