//! Tests of the decisions, without a server. `python/tests/test_extender*.py` run the program with a real kube-scheduler.

mod choices;
mod drains;
mod lag;

use std::sync::mpsc::Receiver;
use std::time::Duration;

use cell::kube::{HOSTNAME, ZONE};
use scheduler::Policy;
use serde_json::{Value, json};
use traces_kube::recording::fields::{RECORDED_KINDS, RecordedKind};

use crate::decider::Decider;
use crate::status::Status;
use crate::wire::{Question, Verb};
use crate::{Decision, Options, Outcome, Report, advisor_for};

const NODES: &RecordedKind = &RECORDED_KINDS[0];
const PODS: &RecordedKind = &RECORDED_KINDS[1];

fn named(policy: &str) -> Policy {
    Policy::by_name(policy).unwrap()
}

fn options(policy: Policy) -> Options {
    Options {
        policy: Some(policy),
        take_failure: None,
        seed: 1,
        is_shadow: false,
        plan: None,
        listen: "127.0.0.1:0".parse().unwrap(),
        monitor: None,
        patience: Duration::from_secs(60),
    }
}

fn node(number: usize, cores: u32) -> Value {
    let name = format!("n{number}");
    json!({
        "metadata": {"name": name, "labels": {HOSTNAME: name, ZONE: format!("z{}", number % 3)}},
        "status": {"allocatable": {"cpu": cores, "memory": format!("{}Gi", 4 * cores), "pods": 110}},
    })
}

/// Returns a waiting pod. `web-1` belongs to the ReplicaSet `web`.
fn pod(name: &str, cores: u64) -> Value {
    let app = name.split('-').next();
    let owner = json!({"kind": "ReplicaSet", "name": app, "uid": app, "controller": true});
    json!({
        "metadata": {"namespace": "default", "name": name, "uid": name, "labels": {"app": app}, "ownerReferences": [owner]},
        "spec": {"containers": [{"name": "main", "resources": {"requests": {"cpu": cores, "memory": "2Gi"}}}]},
    })
}

fn on(node: &str, mut pod: Value) -> Value {
    pod["spec"]["nodeName"] = node.into();
    pod
}

/// A decider with its cluster.
struct Bench {
    decider: Decider,
    reports: Receiver<Report>,
}

impl Bench {
    fn new(options: Options, cores: &[u32], pods: &[Value]) -> Self {
        let (status, reports) = Status::new(options.patience);
        let mut bench = Self {
            decider: Decider::new(advisor_for(&options).unwrap(), options, status),
            reports,
        };
        for (number, &cores) in cores.iter().enumerate() {
            bench.see(NODES, &node(number, cores));
        }
        for pod in pods {
            bench.see(PODS, pod);
        }
        bench.decider.begin();
        bench
    }

    fn see(&mut self, kind: &RecordedKind, object: &Value) {
        self.decider.model.mirror.update(kind, object);
        self.decider.follow_news(true);
    }

    fn delete(&mut self, pod: &Value) {
        self.decider.model.mirror.delete(PODS, pod);
        self.decider.follow_news(true);
    }

    fn call(&mut self, verb: Verb, arguments: &Value) -> Value {
        self.see(PODS, &arguments["Pod"]);
        let question = Question::parse(verb, arguments.to_string().as_bytes()).unwrap();
        let verdict = self.decider.decide(&question);
        let answer = question.answer(verdict.kept.as_deref());
        self.decider.commit(&question, verdict);
        answer
    }

    /// Offers some nodes for a pod, and returns the ones that are left. Spaces separate their names.
    fn filter(&mut self, pod: &Value, nodes: &str) -> String {
        let answer = self.call(
            Verb::Filter,
            &json!({"Pod": pod, "NodeNames": Vec::from_iter(nodes.split(' '))}),
        );
        serde_json::from_value::<Vec<String>>(answer["NodeNames"].clone()).unwrap().join(" ")
    }

    fn decisions(&self) -> Vec<Decision> {
        self.reports
            .try_iter()
            .filter_map(
                |report| {
                    if let Report::Decision(decision) = report { Some(decision) } else { None }
                },
            )
            .collect()
    }

    fn outcomes(&self) -> Vec<Outcome> {
        self.decisions().iter().map(|decision| decision.outcome).collect()
    }

    fn notes(&self) -> Vec<String> {
        self.reports
            .try_iter()
            .filter_map(|report| {
                if let Report::Note(note) | Report::Problem(note) = report {
                    Some(note)
                } else {
                    None
                }
            })
            .collect()
    }
}
