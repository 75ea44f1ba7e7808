//! The present objects of a running cluster, with the fields that a recording would have of them.

use std::collections::BTreeMap;
use std::rc::Rc;

use cell::Resources;
use cell::kube::{Labels, Node, Volume};
use serde_json::Value;
use traces_model::place::Place;

use super::fields::{RecordedKind, Redaction};
use super::lines::spot_of;
use super::pods::{Owner, Spec, text_at};
use crate::borg::{LabelFacts, in_borg};
use crate::dump::{Identity, Object};
use crate::fault::Fault;
use crate::kind::Kind;
use crate::objects::Reading;
use crate::offered::kept::is_virtual;
use crate::unmodelled::Unmodelled;

/// A pod that has not ended.
#[derive(Clone, Debug, PartialEq)]
pub struct MirroredPod {
    /// `NAMESPACE/NAME`.
    pub path: String,
    /// The node to which the pod is bound.
    pub node: Option<String>,
    /// `spec.schedulerName`.
    pub scheduler: String,
    /// The time of the pod's creation, in seconds since 1970.
    pub created: Option<i64>,
    /// The time of the pod's start, in seconds since 1970.
    pub started: Option<i64>,
    /// Whether the pod is being deleted.
    pub is_terminating: bool,
    /// What the pod requests.
    pub requests: Resources,
    pub(super) owner: Owner,
    pub(super) spec: Rc<Spec>,
    digest: [u64; 3],
}

impl MirroredPod {
    /// Whether the pod waits for a scheduler that has a choice of nodes.
    #[must_use]
    pub fn needs_node(&self) -> bool {
        self.node.is_none() && !self.is_terminating && !self.spec.is_gated && !self.spec.is_daemon
    }

    /// Returns a text that the pod shares with its replacement after an eviction.
    #[must_use]
    pub fn lineage(&self) -> &str {
        if self.owner.uid.is_empty() || self.owner.kind == "StatefulSet" {
            &self.path
        } else {
            &self.owner.uid
        }
    }
}

/// What has changed in a [`Mirror`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum News {
    /// Nodes or namespaces, for which a new cell is needed.
    Cluster,
    /// The pod with this uid is new, has changed or is gone.
    Pod(String),
    /// An object is left out, for this reason.
    Unreadable(String),
}

#[derive(Debug)]
struct Known {
    uid: String,
    is_listed: bool,
}

/// The objects of a cluster, kept current from its watches.
#[derive(Debug, Default)]
pub struct Mirror {
    known: BTreeMap<Identity, Known>,
    pods: BTreeMap<String, MirroredPod>,
    pub(super) nodes: BTreeMap<String, Node>,
    pub(super) namespaces: BTreeMap<String, Labels>,
    /// The selectors of services, by namespace and name.
    pub(super) services: BTreeMap<String, BTreeMap<String, Labels>>,
    volumes: BTreeMap<String, Volume>,
    /// The name of each bound claim's volume.
    claims: BTreeMap<Identity, String>,
    news: Vec<News>,
}

fn metadata(object: &Value, key: &str) -> String {
    object["metadata"][key].as_str().unwrap_or_default().to_owned()
}

fn identity_of(kind: &RecordedKind, object: &Value) -> Identity {
    let kind = Kind::of(kind.api_version, kind.name).expect("recorded kinds are known");
    Identity { kind, namespace: metadata(object, "namespace"), name: metadata(object, "name") }
}

impl Mirror {
    /// Returns the pods by their uids.
    #[must_use]
    pub fn pods(&self) -> &BTreeMap<String, MirroredPod> {
        &self.pods
    }

    /// Returns the number of nodes, without virtual ones.
    #[must_use]
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Whether the watch has shown a node, even if the node is left out.
    #[must_use]
    pub fn has_seen_node(&self, name: &str) -> bool {
        self.known.contains_key(&Identity {
            kind: Kind::Node,
            namespace: String::new(),
            name: name.to_owned(),
        })
    }

    /// Returns the changes since the last call.
    pub fn take_news(&mut self) -> Vec<News> {
        std::mem::take(&mut self.news)
    }

    /// Begins a complete list of the objects of a kind.
    pub fn begin_list(&mut self, kind: &RecordedKind) {
        for (identity, known) in &mut self.known {
            known.is_listed &= identity.kind.name() != kind.name;
        }
    }

    /// Forgets the objects of a kind that were not in its list.
    pub fn end_list(&mut self, kind: &RecordedKind) {
        let gone = self.known.extract_if(.., |identity, known| {
            !known.is_listed && identity.kind.name() == kind.name
        });
        for (identity, known) in Vec::from_iter(gone) {
            self.forget(&identity, known.uid);
        }
    }

    /// Forgets an object.
    pub fn delete(&mut self, kind: &RecordedKind, object: &Value) {
        if let Some((identity, known)) = self.known.remove_entry(&identity_of(kind, object)) {
            self.forget(&identity, known.uid);
        }
    }

    /// Adds or updates an object.
    pub fn update(&mut self, kind: &RecordedKind, object: &Value) {
        let identity = identity_of(kind, object);
        let uid = metadata(object, "uid");
        let earlier =
            self.known.insert(identity.clone(), Known { uid: uid.clone(), is_listed: true });
        if let Some(namesake) = earlier.filter(|earlier| earlier.uid != uid) {
            self.forget(&identity, namesake.uid);
        }

        let spot = spot_of(Redaction::default().stored(kind, object));
        let reading =
            Reading::new(identity, kind.api_version, &spot, Place { file: "".into(), line: 0 })
                .recorded();
        let read = if reading.identity.kind == Kind::Pod {
            self.update_pod(&reading, &uid, seconds(&metadata(object, "creationTimestamp")))
        } else {
            self.update_other(&reading)
        };
        if let Err(fault) = read {
            self.news.push(News::Unreadable(format!("{}: {fault}", reading.identity.path())));
            self.forget(&reading.identity, uid);
        }
    }

