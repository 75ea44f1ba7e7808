//! Pods, as far as their placement depends on them.

use serde::{Deserialize, Serialize};

use super::{Amounts, Labels, NodeTerm, Selector, TaintEffect};
use std::collections::BTreeSet;

/// Template of pods. Pods of one template differ only in name, age and place, as far as placement
/// reads them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Pod {
    /// Namespace.
    pub namespace: String,
    /// Labels.
    pub labels: Labels,
    /// Priority; a pod with a larger one goes first.
    pub priority: i32,
    /// Preemption policy: whether the pod may preempt others.
    pub preemption: PreemptionPolicy,
    /// Containers.
    pub containers: Vec<Container>,
    /// Init containers in order, including sidecars.
    pub init_containers: Vec<InitContainer>,
    /// Images of the image volumes.
    pub volume_images: Vec<String>,
    /// Resources that the container runtime adds (`spec.overhead`).
    pub overhead: Amounts,
    /// Requests for the pod as a whole (`spec.resources`).
    pub pod_level: Amounts,
    /// The only node that the pod may run on, if any (`spec.nodeName`).
    pub node_name: Option<String>,
    /// Labels that the node must have (`spec.nodeSelector`).
    pub node_selector: Labels,
    /// Node affinity.
    pub node_affinity: NodeAffinity,
    /// Tolerations of taints.
    pub tolerations: Vec<Toleration>,
    /// Affinity to other pods.
    pub affinity: Affinity,
    /// Anti-affinity to other pods.
    pub anti_affinity: Affinity,
    /// Topology spread constraints.
    pub spread: Vec<SpreadConstraint>,
    /// Selector for default spreading, which combines the selectors of the services that select the
    /// pod and of the controller that owns it.
    pub owner_selector: Selector,
    /// Number of volumes that the volume plugins would look at. Only the topology of bound ones is modelled.
    pub volume_count: u32,
}

/// Rule for preempting other pods.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum PreemptionPolicy {
    /// May preempt pods of lower priority.
    #[default]
    LowerPriority,
    /// May not preempt any pod.
    Never,
}

/// A container.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Container {
    /// Image.
    pub image: Option<String>,
    /// Requests.
    pub requests: Amounts,
    /// Ports of the host that the container needs.
    pub host_ports: Vec<HostPort>,
}

/// Container that runs before the others, or, as a sidecar, from then on beside them.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct InitContainer {
    /// The container.
    pub container: Container,
    /// Whether the container is a sidecar (`restartPolicy: Always`).
    pub restart_always: bool,
}

/// A port of the host.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HostPort {
    /// Address that the port is bound to; `0.0.0.0` for all.
    pub ip: String,
    /// `TCP`, `UDP` or `SCTP`.
    pub protocol: String,
    /// The port, 1..=65535.
    pub port: u16,
}

impl HostPort {
    /// Returns whether two pods cannot have both ports on one node: protocol and port are the same,
    /// and so is the address, or one of the addresses stands for all.
    #[must_use]
    pub fn conflicts(&self, other: &Self) -> bool {
        const ALL: &str = "0.0.0.0";
        self.port == other.port
            && self.protocol == other.protocol
            && (self.ip == other.ip || self.ip == ALL || other.ip == ALL)
    }
}

/// Preference with its weight.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Weighted<T> {
    /// Weight, 1..=100.
    pub weight: i64,
    /// Preferred term.
    pub term: T,
}

/// Required and preferred properties of the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct NodeAffinity {
    /// Terms of which at least one must match, if any are given; an empty list matches no node.
    pub required: Option<Vec<NodeTerm>>,
    /// Preferred terms.
    pub preferred: Vec<Weighted<NodeTerm>>,
}

/// Required and preferred company of a pod or, for anti-affinity, the company that it avoids.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Affinity {
    /// Required terms, all of which must be met.
    pub required: Vec<AffinityTerm>,
    /// Preferred terms.
    pub preferred: Vec<Weighted<AffinityTerm>>,
}

/// Pods to be near to or far from, and the topology in which distance is measured.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct AffinityTerm {
    /// Node label whose value tells which nodes belong together.
    pub topology_key: String,
    /// Selector of the pods; absent: none. It already includes `matchLabelKeys`, which the maker of
    /// the term merges in.
    pub selector: Option<Selector>,
    /// Namespaces of the pods, by name.
    pub namespaces: BTreeSet<String>,
    /// Namespaces of the pods, by label. An empty selector stands for all namespaces. An absent
    /// one, with no namespace given by name either, stands for the pod's own.
    pub namespace_selector: Option<Selector>,
}

/// Operator of a toleration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TolerationOperator {
    /// The taint has the same value.
    #[default]
    Equal,
    /// The taint has any value.
    Exists,
}

/// A toleration of taints.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Toleration {
    /// Key of the tolerated taints; empty: any key.
    pub key: String,
    /// Operator for the value.
    pub operator: TolerationOperator,
    /// Value to compare with.
    pub value: String,
    /// Effect of the tolerated taints; absent: any effect.
    pub effect: Option<TaintEffect>,
}

/// Consequence of a spread constraint that a place cannot meet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum UnsatisfiableAction {
    /// The pod does not go there.
    DoNotSchedule,
    /// The pod goes there only if no better place is left.
    ScheduleAnyway,
}

/// Treatment of nodes that the pod cannot use anyway, when pods are counted for spreading.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum InclusionPolicy {
    /// Such nodes are left out.
    Honor,
    /// Such nodes count.
    Ignore,
}

/// A topology spread constraint.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SpreadConstraint {
    /// Maximum difference between the numbers of pods in two domains, at least 1.
    pub max_skew: i64,
    /// Node label whose value names the domain.
    pub topology_key: String,
    /// Consequence if the constraint cannot be met: hard or soft.
    pub when_unsatisfiable: UnsatisfiableAction,
    /// Selector of the pods that are spread; absent: none.
    pub selector: Option<Selector>,
    /// Number of domains below which the smallest number of pods is taken as 0.
    pub min_domains: i64,
    /// Treatment of nodes that the pod's selector and affinity exclude.
    pub node_affinity_policy: InclusionPolicy,
    /// Treatment of nodes with taints that the pod does not tolerate.
    pub node_taints_policy: InclusionPolicy,
    /// Keys of the pod's labels that are added to the selector.
    pub match_label_keys: Vec<String>,
}

impl SpreadConstraint {
    /// Creates a constraint with the API's defaults.
    #[must_use]
    pub fn new(
        max_skew: i64,
        topology_key: &str,
        when_unsatisfiable: UnsatisfiableAction,
        selector: Option<Selector>,
    ) -> Self {
        Self {
            max_skew,
            topology_key: topology_key.to_owned(),
            when_unsatisfiable,
            selector,
            min_domains: 1,
            node_affinity_policy: InclusionPolicy::Honor,
            node_taints_policy: InclusionPolicy::Ignore,
            match_label_keys: Vec::new(),
        }
    }
}
