//! The stand-in for the API server: lists and watches of all that kube-scheduler reads, and its four writes, which
//! are bindings, status patches, deletions of victims, and events.
//!
//! It also plays the kubelet, which starts a bound pod and ends a victim at once, and the controller that replaces
//! a victim.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};

use serde_json::{Value, json};

use super::https::Response;
use super::manifests::{TASK, timestamp};

/// The kinds that are served, as empty lists if the cluster has none.
const KINDS: [&str; 23] = [
    "CSIDriver",
    "CSINode",
    "CSIStorageCapacity",
    "DeviceClass",
    "DeviceTaintRule",
    "Namespace",
    "Node",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "Pod",
    "PodDisruptionBudget",
    "PodGroup",
    "PriorityClass",
    "ReplicaSet",
    "ReplicationController",
    "ResourceClaim",
    "ResourceSlice",
    "Service",
    "StatefulSet",
    "StorageClass",
    "VolumeAttachment",
    "VolumeAttributesClass",
    "Workload",
];

/// Number of events that are kept for a watch that begins after its list. A later one is told to list again.
const EVENTS_KEPT: usize = 1 << 14;

/// A decision of the scheduler. Pods have the caller's numbers.
#[derive(Debug)]
pub(super) enum Write {
    Bind { pod: usize, node: String },
    Preempt { victim: usize, node: String, by: Option<usize> },
}

/// Numbers of the events that the scheduler's metrics count.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sent {
    pub bound: u64,
    pub deleted: u64,
    pub nodes: u64,
}