    /// Returns the volumes that limit a pod's nodes.
    pub(super) fn volumes_of(&self, spec: &Spec) -> Vec<Volume> {
        let volume_of = |name: &String| {
            let claim = Identity {
                kind: Kind::PersistentVolumeClaim,
                namespace: spec.pod.namespace.clone(),
                name: name.clone(),
            };
            self.volumes
                .get(self.claims.get(&claim)?)
                .filter(|volume| **volume != Volume::default())
        };
        spec.claims.iter().filter_map(volume_of).cloned().collect()
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "only a few kinds are kept")]
    fn forget(&mut self, identity: &Identity, uid: String) {
        let Identity { kind, namespace, name } = identity;
        match kind {
            Kind::Pod => self.news.extend(self.pods.remove(&uid).map(|_| News::Pod(uid))),
            Kind::Node => self.news.extend(self.nodes.remove(name).map(|_| News::Cluster)),
            Kind::Namespace => _ = self.namespaces.remove(name),
            Kind::PersistentVolume => _ = self.volumes.remove(name),
            Kind::PersistentVolumeClaim => _ = self.claims.remove(identity),
            Kind::Service => {
                self.services.entry(namespace.clone()).or_default().remove(name);
                self.services.retain(|_, services| !services.is_empty());
            }
            _ => {}
        }
    }

    #[expect(clippy::wildcard_enum_match_arm, reason = "only a few kinds are kept")]
    fn update_other(&mut self, reading: &Reading<'_>) -> Result<(), Fault> {
        let Identity { namespace, name, .. } = reading.identity.clone();
        match crate::contents::object(reading)? {
            Object::Node { node, .. } if is_virtual(&node) => {
                self.forget(&reading.identity, String::new())
            }
            Object::Node { node, .. } => {
                self.news.extend(replace(&mut self.nodes, name, node).then_some(News::Cluster));
            }
            Object::Namespace(labels) => self
                .news
                .extend(replace(&mut self.namespaces, name, labels).then_some(News::Cluster)),
            Object::Volume { volume, .. } => _ = self.volumes.insert(name, volume),
            Object::Claim(Some(volume)) => _ = self.claims.insert(reading.identity.clone(), volume),
            Object::Service(selector) => {
                _ = self.services.entry(namespace).or_default().insert(name, selector)
            }
            _ => {}
        }
        Ok(())
    }

    fn update_pod(
        &mut self,
        reading: &Reading<'_>,
        uid: &str,
        created: Option<i64>,
    ) -> Result<(), Fault> {
        let text = |path| text_at(reading.spot, path);
        if matches!(text("status.phase")?, Some("Succeeded" | "Failed")) {
            self.forget(&reading.identity, uid.to_owned());
            return Ok(());
        }

        let digest = Spec::digest(reading);
        let spec = match self.pods.get(uid).filter(|pod| pod.digest == digest) {
            Some(pod) => Rc::clone(&pod.spec),
            None => Rc::new(Spec::of(reading)?),
        };
        let node = text("spec.nodeName")?.map(str::to_owned);
        // A policy that lacks one of the pod's rules should not choose its node. Once the pod is bound, it takes room like any other.
        if let (None, Some(unknown @ Unmodelled::Value(_))) = (&node, &spec.unmodelled) {
            return Err(Fault::of("spec", unknown));
        }
        let pod = MirroredPod {
            path: format!("{}/{}", reading.identity.namespace, reading.identity.name),
            node,
            scheduler: text("spec.schedulerName")?.unwrap_or("default-scheduler").to_owned(),
            created,
            started: text("status.startTime")?.and_then(seconds),
            is_terminating: text("metadata.deletionTimestamp")?.is_some(),
            requests: in_borg(&spec.pod, &[], &spec.annotated, &LabelFacts::default())?.limit,
            owner: Owner::of(reading),
            spec,
            digest,
        };
        self.news.extend(
            replace(&mut self.pods, uid.to_owned(), pod).then(|| News::Pod(uid.to_owned())),
        );
        Ok(())
    }
}

fn seconds(time: &str) -> Option<i64> {
    time.parse().ok().map(jiff::Timestamp::as_second)
}

/// Stores a value, and returns whether that has changed anything. Most updates, such as heartbeats, concern other fields.
fn replace<T: PartialEq>(map: &mut BTreeMap<String, T>, key: String, value: T) -> bool {
    let differs = map.get(&key) != Some(&value);
    map.insert(key, value);
    differs
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::recording::fields::RECORDED_KINDS;

    #[test]
    fn a_pod_with_an_unknown_value_is_left_out_only_until_it_is_bound() {
        let kind = RECORDED_KINDS.iter().find(|kind| kind.name == "Pod").unwrap();
        let metadata = json!({"name": "pay", "namespace": "shop", "uid": "pay"});
        let containers = json!([{"name": "main", "resources": {"requests": {"cpu": "2"}}}]);
        let tolerations = json!([{"key": "uptime", "operator": "Gt", "value": "950"}]);
        let spec = json!({"containers": containers, "tolerations": tolerations});
        let mut pod = json!({"metadata": metadata, "spec": spec});
        let mut mirror = Mirror::default();

        mirror.update(kind, &pod);
        assert!(matches!(mirror.take_news()[..], [News::Unreadable(_)]));
        assert!(mirror.pods().is_empty());

        pod["spec"]["nodeName"] = "a".into();
        mirror.update(kind, &pod);
        assert_eq!(mirror.pods()["pay"].requests.cpu, cell::MilliCpu(2000));
    }
}
