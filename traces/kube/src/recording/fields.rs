//! The fields that a recorder stores. No other value ever reaches a file.

use cell::kube::{HOSTNAME, NODE_NAME_FIELD, Volume};
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::{Map, Value};
use sha2::{Digest, Sha256};

use self::Rule::{
    Annotations, Fields, Keep, Key, Labels, Name, NameUnless, Only, Rules, ValueOfKey, Version,
};
use super::log::IGNORED_TAINTS;
use super::nodes::CLOSING_TAINTS;
use crate::assemble::NAMESPACE_NAME;
use crate::eviction::{NODE_PROTECTIONS, POD_PROTECTIONS, SAFE_TO_EVICT};
use crate::gpu_share;
use crate::objects::MIRROR;
use crate::offered::kept::CONTROL_PLANE;
use crate::offered::pools::{
    ARCH, OLD_INSTANCE_TYPE, OS, PASSING_TAINTS, POOL_LABELS, SPOT_LABELS,
};
use crate::typed::fields_of;
use crate::unmodelled::{GANG_ANNOTATIONS, GANG_LABELS};

/// What is stored of a value. The rule of a list holds for each of its items.
#[derive(Clone, Copy, Debug)]
enum Rule {
    /// A number, a quantity, a time, or one of Kubernetes' own words.
    Keep,
    Name,
    /// A name, unless it is this default.
    NameUnless(&'static str),
    /// The key of a label or a taint.
    Key,
    /// A value for the field `key` next to it.
    ValueOfKey,
    Labels,
    Annotations,
    Fields(&'static [(&'static str, Rule)]),
    /// The fields of a type that decides where a pod runs. The function returns all fields that the type has today. Of any other
    /// field only the name is stored, so that a replay knows that it does not understand the pod.
    Rules(fn() -> &'static [&'static str], &'static [(&'static str, Rule)]),
    /// The version of a kubelet, without the suffix of its vendor.
    Version,
    Only(fn(&Value) -> bool, &'static Rule),
}

const REQUIREMENT: Rule = Rules(
    fields_of::<core::NodeSelectorRequirement>,
    &[("key", Key), ("operator", Keep), ("values", ValueOfKey)],
);
const SELECTOR: Rule = Rules(
    fields_of::<LabelSelector>,
    &[("matchLabels", Labels), ("matchExpressions", REQUIREMENT)],
);
const NODE_TERM: Rule = Rules(
    fields_of::<core::NodeSelectorTerm>,
    &[("matchExpressions", REQUIREMENT), ("matchFields", REQUIREMENT)],
);
const NODE_SELECTOR: Rule =
    Rules(fields_of::<core::NodeSelector>, &[("nodeSelectorTerms", NODE_TERM)]);
const POD_TERM: Rule = Rules(
    fields_of::<core::PodAffinityTerm>,
    &[
        ("topologyKey", Key),
        ("labelSelector", SELECTOR),
        ("namespaces", Name),
        ("namespaceSelector", SELECTOR),
        ("matchLabelKeys", Key),
        ("mismatchLabelKeys", Key),
    ],
);

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
const NODE_AFFINITY: Rule = Rules(
    fields_of::<core::NodeAffinity>,
    &[
        (REQUIRED, NODE_SELECTOR),
        (
            PREFERRED,
            Rules(
                fields_of::<core::PreferredSchedulingTerm>,
                &[("weight", Keep), ("preference", NODE_TERM)],
            ),
        ),
    ],
);
const POD_AFFINITY: Rule = Rules(
    fields_of::<core::PodAffinity>,
    &[
        (REQUIRED, POD_TERM),
        (
            PREFERRED,
            Rules(
                fields_of::<core::WeightedPodAffinityTerm>,
                &[("weight", Keep), ("podAffinityTerm", POD_TERM)],
            ),
        ),
    ],
);
const SPREAD: Rule = Rules(
    fields_of::<core::TopologySpreadConstraint>,
    &[
        ("maxSkew", Keep),
        ("topologyKey", Key),
        ("whenUnsatisfiable", Keep),
        ("labelSelector", SELECTOR),
        ("minDomains", Keep),
        ("nodeAffinityPolicy", Keep),
        ("nodeTaintsPolicy", Keep),
        ("matchLabelKeys", Key),
    ],
);
const TAINT: Rule = Fields(&[("key", Key), ("value", ValueOfKey), ("effect", Keep)]);
const TOLERATION: Rule = Rules(
    fields_of::<core::Toleration>,
    &[
        ("key", Key),
        ("operator", Keep),
        ("value", ValueOfKey),
        ("effect", Keep),
        ("tolerationSeconds", Keep),
    ],
);

