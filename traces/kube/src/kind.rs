//! Kinds of objects: which are read, under which names and API versions, and which look misspelled.
//!
//! A kind is read in each API version in which Kubernetes ever served it. The older versions have
//! the same fields; if a field had another meaning, the kind's reader says so. Groups without a
//! dot, and those of [`GROUPS`], are Kubernetes' own, and an unknown kind in them may be
//! misspelled. All other groups belong to other people, and their kinds are read by their shape
//! (`custom`).
//!
//! Source: the API reference of Kubernetes v1.36, and its list of removed versions.

use std::sync::Arc;

use super::spelling::nearest;

/// A kind that is read.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Node,
    Pod,
    Service,
    Namespace,
    LimitRange,
    ReplicationController,
    Deployment,
    ReplicaSet,
    StatefulSet,
    DaemonSet,
    Job,
    CronJob,
    PriorityClass,
    RuntimeClass,
    PodDisruptionBudget,
    PersistentVolume,
    PersistentVolumeClaim,
    /// A kind of another group, by the name that [`custom_name`] gives it.
    Custom(Arc<str>),
}

/// A kind's name and API versions.
struct Written {
    kind: Kind,
    name: &'static str,
    is_namespaced: bool,
    /// API versions that have the kind, the current one first.
    versions: &'static [&'static str],
}

const fn written(
    kind: Kind,
    name: &'static str,
    is_namespaced: bool,
    versions: &'static [&'static str],
) -> Written {
    Written { kind, name, is_namespaced, versions }
}

static KINDS: [Written; 17] = [
    written(Kind::Node, "Node", false, &["v1"]),
    written(Kind::Pod, "Pod", true, &["v1"]),
    written(Kind::Service, "Service", true, &["v1"]),
    written(Kind::Namespace, "Namespace", false, &["v1"]),
    written(Kind::LimitRange, "LimitRange", true, &["v1"]),
    written(Kind::PersistentVolume, "PersistentVolume", false, &["v1"]),
    written(Kind::PersistentVolumeClaim, "PersistentVolumeClaim", true, &["v1"]),
    written(Kind::ReplicationController, "ReplicationController", true, &["v1"]),
    written(
        Kind::Deployment,
        "Deployment",
        true,
        &["apps/v1", "apps/v1beta2", "apps/v1beta1", "extensions/v1beta1"],
    ),
    written(
        Kind::ReplicaSet,
        "ReplicaSet",
        true,
        &["apps/v1", "apps/v1beta2", "extensions/v1beta1"],
    ),
    written(Kind::StatefulSet, "StatefulSet", true, &["apps/v1", "apps/v1beta2", "apps/v1beta1"]),
    written(Kind::DaemonSet, "DaemonSet", true, &["apps/v1", "apps/v1beta2", "extensions/v1beta1"]),
    written(Kind::Job, "Job", true, &["batch/v1", "extensions/v1beta1"]),
    written(Kind::CronJob, "CronJob", true, &["batch/v1", "batch/v1beta1", "batch/v2alpha1"]),
    written(
        Kind::PriorityClass,
        "PriorityClass",
        false,
        &["scheduling.k8s.io/v1", "scheduling.k8s.io/v1beta1", "scheduling.k8s.io/v1alpha1"],
    ),
    written(Kind::RuntimeClass, "RuntimeClass", false, &["node.k8s.io/v1", "node.k8s.io/v1beta1"]),
    written(
        Kind::PodDisruptionBudget,
        "PodDisruptionBudget",
        true,
        &["policy/v1", "policy/v1beta1"],
    ),
];

/// Kubernetes' own groups with a dot in the name, besides those in [`KINDS`]. Other groups that end
/// in `k8s.io` belong to separate projects.
const GROUPS: [&str; 15] = [
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "apiregistration.k8s.io",
    "authentication.k8s.io",
    "authorization.k8s.io",
    "certificates.k8s.io",
    "coordination.k8s.io",
    "discovery.k8s.io",
    "events.k8s.io",
    "flowcontrol.apiserver.k8s.io",
    "networking.k8s.io",
    "rbac.authorization.k8s.io",
    "resource.k8s.io",
    "storage.k8s.io",
    "storagemigration.k8s.io",
];

