//! The present nodes that no mix of new ones can replace.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::eviction::Eviction;
use cell::kube::{Node, Objects};
use cell::{Cell, MachineId, TaskId};

use super::daemons::{home, is_daemon};
use super::sizes::{room_left, total};
use crate::daemon::may_run;

pub(crate) const CONTROL_PLANE: [&str; 3] = ["control-plane", "master", "controlplane"];

/// Whether a node runs the control plane or its etcd.
#[must_use]
pub fn is_control_plane(node: &Node) -> bool {
    let mut roles =
        node.labels.keys().filter_map(|key| key.strip_prefix("node-role.kubernetes.io/"));
    roles.any(|role| role == "etcd" || CONTROL_PLANE.contains(&role))
}

/// Whether a node stands for a service that runs pods without machines.
pub(crate) fn is_virtual(node: &Node) -> bool {
    let has = |key: &str, value: &str| node.labels.get(key).is_some_and(|own| own == value);
    has("eks.amazonaws.com/compute-type", "fargate") || has("type", "virtual-kubelet")
}

/// The part of a cluster that stays as it is.
#[derive(Debug, Default)]
pub struct Kept {
    /// The nodes, each with the reason.
    pub nodes: BTreeMap<MachineId, String>,
    /// The pods on them, and with `None` the pending pods that no new node could run.
    pub pods: BTreeMap<TaskId, Option<MachineId>>,
    /// Those of the pods that no new node could run.
    pub pinned: BTreeSet<TaskId>,
    /// Those of the pods that need a new node if their own fails.
    pub mobile: BTreeSet<TaskId>,
}

pub(crate) fn may_run_with_volumes(kube: &Objects, task: TaskId, node: &Node) -> bool {
    let mut volumes = kube.spec_of(task).into_iter().flat_map(|spec| &spec.volumes);
    may_run(kube.pod_of(task), node) && volumes.all(|volume| volume.has_affinity_to(node))
}

/// Says why nobody knows which other nodes could run a pod. Older cell files have only the flag for claims.
fn unmodelled(eviction: &Eviction) -> Option<&str> {
    let of_flag = eviction.claims_device.then_some("claims a device, which is not modelled");
    eviction.unmodelled.as_deref().or(of_flag)
}

impl Kept {
    /// Adds the nodes of pods that none of `new_nodes` could run, and then the pods of all kept nodes.
    pub(super) fn complete(
        &mut self,
        cell: &Cell,
        kube: &Objects,
        new_nodes: &[&Node],
        notes: &mut Vec<String>,
    ) {
        let mut movable = BTreeSet::new();
        for (task, ..) in cell.tasks().filter(|(task, ..)| !is_daemon(cell, kube, *task)) {
            let live = kube.live.pods.get(&task);
            let kind = (task.job, live.map(|pod| pod.spec));
            let unmodelled = live.and_then(|pod| unmodelled(&pod.eviction));
            let problem =
                if let Some(unmodelled) = unmodelled.filter(|_| home(cell, task).is_some()) {
                    unmodelled
                } else if movable.contains(&kind)
                    || new_nodes.iter().any(|node| may_run_with_volumes(kube, task, node))
                {
                    movable.insert(kind);
                    continue;
                } else {
                    "has a volume or a rule that allows no new node"
                };
            let name = match live.filter(|pod| !pod.name.is_empty()) {
                Some(pod) => format!("{}/{}", kube.pod_of(task).namespace, pod.name),
                None => cell.task_name(task),
            };
            let needs = |machine: &MachineId| match home(cell, task) {
                Some(home) => home == *machine,
                None => may_run_with_volumes(kube, task, &kube.nodes[machine.index()]),
            };
            for machine in (0..kube.nodes.len()).map(MachineId::from_index).filter(needs) {
                self.nodes.entry(machine).or_insert_with(|| format!("{name} {problem}"));
                self.pods.insert(task, None);
                self.pinned.insert(task);
            }
            // Only what the model does not know could let this pending pod run anywhere.
            if let Some(unmodelled) = unmodelled.filter(|_| !self.pods.contains_key(&task)) {
                notes.push(format!("the pending pod {name} is left out, because it {unmodelled}"));
                self.pods.insert(task, None);
            }
        }
        let homes = cell.tasks().map(|(task, ..)| (task, home(cell, task)));
        self.pods.extend(
            homes.filter(|(_, home)| home.is_some_and(|home| self.nodes.contains_key(&home))),
        );
        for (&task, home) in self
            .pods
            .iter()
            .filter(|(task, _)| !self.pinned.contains(task) && !is_daemon(cell, kube, **task))
        {
            self.mobile
                .extend(home.filter(|home| !is_virtual(&kube.nodes[home.index()])).and(Some(task)));
        }
    }

    /// Returns the room that a kept node has for further pods. A virtual node and a tainted control plane have none.
    pub(super) fn free_room(&self, kube: &Objects, machine: MachineId) -> Node {
        let node = &kube.nodes[machine.index()];
        if is_virtual(node) || is_control_plane(node) && !node.taints.is_empty() {
            return Node {
                name: node.name.clone(),
                unschedulable: true,
                pods: 0,
                ..Node::default()
            };
        }
        let pods = self
            .pods
            .iter()
            .filter(|(_, home)| **home == Some(machine))
            .map(|(&task, _)| kube.pod_of(task));
        room_left(node, &total(pods.clone()), pods.count())
    }
}
