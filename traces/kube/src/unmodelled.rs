//! What the model does not know about a pod: a device, a gang, or a value or field of a later release.
//!
//! Such a pod uses its resources like any other, but nobody knows which other nodes could run it. So it keeps its node in a
//! drain (`assemble::eviction`) and in a replay (`recording::pinned`).

use std::collections::BTreeMap;
use std::fmt;

use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use traces_model::error::quoted;
use traces_model::examiner::Examiner;
use warnings::{Note, UnmodelledCause};

/// The labels that put a pod into a gang of the coscheduling plugin, in its three spellings, or of Kueue.
pub(super) const GANG_LABELS: [&str; 4] = [
    "scheduling.x-k8s.io/pod-group",
    "pod-group.scheduling.sigs.k8s.io",
    "pod-group.scheduling.sigs.k8s.io/name",
    "kueue.x-k8s.io/pod-group-name",
];

/// The annotations that put a pod into a gang of Volcano.
pub(super) const GANG_ANNOTATIONS: [&str; 2] =
    ["scheduling.k8s.io/group-name", "scheduling.volcano.sh/group-name"];

/// The field of v1.35 that `schedulingGroup` has replaced.
pub(super) const FORMER_GANG_FIELD: &str = "workloadRef";

/// Why nobody knows which nodes could run a pod. Its text is the end of a sentence that begins with the pod's name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Unmodelled {
    /// A rule has a value that is not known, and is left out. The text has the field and the problem.
    Value(String),
    /// The same holds for the node affinity of a volume.
    VolumeValue(String),
    /// The spec has a field that is not known, at this path.
    Field(String),
    /// The pod has a resource claim.
    Claim,
    /// The pod gets this extended resource although its node does not list it.
    Device(String),
    /// This field, label or annotation puts the pod into a gang.
    Gang(&'static str),
}

impl Unmodelled {
    /// Finds the claim or the gang of a pod or a template.
    pub(super) fn of_spec(spec: &core::PodSpec, metadata: Option<&ObjectMeta>) -> Option<Self> {
        if spec.resource_claims.as_ref().is_some_and(|claims| !claims.is_empty()) {
            return Some(Self::Claim);
        }
        if spec.scheduling_group.is_some() {
            return Some(Self::Gang("schedulingGroup"));
        }
        let metadata = metadata?;
        let label = GANG_LABELS
            .into_iter()
            .find(|key| metadata.labels.as_ref().is_some_and(|labels| labels.contains_key(*key)));
        let annotation = GANG_ANNOTATIONS
            .into_iter()
            .find(|key| metadata.annotations.as_ref().is_some_and(|all| all.contains_key(*key)));
        label.or(annotation).map(Self::Gang)
    }

    const fn cause(&self) -> UnmodelledCause {
        match self {
            Self::Value(_) | Self::VolumeValue(_) => UnmodelledCause::Value,
            Self::Field(_) => UnmodelledCause::Field,
            Self::Claim | Self::Device(_) => UnmodelledCause::Device,
            Self::Gang(_) => UnmodelledCause::Gang,
        }
    }
}

impl fmt::Display for Unmodelled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Value(value) => write!(f, "has a rule that is not understood ({value})"),
            Self::VolumeValue(value) => {
                write!(f, "has a volume with a rule that is not understood ({value})")
            }
            Self::Field(path) => {
                write!(f, "has the unknown field {path}, which may limit its nodes")
            }
            Self::Claim => f.write_str("claims a device, which is not modelled"),
            Self::Device(resource) => write!(
                f,
                "gets {} from a DeviceClass or another source that is not modelled",
                quoted(resource)
            ),
            Self::Gang(mark) => write!(f, "belongs to a gang ({mark}), which is not modelled"),
        }
    }
}

/// Counts the unmodelled pods of a dump or a recording by their causes.
#[derive(Debug, Default)]
pub(super) struct UnmodelledPods(BTreeMap<UnmodelledCause, PodsOfCause>);

#[derive(Debug)]
struct PodsOfCause {
    count: usize,
    /// The file of the first pod.
    file: String,
    /// A sentence about the first pod.
    first: String,
}

impl UnmodelledPods {
    /// Counts a pod, which messages call `name`.
    pub(super) fn add(&mut self, file: &str, name: &str, unmodelled: &Unmodelled) {
        let first = || PodsOfCause {
            count: 0,
            file: file.to_owned(),
            first: format!("{name} {unmodelled}"),
        };
        self.0.entry(unmodelled.cause()).or_insert_with(first).count += 1;
    }

    /// Gives the doctor one note for each cause.
    pub(super) fn report(self, examiner: &mut Examiner, is_recording: bool) {
        for (cause, PodsOfCause { count, file, first }) in self.0 {
            let note = Note::UnmodelledPods { cause, pod_count: count, first, is_recording };
            examiner.tell(&file, note);
        }
    }
}
