//! Kubernetes beyond the model of its scheduler.
//!
//! - [`config`]: configuration files of kube-scheduler as policies.
//! - [`real`]: the real kube-scheduler as a policy.
//! - [`check`] and [`decisions`]: hold the model to cases with known outcomes, and to recorded decisions.
//! - [`capacity`] and [`scale_down`]: how many more pods fit on a cluster, and which nodes it could do without.
//! - `connection`, `record` and `serve`: log in to a running cluster, write its history to a file, and place its pods.
//! - `eviction` and `safe_drain`: which pods may be evicted, and which drains hold under the cluster's own scheduler.
//! - `aftermath`, with `rollouts`, `headroom` and `weak_spots`: whether a cluster still works after a drain.
//! - `final_drain`: what a safe drain would free at the end of a replay.
//! - `drain_commands`: the calls of `kubectl` that carry a drain out.

pub mod aftermath;
pub mod capacity;
mod case;
pub mod check;
pub mod config;
pub(crate) mod connection;
pub mod decisions;
pub(crate) mod drain_commands;
pub mod eviction;
pub(crate) mod final_drain;
pub mod headroom;
pub mod move_limits;
pub mod real;
#[cfg(feature = "kube-client")]
pub(crate) mod record;
pub mod rollouts;
pub mod safe_drain;
pub mod scale_down;
mod scaling;
pub mod serve;
pub mod trial;
pub(crate) mod weak_spots;

use cell::kube::PreemptionPolicy;
use cell::{Cell, JobId, TaskId};
use scheduler::kube::Release;

/// Returns the release of a cluster's newest kubelet, which its control plane has at least.
#[must_use]
pub fn release_of(cell: &Cell) -> Option<Release> {
    cell.kube.as_ref()?.live.kubelet_versions.iter().filter_map(|it| Release::parse(it)).max()
}

/// Returns `NAMESPACE/NAME` of a task that is a pod of a dump.
#[must_use]
pub fn pod_name(cell: &Cell, task: TaskId) -> Option<String> {
    let kube = cell.kube.as_ref()?;
    let live = kube.live.pods.get(&task).filter(|live| !live.name.is_empty())?;
    Some(format!("{}/{}", kube.pod_of(task).namespace, live.name))
}

/// Returns the name of a task's pod, or else of the task.
#[must_use]
pub fn shown_name(cell: &Cell, task: TaskId) -> String {
    pod_name(cell, task).unwrap_or_else(|| cell.task_name(task))
}

/// Returns the name of the policy that models a cluster's version of kube-scheduler, or else the newest version.
pub(crate) fn own_scheduler(cell: &Cell) -> String {
    format!("kube-{}", release_of(cell).filter(|release| release.is_modelled()).unwrap_or_default())
}

/// Returns a cluster in which no pod preempts another.
fn without_preemption(cell: &Cell) -> Cell {
    let mut cell = cell.clone();
    if let Some(kube) = &mut cell.kube {
        for job in (0..kube.pods.len()).map(JobId::from_index) {
            kube.change_pods(job, |pod| pod.preemption = PreemptionPolicy::Never);
        }
    }
    cell
}
