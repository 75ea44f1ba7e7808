//! Extended resources that pods get from a DeviceClass, and not from the allocatable resources of their nodes.
//!
//! kube-scheduler does not count such a resource against the node. So the model takes it out of the pod's requests, and treats
//! the pod like one with a resource claim.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{Node, Pod};

use super::dump::Dump;
use super::pod::Template;
use super::tree::Spot;
use super::unmodelled::Unmodelled;

/// The names of extended resources.
pub(super) type ResourceNames = BTreeSet<String>;

/// Returns the resources for which a pod's status shows a generated claim.
pub(super) fn named_in_status(pod: &Spot) -> ResourceNames {
    let mappings = pod.at("status.extendedResourceClaimStatus.requestMappings");
    let mappings = mappings.and_then(Spot::items).unwrap_or_default();
    mappings.iter().filter_map(|mapping| mapping.text("resourceName")).map(str::to_owned).collect()
}

/// Returns the extended resources that a pod requests.
pub(super) fn requested(pod: &Pod) -> impl Iterator<Item = String> {
    let requests = pod.requests().scalar.into_iter();
    requests.filter(|(name, amount)| name.contains('/') && *amount > 0).map(|(name, _)| name)
}

/// Whether a node has any amount of a resource.
pub(super) fn has(node: &Node, resource: &str) -> bool {
    node.allocatable.scalar.get(resource).is_some_and(|amount| *amount > 0)
}

/// Takes resources out of a pod's requests.
pub(super) fn remove_requests(pod: &mut Pod, resources: &ResourceNames) {
    let init_containers = pod.init_containers.iter_mut().map(|init| &mut init.container);
    for container in pod.containers.iter_mut().chain(init_containers) {
        container.requests.scalar.retain(|name, _| !resources.contains(name));
    }
}

impl Dump {
    /// Marks the pods that get a resource from a DeviceClass. If no node has that resource, the same holds for the pending pods
    /// and the templates that request it.
    pub(super) fn find_devices(&mut self) {
        let nodes: BTreeMap<&str, &Node> =
            self.nodes.iter().map(|(_, node)| (node.name.as_str(), node)).collect();
        let mut only_from_classes = ResourceNames::new();
        for live in self.pods.iter_mut().filter(|live| live.is_from_cluster && !live.is_finished) {
            if let Some(node) = live.node.as_deref().and_then(|name| nodes.get(name)) {
                let is_unlisted = |name: &String| !node.allocatable.scalar.contains_key(name);
                live.devices.extend(requested(&live.template.pod).filter(is_unlisted));
            }
            only_from_classes.extend(live.devices.iter().cloned());
        }
        only_from_classes.retain(|name| !nodes.values().any(|node| has(node, name)));

        for live in &mut self.pods {
            live.devices.extend(only_from_classes.iter().cloned());
            mark(&mut live.template, &live.devices);
            if let Some(resized) = &mut live.resized {
                remove_requests(resized, &live.devices);
            }
        }
        for controller in &mut self.controllers {
            mark(&mut controller.template, &only_from_classes);
        }
    }
}

/// Marks a template that requests one of the `devices`, and takes them out of its requests.
fn mark(template: &mut Template, devices: &ResourceNames) {
    if devices.is_empty() {
        return;
    }
    let Some(device) = requested(&template.pod).find(|name| devices.contains(name)) else { return };
    template.unmodelled.get_or_insert(Unmodelled::Device(device));
    remove_requests(&mut template.pod, devices);
}
