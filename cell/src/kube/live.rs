//! What a dump says about single pods beyond the template of their job.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::eviction::{DrainedNode, Eviction};
use super::service::ReplicatedService;
use super::{Amounts, NodeTerm, Objects, Pod, Requirement};
use crate::id::{JobId, MachineId, TaskId};

/// The state of a cluster at the time of its dump.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Live {
    /// The `kubeletVersion`s of the nodes, each once.
    pub kubelet_versions: Vec<String>,
    /// The tasks that are pods of the dump, or have bound volumes.
    pub pods: BTreeMap<TaskId, LivePod>,
    /// Their specs, which equal pods of a job share.
    pub specs: Vec<LiveSpec>,
    /// Positions of the disruption budgets that let a pod be evicted which is not ready, whatever else they allow.
    #[serde(default)]
    pub budgets_evicting_unready: BTreeSet<usize>,
    /// By name, the nodes that are protected or have attach limits.
    #[serde(default)]
    pub drained_nodes: BTreeMap<String, DrainedNode>,
    /// By name, `status.capacity` of the nodes that state it.
    #[serde(default)]
    pub node_capacities: BTreeMap<String, Amounts>,
    /// For each `DaemonSet/NAMESPACE/NAME`, its pod before that is pinned to a node.
    #[serde(default)]
    pub daemon_sets: BTreeMap<String, Pod>,
    /// The controllers whose replicas keep running.
    #[serde(default)]
    pub services: Vec<ReplicatedService>,
    /// What changes over time, if the cluster was recorded.
    #[serde(default)]
    pub recording: Option<super::recording::Recording>,
}

/// A pod as it stands in a dump.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LivePod {
    /// `metadata.name`; empty for a replica that has no pod yet.
    pub name: String,
    /// Position in [`Live::specs`].
    pub spec: usize,
    /// `status.startTime` in seconds since 1970.
    pub start: Option<i64>,
    /// `status.nominatedNodeName` of a pod that is not bound.
    pub nominated: Option<MachineId>,
    /// Whether a controller would replace the pod after an eviction.
    pub has_controller: bool,
    /// Whether that is a DaemonSet, in the dump or not.
    pub is_daemon: bool,
    /// Whether the pod is being deleted because of a preemption.
    pub is_preempted: bool,
    /// Whether the pod reports that it is not ready.
    #[serde(default)]
    pub is_unready: bool,
    /// What evicting the pod would do.
    #[serde(default)]
    pub eviction: Eviction,
}

/// All that filters and scores read of a pod.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LiveSpec {
    /// Its own labels and rules. During an in-place resize, requests are the larger of spec and status.
    pub pod: Pod,
    /// The pod with the requests of its spec alone, during a resize.
    pub desired: Option<Box<Pod>>,
    /// Its bound volumes that not every node can reach.
    pub volumes: Vec<Volume>,
    /// Whether it has a `deletionTimestamp`.
    pub is_terminating: bool,
}

/// The topology of a `PersistentVolume`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Volume {
    /// `spec.nodeAffinity.required`, of which one term has to match.
    pub affinity: Option<Vec<NodeTerm>>,
    /// Its zone and region labels, each with the values that it lists.
    pub zones: Vec<Requirement>,
}

impl Volume {
    /// The zone and region labels, each with its name since v1.17.
    pub const ZONE_LABELS: [(&str, &str); 4] = [
        ("failure-domain.beta.kubernetes.io/zone", super::ZONE),
        ("failure-domain.beta.kubernetes.io/region", super::REGION),
        (super::ZONE, super::ZONE),
        (super::REGION, super::REGION),
    ];

    /// Whether a node matches the volume's node affinity.
    #[must_use]
    pub fn has_affinity_to(&self, node: &super::Node) -> bool {
        self.affinity
            .as_ref()
            .is_none_or(|terms| terms.iter().any(|term| term.matches(&node.name, &node.labels)))
    }
}

impl Objects {
    /// Returns the spec of a task, if it has its own.
    #[must_use]
    pub fn spec_of(&self, task: TaskId) -> Option<&LiveSpec> {
        self.live.pods.get(&task).map(|live| &self.live.specs[live.spec])
    }

    /// Returns the pod of a task: its own, or else the template of its job.
    #[must_use]
    pub fn pod_of(&self, task: TaskId) -> &Pod {
        self.spec_of(task).map_or(&self.pods[task.job.index()], |spec| &spec.pod)
    }

    /// Returns the positions in [`Live::specs`] that a job's tasks have; may repeat.
    pub fn specs_of(&self, job: JobId) -> impl Iterator<Item = usize> {
        let tasks = TaskId { job, position: 0 }..=TaskId { job, position: u32::MAX };
        self.live.pods.range(tasks).map(|(_, live)| live.spec)
    }

    /// Changes the template of a job and all its live pods.
    pub fn change_pods(&mut self, job: JobId, change: impl Fn(&mut Pod)) {
        change(&mut self.pods[job.index()]);
        for index in self.specs_of(job).collect::<std::collections::BTreeSet<_>>() {
            let spec = &mut self.live.specs[index];
            change(&mut spec.pod);
            spec.desired.iter_mut().for_each(|pod| change(pod));
        }
    }
}
