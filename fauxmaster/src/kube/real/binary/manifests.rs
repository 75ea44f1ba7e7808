//! A cluster of the model as Kubernetes objects, with all that the default plugins read.

use std::collections::BTreeMap;
use std::fmt::Debug;

use cell::kube::{
    Affinity, AffinityTerm, Amounts, Container, Node, NodeTerm, Pod, PreemptionPolicy, Requirement,
    Selector, SpreadConstraint, Volume, is_label_value,
};
use scheduler::kube::external::{constrained_pod, labelled_node};
use scheduler::kube::{Cluster, PodIndex};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_128;

/// The annotation with the name of a pod's task.
pub(super) const TASK: &str = "cell/task";

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

pub(super) fn timestamp(seconds: i64) -> String {
    jiff::Timestamp::from_second(seconds).unwrap_or_default().to_string()
}

/// Returns the name of a variant, which `cell::kube` spells as the API does.
fn word(variant: impl Debug) -> String {
    format!("{variant:?}")
}

/// Returns a valid name that equal things share.
fn name_for(thing: impl Debug) -> String {
    format!("{:032x}", xxh3_128(word(thing).as_bytes()))
}

/// The name of a job need not be a valid label value.
fn label_value(value: &str) -> String {
    if is_label_value(value) { value.to_owned() } else { name_for(value) }
}

fn namespace(pod: &Pod) -> &str {
    if pod.namespace.is_empty() { "default" } else { &pod.namespace }
}

/// Returns a list, or nothing instead of an empty one.
fn each<T>(items: impl IntoIterator<Item = T>, of: impl FnMut(T) -> Value) -> Value {
    let items: Vec<Value> = items.into_iter().map(of).collect();
    if items.is_empty() { Value::Null } else { items.into() }
}

/// Returns an object without the fields that say nothing, or nothing if there are no others. Some plugins take
/// more time for an empty field than for an absent one.
fn some<const N: usize>(fields: [(&str, Value); N]) -> Value {
    let says = |value: &Value| {
        !value.is_null() && !value.as_object().is_some_and(serde_json::Map::is_empty)
    };
    Some(fields.into_iter().filter(|it| says(&it.1)).collect()).filter(says).unwrap_or_default()
}

/// Returns all objects but pods. Nodes are in the order from which the cluster was made.
pub(super) fn objects(cluster: &Cluster) -> Vec<Value> {
    let mut nodes: Vec<usize> = (0..cluster.node_count()).collect();
    nodes.sort_by_key(|&index| cluster.source(index));
    let mut all: Vec<Value> =
        nodes.into_iter().map(|index| node(&labelled_node(cluster, index))).collect();
    let mut namespaces = cluster.namespaces().clone();
    namespaces.entry("default".to_owned()).or_default();
    all.extend(namespaces.iter().map(|(name, labels)| json!({ "apiVersion": "v1", "kind": "Namespace", "metadata": { "name": name, "labels": labels } })));
    all.extend(cluster.budgets().iter().enumerate().map(|(index, budget)| {
        json!({
            "apiVersion": "policy/v1", "kind": "PodDisruptionBudget",
            "metadata": { "name": format!("budget-{index}"), "namespace": budget.namespace },
            "spec": { "selector": budget.selector.as_ref().map(selector) },
            "status": { "disruptionsAllowed": budget.allowed },
        })
    }));
    let mut shared = BTreeMap::new();
    for template in cluster.templates() {
        let (namespace, owner) = (namespace(&template.pod), &template.pod.owner_selector);
        if !owner.is_empty() {
            shared.entry(name_for((namespace, owner))).or_insert_with_key(|name| {
                vec![json!({
                    "apiVersion": "apps/v1", "kind": "ReplicaSet",
                    "metadata": { "name": name, "namespace": namespace },
                    "spec": { "selector": selector(owner) },
                })]
            });
        }
        for volume in &template.volumes {
            shared
                .entry(name_for((namespace, volume)))
                .or_insert_with_key(|name| bound_claim(namespace, name, volume));
        }
    }
    all.extend(shared.into_values().flatten());
    all
}

