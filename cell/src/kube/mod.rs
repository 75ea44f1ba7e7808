//! Kubernetes objects, as far as they go beyond Borg's terms: labels, taints, affinities, spreading
//! and budgets.
//!
//! The types are plain data, as kube-scheduler reads it: a reader of manifests fills them in, the
//! scheduler's Kubernetes policies place by them, and other policies obey their hard rules. Amounts are
//! integers in kube-scheduler's units: CPU in milli-cores, memory and ephemeral storage in bytes,
//! anything else in whole units, each rounded up.
//!
//! Source: the Kubernetes API (`core/v1`, `policy/v1`) as of v1.36.

pub mod eviction;
mod live;
mod pod;
pub mod recording;
mod requests;
mod selector;
pub mod service;

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

pub use live::{Live, LivePod, LiveSpec, Volume};
pub use pod::{
    Affinity, AffinityTerm, Container, HostPort, InclusionPolicy, InitContainer, NodeAffinity, Pod,
    PreemptionPolicy, SpreadConstraint, Toleration, TolerationOperator, UnsatisfiableAction,
    Weighted,
};
pub use requests::sum_of_containers;
pub use selector::{
    NODE_NAME_FIELD, NodeTerm, Operator, Requirement, Selector, is_label_key, is_label_value,
};

/// The label that names a node.
pub const HOSTNAME: &str = "kubernetes.io/hostname";
/// The label that names a node's zone.
pub const ZONE: &str = "topology.kubernetes.io/zone";
/// The label that names a node's region.
pub const REGION: &str = "topology.kubernetes.io/region";
/// Number of pods that a node takes if it states none: kubelet's default.
pub const PODS_DEFAULT: i64 = 110;

/// Labels, by key.
pub type Labels = BTreeMap<String, String>;

/// Effect of a taint on pods that do not tolerate it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TaintEffect {
    /// Keeps the pods away.
    NoSchedule,
    /// Keeps the pods away where possible.
    PreferNoSchedule,
    /// Keeps the pods away and, outside the scheduler, evicts those that run.
    NoExecute,
}

impl TaintEffect {
    /// Finds an effect by its name, as the API spells it.
    #[must_use]
    pub fn by_name(name: &str) -> Option<Self> {
        match name {
            "NoSchedule" => Some(Self::NoSchedule),
            "PreferNoSchedule" => Some(Self::PreferNoSchedule),
            "NoExecute" => Some(Self::NoExecute),
            _ => None,
        }
    }
}

/// A taint of a node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Taint {
    /// Key.
    pub key: String,
    /// Value, possibly empty.
    pub value: String,
    /// Effect on pods that do not tolerate the taint.
    pub effect: TaintEffect,
}

/// Amounts of resources. In a request, an absent amount is not stated, which the scores treat
/// differently from 0; in a node's allocatable, an absent amount is 0.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Amounts {
    /// CPU in milli-cores.
    pub cpu: Option<i64>,
    /// Memory in bytes.
    pub memory: Option<i64>,
    /// Ephemeral storage in bytes.
    pub ephemeral: Option<i64>,
    /// Everything else, by name: extended resources, huge pages (in bytes), attachable volumes.
    pub scalar: BTreeMap<String, i64>,
}

/// A node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// Name of the node.
    pub name: String,
    /// Labels of the node.
    pub labels: Labels,
    /// Taints of the node.
    pub taints: Vec<Taint>,
    /// Whether the node is cordoned.
    pub unschedulable: bool,
    /// Resources that pods may request in total.
    pub allocatable: Amounts,
    /// Maximum number of pods.
    pub pods: i64,
    /// Images on the node, with their sizes in bytes.
    pub images: BTreeMap<String, i64>,
}

impl Default for Node {
    fn default() -> Self {
        Self {
            name: String::new(),
            labels: Labels::new(),
            taints: Vec::new(),
            unschedulable: false,
            allocatable: Amounts::default(),
            pods: PODS_DEFAULT,
            images: BTreeMap::new(),
        }
    }
}

/// A `PodDisruptionBudget`, as preemption sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DisruptionBudget {
    /// Namespace of the budget.
    pub namespace: String,
    /// Selector of the pods that the budget protects; an empty or absent one protects none from
    /// preemption.
    pub selector: Option<Selector>,
    /// Number of pods that may still be disrupted (`status.disruptionsAllowed`).
    pub allowed: i64,
    /// Names of the pods that already count as disrupted.
    pub disrupted: BTreeSet<String>,
}

/// Kubernetes' side of a cell: a node for each machine, and a template of pods for each job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Objects {
    /// Nodes, one for each machine of the cell, in the same order.
    pub nodes: Vec<Node>,
    /// Templates of pods, one for each job of the cell, in the same order.
    pub pods: Vec<Pod>,
    /// Labels of the namespaces, by the name of the namespace.
    pub namespaces: BTreeMap<String, Labels>,
    /// Disruption budgets.
    pub budgets: Vec<DisruptionBudget>,
    /// What single pods have beyond their templates.
    pub live: Live,
}
