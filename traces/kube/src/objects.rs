//! Reads a single object: its identity, its metadata and its unknown fields.

use std::cell::RefCell;

use cell::kube::Labels;
use k8s_openapi::api::core::v1 as core;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::de::DeserializeOwned;
use traces_model::error::quoted;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;

use super::device;
use super::dump::{Identity, LivePod, Origin};
use super::eviction::Marks;
use super::fault::Fault;
use super::kind::Kind;
use super::pod::{Template, template};
use super::resize;
use super::spelling::nearest;
use super::tree::Spot;
use super::typed::{self, Unknown};
use super::unknown_values::UnknownValues;
use super::unmodelled::{FORMER_GANG_FIELD, Unmodelled};

/// Annotation of a pod that a kubelet runs by itself, and of which the API server has only a
/// mirror.
pub(super) const MIRROR: &str = "kubernetes.io/config.mirror";
/// Annotation that says when Helm creates an object.
const HOOK: &str = "helm.sh/hook";
/// Fields that only older API versions have.
const FORMER_FIELDS: [&str; 8] = [
    "clusterName",
    "configSource",
    "externalID",
    "initializers",
    "ipFamily",
    "rollbackTo",
    "templateGeneration",
    "topologyKeys",
];

/// The types in which a new field may limit the nodes of a pod. `recording::fields` stores the names of such fields.
const SCHEDULING_TYPES: [&str; 16] = [
    "PodSpec",
    "Affinity",
    "NodeAffinity",
    "NodeSelector",
    "NodeSelectorTerm",
    "NodeSelectorRequirement",
    "PreferredSchedulingTerm",
    "PodAffinity",
    "PodAntiAffinity",
    "PodAffinityTerm",
    "WeightedPodAffinityTerm",
    "LabelSelector",
    "LabelSelectorRequirement",
    "Toleration",
    "TopologySpreadConstraint",
    "ResourceRequirements",
];

/// Reads an object's identity. If the object has only the beginning of a name, `generated`
/// completes it.
pub(super) fn identity(
    kind: Kind,
    spot: &Spot,
    generated: impl FnOnce(&Kind, &str, &str) -> String,
) -> Result<Identity, Fault> {
    let metadata = spot.get("metadata");
    let text = |key: &str| metadata.and_then(|spot| spot.text(key)).filter(|s| !s.is_empty());
    let namespace = if kind.is_namespaced() { text("namespace").unwrap_or("default") } else { "" };
    let name = text("name")
        .map(str::to_owned)
        .or_else(|| text("generateName").map(|beginning| generated(&kind, namespace, beginning)));
    let name = name.ok_or_else(|| match metadata {
        None => Fault::of("metadata.name", missing(spot, "metadata")),
        // YAML takes `no` and `123` for other types than text.
        Some(metadata) if metadata.get("name").is_some_and(|name| !name.is_blank()) => {
            Fault::of("metadata.name", "not a text: put it in quotes")
        }
        Some(metadata) => Fault::of("metadata.name", missing(metadata, "name")),
    })?;
    for (key, text) in [("metadata.name", name.as_str()), ("metadata.namespace", namespace)] {
        // Kubernetes allows even fewer characters, but this is enough to keep the names of jobs
        // apart.
        let is_odd = |c: char| c.is_whitespace() || c.is_control() || c == '/' || c == '@';
        if text.contains(is_odd) {
            return Err(Fault::of(key, format_args!("{} is not a name", quoted(text))));
        }
    }
    Ok(Identity { kind, namespace: namespace.to_owned(), name })
}

/// Returns the problem of a missing key, with a similar key that may have been meant for it.
pub(super) fn missing(of: &Spot, key: &str) -> String {
    let mut others = of.entries().unwrap_or_default().iter().filter(|(other, _)| other != key);
    match others.find(|(other, _)| nearest(other, [key]).is_some()) {
        Some((found, _)) => format!("missing; perhaps {} was meant for it", quoted(found)),
        None => "missing".to_owned(),
    }
}

/// Returns when Helm creates an object, if that is neither on installing nor on upgrading but, for
/// example, for a test.
pub(super) fn other_hook(spot: &Spot) -> Option<&str> {
    let hook = spot.at("metadata.annotations")?.text(HOOK)?;
    let is_usual = |when: &str| {
        matches!(when.trim(), "pre-install" | "post-install" | "pre-upgrade" | "post-upgrade")
    };
    (!hook.split(',').any(is_usual)).then_some(hook)
}

