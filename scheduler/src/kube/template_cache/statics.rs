//! Properties of nodes for a template that do not depend on other pods. They never change, and
//! templates that agree in them share them.

use std::collections::BTreeSet;

use cell::kube::{Pod, Volume};

use super::super::cluster::{Cluster, NodeIndex, RuleIndex, Template};
use super::super::profile::{Plugin, Profile};
use super::super::status::Rejection;
use super::super::{framework, node_affinity, taint_toleration, volumes};

/// Rejections and raw scores of all nodes that never change for a template.
#[derive(Debug)]
pub(crate) struct Statics {
    /// Whether each node can never take the pod.
    is_out: Vec<bool>,
    /// The plugins behind these rejections.
    pub(super) rejected_by: BTreeSet<Plugin>,
    /// Raw scores of taints and node affinity for each node.
    raw: Vec<(i64, i64)>,
    /// The nodes to which the pod's affinity narrows the search; `None` if it names none.
    narrowed_to: Option<Vec<NodeIndex>>,
    is_uniform: bool,
}

/// The inputs on which [`Statics`] depend.
pub(crate) type StaticsKey = (Pod, Option<RuleIndex>, Vec<Volume>);

/// Returns the part of a template that [`Statics`] read, with everything else at its default.
pub(crate) fn statics_key(template: &Template) -> StaticsKey {
    let pod = Pod {
        node_name: template.pod.node_name.clone(),
        node_selector: template.pod.node_selector.clone(),
        node_affinity: template.pod.node_affinity.clone(),
        tolerations: template.pod.tolerations.clone(),
        ..Pod::default()
    };
    (pod, template.rule, template.volumes.clone())
}

impl Statics {
    pub(crate) fn of(
        profile: &Profile,
        cluster: &Cluster,
        (pod, rule, bound): &StaticsKey,
    ) -> Self {
        let mut rejections = framework::filter_alone(profile, cluster, pod, *rule);
        for (node, rejection) in rejections.iter_mut().enumerate().filter(|it| it.1.is_none()) {
            *rejection = volumes::filter(bound, cluster.node(node)).map(Rejection::from);
        }
        let is_out: Vec<bool> = rejections.iter().map(Option::is_some).collect();
        let raw_of = |index: NodeIndex| {
            let node = cluster.node(index);
            let affinity = node_affinity::raw_score(&profile.added_affinity, pod, node);
            (taint_toleration::raw_score(pod, node), affinity + cluster.under(*rule, index).1)
        };
        let raw: Vec<(i64, i64)> = (0..cluster.node_count()).map(raw_of).collect();
        let is_named = |&node: &NodeIndex| rejections[node] != Some(Rejection::Narrowed);
        let named: Vec<NodeIndex> = (0..cluster.node_count()).filter(is_named).collect();
        Self {
            is_uniform: !is_out.contains(&true) && raw.windows(2).all(|pair| pair[0] == pair[1]),
            narrowed_to: (named.len() < cluster.node_count()).then_some(named),
            rejected_by: rejections.iter().flatten().map(Rejection::plugin).collect(),
            is_out,
            raw,
        }
    }

    /// Whether a node can never take the pod.
    #[inline(always)]
    pub(crate) fn is_out(&self, node: NodeIndex) -> bool {
        self.is_out[node]
    }

    /// Returns the raw scores of taints and of node affinity.
    pub(super) fn raw(&self, node: NodeIndex) -> (i64, i64) {
        self.raw[node]
    }

    /// Whether all nodes may be used and have the same raw scores.
    pub(super) fn is_uniform(&self) -> bool {
        self.is_uniform
    }

    /// Returns the nodes to which the search is narrowed, if the pod's affinity names some.
    pub(crate) fn narrowed_to(&self) -> Option<&[NodeIndex]> {
        self.narrowed_to.as_deref()
    }
}
