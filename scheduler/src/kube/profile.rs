//! A scheduler profile: which plugins filter and score, with which weights and arguments.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{NodeAffinity, SpreadConstraint};

use super::fit::{ResourceWeight, Strategy};

/// A kube-scheduler plugin that this crate models. Variants are in the order in which filters run.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize, serde::Deserialize,
)]
pub enum Plugin {
    /// [`super::node_unschedulable`].
    NodeUnschedulable,
    /// [`super::node_name`].
    NodeName,
    /// [`super::taint_toleration`].
    TaintToleration,
    /// [`super::node_affinity`].
    NodeAffinity,
    /// [`super::node_ports`].
    NodePorts,
    /// [`super::fit`].
    NodeResourcesFit,
    /// [`super::topology_spread`].
    PodTopologySpread,
    /// [`super::inter_pod_affinity`].
    InterPodAffinity,
    /// [`super::balanced_allocation`].
    NodeResourcesBalancedAllocation,
    /// [`super::image_locality`].
    ImageLocality,
    /// Only in v1.20: scores 100 for every node without a certain annotation, which no trace has.
    NodePreferAvoidPods,
    /// [`super::default_preemption`].
    DefaultPreemption,
}

impl Plugin {
    /// All plugins, in the order in which they run.
    pub const ALL: [Self; 12] = [
        Self::NodeUnschedulable,
        Self::NodeName,
        Self::TaintToleration,
        Self::NodeAffinity,
        Self::NodePorts,
        Self::NodeResourcesFit,
        Self::PodTopologySpread,
        Self::InterPodAffinity,
        Self::NodeResourcesBalancedAllocation,
        Self::ImageLocality,
        Self::NodePreferAvoidPods,
        Self::DefaultPreemption,
    ];

    /// Returns the name as Kubernetes spells it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::NodeUnschedulable => "NodeUnschedulable",
            Self::NodeName => "NodeName",
            Self::TaintToleration => "TaintToleration",
            Self::NodeAffinity => "NodeAffinity",
            Self::NodePorts => "NodePorts",
            Self::NodeResourcesFit => "NodeResourcesFit",
            Self::PodTopologySpread => "PodTopologySpread",
            Self::InterPodAffinity => "InterPodAffinity",
            Self::NodeResourcesBalancedAllocation => "NodeResourcesBalancedAllocation",
            Self::ImageLocality => "ImageLocality",
            Self::NodePreferAvoidPods => "NodePreferAvoidPods",
            Self::DefaultPreemption => "DefaultPreemption",
        }
    }

    /// Whether the plugin filters.
    #[must_use]
    pub const fn filters(self) -> bool {
        match self {
            Self::NodeUnschedulable
            | Self::NodeName
            | Self::TaintToleration
            | Self::NodeAffinity
            | Self::NodePorts
            | Self::NodeResourcesFit
            | Self::PodTopologySpread
            | Self::InterPodAffinity => true,
            Self::NodeResourcesBalancedAllocation
            | Self::ImageLocality
            | Self::NodePreferAvoidPods
            | Self::DefaultPreemption => false,
        }
    }

    /// Whether the plugin scores.
    #[must_use]
    pub const fn scores(self) -> bool {
        match self {
            Self::TaintToleration
            | Self::NodeAffinity
            | Self::NodeResourcesFit
            | Self::PodTopologySpread
            | Self::InterPodAffinity
            | Self::NodeResourcesBalancedAllocation
            | Self::ImageLocality
            | Self::NodePreferAvoidPods => true,
            Self::NodeUnschedulable
            | Self::NodeName
            | Self::NodePorts
            | Self::DefaultPreemption => false,
        }
    }
}

/// Plugins of the default profile that are not modelled. They look at volumes, claims and devices;
/// such requests of pods have no effect, except that a bound volume always keeps its pod in its topology.
pub const NOT_MODELLED: [&str; 5] =
    ["VolumeRestrictions", "NodeVolumeLimits", "VolumeBinding", "VolumeZone", "DynamicResources"];

/// The kube-scheduler release whose formulas are used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Version {
    /// v1.20. `NodeResourcesBalancedAllocation` scores the balance with the pod in place, over
    /// requests with defaults. Preemption considers even nodes that are too small for the pod when
    /// empty. A skipped `PodTopologySpread` gives every node 100.
    V1_20,
    /// v1.36, or the [`Release`](super::Release) that the policy or the cluster names.
    V1_36,
}

/// Constraints of `PodTopologySpread` for pods that state none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SpreadDefaults {
    /// The built-in constraints: soft, skew 3 over hosts and 5 over zones.
    System,
    /// A list of constraints.
    List(Vec<SpreadConstraint>),
}

