//! `VolumeBinding` and `VolumeZone`, for bound claims: a pod runs only where its volumes can be reached.
//!
//! A node has to match the node affinity of each volume. If it has any zone or region label, it also needs a
//! listed value for each such label of a volume.

use cell::kube::{Node, Requirement, Volume};

use super::status::Rejection;

/// Returns the first rejection of a node by the two filters.
pub(crate) fn filter(volumes: &[Volume], node: &Node) -> Option<Rejection> {
    if !volumes.iter().all(|volume| volume.has_affinity_to(node)) {
        return Some(Rejection::VolumeAffinity);
    }
    let is_met = |zone: &Requirement| {
        let renamed = Volume::ZONE_LABELS.iter().find(|(key, _)| *key == zone.key);
        let value = node.labels.get(&zone.key).or_else(|| node.labels.get(renamed?.1));
        zone.is_met(value.map(String::as_str))
    };
    let is_zonal = || Volume::ZONE_LABELS.iter().any(|(key, _)| node.labels.contains_key(*key));
    (!volumes.iter().flat_map(|volume| &volume.zones).all(is_met) && is_zonal())
        .then_some(Rejection::VolumeZone)
}
