//! The life of each pod, as its lines tell it.

use std::collections::BTreeMap;
use std::rc::Rc;

use cell::kube::{Labels, NodeAffinity, Pod, REGION, Selector, ZONE};
use traces_model::history::ActEnd;
use traces_model::place::Place;

use super::log::Since;
use crate::device::{self, ResourceNames};
use crate::dump::Identity;
use crate::fault::Fault;
use crate::gpu_share::Annotated;
use crate::objects::Reading;
use crate::selector::equal_to;
use crate::tree::{Spot, Tree, digest};
use crate::unmodelled::Unmodelled;

/// What a pod asks for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Spec {
    pub pod: Pod,
    pub annotated: Annotated,
    /// The persistent volume claims. A generic ephemeral volume is left out, because it is made where its pod is placed.
    pub claims: Vec<String>,
    pub toleration_seconds: Vec<Option<u32>>,
    pub is_gated: bool,
    /// Whether the pod is static, or belongs to a DaemonSet.
    pub is_daemon: bool,
    pub keeps_node: bool,
    pub claims_device: bool,
    pub has_other_scheduler: bool,
    pub unmodelled: Option<Unmodelled>,
}

/// The controller of a pod, or the pod itself if it has none.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Owner {
    pub uid: String,
    pub kind: String,
    pub namespace: String,
    pub name: String,
}

impl Owner {
    pub(super) fn of(reading: &Reading<'_>) -> Self {
        let Identity { namespace, name, .. } = reading.identity.clone();
        let is_controller = |owner: &&Spot| {
            owner.get("controller").is_some_and(|flag| flag.tree == Tree::Bool(true))
        };
        let controller = items(reading.spot, "metadata.ownerReferences").iter().find(is_controller);
        let text = |key| controller?.text(key).map(str::to_owned);
        Self {
            uid: text("uid").unwrap_or_default(),
            kind: text("kind").unwrap_or_else(|| "Pod".to_owned()),
            namespace,
            name: text("name").unwrap_or(name),
        }
    }

    pub(super) fn job_name(&self) -> String {
        format!("{}/{}/{}", self.kind, self.namespace, self.name)
    }

    /// Whether the owner keeps a number of replicas running, which kube-scheduler spreads by default.
    pub(super) fn is_replicated(&self) -> bool {
        ["ReplicaSet", "StatefulSet", "ReplicationController"].contains(&self.kind.as_str())
    }
}

/// Why a pod was no longer wanted where it was.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The pod ended by itself.
    Ended(ActEnd),
    /// A user or a controller deleted the pod.
    Deleted,
    Preempted,
    /// The pod was evicted through the API, as in a drain.
    Evicted,
    /// A taint, the kubelet or the loss of the node ended the pod.
    Displaced,
}

impl Fate {
    pub(super) fn is_victim(self) -> bool {
        matches!(self, Self::Preempted | Self::Evicted | Self::Displaced)
    }
}

#[derive(Debug)]
pub(super) struct PodLog {
    pub place: Place,
    pub name: String,
    uid: Option<String>,
    pub owner: Owner,
    pub seen_us: u64,
    /// Positions in [`Pods::specs`], from when the pod had no scheduling gate.
    pub specs: Vec<Since<usize>>,
    pub node: Option<Since<String>>,
    /// `status.startTime` in seconds since 1970.
    pub start: Option<i64>,
    /// The resources for which the status has shown a generated claim.
    pub devices: ResourceNames,
    /// The reason in the condition `DisruptionTarget`.
    disruption: Option<Fate>,
    /// From this time on, a controller may replace the pod.
    pub fate: Option<Since<Fate>>,
    /// `deletionTimestamp`, which is the end of the grace period.
    pub grace_end: Option<jiff::Timestamp>,
    /// When the pod's room became free.
    pub ended_us: Option<u64>,
}

impl PodLog {
    fn release(&mut self, now_us: u64, unless_disrupted: Fate) {
        self.fate.get_or_insert(Since {
            time_us: now_us,
            value: self.disruption.unwrap_or(unless_disrupted),
        });
    }

    fn end(&mut self, now_us: u64, unless_disrupted: Fate) {
        self.release(now_us, unless_disrupted);
        self.ended_us.get_or_insert(now_us);
    }

