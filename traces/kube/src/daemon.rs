//! The nodes on which a DaemonSet's controller runs pods, and the tolerations that it adds to them.
//!
//! Source: `pkg/controller/daemon`, v1.36.

use cell::kube::{Node, Pod, TaintEffect, Toleration, TolerationOperator};

/// Returns the node to which a DaemonSet's controller has pinned a pod.
pub(super) fn pinned_to(pod: &Pod) -> Option<&str> {
    let [term] = pod.node_affinity.required.as_deref()? else { return None };
    term.names()?.first().copied()
}

/// Returns the tolerations that a DaemonSet's controller adds to its pods.
///
/// Source: `pkg/controller/daemon/util.AddOrUpdateDaemonPodTolerations`, v1.36.
pub(super) fn tolerations(on_host_network: bool) -> Vec<Toleration> {
    let toleration = |key: &str, effect| Toleration {
        key: format!("node.kubernetes.io/{key}"),
        operator: TolerationOperator::Exists,
        value: String::new(),
        effect: Some(effect),
    };
    let mut tolerations = vec![
        toleration("not-ready", TaintEffect::NoExecute),
        toleration("unreachable", TaintEffect::NoExecute),
        toleration("disk-pressure", TaintEffect::NoSchedule),
        toleration("memory-pressure", TaintEffect::NoSchedule),
        toleration("pid-pressure", TaintEffect::NoSchedule),
        toleration("unschedulable", TaintEffect::NoSchedule),
    ];
    if on_host_network {
        tolerations.push(toleration("network-unavailable", TaintEffect::NoSchedule));
    }
    tolerations
}

/// Returns whether a DaemonSet's controller would run a pod on a node, by the node's name, labels
/// and taints. A cordon does not matter, since the controller adds a toleration for it.
pub(super) fn may_run(pod: &Pod, node: &Node) -> bool {
    let is_named = pod.node_name.as_ref().is_none_or(|name| *name == node.name);
    let is_selected =
        pod.node_selector.iter().all(|(key, value)| node.labels.get(key) == Some(value));
    let is_liked = pod
        .node_affinity
        .required
        .as_ref()
        .is_none_or(|terms| terms.iter().any(|term| term.matches(&node.name, &node.labels)));
    let is_tolerated = node.taints.iter().all(|taint| {
        taint.effect == TaintEffect::PreferNoSchedule
            || pod.tolerations.iter().any(|toleration| {
                toleration.effect.is_none_or(|effect| effect == taint.effect)
                    && (toleration.key.is_empty() || toleration.key == taint.key)
                    && match toleration.operator {
                        TolerationOperator::Exists => true,
                        TolerationOperator::Equal => toleration.value == taint.value,
                    }
            })
    });
    is_named && is_selected && is_liked && is_tolerated
}
