//! Reads how a Deployment rolls out its next revision.

use cell::kube::Pod;
use cell::kube::recording::PodCount;
use cell::kube::service::RolloutPace;
use k8s_openapi::api::apps::v1 as apps;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::admission::grow_to;
use super::pod::{Template, template};
use super::unknown_values::UnknownValues;

/// Label that tells a Deployment's revisions apart.
pub(super) const TEMPLATE_HASH: &str = "pod-template-hash";

/// A value of the label [`TEMPLATE_HASH`] that no present pod has.
const NEXT_HASH: &str = "next-revision";

/// A Deployment's next rolling update.
#[derive(Debug)]
pub(super) struct NextRevision {
    pub(super) pace: RolloutPace,
    /// The template with the label of a new revision, which matters to rules with `matchLabelKeys`.
    pub(super) template: Template,
}

impl NextRevision {
    /// Returns `None` if the Deployment has no replicas, or stops all its pods before it starts new ones.
    pub(super) fn of(
        spec: &apps::DeploymentSpec,
        replicas: u32,
        namespace: &str,
        values: &UnknownValues,
    ) -> Option<Self> {
        let strategy = spec.strategy.as_ref();
        let is_recreated =
            strategy.is_some_and(|strategy| strategy.type_.as_deref() == Some("Recreate"));
        if replicas == 0 || is_recreated {
            return None;
        }

        let mut metadata = spec.template.metadata.clone().unwrap_or_default();
        let labels = metadata.labels.get_or_insert_default();
        labels.insert(TEMPLATE_HASH.to_owned(), NEXT_HASH.to_owned());
        let pod = spec.template.spec.as_ref()?;
        let template = template(pod, Some(&metadata), namespace, values).ok()?;
        let bounds = strategy.and_then(|strategy| strategy.rolling_update.as_ref());
        Some(Self { pace: pace(bounds, replicas), template })
    }
}

/// Gives the pod of a template what admission has added to a live pod of the same Deployment, and will add again: the
/// requests of sidecars, default requests, tolerations, and rules about nodes.
pub(super) fn add_admission(pod: &mut Pod, live: &Pod) {
    grow_to(pod, &live.requests());
    for toleration in &live.tolerations {
        if !pod.tolerations.contains(toleration) {
            pod.tolerations.push(toleration.clone());
        }
    }
    for (key, value) in &live.node_selector {
        pod.node_selector.entry(key.clone()).or_insert_with(|| value.clone());
    }
    if pod.node_affinity.required.is_none() {
        pod.node_affinity.required.clone_from(&live.node_affinity.required);
    }
}

/// Turns a live pod into one of the next revision. Returns `None` if the pod has no label for its revision.
pub(super) fn of_next_revision(mut pod: Pod) -> Option<Pod> {
    *pod.labels.get_mut(TEMPLATE_HASH)? = NEXT_HASH.to_owned();
    // The API server has added the label to the selectors of rules with `matchLabelKeys`.
    let terms = pod.affinity.required.iter_mut().chain(&mut pod.anti_affinity.required);
    let of_spread = pod.spread.iter_mut().map(|spread| &mut spread.selector);
    for selector in terms.map(|term| &mut term.selector).chain(of_spread).flatten() {
        for requirement in &mut selector.0 {
            if requirement.key == TEMPLATE_HASH && !requirement.values.is_empty() {
                requirement.values = vec![NEXT_HASH.to_owned()];
            }
        }
    }
    Some(pod)
}

fn pace(bounds: Option<&apps::RollingUpdateDeployment>, replicas: u32) -> RolloutPace {
    let surge = bounds.and_then(|bounds| count(bounds.max_surge.as_ref()?));
    let unavailable = bounds.and_then(|bounds| count(bounds.max_unavailable.as_ref()?));
    RolloutPace::of(replicas, surge, unavailable)
}

/// Reads a bound. An invalid bound counts as absent: no API server accepts it, and most commands do not need the strategy.
fn count(bound: &IntOrString) -> Option<PodCount> {
    match bound {
        IntOrString::Int(number) => u32::try_from(*number).ok().map(PodCount::Number),
        IntOrString::String(text) => text.strip_suffix('%')?.parse().ok().map(PodCount::Percent),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn the_surge_is_rounded_up_and_the_missing_pods_down() {
        for (bounds, replicas, expected) in [
            (json!({}), 3, [1, 0]),
            (json!({}), 4, [1, 1]),
            (json!({}), 10, [3, 2]),
            (json!({"maxSurge": 0}), 3, [0, 1]),
            (json!({"maxSurge": "200%", "maxUnavailable": 0}), 5, [5, 0]),
        ] {
            let found = pace(Some(&from_value(bounds.clone()).unwrap()), replicas);
            assert_eq!([found.max_surge, found.max_unavailable], expected, "{bounds}");
        }
    }
}
