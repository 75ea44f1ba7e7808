//! A node as kube-scheduler reads it, and the machine that stands for it in Borg's terms.
//!
//! The machine's attributes are the node's labels and its name (under `metadata.name`, as node
//! affinity calls it). Its power domain is the node's zone, and its rack is unknown. Taints and
//! cordons have no equivalent.

use std::collections::BTreeMap;

use cell::kube::{Amounts, NODE_NAME_FIELD, Node, Taint, TaintEffect, ZONE};
use cell::{Bytes, Capacity, GPU_DEVICE_COUNT_MAX, Machine, MilliCpu};
use k8s_openapi::api::core::v1 as core;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;

use super::fault::{Fault, each};
use super::gpu_share;
use super::pod::{amounts, taint_effect};
use super::quantity;
use super::unknown_values::UnknownValues;

/// Extended resources that count whole GPUs.
pub(super) const GPUS: [&str; 2] = ["nvidia.com/gpu", "amd.com/gpu"];

/// Reads a node, whose name has been checked.
pub(super) fn node(node: &core::Node, name: &str, values: &UnknownValues) -> Result<Node, Fault> {
    let spec = node.spec.as_ref();
    let taints = spec.and_then(|spec| spec.taints.as_ref()).into_iter().flatten();
    let taints = each("taints", taints, |taint| {
        if taint.key.is_empty() {
            return Err(Fault::of("key", "must not be empty"));
        }
        Ok(Taint {
            key: taint.key.clone(),
            value: taint.value.clone().unwrap_or_default(),
            effect: match taint_effect(&taint.effect) {
                Ok(effect) => effect,
                Err(fault) => {
                    values.leave_out(fault)?;
                    TaintEffect::NoSchedule
                }
            },
        })
    })
    .map_err(|fault| fault.within("spec"))?;
    let status = node.status.as_ref();
    let (key, resources) = match status {
        None => ("allocatable", None),
        Some(status) => match (&status.allocatable, &status.capacity) {
            (Some(allocatable), _) => ("allocatable", Some(allocatable)),
            (None, capacity) => ("capacity", capacity.as_ref()),
        },
    };
    let of_status = |fault: Fault| fault.within(key).within("status");
    // For kube-scheduler, a resource that is not stated is 0.
    let pods = match resources.and_then(|resources| resources.get("pods")) {
        None => 0,
        Some(pods) => quantity::whole(&pods.0).map_err(|fault| of_status(fault.under("pods")))?,
    };
    let mut images = BTreeMap::new();
    for image in status.and_then(|status| status.images.as_ref()).into_iter().flatten() {
        for name in image.names.iter().flatten() {
            images.insert(name.clone(), image.size_bytes.unwrap_or(0).max(0));
        }
    }
    Ok(Node {
        name: name.to_owned(),
        labels: node.metadata.labels.clone().unwrap_or_default(),
        taints,
        unschedulable: spec.and_then(|spec| spec.unschedulable) == Some(true),
        allocatable: amounts(resources).map_err(of_status)?,
        pods,
        images,
    })
}

/// Returns a node's size before reservations, if that is readable. kube-scheduler does not need it.
pub(super) fn capacity(node: &core::Node) -> Option<Amounts> {
    amounts(Some(node.status.as_ref()?.capacity.as_ref()?)).ok()
}

/// Returns the machine for a node, and whether the node has more GPUs than a machine may have.
pub(super) fn machine(node: &Node) -> (Machine, bool) {
    let gpus = gpu_count(&node.allocatable);
    let mut attributes = node.labels.clone();
    attributes.insert(NODE_NAME_FIELD.to_owned(), node.name.clone());
    let machine = Machine {
        name: node.name.clone(),
        capacity: Capacity {
            cpu: MilliCpu(unsigned(node.allocatable.cpu)),
            ram: Bytes(unsigned(node.allocatable.memory)),
            disk: node.allocatable.ephemeral.map(|bytes| Bytes(unsigned(Some(bytes)))),
            gpu_count: gpus.0,
        },
        attributes,
        rack: None,
        power: node.labels.get(ZONE).cloned(),
        ..Machine::default()
    };
    (machine, gpus.1)
}

/// Returns the number of GPUs, reduced to what a machine may have, and whether it was reduced.
pub(super) fn gpu_count(amounts: &Amounts) -> (u32, bool) {
    let count: i64 = GPUS.iter().filter_map(|name| amounts.scalar.get(*name)).sum();
    // Shared GPUs may be counted under both names, so the two numbers are not added.
    let count = count.max(amounts.scalar.get(gpu_share::COUNT).copied().unwrap_or(0));
    match u32::try_from(count) {
        Ok(count) if count as usize <= GPU_DEVICE_COUNT_MAX => (count, false),
        _ => (GPU_DEVICE_COUNT_MAX_U32, true),
    }
}

#[expect(clippy::cast_possible_truncation, reason = "sixteen")]
const GPU_DEVICE_COUNT_MAX_U32: u32 = GPU_DEVICE_COUNT_MAX as u32;

/// Returns an amount, or 0 if it is not stated. Quantities are never negative.
pub(super) fn unsigned(amount: Option<i64>) -> u64 {
    amount.map_or(0, i64::unsigned_abs)
}

/// Reports what is odd about a node to the doctor.
pub(super) fn report(node: &Node, gpus_clipped: bool, place: &Place, examiner: &mut Examiner) {
    let describe = || format!("Node {}", node.name);
    if gpus_clipped {
        examiner.note(FindingKind::ClippedValue, place, || format!("{}: GPUs", describe()));
    }
    if node.allocatable.cpu.is_none() || node.allocatable.memory.is_none() {
        examiner.note(FindingKind::MissingValue, place, || {
            format!("{}: no allocatable CPU or memory", describe())
        });
    }
    if node.pods == 0 {
        examiner.note(FindingKind::NodeWithoutPods, place, describe);
    }
}
