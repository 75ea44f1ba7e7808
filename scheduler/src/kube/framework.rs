//! A scheduling attempt as kube-scheduler's framework runs it: every plugin on every node, with all
//! counts taken anew.
//!
//! Recorded cases are checked against this slow but plain version. It also explains pending pods,
//! and `template_cache` has to agree with it.

use std::collections::BTreeMap;

use cell::kube::Pod;

use super::cluster::{Cluster, NodeIndex, PodIndex, RuleIndex, TemplateIndex};
use super::normalize::normalize;
use super::profile::{Plugin, Profile, Version};
use super::status::Rejection;
use super::{
    balanced_allocation, fit, image_locality, inter_pod_affinity, message, node_affinity,
    node_name, node_ports, node_unschedulable, taint_toleration, topology_spread, volumes,
};

/// Returns for every node the rejections of the first filter that rejects it; none if
/// the pod fits there.
///
/// Nominated pods, which wait for a node after a preemption, count as if they were on it.
/// `pod` itself does not.
#[must_use]
pub fn filter(
    profile: &Profile,
    cluster: &Cluster,
    template: TemplateIndex,
    pod: Option<PodIndex>,
) -> Vec<Vec<Rejection>> {
    let priority = cluster.templates[template].pod.priority;
    let mut verdicts = filter_once(profile, cluster, template);
    for (node, verdict) in verdicts.iter_mut().enumerate() {
        let waiting: Vec<PodIndex> = cluster.nominated_before(node, priority, pod).collect();
        if waiting.is_empty() {
            continue;
        }
        // The pod has to pass both with the pods that wait for the node and without them.
        let mut as_if = cluster.clone();
        for other in waiting {
            as_if.bind(other, node);
        }
        let with = filter_once(profile, &as_if, template).swap_remove(node);
        if !with.is_empty() {
            *verdict = with;
        }
    }
    verdicts
}

fn filter_once(
    profile: &Profile,
    cluster: &Cluster,
    template: TemplateIndex,
) -> Vec<Vec<Rejection>> {
    let template = &cluster.templates[template];
    let pod = &template.pod;
    let alone: Vec<_> =
        (0..cluster.node_count()).map(filter_alone(profile, cluster, pod, template.rule)).collect();
    let spread = profile
        .has_filter(Plugin::PodTopologySpread)
        .then(|| topology_spread::filter(profile, cluster, pod));
    let company = profile
        .has_filter(Plugin::InterPodAffinity)
        .then(|| inter_pod_affinity::filter(cluster, pod));
    let check = |node: NodeIndex| -> Vec<Rejection> {
        if let Some(rejection) = &alone[node] {
            return vec![rejection.clone()];
        }
        if profile.has_filter(Plugin::NodePorts) {
            let taken =
                |&other: &PodIndex| node_ports::conflict(pod, &cluster.template_of(other).pod);
            if cluster.pods_on(node).iter().any(taken) {
                return vec![Rejection::Ports];
            }
        }
        if profile.has_filter(Plugin::NodeResourcesFit) {
            let used = &cluster.nodes[node].used;
            let violated = fit::filter(profile, cluster, template, node, used);
            if !violated.is_empty() {
                return violated;
            }
        }
        let of = |verdicts: &Option<Vec<Option<Rejection>>>| {
            verdicts.as_ref().and_then(|verdicts| verdicts[node].clone())
        };
        let by_others = || of(&spread).or_else(|| of(&company));
        volumes::filter(&template.volumes, cluster.node(node))
            .or_else(by_others)
            .into_iter()
            .collect()
    };
    (0..cluster.node_count()).map(check).collect()
}

/// Returns a function that gives the first rejection of a node by the filters that look at the node alone and not at
/// its pods.
pub(super) fn filter_alone(
    profile: &Profile,
    cluster: &Cluster,
    pod: &Pod,
    rule: Option<RuleIndex>,
) -> impl Fn(NodeIndex) -> Option<Rejection> {
    let run = move |plugin: Plugin, filter: &dyn Fn() -> Option<Rejection>| {
        profile.has_filter(plugin).then(filter).flatten()
    };
    let names =
        profile.has_filter(Plugin::NodeAffinity).then(|| node_affinity::narrowed(pod)).flatten();
    move |index: NodeIndex| {
        let node = cluster.node(index);
        if names.as_ref().is_some_and(|names| !names.contains(node.name.as_str())) {
            return Some(Rejection::Narrowed);
        }
        if !cluster.is_present(index) {
            return Some(Rejection::Cordoned);
        }
        let affinity = || node_affinity::filter(&profile.added_affinity, pod, node);
        run(Plugin::NodeUnschedulable, &|| node_unschedulable::filter(pod, node))
            .or_else(|| run(Plugin::NodeName, &|| node_name::filter(pod, node)))
            .or_else(|| run(Plugin::TaintToleration, &|| taint_toleration::filter(pod, node)))
            .or_else(|| run(Plugin::NodeAffinity, &affinity))
            .or_else(|| (!cluster.under(rule, index).0).then_some(Rejection::NodeAffinity))
    }
}