/// Returns whether an object comes from a cluster, and not from a manifest that no cluster has
/// seen.
pub(super) fn is_admitted(spot: &Spot) -> bool {
    let has_text = |path: &str, key: &str| {
        spot.at(path).and_then(|spot| spot.text(key)).is_some_and(|text| !text.is_empty())
    };
    has_text("metadata", "uid") || has_text("status", "phase") || has_text("spec", "nodeName")
}

/// Returns whether an object has a field that only a cluster sets. Unlike in [`is_admitted`], a `nodeName` is not enough, since
/// people also write that by hand.
fn is_from_cluster(spot: &Spot) -> bool {
    ["metadata.uid", "metadata.resourceVersion", "status.phase", "status.nodeInfo.kubeletVersion"]
        .into_iter()
        .any(|path| spot.at(path).is_some_and(|value| !value.is_blank()))
}

/// An object that is being read.
#[derive(Debug)]
pub(super) struct Reading<'d> {
    /// The object's identity.
    pub(super) identity: Identity,
    /// The object's API version.
    pub(super) api_version: &'d str,
    /// The object's contents.
    pub(super) spot: &'d Spot,
    /// File and line of the object.
    pub(super) place: Place,
    /// Fields found so far that the object's type does not have.
    unknown: RefCell<Vec<Unknown<'d>>>,
    /// The rules that were left out so far.
    pub(super) values: UnknownValues,
}

impl<'d> Reading<'d> {
    pub(super) fn new(
        identity: Identity,
        api_version: &'d str,
        spot: &'d Spot,
        place: Place,
    ) -> Self {
        let values = UnknownValues::new(is_from_cluster(spot));
        Self { identity, api_version, spot, place, unknown: RefCell::default(), values }
    }

    /// Takes the object for one from a cluster, whichever of its fields a recorder has stored.
    pub(super) fn recorded(self) -> Self {
        Self { values: UnknownValues::new(true), ..self }
    }

    /// Returns the object as its type.
    pub(super) fn decode<T: DeserializeOwned>(&self) -> Result<T, Fault> {
        typed::decode_object(self.spot, &self.unknown)
    }

    /// Returns a part of the object as that part's type.
    pub(super) fn decode_at<T: DeserializeOwned>(&self, part: &'d Spot) -> Result<T, Fault> {
        typed::decode(part, &self.unknown)
    }

    /// Returns the metadata, for kinds whose type is not known.
    pub(super) fn metadata(&self) -> Result<ObjectMeta, Fault> {
        match self.spot.get("metadata") {
            None => Ok(ObjectMeta::default()),
            Some(metadata) => self.decode_at(metadata).map_err(|fault| fault.within("metadata")),
        }
    }

    /// Returns the object's identity, place and controller.
    pub(super) fn origin(&self, metadata: &ObjectMeta) -> Origin {
        let owners = metadata.owner_references.iter().flatten();
        let controller = owners.filter(|owner| owner.controller == Some(true)).find_map(|owner| {
            let kind = Kind::of(&owner.api_version, &owner.kind)?;
            let namespace = match kind.is_namespaced() {
                true => self.identity.namespace.clone(),
                false => String::new(),
            };
            Some((Identity { kind, namespace, name: owner.name.clone() }, owner.uid.clone()))
        });
        let uid = metadata.uid.clone().filter(|uid| !uid.is_empty());
        Origin { identity: self.identity.clone(), place: self.place.clone(), uid, controller }
    }

    /// Returns the fields that the object's type does not have, with their lines. Unknown fields of
    /// an object from a cluster belong to a later version of Kubernetes, and other groups' kinds
    /// have fields beside those of a pod. So for these objects, only fields that look misspelled
    /// are returned.
    pub(super) fn unknown_fields(&self) -> Vec<(u64, String)> {
        let is_custom = matches!(self.identity.kind, Kind::Custom(_));
        let tells_all = !is_custom && !is_admitted(self.spot);
        let unknown = self.unknown.borrow();
        let told = unknown.iter().filter(|field| !FORMER_FIELDS.contains(&field.key));
        told.filter_map(|field| {
            let meant = field.meant();
            let path = (meant.is_some() || tells_all).then(|| field.path(self.spot))?;
            let meant = meant.map(|meant| format!(" (perhaps {meant})")).unwrap_or_default();
            Some((field.value.line, path + &meant))
        })
        .collect()
    }

