//! Keeps each pod that is not modelled on its recorded node.
//!
//! The recorded node is the only one that is known to suit such a pod. So the pod gets a node affinity to that node in the place of
//! its own rules about nodes. Unlike a daemon, it is still placed by the policy, waits for room, and makes its node count as used.

use std::collections::BTreeMap;

use cell::kube::{
    Affinity, Labels, NODE_NAME_FIELD, Node, NodeAffinity, NodeTerm, Requirement, Toleration,
    TolerationOperator,
};
use traces_model::examiner::Examiner;

use super::demand::path;
use super::log::Log;
use super::pods::{PodLog, Spec};
use crate::device::{self, ResourceNames};
use crate::unmodelled::{Unmodelled, UnmodelledPods};

/// What is not modelled about one of the log's pods.
struct Finding {
    /// The pod's position in the log.
    pod: usize,
    unmodelled: Unmodelled,
    /// The resources that the pod gets from a DeviceClass.
    devices: ResourceNames,
    /// The pod's node, if the recording has it.
    node: Option<String>,
}

/// Changes the specs of all pods that are not modelled, and counts these pods for the doctor.
pub(super) fn pin_unmodelled_pods(log: &mut Log, examiner: &mut Examiner) {
    let mut counted = UnmodelledPods::default();
    for finding in findings(log) {
        let pod = &log.pods.all[finding.pod];
        counted.add(&pod.place.file, &path(pod), &finding.unmodelled);
        for version in 0..pod.specs.len() {
            let old = log.pods.all[finding.pod].specs[version].value;
            let new = changed(&log.pods.specs[old], &finding);
            log.pods.all[finding.pod].specs[version].value = log.pods.add_spec(new);
        }
    }
    counted.report(examiner, true);
}

fn findings(log: &Log) -> Vec<Finding> {
    let mut states: BTreeMap<&str, Vec<&Node>> = BTreeMap::new();
    for state in log.nodes.iter().flat_map(|node| &node.states) {
        states.entry(&state.value.name).or_default().push(&state.value);
    }
    let states_of = |pod: &PodLog| states.get(pod.node.as_ref()?.value.as_str());
    let requested: Vec<ResourceNames> =
        log.pods.specs.iter().map(|spec| device::requested(&spec.pod).collect()).collect();

    // Older recordings lack the status that names the devices, but a resource that the node never lists is one too.
    let own_devices = |pod: &PodLog| {
        let mut devices = pod.devices.clone();
        if let Some((spec, states)) = pod.specs.first().zip(states_of(pod)) {
            let is_unlisted = |name: &&String| {
                states.iter().all(|node| !node.allocatable.scalar.contains_key(*name))
            };
            devices.extend(requested[spec.value].iter().filter(is_unlisted).cloned());
        }
        devices
    };
    let mut only_from_classes: ResourceNames = log.pods.all.iter().flat_map(own_devices).collect();
    only_from_classes.retain(|name| !states.values().flatten().any(|node| device::has(node, name)));

    let finding = |(position, pod): (usize, &PodLog)| {
        let first = pod.specs.first()?.value;
        let spec = &log.pods.specs[first];
        if spec.is_daemon {
            return None;
        }
        let mut devices = own_devices(pod);
        devices.extend(requested[first].intersection(&only_from_classes).cloned());
        let unmodelled = pod
            .specs
            .iter()
            .find_map(|version| log.pods.specs[version.value].unmodelled.clone())
            .or_else(|| devices.first().cloned().map(Unmodelled::Device))
            .or_else(|| {
                let volumes = log.volumes_of(spec, pod.node.as_ref().map(|node| node.time_us));
                volumes.into_iter().find_map(|name| log.unmodelled_volumes.get(name)).cloned()
            })?;
        let node = states_of(pod).map(|states| states[0].name.clone());
        Some(Finding { pod: position, unmodelled, devices, node })
    };
    log.pods.all.iter().enumerate().filter_map(finding).collect()
}

/// Returns the spec with which a pod is replayed.
fn changed(old: &Spec, finding: &Finding) -> Spec {
    let mut spec =
        Spec { unmodelled: Some(finding.unmodelled.clone()), keeps_node: true, ..old.clone() };
    device::remove_requests(&mut spec.pod, &finding.devices);
    let Some(node) = &finding.node else { return spec };

    // The pod's anti-affinity and host ports stay, because they also keep other pods away.
    let name = Requirement::is_in(NODE_NAME_FIELD, [node.clone()]);
    let term = NodeTerm { fields: vec![name], ..NodeTerm::default() };
    spec.pod.node_affinity = NodeAffinity { required: Some(vec![term]), preferred: Vec::new() };
    spec.pod.node_selector = Labels::new();
    spec.pod.affinity = Affinity::default();
    spec.pod.spread = Vec::new();
    spec.pod.tolerations =
        vec![Toleration { operator: TolerationOperator::Exists, ..Toleration::default() }];
    spec.toleration_seconds = vec![None];
    spec
}