/// The API server has already copied limits to missing requests, and the ports of a pod in the host's network to `hostPort`.
const REQUESTS: Rule = Rules(fields_of::<core::ResourceRequirements>, &[("requests", Keep)]);
const PORT: Rule = Only(
    |port| port.get("hostPort").is_some(),
    &Fields(&[("hostPort", Keep), ("protocol", Keep), ("hostIP", NameUnless("0.0.0.0"))]),
);
const CONTAINER: Rule =
    Fields(&[("name", Name), ("resources", REQUESTS), ("ports", PORT), ("restartPolicy", Keep)]);
const CLAIM: Rule = Only(
    |volume| volume.get("persistentVolumeClaim").is_some(),
    &Fields(&[("persistentVolumeClaim", Fields(&[("claimName", Name)]))]),
);

const POD_SPEC: Rule = Rules(
    fields_of::<core::PodSpec>,
    &[
        ("nodeName", Name),
        ("containers", CONTAINER),
        ("initContainers", CONTAINER),
        ("resources", REQUESTS),
        ("overhead", Keep),
        ("priority", Keep),
        ("preemptionPolicy", Keep),
        ("nodeSelector", Labels),
        (
            "affinity",
            Rules(
                fields_of::<core::Affinity>,
                &[
                    ("nodeAffinity", NODE_AFFINITY),
                    ("podAffinity", POD_AFFINITY),
                    ("podAntiAffinity", POD_AFFINITY),
                ],
            ),
        ),
        ("tolerations", TOLERATION),
        ("topologySpreadConstraints", SPREAD),
        ("volumes", CLAIM),
        ("schedulerName", NameUnless("default-scheduler")),
        ("schedulingGates", Fields(&[("name", Name)])),
        ("resourceClaims", Fields(&[("name", Name)])),
        ("schedulingGroup", Fields(&[("podGroupName", Name)])),
    ],
);

const CONDITION: Rule = Only(
    |condition| condition["type"] == "DisruptionTarget" || condition["type"] == "PodResizePending",
    &Fields(&[("type", Keep), ("status", Keep), ("reason", Keep)]),
);
const CONTAINER_STATUS: Rule = Only(
    |status| status.get("resources").is_some(),
    &Fields(&[("name", Name), ("resources", REQUESTS), ("allocatedResources", Keep)]),
);
const POD_STATUS: Rule = Fields(&[
    ("phase", Keep),
    ("startTime", Keep),
    ("conditions", CONDITION),
    ("containerStatuses", CONTAINER_STATUS),
    ("initContainerStatuses", CONTAINER_STATUS),
    (
        "extendedResourceClaimStatus",
        Fields(&[("requestMappings", Fields(&[("resourceName", Keep)]))]),
    ),
]);

const OWNER: Rule = Only(
    |owner| owner["controller"] == true,
    &Fields(&[("kind", Keep), ("name", Name), ("uid", Name), ("controller", Keep)]),
);
const POD_METADATA: Rule = Fields(&[
    ("name", Name),
    ("namespace", Name),
    ("uid", Name),
    ("labels", Labels),
    ("annotations", Annotations),
    ("ownerReferences", OWNER),
    ("deletionTimestamp", Keep),
]);
const NAMED: Rule = Fields(&[("name", Name), ("namespace", Name)]);
const LABELLED: Rule = Fields(&[("name", Name), ("labels", Labels), ("annotations", Annotations)]);

/// A kind of object that a recording has.
#[derive(Clone, Copy, Debug)]
pub struct RecordedKind {
    /// The `apiVersion` of its objects.
    pub api_version: &'static str,
    /// The `kind` of its objects.
    pub name: &'static str,
    /// Its name in paths and in access rules.
    pub plural: &'static str,
    fields: &'static [(&'static str, Rule)],
}

