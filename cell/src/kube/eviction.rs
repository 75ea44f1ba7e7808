//! What a dump says about evicting pods and removing nodes. kube-scheduler's model reads none of this.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// What the eviction of a pod would do.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Eviction {
    /// Why the pod must not be evicted, as the end of a sentence that begins with its name.
    pub obstacle: Option<String>,
    /// The names of the volumes whose data would be lost or left behind, unless an annotation allows that.
    #[serde(default)]
    pub local_volumes: Vec<String>,
    /// Whether `kubectl drain` needs `--delete-emptydir-data`.
    pub has_empty_dir: bool,
    /// Whether the pod has a resource claim.
    pub claims_device: bool,
    /// Why nobody knows which other nodes could run the pod, as the end of a sentence that begins with its name.
    #[serde(default)]
    pub unmodelled: Option<String>,
    /// What the pod's replacement would request, if that is more of some resource.
    pub larger_request: Option<super::Amounts>,
    /// The Job that would count the eviction as a failure.
    pub job: Option<JobRetries>,
    /// The number of the pod's volumes for each CSI driver.
    pub attached: BTreeMap<String, i64>,
}

/// How many more failed pods a Job survives.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct JobRetries {
    /// `Job/NAMESPACE/NAME`.
    pub name: String,
    /// The number of failures.
    pub left: u32,
}

/// What matters about a node when a cluster is drained.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainedNode {
    /// The annotation that forbids removing the node.
    pub protection: Option<String>,
    /// For each CSI driver with a limit, the number of volumes that the node can attach.
    pub attach_limits: BTreeMap<String, i64>,
}