fn bound_claim(namespace: &str, name: &str, volume: &Volume) -> Vec<Value> {
    let labels: Value = volume.zones.iter().map(|it| (&it.key, it.values.join("__"))).collect();
    let affinity =
        volume.affinity.as_deref().map(|terms| json!({ "required": node_selector(terms) }));
    let annotations = json!({ "pv.kubernetes.io/bind-completed": "yes" });
    vec![
        json!({
            "apiVersion": "v1", "kind": "PersistentVolume",
            "metadata": { "name": name, "labels": labels }, "spec": { "nodeAffinity": affinity },
        }),
        json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim",
            "metadata": { "name": name, "namespace": namespace, "annotations": annotations },
            "spec": { "volumeName": name }, "status": { "phase": "Bound" },
        }),
    ]
}

fn node(node: &Node) -> Value {
    let mut allocatable = amounts(&node.allocatable);
    allocatable["pods"] = node.pods.to_string().into();
    let taints = each(
        &node.taints,
        |it| json!({ "key": it.key, "value": it.value, "effect": word(it.effect) }),
    );
    let images = each(&node.images, |(name, size)| json!({ "names": [name], "sizeBytes": size }));
    json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": { "name": node.name, "uid": node.name, "labels": node.labels },
        "spec": { "unschedulable": node.unschedulable, "taints": taints },
        "status": {
            "capacity": allocatable, "allocatable": allocatable, "images": images,
            "conditions": [{ "type": "Ready", "status": "True" }],
        },
    })
}

/// Returns a pod without its name.
pub(super) fn pod(cluster: &Cluster, index: PodIndex) -> Value {
    let (state, template) = (cluster.pod(index), cluster.template_of(index));
    let pod = &constrained_pod(cluster, template);
    let namespace = namespace(pod);
    let node_name = |node: Option<usize>| json!(node.map(|node| &cluster.node(node).name));
    let owners = each(
        Some(&pod.owner_selector).filter(|it| !it.is_empty()),
        |owner| json!({ "apiVersion": "apps/v1", "kind": "ReplicaSet", "name": name_for((namespace, owner)), "controller": true }),
    );
    let metadata = some([
        ("namespace", namespace.into()),
        ("labels", pod.labels.iter().map(|(key, value)| (key, label_value(value))).collect()),
        ("annotations", json!({ TASK: state.name })),
        ("ownerReferences", owners),
        ("deletionTimestamp", template.is_terminating.then(|| timestamp(1)).into()),
    ]);
    let claims = template
        .volumes
        .iter()
        .map(|it| ("persistentVolumeClaim", json!({ "claimName": name_for((namespace, it)) })));
    let volumes =
        claims.chain(pod.volume_images.iter().map(|it| ("image", json!({ "reference": it }))));
    let node_affinity = some([
        (REQUIRED, pod.node_affinity.required.as_deref().map(node_selector).into()),
        (
            PREFERRED,
            each(
                &pod.node_affinity.preferred,
                |it| json!({ "weight": it.weight, "preference": node_term(&it.term) }),
            ),
        ),
    ]);
    let tolerations = each(
        &pod.tolerations,
        |it| json!({ "key": it.key, "operator": word(it.operator), "value": it.value, "effect": it.effect.map(word) }),
    );
    let inits = each(pod.init_containers.iter().enumerate(), |(at, it)| {
        container(format!("init-{at}"), &it.container, it.restart_always)
    });
    let spec = some([
        ("nodeName", node_name(state.node)),
        ("priority", pod.priority.into()),
        ("preemptionPolicy", (pod.preemption == PreemptionPolicy::Never).then_some("Never").into()),
        (
            "containers",
            each(pod.containers.iter().enumerate(), |(at, it)| {
                container(format!("c-{at}"), it, false)
            }),
        ),
        ("initContainers", inits),
        ("overhead", amounts(&pod.overhead)),
        ("resources", some([("requests", amounts(&pod.pod_level))])),
        ("nodeSelector", json!(pod.node_selector)),
        ("tolerations", tolerations),
        (
            "affinity",
            some([
                ("nodeAffinity", node_affinity),
                ("podAffinity", affinity(&pod.affinity)),
                ("podAntiAffinity", affinity(&pod.anti_affinity)),
            ]),
        ),
        ("topologySpreadConstraints", each(&pod.spread, spread)),
        (
            "volumes",
            each(volumes.enumerate(), |(at, source)| {
                some([("name", format!("v-{at}").into()), source])
            }),
        ),
    ]);
    let preempted = || json!([{ "type": "DisruptionTarget", "status": "True", "reason": "PreemptionByScheduler" }]);
    let status = some([
        ("startTime", state.node.and(state.start).map(timestamp).into()),
        ("nominatedNodeName", node_name(state.nominated)),
        ("conditions", state.is_terminating_by_preemption.then(preempted).into()),
    ]);
    some([
        ("apiVersion", "v1".into()),
        ("kind", "Pod".into()),
        ("metadata", metadata),
        ("spec", spec),
        ("status", status),
    ])
}