/// All kinds that a recording has.
pub const RECORDED_KINDS: [RecordedKind; 7] = [
    RecordedKind {
        api_version: "v1",
        name: "Node",
        plural: "nodes",
        fields: &[
            ("metadata", LABELLED),
            ("spec", Fields(&[("taints", TAINT), ("unschedulable", Keep)])),
            (
                "status",
                Fields(&[
                    ("allocatable", Keep),
                    ("nodeInfo", Fields(&[("kubeletVersion", Version)])),
                ]),
            ),
        ],
    },
    RecordedKind {
        api_version: "v1",
        name: "Pod",
        plural: "pods",
        fields: &[("metadata", POD_METADATA), ("spec", POD_SPEC), ("status", POD_STATUS)],
    },
    RecordedKind {
        api_version: "v1",
        name: "Namespace",
        plural: "namespaces",
        fields: &[("metadata", LABELLED)],
    },
    RecordedKind {
        api_version: "v1",
        name: "Service",
        plural: "services",
        fields: &[("metadata", NAMED), ("spec", Fields(&[("selector", Labels)]))],
    },
    RecordedKind {
        api_version: "v1",
        name: "PersistentVolume",
        plural: "persistentvolumes",
        fields: &[
            ("metadata", LABELLED),
            ("spec", Fields(&[("nodeAffinity", Fields(&[("required", NODE_SELECTOR)]))])),
        ],
    },
    RecordedKind {
        api_version: "v1",
        name: "PersistentVolumeClaim",
        plural: "persistentvolumeclaims",
        fields: &[("metadata", NAMED), ("spec", Fields(&[("volumeName", Name)]))],
    },
    RecordedKind {
        api_version: "policy/v1",
        name: "PodDisruptionBudget",
        plural: "poddisruptionbudgets",
        fields: &[
            ("metadata", NAMED),
            (
                "spec",
                Fields(&[("selector", SELECTOR), ("minAvailable", Keep), ("maxUnavailable", Keep)]),
            ),
        ],
    },
];

pub(super) fn is_recorded(kind: &str) -> bool {
    RECORDED_KINDS.iter().any(|recorded| recorded.name == kind)
}

/// Numbers of up to this many digits are not hashed, because node affinity compares them. An account's id is longer.
const DIGIT_COUNT_MAX: usize = 9;

/// Reduces objects to the fields that a replay reads.
#[derive(Debug, Default)]
pub struct Redaction {
    /// With a salt, names and labels are hashed. Equal texts stay equal, so that selectors match as before.
    pub salt: Option<[u8; 32]>,
}

impl Redaction {
    /// Returns what a recording stores of an object.
    #[must_use]
    pub fn stored(&self, kind: &RecordedKind, object: &Value) -> Value {
        let mut stored = Map::from_iter([
            ("apiVersion".to_owned(), kind.api_version.into()),
            ("kind".to_owned(), kind.name.into()),
        ]);
        stored.extend(self.fields(kind.fields, object));
        stored.into()
    }

    fn fields(&self, rules: &[(&str, Rule)], object: &Value) -> Map<String, Value> {
        rules
            .iter()
            .filter_map(|&(key, rule)| {
                Some((key.to_owned(), self.apply(rule, object.get(key)?, object)?))
            })
            .collect()
    }

