//! Sorts a cluster's nodes into pools, and tells the labels of a pool from those of a type, a zone or a single node.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{HOSTNAME, Labels, Node, Pod, Taint, Volume, ZONE};
use traces_model::catalogue::{INSTANCE_TYPE, Listed};

use crate::node::gpu_count;

pub(crate) const ARCH: &str = "kubernetes.io/arch";
pub(crate) const OS: &str = "kubernetes.io/os";
pub(crate) const OLD_INSTANCE_TYPE: &str = "beta.kubernetes.io/instance-type";

/// The labels in which providers and installers name a node's pool.
pub(crate) const POOL_LABELS: [&str; 10] = [
    "karpenter.sh/nodepool",
    "karpenter.sh/provisioner-name",
    "eks.amazonaws.com/nodegroup",
    "alpha.eksctl.io/nodegroup-name",
    "cloud.google.com/gke-nodepool",
    "kubernetes.azure.com/agentpool",
    "agentpool",
    "kops.k8s.io/instancegroup",
    "doks.digitalocean.com/node-pool",
    "worker.gardener.cloud/pool",
];

/// The labels of nodes that their provider may take away.
pub(crate) const SPOT_LABELS: [(&str, &str); 5] = [
    ("karpenter.sh/capacity-type", "spot"),
    ("eks.amazonaws.com/capacityType", "SPOT"),
    ("cloud.google.com/gke-spot", "true"),
    ("cloud.google.com/gke-preemptible", "true"),
    ("kubernetes.azure.com/scalesetpriority", "spot"),
];

/// The beginnings of labels that describe a type's hardware.
const HARDWARE_LABELS: [&str; 13] = [
    INSTANCE_TYPE,
    OLD_INSTANCE_TYPE,
    "karpenter.k8s.aws/instance-",
    "eks.amazonaws.com/instance-",
    "karpenter.azure.com/sku-",
    "cloud.google.com/machine-family",
    "cloud.google.com/gke-accelerator",
    "cloud.google.com/gke-tpu",
    "k8s.amazonaws.com/accelerator",
    "nvidia.com/",
    "amd.com/",
    "feature.node.kubernetes.io/",
    crate::gpu_share::MODEL,
];

/// Parts of the keys of taints that tell a node's present condition, and that a healthy new node does not have.
pub(crate) const PASSING_TAINTS: [&str; 15] = [
    "node.kubernetes.io/not-ready",
    "node.kubernetes.io/unreachable",
    "node.kubernetes.io/unschedulable",
    "node.kubernetes.io/memory-pressure",
    "node.kubernetes.io/disk-pressure",
    "node.kubernetes.io/pid-pressure",
    "node.kubernetes.io/network-unavailable",
    "node.kubernetes.io/out-of-service",
    "node.cloudprovider.kubernetes.io/",
    "ClusterAutoscaler",
    "-taint.cluster-autoscaler.kubernetes.io/",
    "karpenter.sh/disrupt",
    "karpenter.sh/unregistered",
    "/agent-not-ready",
    "node-termination",
];

pub(super) fn describes_hardware(key: &str) -> bool {
    HARDWARE_LABELS.iter().any(|start| key.starts_with(start))
}

/// Returns a node's instance type.
pub(crate) fn type_of(node: &Node) -> Option<&str> {
    [INSTANCE_TYPE, OLD_INSTANCE_TYPE, cell::Machine::TYPE_ATTRIBUTES[0]]
        .iter()
        .find_map(|key| node.labels.get(*key))
        .map(String::as_str)
}

pub(crate) fn is_spot(node: &Node) -> bool {
    SPOT_LABELS.iter().any(|(key, value)| node.labels.get(*key).is_some_and(|own| own == value))
}

pub(super) fn has_gpus(node: &Node) -> bool {
    gpu_count(&node.allocatable).0 > 0
}

/// Returns what a new node has in common with a present one. The name and the cordon still describe the present node.
pub(crate) fn as_model(node: &Node) -> Node {
    // The drivers of local volumes have labels of their own for a node's name.
    let names_node = |key: &str, value: &String| {
        (*value == node.name || Some(value) == node.labels.get(HOSTNAME))
            && ["node", "nodename", "nodeid", "host", "hostname"]
                .iter()
                .any(|end| key.ends_with(end))
    };
    let mut model = Node { images: BTreeMap::new(), ..node.clone() };
    model.labels.retain(|key, value| !names_node(key, value));
    model.taints.retain(|taint| !PASSING_TAINTS.iter().any(|part| taint.key.contains(part)));
    model.taints.sort();
    model
}

