//! Replays of recorded Kubernetes clusters. `python/tests/test_record.py` has the recorder on a real control plane.

mod autoscalers;
mod final_drain;
mod incidents;
mod reading;
mod rules;
mod unmodelled;

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::kube_drains::patched;
use crate::kube_dumps::File;

const HOST: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const POLICIES: [&str; 4] = ["kube-1.34", "kube-1.34-most-allocated", "borg-hybrid", "shape-fit-2"];

/// Returns a node of four cores, whose zone is the first letter of its name.
fn node(name: &str, patch: &Value) -> Value {
    let metadata = json!({"name": name, "labels": {HOST: name, ZONE: name[..1], "node.kubernetes.io/instance-type": "usual"}});
    let status = json!({"allocatable": {"cpu": "4", "memory": "16Gi", "pods": "110"}});
    patched(
        json!({"apiVersion": "v1", "kind": "Node", "metadata": metadata, "status": status}),
        patch,
    )
}

/// Returns the pod `KIND/APP-NUMBER`, which waits unless its spec has a `nodeName`.
fn pod(path: &str, cores: f64, spec: &Value) -> Value {
    let (kind, name) = path.split_once('/').unwrap();
    let (app, _) = name.split_once('-').unwrap();
    let owner =
        json!({"apiVersion": "apps/v1", "kind": kind, "name": app, "uid": app, "controller": true});
    let metadata = json!({"name": name, "labels": {"app": app}, "ownerReferences": [owner]});
    let containers = json!([{"name": "main", "resources": {"requests": {"cpu": cores}}}]);
    let spec = patched(json!({"containers": containers}), spec);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

fn on(node: &str) -> Value {
    json!({"nodeName": node})
}

fn spread(app: &str, key: &str) -> Value {
    let mut rule = json!({"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"});
    rule["labelSelector"] = json!({"matchLabels": {"app": app}});
    json!({"topologySpreadConstraints": [rule]})
}

fn affinity(kind: &str, app: &str, key: &str) -> Value {
    let term = json!({"topologyKey": key, "labelSelector": {"matchLabels": {"app": app}}});
    json!({"affinity": {kind: {REQUIRED: [term]}}})
}

fn budget(app: &str, rule: &Value) -> Value {
    let spec = patched(json!({"selector": {"matchLabels": {"app": app}}}), rule);
    json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": app}, "spec": spec})
}

/// The lines of a recording of one hour, by their seconds.
#[derive(Clone)]
struct Script(BTreeMap<i64, Vec<Value>>);

impl Script {
    fn with_nodes(names: &str) -> Self {
        let mut script = Self(BTreeMap::from([(3600, vec![json!({"type": "BOOKMARK"})])]));
        for name in names.split(' ') {
            script.set(0, node(name, &json!({})));
        }
        script
    }

    fn set(&mut self, second: i64, object: Value) {
        self.0.entry(second).or_default().push(json!({"type": "MODIFIED", "object": object}));
    }

    fn delete(&mut self, second: i64, object: Value) {
        self.0.entry(second).or_default().push(json!({"type": "DELETED", "object": object}));
    }

    fn text(&self) -> String {
        let mut text = String::new();
        for (&second, lines) in &self.0 {
            let time = json!({"time": jiff::Timestamp::from_second(second).unwrap().to_string()});
            text.extend(lines.iter().map(|line| format!("{}\n", patched(time.clone(), line))));
        }
        text
    }

    fn replay(&self, options: &str) -> Outcome {
        replay(File::of(&self.text()).path(), options)
    }
}

#[derive(serde::Deserialize)]
struct Attempt {
    job_id: String,
    machine: String,
    start: f64,
}

struct Outcome {
    report: Value,
    attempts: Vec<Attempt>,
}

impl Outcome {
    fn metric(&self, key: &str) -> f64 {
        self.report["metrics"][key]["value"].as_f64().unwrap()
    }

    /// Lists the starts of an application's pods as `SECOND@NODE`.
    fn starts(&self, app: &str) -> String {
        let own =
            self.attempts.iter().filter(|attempt| attempt.job_id.ends_with(&format!("/{app}")));
        Vec::from_iter(own.map(|attempt| format!("{:.0}@{}", attempt.start, attempt.machine)))
            .join(" ")
    }
}

#[track_caller]
fn replay(path: &str, options: &str) -> Outcome {
    let table = tempfile::NamedTempFile::with_suffix(".csv").unwrap();
    let mut args = vec![
        "replay",
        "--trace",
        path,
        "--check-invariants",
        "--json",
        "--attempts",
        table.path().to_str().unwrap(),
    ];
    args.extend(options.split_whitespace());
    let output = crate::program::run(&args);
    assert!(output.status.success(), "{options}: {}", String::from_utf8_lossy(&output.stderr));
    let mut attempts: Vec<Attempt> =
        csv::Reader::from_path(table.path()).unwrap().deserialize().map(Result::unwrap).collect();
    attempts.sort_by(|a, b| a.start.total_cmp(&b.start).then(a.machine.cmp(&b.machine)));
    Outcome { report: serde_json::from_slice(&output.stdout).unwrap(), attempts }
}