    fn apply(&self, rule: Rule, value: &Value, parent: &Value) -> Option<Value> {
        if let Some(items) = value.as_array() {
            let items: Vec<Value> =
                items.iter().filter_map(|item| self.apply(rule, item, parent)).collect();
            return (!items.is_empty()).then(|| items.into());
        }
        Some(match rule {
            Keep => value.clone(),
            NameUnless(default) if value == default => value.clone(),
            Name | NameUnless(_) => self.name(value.as_str()?).into(),
            Key => self.key(value.as_str()?).into(),
            ValueOfKey if parent["operator"] == "Gt" || parent["operator"] == "Lt" => value.clone(),
            ValueOfKey => {
                self.value(parent["key"].as_str().unwrap_or_default(), value.as_str()?).into()
            }
            Labels => value
                .as_object()?
                .iter()
                .filter_map(|(key, value)| Some((self.key(key), self.value(key, value.as_str()?))))
                .collect(),
            Annotations => {
                let read: Map<_, _> = value
                    .as_object()?
                    .iter()
                    .filter_map(|(key, value)| Some((key.clone(), annotation(key, value)?)))
                    .collect();
                (!read.is_empty()).then_some(read)?.into()
            }
            Fields(rules) => value.is_object().then(|| self.fields(rules, value))?.into(),
            Rules(known, rules) => {
                let mut stored = self.fields(rules, value);
                let known = known();
                for (key, field) in value.as_object()? {
                    let is_empty = field.is_null() || field.as_array().is_some_and(Vec::is_empty);
                    if !is_empty && !known.contains(&key.as_str()) {
                        stored.insert(key.clone(), true.into());
                    }
                }
                stored.into()
            }
            Version => value.as_str()?.split(['-', '+']).next()?.into(),
            Only(is_read, rule) => is_read(value).then(|| self.apply(*rule, value, parent))??,
        })
    }

    fn name(&self, text: &str) -> String {
        let is_number =
            text.len() <= DIGIT_COUNT_MAX && text.bytes().all(|byte| byte.is_ascii_digit());
        let Some(salt) = self.salt.filter(|_| !is_number) else { return text.to_owned() };
        let hash = Sha256::new().chain_update(salt).chain_update(text).finalize();
        format!("h{:016x}", u64::from_be_bytes(std::array::from_fn(|position| hash[position])))
    }

    fn key(&self, key: &str) -> String {
        if self.salt.is_none() {
            return key.to_owned();
        }
        let role = key.strip_prefix("node-role.kubernetes.io/");
        let is_known = has_public_values(key)
            || [HOSTNAME, NODE_NAME_FIELD, NAMESPACE_NAME, "type"].contains(&key)
            || POOL_LABELS.contains(&key)
            || GANG_LABELS.contains(&key)
            || role.is_some_and(|role| role == "etcd" || CONTROL_PLANE.contains(&role));
        if is_known {
            return key.to_owned();
        }
        // The model recognises some taints by a part of their keys. The rest may be the user's own text.
        let with_hashed_rest = |part: &&str| {
            let (before, after) = key.split_once(part)?;
            Some(format!("{}{part}{}", self.name(before), self.name(after)))
        };
        CLOSING_TAINTS
            .iter()
            .chain(&IGNORED_TAINTS)
            .chain(&PASSING_TAINTS)
            .find_map(with_hashed_rest)
            .unwrap_or_else(|| self.name(key))
    }

    fn value(&self, key: &str, value: &str) -> String {
        if has_public_values(key) || (key, value) == ("type", "virtual-kubelet") {
            value.to_owned()
        } else {
            self.name(value)
        }
    }
}

/// Whether the model has to understand the values of a label: zones, platforms, instance types and spot markets.
fn has_public_values(key: &str) -> bool {
    [
        ARCH,
        OS,
        traces_model::catalogue::INSTANCE_TYPE,
        OLD_INSTANCE_TYPE,
        gpu_share::MODEL,
        "eks.amazonaws.com/compute-type",
    ]
    .contains(&key)
        || Volume::ZONE_LABELS.iter().chain(&SPOT_LABELS).any(|(known, _)| *known == key)
}

/// Returns what is stored of an annotation. A protection may be any text, of which only the effect is kept.
fn annotation(key: &str, value: &Value) -> Option<Value> {
    if key == SAFE_TO_EVICT {
        Some((value == "true").to_string().into())
    } else if key == MIRROR || POD_PROTECTIONS.contains(&key) || NODE_PROTECTIONS.contains(&key) {
        Some((value != "false").to_string().into())
    } else if GANG_ANNOTATIONS.contains(&key) {
        Some("true".into())
    } else {
        [gpu_share::COUNT, gpu_share::MILLI, gpu_share::MODEL].contains(&key).then(|| value.clone())
    }
}