/// Returns the normalised scores of each plugin for the feasible nodes, in their order, before
/// weights. Plugins that do not score this pod are missing.
#[must_use]
pub fn scores(
    profile: &Profile,
    cluster: &Cluster,
    template: TemplateIndex,
    feasible: &[NodeIndex],
) -> BTreeMap<Plugin, Vec<i64>> {
    let of = &cluster.templates[template];
    let pod = &of.pod;
    let mut scores = BTreeMap::new();
    for &plugin in profile.weights.keys() {
        let each = |score: &dyn Fn(NodeIndex) -> i64| -> Option<Vec<i64>> {
            Some(feasible.iter().map(|&node| score(node)).collect())
        };
        let normalized = |raw: &dyn Fn(NodeIndex) -> i64, is_reversed: bool| {
            let raws: Vec<i64> = feasible.iter().map(|&node| raw(node)).collect();
            let max = raws.iter().copied().max().unwrap_or(0);
            Some(raws.into_iter().map(|raw| normalize(raw, max, is_reversed)).collect())
        };
        let scored = match plugin {
            Plugin::TaintToleration => {
                normalized(&|node| taint_toleration::raw_score(pod, cluster.node(node)), true)
            }
            Plugin::NodeAffinity => {
                let added = &profile.added_affinity;
                let raw = |node| {
                    let own = node_affinity::raw_score(added, pod, cluster.node(node));
                    own + cluster.under(of.rule, node).1
                };
                if node_affinity::has_preferences(added, pod) || of.rule.is_some() {
                    normalized(&raw, false)
                } else {
                    None
                }
            }
            Plugin::NodeResourcesFit => each(&|node| fit::score(profile, cluster, of, node)),
            Plugin::NodeResourcesBalancedAllocation => {
                if balanced_allocation::skips(profile, cluster, of) {
                    None
                } else {
                    each(&|node| balanced_allocation::score(profile, cluster, of, node))
                }
            }
            Plugin::PodTopologySpread => {
                let scored = topology_spread::scores(profile, cluster, pod, feasible);
                match profile.version {
                    Version::V1_20 => scored.or_else(|| each(&|_| 100)),
                    Version::V1_36 => scored,
                }
            }
            Plugin::InterPodAffinity => inter_pod_affinity::scores(profile, cluster, pod, feasible),
            Plugin::ImageLocality => {
                let images = image_locality::images(pod);
                each(&|node| image_locality::score(cluster, &images, node))
            }
            Plugin::NodePreferAvoidPods => each(&|_| 100),
            Plugin::NodeUnschedulable
            | Plugin::NodeName
            | Plugin::NodePorts
            | Plugin::DefaultPreemption => None,
        };
        if let Some(scored) = scored {
            scores.insert(plugin, scored);
        }
    }
    scores
}

/// Returns the weighted sum of all scores for each feasible node, in their order.
#[must_use]
pub fn totals(
    profile: &Profile,
    cluster: &Cluster,
    template: TemplateIndex,
    feasible: &[NodeIndex],
) -> Vec<i64> {
    let mut totals = vec![0; feasible.len()];
    for (plugin, scores) in scores(profile, cluster, template, feasible) {
        for (total, score) in totals.iter_mut().zip(scores) {
            *total += profile.weight(plugin) * score;
        }
    }
    totals
}

/// Returns kube-scheduler's message for a pod that fits nowhere:
/// `0/20 nodes are available: 3 Insufficient cpu, …`. Each reason has the number of nodes
/// that it holds for.
#[must_use]
pub fn fit_error(verdicts: &[Vec<Rejection>]) -> String {
    message::histogram(verdicts.len(), verdicts.iter().flatten().map(Rejection::to_string))
}
