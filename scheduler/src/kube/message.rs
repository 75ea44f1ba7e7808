//! The message of a failed scheduling attempt, as a pod's `PodScheduled` condition has it: the reasons of the
//! filters, and then why preemption does not help.

use std::collections::BTreeMap;

use cell::kube::PreemptionPolicy;

use super::cluster::{Cluster, PodIndex};
use super::profile::{Profile, Version};
use super::status::{Rejection, Verdict};
use super::template_cache::TemplateCache;
use super::{Release, default_preemption, framework, node_unschedulable, taint_toleration};

/// Counts reasons: `0/20 nodes are available: 3 Insufficient cpu, ….`
pub(super) fn histogram(node_count: usize, reasons: impl IntoIterator<Item = String>) -> String {
    let mut counts: BTreeMap<String, usize> = BTreeMap::new();
    for reason in reasons {
        *counts.entry(reason).or_default() += 1;
    }
    let mut reasons: Vec<String> =
        counts.into_iter().map(|(reason, count)| format!("{count} {reason}")).collect();
    // kube-scheduler sorts the texts including their counts.
    reasons.sort();
    let colon = if reasons.is_empty() { "" } else { ": " };
    format!("0/{node_count} nodes are available{colon}{}.", reasons.join(", "))
}

/// Returns a release's words for a reason, if it mentions it.
fn words(release: Release, reason: &Rejection) -> Option<String> {
    if *reason == Rejection::Narrowed && !release.counts_narrowed_nodes() {
        None
    } else if matches!(reason, Rejection::Taint { .. }) && release.hides_taints() {
        Some("node(s) had untolerated taint(s)".to_owned())
    } else if *reason == Rejection::VolumeAffinity && !release.names_persistent_volumes() {
        Some("node(s) had volume node affinity conflict".to_owned())
    } else {
        Some(reason.to_string())
    }
}

/// Returns the message for a pod that fits nowhere.
pub(super) fn of(
    profile: &Profile,
    cluster: &Cluster,
    cache: &TemplateCache,
    pod: PodIndex,
) -> String {
    let reasons = framework::filter(profile, cluster, cluster.pod(pod).template, Some(pod));
    let (release, all) = (cluster.release(), reasons.iter().flatten());
    if profile.version == Version::V1_20 {
        return histogram(reasons.len(), all.map(Rejection::to_string));
    }
    let filters = histogram(reasons.len(), all.filter_map(|reason| words(release, reason)));
    let mut post_filters =
        Vec::from_iter(release.mentions_claims().then(|| "no new claims to deallocate".to_owned()));
    if profile.preemption.is_some() {
        let Some(why_not) = of_preemption(profile, cluster, cache, pod, &reasons) else {
            return filters;
        };
        post_filters.push(format!("preemption: {why_not}"));
    }
    format!("{filters} {}", post_filters.join(", ")).trim_end().to_owned()
}

/// Says why preemption does not help; `None` if it does.
fn of_preemption(
    profile: &Profile,
    cluster: &Cluster,
    cache: &TemplateCache,
    pod: PodIndex,
    reasons: &[Vec<Rejection>],
) -> Option<String> {
    let own = &cluster.template_of(pod).pod;
    let verdict = |node: usize| {
        let verdicts = reasons[node].iter().map(Rejection::verdict);
        verdicts.max().unwrap_or(Verdict::Success)
    };
    if own.preemption == PreemptionPolicy::Never {
        return Some("not eligible due to preemptionPolicy=Never.".to_owned());
    }
    if !default_preemption::is_eligible(
        cluster,
        pod,
        cluster.pod(pod).nominated.map_or(Verdict::Success, verdict),
    ) {
        return Some("not eligible due to a terminating pod on the nominated node.".to_owned());
    }
    let mut said = Vec::new();
    for (node, of_node) in reasons.iter().enumerate() {
        let is_narrowed =
            cluster.release().tries_narrowed_nodes() && of_node[..] == [Rejection::Narrowed];
        let lower =
            default_preemption::lower_by_importance(cluster, profile.version, node, own.priority);
        if !is_narrowed && verdict(node) == Verdict::UnschedulableAndUnresolvable {
            said.push("Preemption is not helpful for scheduling".to_owned());
        } else if lower.is_empty() {
            said.push("No preemption victims found for incoming pod".to_owned());
        } else if is_narrowed {
            let first = node_unschedulable::filter(own, cluster.node(node))
                .or_else(|| taint_toleration::filter(own, cluster.node(node)));
            said.push(first.unwrap_or(Rejection::NodeAffinity).to_string());
        } else {
            let left = cache.reasons_without(profile, cluster, node, pod, &lower);
            if left.is_empty() {
                return None;
            }
            said.extend(left.iter().filter_map(|reason| words(cluster.release(), reason)));
        }
    }
    Some(histogram(reasons.len(), said))
}