fn container(name: String, container: &Container, is_sidecar: bool) -> Value {
    let ports = each(
        &container.host_ports,
        |it| json!({ "containerPort": it.port, "hostPort": it.port, "hostIP": it.ip, "protocol": it.protocol }),
    );
    some([
        ("name", name.into()),
        ("image", container.image.as_deref().into()),
        ("resources", some([("requests", amounts(&container.requests))])),
        ("ports", ports),
        ("restartPolicy", is_sidecar.then_some("Always").into()),
    ])
}

fn amounts(amounts: &Amounts) -> Value {
    let scalars = amounts.scalar.iter().map(|(name, &amount)| (name.as_str(), Some(amount), ""));
    let all = [
        ("cpu", amounts.cpu, "m"),
        ("memory", amounts.memory, ""),
        ("ephemeral-storage", amounts.ephemeral, ""),
    ];
    all.into_iter()
        .chain(scalars)
        .filter_map(|(name, amount, unit)| Some((name, format!("{}{unit}", amount?))))
        .collect()
}

fn requirement(it: &Requirement) -> Value {
    json!({ "key": it.key, "operator": word(it.operator), "values": it.values })
}

fn selector(selector: &Selector) -> Value {
    let valid = |it: &Requirement| {
        requirement(&Requirement {
            values: it.values.iter().map(|it| label_value(it)).collect(),
            ..it.clone()
        })
    };
    json!({ "matchExpressions": each(&selector.0, valid) })
}

fn node_term(term: &NodeTerm) -> Value {
    json!({ "matchExpressions": each(&term.expressions, requirement), "matchFields": each(&term.fields, requirement) })
}

fn node_selector(terms: &[NodeTerm]) -> Value {
    json!({ "nodeSelectorTerms": each(terms, node_term) })
}

fn affinity(affinity: &Affinity) -> Value {
    let term = |term: &AffinityTerm| {
        json!({
            "topologyKey": term.topology_key,
            "labelSelector": term.selector.as_ref().map(selector),
            "namespaces": term.namespaces,
            "namespaceSelector": term.namespace_selector.as_ref().map(selector),
        })
    };
    let preferred = each(
        &affinity.preferred,
        |it| json!({ "weight": it.weight, "podAffinityTerm": term(&it.term) }),
    );
    some([(REQUIRED, each(&affinity.required, term)), (PREFERRED, preferred)])
}

fn spread(it: &SpreadConstraint) -> Value {
    json!({
        "maxSkew": it.max_skew,
        "topologyKey": it.topology_key,
        "whenUnsatisfiable": word(it.when_unsatisfiable),
        "labelSelector": it.selector.as_ref().map(selector),
        "minDomains": it.min_domains,
        "nodeAffinityPolicy": word(it.node_affinity_policy),
        "nodeTaintsPolicy": word(it.node_taints_policy),
        "matchLabelKeys": it.match_label_keys,
    })
}
