//! Groups the pods of a controller by what they ask for: requests, overhead, tolerations, node
//! selector and priority.
//!
//! Live pods keep what they ask for themselves, even if it differs from their template. Admission
//! changes pods and not templates: it adds sidecars, defaults, tolerations of GPU nodes, node
//! selectors and priorities. And while a template is being replaced, some pods are still made from
//! the old one. Replicas without a pod ask for what the template says.
//!
//! Labels, affinities and spread constraints make no other job, so that a task's name does not depend on them;
//! `assemble::live` keeps them for each pod.

use cell::kube::{Amounts, HostPort, Labels, Pod, TaintEffect, Toleration, TolerationOperator};

use super::dump::LivePod;
use super::pod::Template;

/// A task of a controller: its number, and its live pod, if it has one.
pub(super) type Numbered<'d> = (u32, Option<&'d LivePod>);

/// Tasks of a controller that ask for the same.
#[derive(Debug)]
pub(super) struct AlikeTasks<'d> {
    /// The pod that stands for each of them.
    pub(super) pod: Pod,
    /// The template that has their volumes, claims and annotations.
    pub(super) template: &'d Template,
    /// The tasks, in the order of their numbers.
    pub(super) tasks: Vec<Numbered<'d>>,
    /// Whether these are live pods that ask for something else than their controller's template.
    pub(super) is_changed: bool,
}

/// Groups tasks by what they ask for. Tasks that ask for the same as `pod`, the template's pod, are
/// the first group, if there are any.
pub(super) fn grouped_by_request<'d>(
    pod: Pod,
    template: &'d Template,
    tasks: Vec<Numbered<'d>>,
) -> Vec<AlikeTasks<'d>> {
    let of_template = RequestKey::of(&pod, template);
    let mut groups: Vec<(RequestKey<'d>, AlikeTasks<'d>)> = Vec::new();
    let mut own = Vec::new();
    for (number, live) in tasks {
        let differing = live.map(|live| (live, RequestKey::of_live(live, pod.priority)));
        let Some((live, ask)) = differing.filter(|(_, ask)| *ask != of_template) else {
            own.push((number, live));
            continue;
        };
        match groups.iter_mut().find(|(known, _)| *known == ask) {
            Some((_, group)) => group.tasks.push((number, Some(live))),
            None => {
                let group = AlikeTasks {
                    pod: with_requests_of(&pod, live),
                    template: &live.template,
                    tasks: vec![(number, Some(live))],
                    is_changed: true,
                };
                groups.push((ask, group));
            }
        }
    }
    let others = groups.into_iter().map(|(_, group)| group).collect::<Vec<_>>();
    let own = Some(AlikeTasks { pod, template, tasks: own, is_changed: false })
        .filter(|own| !own.tasks.is_empty());
    own.into_iter().chain(others).collect()
}

/// Returns the template's pod with everything that a live pod asks for itself.
fn with_requests_of(pod: &Pod, live: &LivePod) -> Pod {
    let of = &live.template.pod;
    Pod {
        containers: of.containers.clone(),
        init_containers: of.init_containers.clone(),
        overhead: of.overhead.clone(),
        pod_level: of.pod_level.clone(),
        tolerations: of.tolerations.clone(),
        node_selector: of.node_selector.clone(),
        priority: live.template.priority.unwrap_or(pod.priority),
        preemption: live.template.preemption.unwrap_or(pod.preemption),
        ..pod.clone()
    }
}

/// Properties by which pods are compared. Images are not compared: another version of a program
/// asks for the same.
#[derive(Debug, PartialEq, Eq)]
struct RequestKey<'p> {
    containers: Vec<(Amounts, Vec<HostPort>)>,
    init_containers: Vec<(Amounts, bool)>,
    overhead: Amounts,
    pod_level: Amounts,
    tolerations: Vec<Toleration>,
    node_selector: Labels,
    priority: i32,
    annotated: &'p super::gpu_share::Annotated,
}

impl<'p> RequestKey<'p> {
    fn of(pod: &Pod, template: &'p Template) -> Self {
        let mut tolerations: Vec<Toleration> = pod
            .tolerations
            .iter()
            .filter(|toleration| !is_given_to_every_pod(toleration))
            .cloned()
            .collect();
        tolerations.sort();
        tolerations.dedup();
        let containers = pod.containers.iter();
        let init_containers = pod.init_containers.iter();
        Self {
            containers: containers.map(|c| (c.requests.clone(), c.host_ports.clone())).collect(),
            init_containers: init_containers
                .map(|init| (init.container.requests.clone(), init.restart_always))
                .collect(),
            overhead: pod.overhead.clone(),
            pod_level: pod.pod_level.clone(),
            tolerations,
            node_selector: pod.node_selector.clone(),
            priority: pod.priority,
            annotated: &template.annotated,
        }
    }

    fn of_live(live: &'p LivePod, usual_priority: i32) -> Self {
        let priority = live.template.priority.unwrap_or(usual_priority);
        Self { priority, ..Self::of(&live.template.pod, &live.template) }
    }
}

/// Returns whether the API server gives this toleration to every pod, so that it makes no
/// difference. Such tolerations let a pod stay for some minutes on a node that fails.
fn is_given_to_every_pod(toleration: &Toleration) -> bool {
    let key = toleration.key.strip_prefix("node.kubernetes.io/");
    matches!(key, Some("not-ready" | "unreachable"))
        && toleration.operator == TolerationOperator::Exists
        && toleration.effect == Some(TaintEffect::NoExecute)
}