/// Yields the node labels on which the hard rules and spread constraints of a pod depend.
pub(crate) fn keys_read_by<'a>(
    pod: &'a Pod,
    volumes: &'a [Volume],
) -> impl Iterator<Item = &'a str> {
    let terms = pod
        .node_affinity
        .required
        .iter()
        .chain(volumes.iter().flat_map(|volume| &volume.affinity))
        .flatten();
    let requirements = terms
        .flat_map(|term| &term.expressions)
        .chain(volumes.iter().flat_map(|volume| &volume.zones));
    let affinities = pod.affinity.required.iter().chain(&pod.anti_affinity.required);
    (pod.node_selector.keys())
        .chain(requirements.map(|requirement| &requirement.key))
        .chain(affinities.map(|term| &term.topology_key))
        .chain(pod.spread.iter().map(|spread| &spread.topology_key))
        .map(String::as_str)
        .filter(|key| *key != HOSTNAME)
}

/// Returns the labels that all these nodes have.
pub(crate) fn shared_labels(nodes: &[&Node]) -> Labels {
    let mut labels = nodes.first().map(|node| node.labels.clone()).unwrap_or_default();
    labels.retain(|key, value| nodes.iter().all(|node| node.labels.get(key) == Some(value)));
    labels
}

/// The present nodes of one pool in one zone.
pub(crate) struct Group<'a> {
    /// The pool's own name if no other pool has that, and otherwise the name of its first node.
    pub pool_name: String,
    /// The pool's nodes in all zones.
    pub pool: Vec<&'a Node>,
    pub nodes: Vec<&'a Node>,
    /// The labels that `nodes` share.
    pub labels: Labels,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PoolKey<'a> {
    labels: Vec<Option<&'a String>>,
    taints: &'a [Taint],
    has_gpus: bool,
    is_spot: bool,
}

/// Groups nodes that differ only in their type, as far as a pod that reads these labels can tell.
pub(crate) fn groups<'a>(models: &'a [Node], read_keys: &BTreeSet<&str>) -> Vec<Group<'a>> {
    let keys = POOL_LABELS.into_iter().chain([ARCH, OS, ZONE]).chain(read_keys.iter().copied());
    let (zone_keys, pool_keys): (Vec<&str>, Vec<&str>) =
        keys.filter(|key| !describes_hardware(key)).partition(|key| key.contains("/zone"));
    let mut pools: BTreeMap<PoolKey<'_>, BTreeMap<_, Vec<&Node>>> = BTreeMap::new();
    for node in models {
        let values = |keys: &[&str]| Vec::from_iter(keys.iter().map(|key| node.labels.get(*key)));
        let key = PoolKey {
            labels: values(&pool_keys),
            taints: &node.taints,
            has_gpus: has_gpus(node),
            is_spot: is_spot(node),
        };
        pools.entry(key).or_default().entry(values(&zone_keys)).or_default().push(node);
    }

    let own_name =
        |key: &PoolKey<'a>| key.labels[..POOL_LABELS.len()].iter().find_map(|name| *name);
    let mut groups = Vec::new();
    for (key, zones) in &pools {
        let pool: Vec<&Node> = zones.values().flatten().copied().collect();
        let is_unique = pools.keys().filter(|other| own_name(other) == own_name(key)).count() == 1;
        let pool_name = own_name(key)
            .filter(|_| is_unique)
            .cloned()
            .unwrap_or_else(|| format!("like-{}", pool[0].name));
        groups.extend(zones.values().map(|nodes| Group {
            pool_name: pool_name.clone(),
            pool: pool.clone(),
            nodes: nodes.clone(),
            labels: shared_labels(nodes),
        }));
    }
    groups
}

/// Whether a node is of a listed type.
pub(super) fn has_type(node: &Node, listed: &Listed) -> bool {
    type_of(node) == Some(&listed.type_name)
}