/// Kubernetes' own kinds that are not read.
const UNREAD: [&str; 60] = [
    "APIService",
    "Binding",
    "CSIDriver",
    "CSINode",
    "CSIStorageCapacity",
    "CertificateSigningRequest",
    "ClusterRole",
    "ClusterRoleBinding",
    "ClusterTrustBundle",
    "ComponentStatus",
    "ConfigMap",
    "ControllerRevision",
    "CustomResourceDefinition",
    "DeviceClass",
    "EndpointSlice",
    "Endpoints",
    "Event",
    "Eviction",
    "FlowSchema",
    "HorizontalPodAutoscaler",
    "IPAddress",
    "Ingress",
    "IngressClass",
    "Lease",
    "LeaseCandidate",
    "LocalSubjectAccessReview",
    "MutatingAdmissionPolicy",
    "MutatingAdmissionPolicyBinding",
    "MutatingWebhookConfiguration",
    "NetworkPolicy",
    "PodCertificateRequest",
    "PodGroup",
    "PodSecurityPolicy",
    "PodTemplate",
    "PriorityLevelConfiguration",
    "ResourceClaim",
    "ResourceClaimTemplate",
    "ResourceQuota",
    "ResourceSlice",
    "Role",
    "RoleBinding",
    "Scale",
    "Secret",
    "SelfSubjectAccessReview",
    "SelfSubjectReview",
    "SelfSubjectRulesReview",
    "ServiceAccount",
    "ServiceCIDR",
    "Status",
    "StorageClass",
    "StorageVersion",
    "StorageVersionMigration",
    "SubjectAccessReview",
    "TokenReview",
    "ValidatingAdmissionPolicy",
    "ValidatingAdmissionPolicyBinding",
    "ValidatingWebhookConfiguration",
    "VolumeAttachment",
    "VolumeAttributesClass",
    "Workload",
];

/// The result of looking up an API version and a kind's name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum KindLookup {
    /// A kind that is read.
    Read(Kind),
    /// A kind of Kubernetes' own groups that is not read.
    Unread,
    /// A kind that Kubernetes does not have, with the nearest one that it has.
    Misspelled(String),
    /// A kind of another group, by the name under which it is counted.
    Custom(Arc<str>),
}

impl KindLookup {
    pub(super) fn of(api_version: &str, name: &str) -> Self {
        let of_name = KINDS.iter().find(|written| written.name == name);
        if let Some(written) = of_name.filter(|written| written.versions.contains(&api_version)) {
            return Self::Read(written.kind.clone());
        }
        let group = group(api_version);
        let is_ours = KINDS.iter().flat_map(|written| written.versions);
        let is_ours = !group.contains('.')
            || GROUPS.contains(&group)
            || is_ours.map(|version| self::group(version)).any(|ours| ours == group);
        if !is_ours {
            return Self::Custom(custom_name(group, name));
        }
        if let Some(written) = of_name {
            return Self::Misspelled(format!("{name} of {}", written.versions[0]));
        }
        if UNREAD.contains(&name) {
            return Self::Unread;
        }
        let all = KINDS.iter().map(|written| written.name).chain(UNREAD);
        match nearest(name, all) {
            Some(right) => Self::Misspelled(right.to_owned()),
            None => Self::Unread,
        }
    }
}

fn group(api_version: &str) -> &str {
    api_version.split_once('/').map_or("", |(group, _)| group)
}

/// Returns the name for a kind of another group: its own name, or `Service.GROUP`, as `kubectl get`
/// takes it, if a kind that is read has the same name.
fn custom_name(group: &str, name: &str) -> Arc<str> {
    match KINDS.iter().any(|written| written.name == name) {
        true => format!("{name}.{group}").into(),
        false => name.into(),
    }
}

impl Kind {
    /// Returns the kind of this API version and name, if it is read or belongs to another group.
    pub(super) fn of(api_version: &str, name: &str) -> Option<Self> {
        match KindLookup::of(api_version, name) {
            KindLookup::Read(kind) => Some(kind),
            KindLookup::Custom(name) => Some(Self::Custom(name)),
            KindLookup::Unread | KindLookup::Misspelled(_) => None,
        }
    }