    fn follow_status(&mut self, spot: &Spot, now_us: u64) -> Result<(), Fault> {
        let is_target = |condition: &&Spot| {
            condition.text("type") == Some("DisruptionTarget")
                && condition.text("status") == Some("True")
        };
        self.disruption = items(spot, "status.conditions").iter().find(is_target).map(
            |condition| match condition.text("reason") {
                Some("PreemptionByScheduler" | "PreemptionByKubeScheduler") => Fate::Preempted,
                Some("EvictionByEvictionAPI") => Fate::Evicted,
                _ => Fate::Displaced,
            },
        );
        self.devices.extend(device::named_in_status(spot));
        if let Some(node) = text_at(spot, "spec.nodeName")? {
            self.node.get_or_insert_with(|| Since { time_us: now_us, value: node.to_owned() });
        }
        if let Some(text) = text_at(spot, "metadata.deletionTimestamp")? {
            self.grace_end = Some(
                text.parse().map_err(|_| Fault::of("metadata.deletionTimestamp", "not a time"))?,
            );
            self.release(now_us, Fate::Deleted);
            if self.node.is_none() {
                self.end(now_us, Fate::Deleted);
            }
        }
        match text_at(spot, "status.phase")? {
            Some("Succeeded") => {
                // The pod was faster than its eviction.
                self.disruption.take_if(|fate| *fate != Fate::Displaced);
                self.end(now_us, Fate::Ended(ActEnd::Finish));
            }
            Some("Failed") => self.end(now_us, Fate::Ended(ActEnd::Fail)),
            _ => {}
        }
        Ok(())
    }
}

#[derive(Default)]
pub(super) struct Pods {
    /// In the order in which they were first seen.
    pub all: Vec<PodLog>,
    pub specs: Vec<Rc<Spec>>,
    existing: BTreeMap<Identity, usize>,
    spec_by_content: BTreeMap<Rc<Spec>, usize>,
    /// Most lines repeat a known spec, which is not decoded again.
    spec_by_digest: BTreeMap<[u64; 3], usize>,
}

impl Pods {
    pub(super) fn follow(
        &mut self,
        reading: &Reading<'_>,
        is_deleted: bool,
        now_us: u64,
    ) -> Result<(), Fault> {
        if !is_deleted || reading.spot.get("spec").is_some() {
            self.update(reading, now_us)?;
        }
        if is_deleted && let Some(position) = self.existing.remove(&reading.identity) {
            self.all[position].end(now_us, Fate::Deleted);
        }
        Ok(())
    }

    fn update(&mut self, reading: &Reading<'_>, now_us: u64) -> Result<(), Fault> {
        let spec = self.spec(reading)?;
        let uid = text_at(reading.spot, "metadata.uid")?;
        let mut position = self.existing.get(&reading.identity).copied();
        if let Some(namesake) =
            position.take_if(|position| self.all[*position].uid.as_deref() != uid)
        {
            self.all[namesake].end(now_us, Fate::Deleted);
        }
        let start = text_at(reading.spot, "status.startTime")?;
        let position = position.unwrap_or_else(|| {
            self.existing.insert(reading.identity.clone(), self.all.len());
            self.all.push(PodLog {
                place: reading.place.clone(),
                name: reading.identity.name.clone(),
                uid: uid.map(str::to_owned),
                owner: Owner::of(reading),
                seen_us: now_us,
                specs: Vec::new(),
                node: None,
                start: start.and_then(|text| text.parse().ok()).map(jiff::Timestamp::as_second),
                devices: ResourceNames::new(),
                disruption: None,
                fate: None,
                grace_end: None,
                ended_us: None,
            });
            self.all.len() - 1
        });

        let pod = &mut self.all[position];
        let is_new = pod.specs.last().is_none_or(|last| last.value != spec && pod.fate.is_none());
        if is_new && !self.specs[spec].is_gated {
            pod.specs.push(Since { time_us: now_us, value: spec });
        }
        pod.follow_status(reading.spot, now_us)
    }

    fn spec(&mut self, reading: &Reading<'_>) -> Result<usize, Fault> {
        let key = Spec::digest(reading);
        if let Some(&known) = self.spec_by_digest.get(&key) {
            return Ok(known);
        }
        let position = self.add_spec(Spec::of(reading)?);
        self.spec_by_digest.insert(key, position);
        Ok(position)
    }

