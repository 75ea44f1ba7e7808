//! Results of filters, and their messages in kube-scheduler's words.

use std::fmt;

/// The verdict of a filter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The pod fits on the node.
    Success,
    /// The pod does not fit, but might if other pods were removed.
    Unschedulable,
    /// The pod does not fit, whatever pods are removed.
    UnschedulableAndUnresolvable,
}

impl Verdict {
    /// Returns the name as Kubernetes spells it.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Success => "Success",
            Self::Unschedulable => "Unschedulable",
            Self::UnschedulableAndUnresolvable => "UnschedulableAndUnresolvable",
        }
    }
}

/// The reason why a filter rejects a node. Displayed in kube-scheduler's words.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rejection {
    /// `NodeUnschedulable`: the node is cordoned.
    Cordoned,
    /// `NodeName`: the pod names another node.
    OtherNode,
    /// `TaintToleration`: the pod does not tolerate this taint.
    Taint {
        /// The taint's key.
        key: String,
        /// The taint's value.
        value: String,
    },
    /// `NodeAffinity`: the pod's node selector or affinity does not match.
    NodeAffinity,
    /// `NodeAffinity`: the profile's added affinity does not match.
    AddedAffinity,
    /// `NodeAffinity`: the pod's affinity names other nodes.
    Narrowed,
    /// `NodePorts`: another pod uses one of the pod's host ports.
    Ports,
    /// `NodeResourcesFit`: the node has its maximum number of pods.
    TooManyPods,
    /// `NodeResourcesFit`: too little of a resource is free.
    Insufficient {
        /// The resource's name.
        resource: String,
        /// Whether even the empty node has too little.
        is_beyond_node: bool,
    },
    /// `PodTopologySpread`: the node lacks a constraint's label.
    SpreadLabelMissing,
    /// `PodTopologySpread`: the skew would be too large.
    Spread,
    /// `InterPodAffinity`: the pod's required affinity is not met.
    PodAffinity,
    /// `InterPodAffinity`: the pod's required anti-affinity is violated.
    PodAntiAffinity,
    /// `InterPodAffinity`: the required anti-affinity of an existing pod is violated.
    ExistingAntiAffinity,
    /// `VolumeBinding`: the node affinity of a bound volume does not match.
    VolumeAffinity,
    /// `VolumeZone`: a bound volume is in another zone.
    VolumeZone,
}

impl Rejection {
    /// Returns the verdict, which says whether removing pods might help.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        match self {
            Self::Ports
            | Self::TooManyPods
            | Self::Insufficient { is_beyond_node: false, .. }
            | Self::Spread
            | Self::PodAntiAffinity
            | Self::ExistingAntiAffinity => Verdict::Unschedulable,
            Self::Cordoned
            | Self::OtherNode
            | Self::Taint { .. }
            | Self::NodeAffinity
            | Self::AddedAffinity
            | Self::Narrowed
            | Self::Insufficient { is_beyond_node: true, .. }
            | Self::SpreadLabelMissing
            | Self::PodAffinity
            | Self::VolumeAffinity
            | Self::VolumeZone => Verdict::UnschedulableAndUnresolvable,
        }
    }

    /// Returns the plugin that rejects for this reason.
    #[must_use]
    pub fn plugin(&self) -> super::Plugin {
        use super::Plugin;
        match self {
            Self::Cordoned => Plugin::NodeUnschedulable,
            Self::OtherNode => Plugin::NodeName,
            Self::Taint { .. } => Plugin::TaintToleration,
            // A bound volume is one more required node affinity.
            Self::NodeAffinity
            | Self::AddedAffinity
            | Self::Narrowed
            | Self::VolumeAffinity
            | Self::VolumeZone => Plugin::NodeAffinity,
            Self::Ports => Plugin::NodePorts,
            Self::TooManyPods | Self::Insufficient { .. } => Plugin::NodeResourcesFit,
            Self::SpreadLabelMissing | Self::Spread => Plugin::PodTopologySpread,
            Self::PodAffinity | Self::PodAntiAffinity | Self::ExistingAntiAffinity => {
                Plugin::InterPodAffinity
            }
        }
    }
}

impl fmt::Display for Rejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Cordoned => write!(f, "node(s) were unschedulable"),
            Self::OtherNode => write!(f, "node(s) didn't match the requested node name"),
            Self::Taint { key, value } => {
                write!(f, "node(s) had untolerated taint {{{key}: {value}}}")
            }
            Self::NodeAffinity => write!(f, "node(s) didn't match Pod's node affinity/selector"),
            Self::AddedAffinity => {
                write!(f, "node(s) didn't match scheduler-enforced node affinity")
            }
            Self::Narrowed => write!(f, "node(s) didn't satisfy plugin(s) [NodeAffinity]"),
            Self::Ports => {
                write!(f, "node(s) didn't have free ports for the requested pod ports")
            }
            Self::TooManyPods => write!(f, "Too many pods"),
            Self::Insufficient { resource, .. } => write!(f, "Insufficient {resource}"),
            Self::SpreadLabelMissing => write!(
                f,
                "node(s) didn't match pod topology spread constraints (missing required label)"
            ),
            Self::Spread => write!(f, "node(s) didn't match pod topology spread constraints"),
            Self::PodAffinity => write!(f, "node(s) didn't match pod affinity rules"),
            Self::PodAntiAffinity => write!(f, "node(s) didn't match pod anti-affinity rules"),
            Self::ExistingAntiAffinity => {
                write!(f, "node(s) didn't satisfy existing pods anti-affinity rules")
            }
            Self::VolumeAffinity => {
                write!(f, "node(s) didn't match PersistentVolume's node affinity")
            }
            Self::VolumeZone => write!(f, "node(s) had no available volume zone"),
        }
    }
}

/// Returns the verdict over all rejections of a filter: unresolvable if any of them is.
#[must_use]
pub fn worst(rejections: &[Rejection]) -> Verdict {
    rejections.iter().map(Rejection::verdict).max().unwrap_or(Verdict::Success)
}
