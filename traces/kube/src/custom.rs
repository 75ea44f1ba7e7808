//! Objects of other people's kinds that make pods, recognised by their shape: a number of
//! `replicas` beside a pod `template`.
//!
//! - If both are in `spec`, as in a Rollout, a DeploymentConfig or a CloneSet, the object is read
//!   as a Deployment. If the kind is called DaemonSet or StatefulSet, the object is read as such.
//! - If they are deeper, and perhaps several, as in a PyTorchJob, a RayCluster, a JobSet or a
//!   Volcano Job, each template is a part of the object. If a template contains templates, their
//!   numbers of replicas are multiplied.
//!
//! An object without `replicas` anywhere makes no pods that we could count, unless its template is
//! in `spec`. A ScaledJob, for example, has as many jobs as its queue needs.

use cell::kube::Selector;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};

use super::dump::{Controller, Shape};
use super::fault::Fault;
use super::objects::Reading;
use super::selector::{equal_to, spec_selector};
use super::tree::{Spot, Tree};
use super::workload::{count, replicated};

/// Returns a controller for each pod template of an object; none if it makes no pods.
pub(super) fn controllers<'d>(reading: &Reading<'d>) -> Result<Vec<Controller>, Fault> {
    let Some(spec) = reading.spot.get("spec") else { return Ok(Vec::new()) };
    if let Some(pods) = pod_template(spec) {
        return Ok(vec![like_a_deployment(reading, &reading.metadata()?, spec, pods)?]);
    }
    let mut parts = Vec::new();
    search(spec, "", PodCount { number: 1, is_stated: false }, &mut parts);
    if !parts.iter().any(|part| part.times.is_stated) {
        return Ok(Vec::new());
    }
    let Ok(metadata) = reading.metadata() else { return Ok(Vec::new()) };
    let is_true = |path: &str| spec.at(path).is_some_and(|spot| spot.tree == Tree::Bool(true));
    let is_inactive = is_true("suspend") || is_true("runPolicy.suspend") || is_over(reading.spot);
    // As Volcano's jobs and Kubeflow's state it.
    let is_gang =
        ["minAvailable", "runPolicy.schedulingPolicy"].iter().any(|it| spec.at(it).is_some());
    let read = |part: &Part<'d>| {
        let pods: core::PodTemplateSpec = reading.decode_at(part.pods)?;
        let number = i32::try_from(part.times.number).unwrap_or(i32::MAX);
        let controller = replicated(reading, &metadata, Some(number), &pods)?;
        Ok(Controller {
            part: Some(part.name.clone()),
            shape: if is_inactive { Shape::LiveOnly } else { controller.shape },
            is_fallback: true,
            is_gang: is_gang && std::ptr::eq(part, &parts[0]),
            ..controller
        })
    };
    // A map this deep in an object may only look like a pod template. If one cannot be read, the
    // object makes no pods.
    Ok(parts.iter().map(read).collect::<Result<_, Fault>>().unwrap_or_default())
}

fn like_a_deployment<'d>(
    reading: &Reading<'d>,
    metadata: &ObjectMeta,
    spec: &'d Spot,
    pods: &'d Spot,
) -> Result<Controller, Fault> {
    let given: Option<i32> = match spec.get("replicas") {
        None => None,
        Some(replicas) => reading.decode_at(replicas).map_err(|f| f.within("spec.replicas"))?,
    };
    let number = count("replicas", given)?;
    let template: core::PodTemplateSpec =
        reading.decode_at(pods).map_err(|fault| fault.within("spec.template"))?;
    let labels = template.metadata.as_ref().and_then(|metadata| metadata.labels.clone());
    let selector = match spec.get("selector") {
        Some(selector) if has_any(selector, &["matchLabels", "matchExpressions"]) => {
            let within = |fault: Fault| fault.within("spec.selector");
            let selector: LabelSelector = reading.decode_at(selector).map_err(within)?;
            spec_selector(&selector, &reading.values)?
        }
        _ => Selector(equal_to(&labels.unwrap_or_default())),
    };
    let name = reading.identity.kind.name().split('.').next().unwrap_or_default();
    let shape = match (name, given) {
        ("DaemonSet", None) => Shape::EachNode,
        ("StatefulSet", _) => Shape::Ordinals { first: 0, count: number },
        _ => Shape::Replicas(number),
    };
    let is_assumed = given.is_none() && shape != Shape::EachNode;
    Ok(Controller {
        shape,
        assumed: is_assumed.then_some("one pod, since it names no replicas"),
        is_fallback: is_assumed,
        selector: Some(selector),
        ..replicated(reading, metadata, None, &template)?
    })
}

fn has_any(spot: &Spot, keys: &[&str]) -> bool {
    keys.iter().any(|key| spot.get(key).is_some())
}

/// Returns the pod template under the key `template`, if it has containers.
fn pod_template(of: &Spot) -> Option<&Spot> {
    let template = of.get("template")?;
    let Tree::List(containers) = &template.at("spec.containers")?.tree else { return None };
    (!containers.is_empty()).then_some(template)
}

/// The number of pods for which a template stands.
#[derive(Clone, Copy)]
struct PodCount {
    number: u64,
    /// Whether the object states the number.
    is_stated: bool,
}

struct Part<'d> {
    name: String,
    times: PodCount,
    pods: &'d Spot,
}

fn search<'d>(at: &'d Spot, name: &str, times: PodCount, parts: &mut Vec<Part<'d>>) {
    match &at.tree {
        Tree::Map(entries) => {
            let number = |key: &str| {
                let Tree::Signed(number) = at.get(key)?.tree else { return None };
                u64::try_from(number).ok()
            };
            let replicas = number("replicas");
            let times_here = replicas.or_else(|| number("parallelism")).unwrap_or(1);
            let here = PodCount {
                number: times.number.saturating_mul(times_here),
                is_stated: times.is_stated || replicas.is_some(),
            };
            let name = ["name", "groupName"].iter().find_map(|key| at.text(key)).unwrap_or(name);
            let pods = pod_template(at);
            parts.extend(pods.map(|pods| Part { name: name.to_owned(), times: here, pods }));
            for (key, value) in entries {
                match key.as_str() {
                    "template" if pods.is_some() => {}
                    // The template of something that contains templates itself.
                    "template" | "spec" => search(value, name, here, parts),
                    _ => search(value, key, times, parts),
                }
            }
        }
        Tree::List(items) => items.iter().for_each(|item| search(item, name, times, parts)),
        Tree::Null
        | Tree::Bool(_)
        | Tree::Signed(_)
        | Tree::Unsigned(_)
        | Tree::Float(_)
        | Tree::Text(_) => {}
    }
}

/// Returns whether the status says that the work is over.
fn is_over(object: &Spot) -> bool {
    let conditions = object.at("status.conditions").and_then(Spot::items).unwrap_or_default();
    conditions.iter().any(|condition| {
        condition.text("status") == Some("True")
            && matches!(
                condition.text("type"),
                Some("Complete" | "Completed" | "Succeeded" | "Failed")
            )
    })
}
