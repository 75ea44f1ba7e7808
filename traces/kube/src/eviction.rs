//! Reads what makes the eviction of a pod, or the removal of a node, unsafe.
//!
//! Sources: `pkg/drain/filters.go` of kubectl, `utils/drain` and `simulator/drainability/rules` of the Cluster Autoscaler,
//! and the documentation of Karpenter and of Kubernetes' Jobs.

use std::collections::BTreeMap;

use cell::kube::Labels;
use k8s_openapi::api::{batch::v1 as batch, core::v1 as core};

use super::tree::{Spot, Tree};

pub(super) const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
const SAFE_VOLUMES: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";

/// Annotations that protect a pod, and those that protect a node. The second of each is Karpenter's former name.
pub(super) const POD_PROTECTIONS: [&str; 2] =
    ["karpenter.sh/do-not-disrupt", "karpenter.sh/do-not-evict"];
pub(super) const NODE_PROTECTIONS: [&str; 3] = [
    "karpenter.sh/do-not-disrupt",
    "karpenter.sh/do-not-consolidate",
    "cluster-autoscaler.kubernetes.io/scale-down-disabled",
];

/// The API server's default.
const BACKOFF_LIMIT: i32 = 6;

/// The exit codes of a container that SIGKILL or SIGTERM ends.
const EVICTED_EXIT_CODES: [i32; 2] = [137, 143];

/// What a pod itself says about its eviction.
#[derive(Debug)]
pub(super) struct Marks {
    /// The annotation that forbids the eviction.
    pub(super) protection: Option<String>,
    /// Whether that is Karpenter's, which also holds for the pod of a DaemonSet.
    pub(super) protects_node: bool,
    /// Whether its owner vouches for the eviction.
    pub(super) is_safe_to_evict: bool,
    pub(super) local_volumes: Vec<String>,
    pub(super) has_empty_dir: bool,
}

impl Marks {
    pub(super) fn of(spec: &core::PodSpec, annotations: &Labels) -> Self {
        let is_safe_to_evict = annotations.get(SAFE_TO_EVICT).is_some_and(|value| value == "true");
        let volumes = || spec.volumes.iter().flatten();
        let is_local = |volume: &&core::Volume| {
            volume.host_path.is_some()
                || volume
                    .empty_dir
                    .as_ref()
                    .is_some_and(|folder| folder.medium.as_deref() != Some("Memory"))
        };
        let may_be_lost = |name: &str| {
            is_safe_to_evict
                || annotations
                    .get(SAFE_VOLUMES)
                    .is_some_and(|list| list.split(',').any(|listed| listed == name))
        };
        let of_karpenter = protection(annotations, &POD_PROTECTIONS, "false");
        Self {
            protects_node: of_karpenter.is_some(),
            protection: of_karpenter.or_else(|| protection(annotations, &[SAFE_TO_EVICT], "true")),
            is_safe_to_evict,
            local_volumes: volumes()
                .filter(is_local)
                .map(|volume| &volume.name)
                .filter(|name| !may_be_lost(name))
                .cloned()
                .collect(),
            has_empty_dir: volumes().any(|volume| volume.empty_dir.is_some()),
        }
    }
}

/// Returns the first of some annotations that has any value but the `permitting` one, such as a duration.
fn protection(annotations: &Labels, keys: &[&str], permitting: &str) -> Option<String> {
    keys.iter().find_map(|key| {
        let value = annotations.get(*key).filter(|value| *value != permitting)?;
        Some(format!("{key}: {}", traces_model::error::quoted(value)))
    })
}

pub(super) fn node_protection(node: &core::Node) -> Option<String> {
    protection(node.metadata.annotations.as_ref()?, &NODE_PROTECTIONS, "false")
}

/// Reads the limits of a CSINode. The object is not validated, because commands that do not drain ignore it.
pub(super) fn attach_limits(csi_node: &Spot) -> BTreeMap<String, i64> {
    let limit = |driver: &Spot| {
        let count = driver.at("allocatable.count").filter(|count| !count.is_null())?;
        // With a count that is no number, no volume moves to the node.
        Some((
            driver.text("name")?.to_owned(),
            if let Tree::Signed(count) = count.tree { count.max(0) } else { 0 },
        ))
    };
    csi_node
        .at("spec.drivers")
        .and_then(Spot::items)
        .unwrap_or_default()
        .iter()
        .filter_map(limit)
        .collect()
}

/// Returns the CSI driver that attaches a volume. Kubernetes' former built-in disks count for the drivers that replaced them.
pub(super) fn driver(volume: &core::PersistentVolume) -> Option<String> {
    let spec = volume.spec.as_ref()?;
    let drivers = [
        spec.csi.as_ref().map(|csi| csi.driver.as_str()),
        spec.aws_elastic_block_store.as_ref().map(|_| "ebs.csi.aws.com"),
        spec.gce_persistent_disk.as_ref().map(|_| "pd.csi.storage.gke.io"),
        spec.azure_disk.as_ref().map(|_| "disk.csi.azure.com"),
        spec.cinder.as_ref().map(|_| "cinder.csi.openstack.org"),
    ];
    drivers.into_iter().flatten().next().map(str::to_owned)
}

/// How a controller takes the eviction of its pods.
#[derive(Clone, Copy, Debug)]
pub(super) enum Tolerance {
    Unlimited,
    /// It replaces a pod only while all pods with lower ordinals are ready.
    InOrder,
    /// It fails after so many more evictions.
    Retries(u32),
    /// It may fail because of this field.
    Fails(&'static str),
}

impl Tolerance {
    pub(super) fn of_job(spec: &batch::JobSpec, status: Option<&batch::JobStatus>) -> Self {
        if spec.active_deadline_seconds.is_some() {
            return Self::Fails("activeDeadlineSeconds");
        }
        // The first rule that matches decides. The exit code of an evicted container is not certain, but its condition is.
        let mut may_be_counted = false;
        for rule in spec.pod_failure_policy.iter().flat_map(|policy| &policy.rules) {
            let matches = rule.on_pod_conditions.iter().flatten().any(|condition| {
                condition.type_ == "DisruptionTarget"
                    && condition.status.as_deref().is_none_or(|status| status == "True")
            });
            let may_match = rule.on_exit_codes.as_ref().is_some_and(|codes| {
                EVICTED_EXIT_CODES
                    .iter()
                    .any(|code| codes.values.contains(code) == (codes.operator == "In"))
            });
            match rule.action.as_str() {
                // Apart from FailJob and FailIndex, this covers the actions of later releases.
                action if !["Ignore", "Count"].contains(&action) && (matches || may_match) => {
                    return Self::Fails("podFailurePolicy");
                }
                "Ignore" if matches && !may_be_counted => return Self::Unlimited,
                _ if matches => break,
                action => may_be_counted |= may_match && action == "Count",
            }
        }
        // A limit per index is taken as one for the whole Job, which is stricter.
        let limit = spec
            .backoff_limit
            .into_iter()
            .chain(spec.backoff_limit_per_index)
            .min()
            .unwrap_or(BACKOFF_LIMIT);
        let failed = status.and_then(|status| status.failed).unwrap_or(0);
        let uncounted = status
            .and_then(|status| status.uncounted_terminated_pods.as_ref()?.failed.as_ref())
            .map_or(0, Vec::len);
        let left = limit.saturating_sub(failed).max(0).unsigned_abs();
        Self::Retries(left.saturating_sub(u32::try_from(uncounted).unwrap_or(u32::MAX)))
    }
}