/// Minimum number of nodes that `DefaultPreemption` tries; the larger of the two values counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PreemptionArgs {
    /// Share of the nodes where preemption might help, in percent, 0..=100.
    pub min_candidate_nodes_percentage: usize,
    /// Number of nodes.
    pub min_candidate_nodes_absolute: usize,
}

/// Back-off of pods that could not be placed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Backoff {
    /// Time after the first failure, in milliseconds.
    pub initial_ms: u64,
    /// Maximum time, in milliseconds.
    pub max_ms: u64,
}

/// A scheduler profile.
#[derive(Clone, Debug, PartialEq)]
pub struct Profile {
    /// The release whose formulas are used.
    pub version: Version,
    /// The plugins that filter.
    pub filters: BTreeSet<Plugin>,
    /// The plugins that score, with their weights, 1..=1,000,000.
    pub weights: BTreeMap<Plugin, i64>,
    /// `percentageOfNodesToScore`, 0..=100; 0 means adaptive.
    pub percentage_of_nodes_to_score: usize,
    /// The scoring strategy of `NodeResourcesFit`.
    pub strategy: Strategy,
    /// The resources that `NodeResourcesFit` scores.
    pub fit_resources: Vec<ResourceWeight>,
    /// Extended resources that the filter of `NodeResourcesFit` ignores, by name.
    pub ignored_resources: BTreeSet<String>,
    /// Extended resources that the filter of `NodeResourcesFit` ignores, by group: the part of the
    /// name before the slash.
    pub ignored_resource_groups: BTreeSet<String>,
    /// The resources that `NodeResourcesBalancedAllocation` scores.
    pub balanced_resources: Vec<ResourceWeight>,
    /// Node affinity that the profile adds to that of every pod.
    pub added_affinity: NodeAffinity,
    /// Spread constraints for pods that state none.
    pub spread_defaults: SpreadDefaults,
    /// `hardPodAffinityWeight`, 0..=100.
    pub hard_pod_affinity_weight: i64,
    /// Whether `InterPodAffinity` scores only incoming pods that have preferred terms themselves.
    /// Otherwise the preferences of existing pods are enough.
    pub ignore_preferred_terms_of_existing_pods: bool,
    /// Settings for preemption; `None` switches it off.
    pub preemption: Option<PreemptionArgs>,
    /// Back-off of pods that could not be placed.
    pub backoff: Backoff,
}

impl Profile {
    /// Returns the default profile of v1.36.
    #[must_use]
    pub fn v1_36() -> Self {
        let weights = [
            (Plugin::TaintToleration, 3),
            (Plugin::NodeAffinity, 2),
            (Plugin::NodeResourcesFit, 1),
            (Plugin::PodTopologySpread, 2),
            (Plugin::InterPodAffinity, 2),
            (Plugin::NodeResourcesBalancedAllocation, 1),
            (Plugin::ImageLocality, 1),
        ];
        Self {
            version: Version::V1_36,
            filters: Plugin::ALL.into_iter().filter(|plugin| plugin.filters()).collect(),
            weights: weights.into(),
            percentage_of_nodes_to_score: 0,
            strategy: Strategy::LeastAllocated,
            fit_resources: ResourceWeight::cpu_and_memory(),
            ignored_resources: BTreeSet::new(),
            ignored_resource_groups: BTreeSet::new(),
            balanced_resources: ResourceWeight::cpu_and_memory(),
            added_affinity: NodeAffinity::default(),
            spread_defaults: SpreadDefaults::System,
            hard_pod_affinity_weight: 1,
            ignore_preferred_terms_of_existing_pods: false,
            preemption: Some(PreemptionArgs {
                min_candidate_nodes_percentage: 10,
                min_candidate_nodes_absolute: 100,
            }),
            backoff: Backoff { initial_ms: 1000, max_ms: 10_000 },
        }
    }

    /// Returns the default profile of v1.20.
    #[must_use]
    pub fn v1_20() -> Self {
        let weights = [
            (Plugin::TaintToleration, 1),
            (Plugin::NodeAffinity, 1),
            (Plugin::NodeResourcesFit, 1),
            (Plugin::PodTopologySpread, 2),
            (Plugin::InterPodAffinity, 1),
            (Plugin::NodeResourcesBalancedAllocation, 1),
            (Plugin::ImageLocality, 1),
            (Plugin::NodePreferAvoidPods, 10_000),
        ];
        Self { version: Version::V1_20, weights: weights.into(), ..Self::v1_36() }
    }

    /// Returns the weight of a plugin's score; 0 if the plugin does not score.
    #[must_use]
    pub fn weight(&self, plugin: Plugin) -> i64 {
        self.weights.get(&plugin).copied().unwrap_or(0)
    }

    /// Whether a plugin filters under this profile.
    #[must_use]
    pub fn has_filter(&self, plugin: Plugin) -> bool {
        self.filters.contains(&plugin)
    }
}