    /// Returns the kind's name.
    pub(super) fn name(&self) -> &str {
        if let Self::Custom(name) = self {
            return name;
        }
        KINDS.iter().find(|written| written.kind == *self).map_or("", |written| written.name)
    }

    /// Returns whether the kind's objects are in a namespace. Other groups' kinds that make pods
    /// always are.
    pub(super) fn is_namespaced(&self) -> bool {
        KINDS.iter().find(|written| written.kind == *self).is_none_or(|w| w.is_namespaced)
    }

    /// Returns whether the kind's objects are pods or may make pods.
    pub(super) fn makes_pods(&self) -> bool {
        match self {
            Self::Pod
            | Self::ReplicationController
            | Self::Deployment
            | Self::ReplicaSet
            | Self::StatefulSet
            | Self::DaemonSet
            | Self::Job
            | Self::CronJob
            | Self::Custom(_) => true,
            Self::Node
            | Self::Service
            | Self::Namespace
            | Self::LimitRange
            | Self::PriorityClass
            | Self::RuntimeClass
            | Self::PersistentVolume
            | Self::PersistentVolumeClaim
            | Self::PodDisruptionBudget => false,
        }
    }

    /// Returns the API version and kind of the objects in a list with this name, as in the API's
    /// paths and in exports: `pods`, `priorityClasses`.
    pub(super) fn of_list(list: &str) -> Option<(&'static str, &'static str)> {
        let list = match list {
            "pvs" => "persistentVolumes",
            "pvcs" => "persistentVolumeClaims",
            other => other,
        };
        KINDS
            .iter()
            .find(|written| plural(written.name).eq_ignore_ascii_case(list))
            .map(|written| (written.versions[0], written.name))
    }
}

fn plural(name: &str) -> String {
    format!("{name}{}", if name.ends_with('s') { "es" } else { "s" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_is_known_by_group_version_and_name() {
        let check = |api_version, name, expected: KindLookup| {
            assert_eq!(KindLookup::of(api_version, name), expected, "{name} of {api_version}");
        };
        let misspelled = |right: &str| KindLookup::Misspelled(right.to_owned());
        check("apps/v1", "Deployment", KindLookup::Read(Kind::Deployment));
        check("extensions/v1beta1", "Deployment", KindLookup::Read(Kind::Deployment));
        check("policy/v1beta1", "PodDisruptionBudget", KindLookup::Read(Kind::PodDisruptionBudget));
        check("v1", "Deployment", misspelled("Deployment of apps/v1"));
        check("apps/v1", "Pod", misspelled("Pod of v1"));
        check("app/v1", "StatefulSet", misspelled("StatefulSet of apps/v1"));
        check("apps/v1", "deployment", misspelled("Deployment"));
        check("apps/v1", "DeamonSet", misspelled("DaemonSet"));
        check("batch/v1", "Cronjob", misspelled("CronJob"));
        check("v1", "ConfigMaps", misspelled("ConfigMap"));
        check("autoscaling/v2", "HorizontalPodAutoscaler", KindLookup::Unread);
        check("v1", "ConfigMap", KindLookup::Unread);
        check("v1", "Sandwich", KindLookup::Unread);
        check("argoproj.io/v1alpha1", "Rollout", KindLookup::Custom("Rollout".into()));
        check("autoscaling.k8s.io/v1", "VerticalPodAutoscaler", {
            KindLookup::Custom("VerticalPodAutoscaler".into())
        });
        check("serving.knative.dev/v1", "Service", {
            KindLookup::Custom("Service.serving.knative.dev".into())
        });
    }

    #[test]
    fn lists_are_called_by_the_plural() {
        assert_eq!(Kind::of_list("pods"), Some(("v1", "Pod")));
        assert_eq!(
            Kind::of_list("priorityClasses"),
            Some(("scheduling.k8s.io/v1", "PriorityClass"))
        );
        assert_eq!(Kind::of_list("storageClasses"), None);
    }
}