#[derive(Debug, Default)]
pub(super) struct Api {
    scheduler_name: String,
    replaces_victims: bool,
    /// All objects but pods, by kind.
    objects: BTreeMap<String, Vec<Value>>,
    /// Each pod with the version of its last change. Text takes a tenth of the memory of a value.
    pods: BTreeMap<usize, (u64, String)>,
    by_name: BTreeMap<String, usize>,
    watches: Vec<(&'static str, Sender<Arc<str>>)>,
    /// The events up to `version`, with their kinds.
    events: VecDeque<(&'static str, Arc<str>)>,
    writes: Vec<Write>,
    /// Number of status patches of unbound pods so far.
    patch_count: u64,
    /// That number after the last patch of each pod, until the scheduler has seen it.
    unseen_patches: BTreeMap<usize, u64>,
    /// Number of deletions of bound pods that the scheduler has seen.
    pub seen_deleted: u64,
    /// Number of requests that wait for the scheduler to see a patch or a deletion.
    pub held_count: usize,
    /// The latest `resourceVersion`.
    pub version: u64,
    /// The latest start time, in seconds. Each binding takes the next, because preemption goes by their order.
    pub last_start: i64,
    pub sent: Sent,
    pub unbound: BTreeSet<usize>,
    /// Unbound pods that were not found unschedulable yet.
    pub untried: BTreeSet<usize>,
    pub nominated: BTreeSet<usize>,
    /// The message of the first failed attempt since this was taken.
    pub first_message: Option<String>,
    /// The last list that was asked for in vain.
    pub unserved: Option<String>,
}

pub(super) fn name_of(pod: &Value) -> String {
    let text = |key| pod["metadata"][key].as_str().unwrap_or_default();
    format!("{}/{}", text("namespace"), text("name"))
}

fn refusal(pod: &Value) -> Option<&str> {
    let mut conditions = pod["status"]["conditions"].as_array()?.iter();
    let found = conditions.find(|it| it["type"] == "PodScheduled" && it["status"] == "False")?;
    Some(found["message"].as_str().unwrap_or_default())
}

fn status(code: u16, reason: &str) -> Response {
    let status = if code < 300 { "Success" } else { "Failure" };
    Response::Whole(
        code,
        format!(
            r#"{{"kind":"Status","apiVersion":"v1","status":"{status}","reason":"{reason}","message":"{reason}","code":{code}}}"#
        ),
    )
}

fn plural(kind: &str) -> String {
    let kind = kind.to_lowercase();
    match kind.strip_suffix('y') {
        Some(stem) => format!("{stem}ies"),
        None if kind.ends_with('s') => kind + "es",
        None => kind + "s",
    }
}

/// Applies a strategic merge patch to a status, whose conditions are merged by type.
fn merge(into: &mut Value, patch: &Value) {
    match (into, patch) {
        (Value::Object(into), Value::Object(patch)) => {
            for (key, value) in patch.iter().filter(|(key, _)| !key.starts_with('$')) {
                merge(into.entry(key).or_insert(Value::Null), value);
            }
        }
        (Value::Array(into), Value::Array(patch)) => {
            for item in patch {
                match into.iter_mut().find(|it| it["type"] == item["type"]) {
                    Some(known) => merge(known, item),
                    None => into.push(item.clone()),
                }
            }
        }
        (into, patch) => *into = patch.clone(),
    }
}

impl Api {
    /// Makes a cluster of objects other than pods.
    pub(super) fn new(objects: Vec<Value>, scheduler_name: &str, replaces_victims: bool) -> Self {
        let mut api = Self {
            scheduler_name: scheduler_name.to_owned(),
            replaces_victims,
            version: 1,
            ..Self::default()
        };
        for mut object in objects {
            object["metadata"]["resourceVersion"] = "1".into();
            api.objects
                .entry(object["kind"].as_str().unwrap_or_default().to_owned())
                .or_default()
                .push(object);
        }
        api
    }

    /// Gives an object the next version, sends it to the watches, and returns its text.
    fn publish(&mut self, kind: &'static str, event: &str, object: &mut Value) -> String {
        self.version += 1;
        object["metadata"]["resourceVersion"] = self.version.to_string().into();
        let text = serde_json::to_string(object).expect("a value has only texts as keys");
        let line: Arc<str> = format!("{{\"type\":\"{event}\",\"object\":{text}}}\n").into();
        self.watches
            .retain(|(wanted, watch)| *wanted != kind || watch.send(Arc::clone(&line)).is_ok());
        if self.events.len() == EVENTS_KEPT {
            self.events.pop_front();
        }
        self.events.push_back((kind, line));
        text
    }

    fn store(&mut self, id: usize, event: &str, pod: &mut Value) {
        let waits = event != "DELETED" && pod["spec"]["nodeName"].is_null();
        let is_nominated =
            pod["status"]["nominatedNodeName"].as_str().is_some_and(|it| !it.is_empty());
        for (set, is_in) in [
            (&mut self.unbound, true),
            (&mut self.untried, refusal(pod).is_none()),
            (&mut self.nominated, is_nominated),
        ] {
            if waits && is_in {
                set.insert(id)
            } else {
                set.remove(&id)
            };
        }
        let text = self.publish("Pod", event, pod);
        self.pods.insert(id, (self.version, text));
    }

    fn pod(&self, id: usize) -> Option<Value> {
        serde_json::from_str(&self.pods.get(&id)?.1).ok()
    }

    pub(super) fn is_bound(&self, id: usize) -> bool {
        !self.unbound.contains(&id)
    }

    /// Names a pod in an error, with the scheduler's last message about it.
    pub(super) fn describe(&self, id: usize) -> String {
        let pod = self.pod(id).unwrap_or_default();
        let name = pod["metadata"]["annotations"][TASK]
            .as_str()
            .map_or_else(|| name_of(&pod), str::to_owned);
        refusal(&pod).map_or(name.clone(), |message| format!("{name} ({message})"))
    }

    pub(super) fn create(&mut self, id: usize, mut pod: Value) {
        // A new name each time, so that a late call about an earlier pod of this number finds nothing.
        if pod["metadata"]["name"].is_null() {
            pod["metadata"]["name"] = format!("pod-{}", self.version).into();
        }
        pod["metadata"]["uid"] = self.version.to_string().into();
        pod["spec"]["schedulerName"] = self.scheduler_name.clone().into();
        pod["status"]["phase"] = "Pending".into();
        if !pod["spec"]["nodeName"].is_null() {
            self.start(&mut pod);
        }
        self.by_name.insert(name_of(&pod), id);
        self.store(id, "ADDED", &mut pod);
    }

    fn start(&mut self, pod: &mut Value) {
        let given = pod["status"]["startTime"].as_str().and_then(|it| it.parse().ok());
        let start = given.map_or(self.last_start + 1, jiff::Timestamp::as_second);
        self.last_start = self.last_start.max(start);
        pod["status"]["startTime"] = timestamp(start).into();
        pod["status"]["phase"] = "Running".into();
        self.sent.bound += 1;
    }

    pub(super) fn delete(&mut self, id: usize) -> Option<Value> {
        let mut pod = self.pod(id)?;
        self.sent.deleted += u64::from(self.is_bound(id));
        self.store(id, "DELETED", &mut pod);
        self.pods.remove(&id);
        self.by_name.remove(&name_of(&pod));
        Some(pod)
    }

    /// Cordons or uncordons the node at a position of the list.
    pub(super) fn cordon(&mut self, position: usize, is_cordoned: bool) {
        let mut nodes = self.objects.remove("Node").unwrap_or_default();
        self.sent.nodes += 1;
        nodes[position]["spec"]["unschedulable"] = is_cordoned.into();
        // The metrics count a changed annotation, but no cordon.
        nodes[position]["metadata"]["annotations"]["cell/update"] =
            self.sent.nodes.to_string().into();
        self.publish("Node", "MODIFIED", &mut nodes[position]);
        self.objects.insert("Node".to_owned(), nodes);
    }

    /// Whether a request binds a pod whose last status patch the scheduler has yet to see. If it saw the binding first,
    /// it would queue the pod once more, and might preempt for it. A real API server is too slow for that race.
    pub(super) fn is_early_binding(&self, target: &str) -> bool {
        let name = || {
            target
                .strip_prefix("/api/v1/namespaces/")?
                .strip_suffix("/binding")?
                .split_once("/pods/")
        };
        name()
            .and_then(|(namespace, name)| self.by_name.get(&format!("{namespace}/{name}")))
            .is_some_and(|id| self.unseen_patches.contains_key(id))
    }

    /// Notes how many status patches of unbound pods, and deletions of bound ones, the scheduler has seen.
    pub(super) fn confirm(&mut self, patches: u64, deleted: u64) {
        self.unseen_patches.retain(|_, count| *count > patches);
        self.seen_deleted = deleted;
    }

    pub(super) fn write_count(&self) -> usize {
        self.writes.len()
    }

    pub(super) fn take_writes(&mut self) -> Vec<Write> {
        std::mem::take(&mut self.writes)
    }

    /// Ends all watches, and with them their threads.
    pub(super) fn close(&mut self) {
        self.watches.clear();
    }

    pub(super) fn answer(&mut self, method: &str, target: &str, body: &[u8]) -> Response {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let parts: Vec<&str> = path.split('/').skip(1).collect();
        let answer = match (method, parts.as_slice()) {
            ("GET", ["api", "v1", resource]) => self.list("v1", resource, query),
            ("GET", ["apis", group, version, resource]) => {
                self.list(&format!("{group}/{version}"), resource, query)
            }
            (_, ["api", "v1", "namespaces", _, "events", ..]) => {
                Some(Response::Whole(201, r#"{"kind":"Event","apiVersion":"v1"}"#.to_owned()))
            }
            (_, ["api", "v1", "namespaces", namespace, "pods", name, rest @ ..]) => {
                let body: Value = serde_json::from_slice(body).unwrap_or_default();
                self.by_name.get(&format!("{namespace}/{name}")).copied().and_then(|id| {
                    match (method, rest) {
                        ("GET", []) => Some(Response::Whole(200, self.pods[&id].1.clone())),
                        ("POST", ["binding"]) => self.bind(id, body["target"]["name"].as_str()?),
                        ("PATCH", ["status"]) => self.patch(id, &body["status"]),
                        ("DELETE", []) | ("POST", ["eviction"]) => self.preempt(id),
                        _ => Some(status(405, "MethodNotAllowed")),
                    }
                })
            }
            _ => None,
        };
        answer.unwrap_or_else(|| status(404, "NotFound"))
    }

    fn list(&mut self, api_version: &str, resource: &str, query: &str) -> Option<Response> {
        let Some(kind) = KINDS.into_iter().find(|kind| plural(kind) == resource) else {
            self.unserved = Some(format!("{resource} of {api_version}"));
            return None;
        };
        let option = |key| {
            query
                .split('&')
                .filter_map(|it| it.split_once('='))
                .find(|it| it.0 == key)
                .map(|it| it.1)
        };
        if option("sendInitialEvents").is_some() {
            // The client then falls back to a list.
            return Some(status(422, "Invalid"));
        }
        if option("watch").is_some() {
            let seen = option("resourceVersion")
                .and_then(|it| it.parse().ok())
                .filter(|_| ["Pod", "Node"].contains(&kind));
            let missed =
                usize::try_from(self.version.saturating_sub(seen.unwrap_or(self.version))).ok()?;
            let Some(first) = self.events.len().checked_sub(missed) else {
                return Some(status(410, "Expired"));
            };
            let (watch, lines) = channel();
            self.events
                .range(first..)
                .filter(|it| it.0 == kind)
                .try_for_each(|it| watch.send(Arc::clone(&it.1)))
                .ok()?;
            self.watches.push((kind, watch));
            return Some(Response::Stream(lines));
        }
        // The order of the list becomes that of the scheduler's queue.
        let mut pods: Vec<_> = self.pods.values().take_while(|_| kind == "Pod").collect();
        pods.sort_unstable();
        let others = self.objects.get(kind).into_iter().flatten().map(Value::to_string);
        let items = Vec::from_iter(pods.into_iter().map(|it| it.1.clone()).chain(others)).join(",");
        let (api_version, version) = (json!(api_version), self.version);
        Some(Response::Whole(
            200,
            format!(
                r#"{{"kind":"{kind}List","apiVersion":{api_version},"metadata":{{"resourceVersion":"{version}"}},"items":[{items}]}}"#
            ),
        ))
    }

    fn bind(&mut self, id: usize, node: &str) -> Option<Response> {
        if self.is_bound(id) {
            return Some(status(409, "Conflict"));
        }
        if self.nominated.contains(&id) {
            self.claim_victims(id, node);
        }
        let mut pod = self.pod(id)?;
        pod["spec"]["nodeName"] = node.into();
        pod["status"] = Value::Null;
        self.start(&mut pod);
        self.store(id, "MODIFIED", &mut pod);
        self.writes.push(Write::Bind { pod: id, node: node.to_owned() });
        Some(status(201, "Created"))
    }

    fn patch(&mut self, id: usize, patch: &Value) -> Option<Response> {
        let mut pod = self.pod(id)?;
        if patch.is_object() {
            merge(&mut pod["status"], patch);
        }
        if !self.is_bound(id) {
            self.patch_count += 1;
            self.unseen_patches.insert(id, self.patch_count);
        }
        self.first_message = self.first_message.take().or_else(|| refusal(&pod).map(str::to_owned));
        if let Some(node) = pod["status"]["nominatedNodeName"].as_str() {
            self.claim_victims(id, node);
        }
        self.store(id, "MODIFIED", &mut pod);
        Some(Response::Whole(200, self.pods[&id].1.clone()))
    }

    /// A deletion does not name the preemptor. The nomination that follows it does.
    fn claim_victims(&mut self, preemptor: usize, on: &str) {
        for write in &mut self.writes {
            if let Write::Preempt { node, by: by @ None, .. } = write
                && node == on
            {
                *by = Some(preemptor);
            }
        }
    }

    fn preempt(&mut self, id: usize) -> Option<Response> {
        let mut pod = self.delete(id)?;
        // A victim whose own binding was still on its way has never run.
        if let Value::String(node) = pod["spec"]["nodeName"].take() {
            self.writes.push(Write::Preempt { victim: id, node, by: None });
        }
        if self.replaces_victims && pod["metadata"]["deletionTimestamp"].is_null() {
            pod["metadata"]["name"] = Value::Null;
            pod["status"] = Value::Null;
            self.create(id, pod);
        }
        Some(status(200, "Deleted"))
    }
}