    /// Marks a template of this object if the object has a value or a field of a later release.
    pub(super) fn mark_unknown(&self, template: &mut Template) {
        let value = self.values.first().map(Unmodelled::Value);
        template.unmodelled =
            value.or(template.unmodelled.take()).or_else(|| self.unknown_scheduling_field());
    }

    fn unknown_scheduling_field(&self) -> Option<Unmodelled> {
        // The templates of other groups' kinds may have fields that never reach a pod.
        if !self.values.is_from_cluster || matches!(self.identity.kind, Kind::Custom(_)) {
            return None;
        }
        let unknown = self.unknown.borrow();
        let field = unknown.iter().find(|field| {
            let is_empty = field.value.items().is_some_and(<[Spot]>::is_empty);
            SCHEDULING_TYPES.contains(&field.of_type) && !is_empty
        })?;
        Some(match field.key {
            FORMER_GANG_FIELD => Unmodelled::Gang(FORMER_GANG_FIELD),
            _ => Unmodelled::Field(field.path(self.spot)),
        })
    }

    /// Tells the doctor how an unknown value was read, unless the object makes pods, which are counted by themselves.
    pub(super) fn report_unknown_value(&self, examiner: &mut Examiner) {
        let kind = &self.identity.kind;
        let Some(value) = self.values.first().filter(|_| !kind.makes_pods()) else { return };
        let note = if *kind == Kind::Node {
            "nodes with a taint of an unknown effect, which counts as NoSchedule"
        } else if *kind == Kind::PodDisruptionBudget {
            "disruption budgets with a value that is not understood, read as strictly as possible"
        } else {
            "volumes or classes with a rule that is not understood, which is left out"
        };
        examiner.remark(FindingKind::UnknownField, note, &self.place, || {
            format!("{}: {value}", self.identity.path())
        });
    }

    /// Adds the misspelled field that may be the cause to an error.
    pub(super) fn explain(&self, mut fault: Fault) -> Fault {
        let unknown = self.unknown.borrow();
        let slip = unknown.iter().find_map(|field| Some((field, field.meant()?)));
        let Some((field, meant)) = slip else { return fault };
        let path = field.path(self.spot);
        fault.problem = format!("{} ({path} is unknown: perhaps {meant})", fault.problem);
        fault
    }

    pub(super) fn pod(&self) -> Result<LivePod, Fault> {
        let pod: core::Pod = self.decode()?;
        let spec = pod.spec.as_ref().ok_or_else(|| Fault::of("spec", "missing"))?;
        let mut template =
            template(spec, Some(&pod.metadata), &self.identity.namespace, &self.values)
                .map_err(|fault| fault.within("spec"))?;
        self.mark_unknown(&mut template);
        // In a live pod, `nodeName` is the node where it runs, and not a rule for placing it.
        let node = template.pod.node_name.take();
        template.is_gated &= node.is_none();
        let status = pod.status.as_ref();
        let phase = status.and_then(|status| status.phase.as_deref());
        let conditions = status.and_then(|status| status.conditions.as_ref()).into_iter().flatten();
        let no_annotations = Labels::new();
        let annotations = pod.metadata.annotations.as_ref().unwrap_or(&no_annotations);
        let is_preemption = |it: &core::PodCondition| {
            it.type_ == "DisruptionTarget"
                && it.status == "True"
                && it.reason.as_deref() == Some("PreemptionByScheduler")
        };
        Ok(LivePod {
            start: status.and_then(|it| Some(it.start_time.as_ref()?.0.as_second())),
            nominated: status
                .filter(|_| node.is_none())
                .and_then(|it| it.nominated_node_name.clone()),
            is_preempted: pod.metadata.deletion_timestamp.is_some()
                && conditions.clone().any(is_preemption),
            resized: status
                .map_or(Ok(None), |status| resize::resized(&template.pod, spec, status))?,
            template,
            node,
            is_admitted: is_admitted(self.spot),
            is_from_cluster: self.values.is_from_cluster,
            devices: device::named_in_status(self.spot),
            is_finished: matches!(phase, Some("Succeeded" | "Failed")),
            is_terminating: pod.metadata.deletion_timestamp.is_some(),
            is_ready: conditions
                .filter(|condition| condition.type_ == "Ready")
                .map(|condition| condition.status == "True")
                .next(),
            is_mirror: annotations.contains_key(MIRROR),
            marks: Marks::of(spec, annotations),
            origin: self.origin(&pod.metadata),
        })
    }
}
