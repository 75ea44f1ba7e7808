//! Persistent volumes, as far as they keep a pod in a zone or on a node.

use cell::kube::{Requirement, Volume};
use k8s_openapi::api::core::v1 as core;

use super::fault::{Fault, each};
use super::selector::node_term;
use super::unknown_values::UnknownValues;

/// Reads the topology of a volume.
pub(super) fn volume(of: &core::PersistentVolume, values: &UnknownValues) -> Result<Volume, Fault> {
    let mut volume = Volume::default();
    if let Some(required) =
        of.spec.as_ref().and_then(|spec| spec.node_affinity.as_ref()?.required.as_ref())
    {
        let terms = each("nodeSelectorTerms", &required.node_selector_terms, node_term);
        volume.affinity = values.known("spec.nodeAffinity.required", terms)?;
    }
    for (key, _) in Volume::ZONE_LABELS {
        // A regional disk lists its zones with two underscores between.
        let value = of.metadata.labels.as_ref().and_then(|labels| labels.get(key));
        volume.zones.extend(value.map(|zones| Requirement::is_in(key, zones.split("__"))));
    }
    Ok(volume)
}

/// Returns the names of a pod's claims. That of a generic ephemeral volume is `POD-VOLUME`.
pub(super) fn claims(spec: &core::PodSpec, pod: Option<&String>) -> Vec<String> {
    let of = |volume: &core::Volume| match &volume.persistent_volume_claim {
        Some(claim) => Some(claim.claim_name.clone()),
        None => volume.ephemeral.as_ref().and(pod).map(|pod| format!("{pod}-{}", volume.name)),
    };
    spec.volumes.iter().flatten().filter_map(of).collect()
}
