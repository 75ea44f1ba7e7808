//! What bounds and searches have to know about hard rules before any task has a place.

use std::collections::BTreeSet;

use cell::kube::{HOSTNAME, Objects, Pod};
use cell::{Cell, DomainKind, JobId, MachineId, TaskId};

use crate::kube::inter_pod_affinity::selects;
use crate::kube::node_ports;
use crate::state::snapshot::Snapshot;

/// A resource of a Kubernetes cluster that adds up on a node, and that no accounting knows: the number of pods, or an
/// extended resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterResource {
    /// Its name in manifests.
    pub name: String,
    /// The request of each of the given tasks.
    pub asked: Vec<u64>,
    capacities: Vec<u64>,
}

impl ClusterResource {
    /// Returns those that these tasks ask for; none in a cell that is no cluster.
    #[must_use]
    pub fn all(cell: &Cell, tasks: &[TaskId]) -> Vec<Self> {
        let Some(kube) = &cell.kube else { return Vec::new() };
        let amount = |it: Option<&i64>| it.and_then(|&it| u64::try_from(it).ok()).unwrap_or(0);
        let requests: Vec<_> =
            tasks.iter().map(|&task| kube.pod_of(task).requests().scalar).collect();
        let names: BTreeSet<&String> =
            requests.iter().flatten().filter(|it| *it.1 > 0).map(|it| it.0).collect();
        let pods = Self {
            name: "pods".to_owned(),
            asked: vec![1; tasks.len()],
            capacities: kube.nodes.iter().map(|node| amount(Some(&node.pods))).collect(),
        };
        let extended = names.into_iter().map(|name| Self {
            name: name.clone(),
            asked: requests.iter().map(|it| amount(it.get(name))).collect(),
            capacities: kube
                .nodes
                .iter()
                .map(|node| amount(node.allocatable.scalar.get(name)))
                .collect(),
        });
        [pods].into_iter().chain(extended).collect()
    }

    /// Returns what a machine has of it.
    #[must_use]
    pub fn capacity(&self, machine: MachineId) -> u64 {
        self.capacities[machine.index()]
    }
}

/// Returns the most tasks of a job that its hard rules allow on one machine; `None`: any number.
#[must_use]
pub fn machine_limit(cell: &Cell, id: JobId) -> Option<u32> {
    let job = cell.job(id);
    let is_alone = job.different_machines
        || !job.ports.is_empty()
        || cell.kube.as_deref().is_some_and(|kube| pods_shun_each_other(kube, id));
    // A limit for a domain also holds for each machine in it.
    let is_everywhere = |kind| {
        kind == DomainKind::Machine || cell.machines.iter().all(|it| it.domain(kind).is_some())
    };
    let limits =
        job.spread.iter().filter_map(|it| it.max_per_domain.filter(|_| is_everywhere(it.domain)));
    limits.chain(is_alone.then_some(1)).min()
}

fn pods_shun_each_other(kube: &Objects, job: JobId) -> bool {
    let specs: BTreeSet<usize> = kube.specs_of(job).collect();
    let pods = || specs.iter().map(|&it| &kube.live.specs[it].pod).chain([&kube.pods[job.index()]]);
    let shuns = |pod: &Pod, other: &Pod| {
        let mut terms = pod.anti_affinity.required.iter();
        terms.any(|it| it.topology_key == HOSTNAME && selects(it, pod, other, &kube.namespaces))
    };
    pods().all(|pod| pods().all(|other| node_ports::conflict(pod, other)))
        || (pods().all(|pod| pods().all(|other| shuns(pod, other)))
            && kube.nodes.iter().all(|node| node.labels.contains_key(HOSTNAME)))
}

/// How the filters of a cluster tie a pod to other pods, beside the resources that they share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Coupling {
    /// Not at all.
    None,
    /// By host ports or anti-affinity, which hold in any order of placement, and after any removal.
    Conflicts,
    /// By affinity, spread or a nomination, its own or another pod's: the order of placements matters.
    Order,
}

/// The filters of a snapshot's cluster, as far as they concern one pod. A task of another cell passes all.
#[derive(Clone, Copy, Debug)]
pub struct PodFilters<'a, 'c>(pub &'a Snapshot<'c>, pub TaskId);

impl PodFilters<'_, '_> {
    /// Returns a number that pods share only if the same filters hold for them.
    #[must_use]
    pub fn class(self) -> usize {
        self.0.cluster.as_ref().map_or(0, |it| it.key(self.1).0)
    }

    /// Returns whether a node could run the pod if it were empty and large enough.
    #[must_use]
    pub fn allow_node(self, row: usize) -> bool {
        self.0
            .cluster
            .as_ref()
            .is_none_or(|it| it.by_node(self.1, row).is_none() && !it.lacks_storage(self.1, row))
    }

    /// Returns how other pods matter to this one, or it to them.
    #[must_use]
    pub fn coupling(self) -> Coupling {
        self.0.cluster.as_ref().map_or(Coupling::None, |it| it.coupling(self.1))
    }
}