    /// Returns the position of a spec, which is added unless an equal one is known.
    pub(super) fn add_spec(&mut self, spec: Spec) -> usize {
        *self.spec_by_content.entry(Rc::new(spec)).or_insert_with_key(|spec| {
            self.specs.push(Rc::clone(spec));
            self.specs.len() - 1
        })
    }
}

impl Spec {
    /// Returns hashes of all that [`Spec::of`] reads, which take far less time than decoding.
    pub(super) fn digest(reading: &Reading<'_>) -> [u64; 3] {
        let part = |name, is_read: fn(&str) -> bool| {
            digest(
                reading
                    .spot
                    .get(name)
                    .and_then(Spot::entries)
                    .unwrap_or_default()
                    .iter()
                    .filter(|(key, _)| is_read(key)),
            )
        };
        let is_resizing = items(reading.spot, "status.conditions")
            .iter()
            .any(|condition| condition.text("type") == Some("PodResizePending"));
        [
            part("metadata", |key| {
                ["namespace", "labels", "annotations", "ownerReferences"].contains(&key)
            }),
            part("spec", |key| key != "nodeName"),
            if is_resizing {
                part("status", |_| true)
            } else {
                part("status", |key| key.ends_with("ontainerStatuses"))
            },
        ]
    }

    pub(super) fn of(reading: &Reading<'_>) -> Result<Self, Fault> {
        let live = reading.pod()?;
        let template = live.template;
        if template.priority.is_none() && template.priority_class.is_some() {
            return Err(Fault::of(
                "spec.priority",
                "missing, although the pod has a priority class",
            ));
        }
        let owner = Owner::of(reading);
        let is_daemon = live.is_mirror || owner.kind == "DaemonSet";
        let claims = items(reading.spot, "spec.volumes")
            .iter()
            .filter_map(|volume| volume.get("persistentVolumeClaim")?.text("claimName"));

        let mut pod = Pod {
            priority: template.priority.unwrap_or(0),
            preemption: template.preemption.unwrap_or_default(),
            volume_images: Vec::new(),
            volume_count: u32::try_from(claims.clone().count()).unwrap_or(u32::MAX),
            ..live.resized.unwrap_or(template.pod)
        };
        for container in pod
            .containers
            .iter_mut()
            .chain(pod.init_containers.iter_mut().map(|init| &mut init.container))
        {
            container.image = None;
        }
        // The API server may copy these from the node that the recorded scheduler chose.
        pod.labels.retain(|key, _| key != ZONE && key != REGION);
        if is_daemon {
            // No scheduler places a daemon, so none may preempt it either.
            pod.priority = i32::MAX;
            pod.node_affinity = NodeAffinity::default();
        }
        Ok(Self {
            pod,
            annotated: Annotated { unread: None, ..template.annotated },
            claims: claims.map(str::to_owned).collect(),
            toleration_seconds: template.toleration_seconds,
            is_gated: template.is_gated,
            is_daemon,
            keeps_node: live.marks.protection.is_some()
                || owner.kind == "Pod" && !live.marks.is_safe_to_evict,
            claims_device: template.claim_count > 0,
            has_other_scheduler: template.other_scheduler.is_some(),
            unmodelled: template.unmodelled,
        })
    }
}

/// Returns the selector by which kube-scheduler spreads a pod without a replicated owner: that of its services.
pub(super) fn selector_of_services(
    services: &BTreeMap<String, BTreeMap<String, Labels>>,
    pod: &Pod,
) -> Selector {
    let in_namespace = services.get(&pod.namespace).into_iter().flat_map(BTreeMap::values);
    let selecting = in_namespace
        .filter(|labels| labels.iter().all(|(key, value)| pod.labels.get(key) == Some(value)));
    Selector(equal_to(selecting.flatten().collect::<BTreeMap<_, _>>()))
}

fn items<'a>(spot: &'a Spot, path: &str) -> &'a [Spot] {
    spot.at(path).and_then(Spot::items).unwrap_or_default()
}

/// Returns a text, unless it is absent or empty.
pub(super) fn text_at<'a>(spot: &'a Spot, path: &str) -> Result<Option<&'a str>, Fault> {
    match spot.at(path).filter(|value| !value.is_blank()).map(|value| &value.tree) {
        None => Ok(None),
        Some(Tree::Text(text)) => Ok(Some(text)),
        Some(_) => Err(Fault::of(path, "not a text")),
    }
}
