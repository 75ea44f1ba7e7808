//! Evicts pods from the nodes of a recorded Kubernetes cluster: for drains, and for `NoExecute` taints.
//!
//! The recording says when a node is drained or tainted. Which pods that hits depends on the policy.

use std::collections::BTreeSet;

use cell::MachineId;
use cell::kube::recording::RecordedNode;
use cell::kube::{Taint, TaintEffect};
use scheduler::kube::taint_toleration::tolerates;
use traces_model::history::TaskNumber;
use warnings::Warning;

use super::{Action, Controller, Refused, Saved, Wake};
use crate::kernel::Kernel;
use crate::kernel::agenda::{Moment, Turn};
use crate::kernel::command::{Command, Refusal};
use crate::kernel::view::View;
use crate::records::EndCause;

/// The time after which `kubectl drain` repeats an eviction that a budget has refused.
const RETRY_US: u64 = 5_000_000;

/// A look at the pods of a node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Visit {
    time_us: u64,
    machine: MachineId,
    purpose: Purpose,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Purpose {
    Taints,
    Drain,
}

struct NodeEvictions {
    visits: BTreeSet<Visit>,
    /// The evictions that a budget still refused just before their node was deleted.
    unfinished: Option<Refused>,
}

pub(super) fn make(kernel: &Kernel<'_, '_>, saved: Option<&Saved>) -> Option<Box<dyn Controller>> {
    let recording =
        kernel.setup().history.cell.kube_recording().filter(|_| kernel.setup().has_policy())?;
    let earliest_us = kernel.now_us() + u64::from(saved.is_some());
    let mut visits = BTreeSet::new();
    for (row, node) in recording.nodes.iter().enumerate() {
        for purpose in [Purpose::Taints, Purpose::Drain] {
            let Some(first_us) = first_visit_us(node, purpose) else { continue };
            let time_us =
                first_us + earliest_us.saturating_sub(first_us).next_multiple_of(RETRY_US);
            if time_us < node.time_us.end {
                visits.insert(Visit { time_us, machine: MachineId::from_index(row), purpose });
            }
        }
    }
    Some(Box::new(NodeEvictions {
        visits,
        unfinished: saved.and_then(|saved| saved.unfinished_drains.clone()),
    }))
}

fn first_visit_us(node: &RecordedNode, purpose: Purpose) -> Option<u64> {
    match purpose {
        Purpose::Taints => (!node.tainted_since_us.is_empty()).then_some(node.time_us.start),
        Purpose::Drain => node.drained_from_us,
    }
}

fn node_of<'a>(kernel: &Kernel<'a, '_>, machine: MachineId) -> &'a RecordedNode {
    &kernel
        .setup()
        .history
        .cell
        .kube_recording()
        .expect("only a recording has this controller")
        .nodes[machine.index()]
}

/// Returns when the `NoExecute` taints of its node evict a pod; `None` if the pod tolerates them for ever.
fn taint_deadline_us(
    kernel: &Kernel<'_, '_>,
    number: TaskNumber,
    machine: MachineId,
) -> Option<u64> {
    let cell = &kernel.setup().history.cell;
    let kube = cell.kube.as_ref()?;
    let task = kernel.tasks().id(number);
    let all_seconds = &cell.recorded_spec(task)?.toleration_seconds;
    let tolerated_seconds = |taint: &Taint| {
        let first = kube
            .pod_of(task)
            .tolerations
            .iter()
            .position(|toleration| tolerates(toleration, taint));
        first.map_or(Some(0), |position| all_seconds[position])
    };
    let taints = kube.nodes[machine.index()]
        .taints
        .iter()
        .filter(|taint| taint.effect == TaintEffect::NoExecute);
    let since_us = &node_of(kernel, machine).tainted_since_us;
    taints
        .filter_map(|taint| {
            Some(since_us.get(&taint.key)? + u64::from(tolerated_seconds(taint)?) * 1_000_000)
        })
        .min()
}

impl Controller for NodeEvictions {
    fn wake(&self) -> Wake {
        self.visits.first().map_or(Wake::Never, |visit| {
            Wake::At(Moment { time_us: visit.time_us, turn: Turn::First })
        })
    }

    fn act(&mut self, view: &mut View<'_, '_, '_>) -> Action {
        let visit = self.visits.pop_first().expect("a visit is due");
        let node = node_of(view, visit.machine);
        let mut commands = Vec::new();
        let mut has_candidates = false;
        for task in view.workload_on(visit.machine) {
            // A pod that has come since tolerates the cordon or the taints, and would come back after each eviction.
            if view.tasks()[task].placed_us() > first_visit_us(node, visit.purpose) {
                continue;
            }
            let (due_us, cause) = match visit.purpose {
                Purpose::Taints => {
                    (taint_deadline_us(view, task, visit.machine), EndCause::MachineFailed)
                }
                Purpose::Drain => {
                    let spec = view.setup().history.cell.recorded_spec(view.tasks().id(task));
                    let is_spared =
                        node.is_closed_by_autoscaler && spec.is_some_and(|spec| spec.keeps_node);
                    ((!is_spared).then_some(visit.time_us), EndCause::Drained)
                }
            };
            has_candidates |= due_us.is_some();
            if due_us.is_some_and(|due_us| due_us <= visit.time_us) {
                commands.push(Command::Evict { task, cause });
            }
        }
        if has_candidates && visit.time_us + RETRY_US < node.time_us.end {
            self.visits.insert(Visit { time_us: visit.time_us + RETRY_US, ..visit });
        }
        Action::last(commands)
    }

    fn handle_refusal(
        &mut self,
        command: &Command,
        refusal: Refusal,
        kernel: &Kernel<'_, '_>,
    ) -> bool {
        if let Command::Evict { task, .. } = *command
            && let Some(node) =
                kernel.tasks()[task].machine().map(|machine| node_of(kernel, machine))
            && node.is_deleted
            && node.time_us.end <= kernel.now_us() + RETRY_US
        {
            Refused::add(&mut self.unfinished, || kernel.tasks().name(task), refusal);
        }
        refusal == Refusal::BudgetOfTask
    }

    fn save(&self, saved: &mut Saved) {
        saved.unfinished_drains.clone_from(&self.unfinished);
    }

    fn warnings(&self, _kernel: &Kernel<'_, '_>) -> Vec<Warning> {
        let warning = |Refused { count, first, .. }: &Refused| Warning::DrainsUnfinished {
            count: *count,
            first_refusal: first.clone(),
        };
        self.unfinished.iter().map(warning).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::controllers::testing::{Bench, TimedCommand};
    use crate::fixtures::Fixture;

    /// Returns a watch event in the first hour of a recording.
    fn event(second: u64, kind: &str, object: &Value) -> Value {
        let time = format!("1970-01-01T00:{:02}:{:02}Z", second / 60, second % 60);
        json!({"time": time, "type": kind, "object": object})
    }

    fn node(name: &str, spec: &Value) -> Value {
        let status = json!({"allocatable": {"cpu": "4", "memory": "16Gi", "pods": "110"}});
        json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "spec": spec, "status": status})
    }

    /// Returns a pod of the ReplicaSet `app` that runs on the node `old`.
    fn pod(app: &str, number: u32, tolerations: &Value) -> Value {
        let owner = json!({"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": app, "uid": app, "controller": true});
        let metadata = json!({"name": format!("{app}-{number}"), "labels": {"app": app}, "ownerReferences": [owner]});
        let containers = json!([{"name": "main", "resources": {"requests": {"cpu": "1"}}}]);
        let spec = json!({"nodeName": "old", "containers": containers, "tolerations": tolerations});
        json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
    }

    /// Returns a recording that begins with the node `old` and these objects, and lasts 1,000 s.
    fn recording(objects: &[Value], later_events: &[Value]) -> Fixture {
        let mut events = vec![event(0, "ADDED", &node("old", &json!({})))];
        events.extend(objects.iter().map(|object| event(0, "ADDED", object)));
        events.extend_from_slice(later_events);
        events.push(event(1000, "BOOKMARK", &Value::Null));
        Fixture::of_recording(&events)
    }

    /// Returns a recording of two pods, of which a budget lets one be down. Their node is cordoned at 100 s, and deleted at 112 s.
    fn drain_with_budget(events_during_drain: &[Value]) -> Fixture {
        let spec = json!({"maxUnavailable": 1, "selector": {"matchLabels": {"app": "web"}}});
        let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": {"name": "web"}, "spec": spec});
        let cordoned = node("old", &json!({"unschedulable": true}));
        let mut events = vec![event(100, "MODIFIED", &cordoned)];
        events.extend_from_slice(events_during_drain);
        events.push(event(112, "DELETED", &cordoned));
        recording(&[budget, pod("web", 0, &json!([])), pod("web", 1, &json!([]))], &events)
    }

    /// Describes evictions, such as `100 s: web/0 Drained`.
    fn evictions_until(bench: &mut Bench<'_, '_, '_>, second: u64) -> Vec<String> {
        let commands = bench.run_until(second);
        let describe = |TimedCommand { second, command }| {
            let Command::Evict { task, cause } = command else { panic!("{command:?}") };
            let id = bench.kernel.tasks().id(task);
            let job = &bench.kernel.setup().history.cell.job(id.job).name;
            format!("{second} s: {}/{} {cause:?}", job.rsplit('/').next().unwrap(), id.position)
        };
        commands.into_iter().map(describe).collect()
    }

    #[test]
    fn a_taint_evicts_each_pod_when_its_toleration_ends() {
        let pods = [
            pod("intolerant", 0, &json!([])),
            pod(
                "patient",
                0,
                &json!([{"key": "down", "effect": "NoExecute", "tolerationSeconds": 60}]),
            ),
            pod("tolerant", 0, &json!([{"key": "down"}])),
        ];
        let tainted = node("old", &json!({"taints": [{"key": "down", "effect": "NoExecute"}]}));
        recording(&pods, &[event(100, "MODIFIED", &tainted)]).with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(0);
            assert_eq!(evictions_until(&mut bench, 122), ["100 s: intolerant/0 MachineFailed"]);

            bench.save_and_restore();
            assert_eq!(evictions_until(&mut bench, 200), ["160 s: patient/0 MachineFailed"]);
            assert_eq!(bench.controller.wake(), Wake::Never);
        });
    }

    #[test]
    fn a_drain_repeats_a_refused_eviction_until_the_budget_allows_it() {
        drain_with_budget(&[event(107, "ADDED", &node("new", &json!({})))]).with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(0);
            assert_eq!(
                evictions_until(&mut bench, 200),
                [
                    "100 s: web/0 Drained",
                    "100 s: web/1 Drained",
                    "105 s: web/1 Drained",
                    "110 s: web/1 Drained"
                ]
            );
            assert!(bench.controller.warnings(bench.kernel).is_empty());
        });
    }

    #[test]
    fn a_pod_that_a_budget_holds_until_its_node_is_deleted_is_reported_once() {
        drain_with_budget(&[]).with_kernel(|kernel| {
            let mut bench = Bench::new(kernel, make);
            bench.pass_at(0);
            bench.run_until(200);
            bench.save_and_restore();

            let mut saved = Saved::default();
            bench.controller.save(&mut saved);
            assert_eq!(saved.unfinished_drains.unwrap().count, 1);
            assert_eq!(bench.controller.warnings(bench.kernel).len(), 1);
        });
    }

    #[test]
    fn only_the_drain_of_an_autoscaler_spares_a_protected_pod() {
        let mut protected = pod("train", 0, &json!([]));
        protected["metadata"]["annotations"] = json!({"karpenter.sh/do-not-disrupt": "true"});
        let pods = [protected, pod("web", 0, &json!([]))];
        let check = |closing: Value, expected: &[&str]| {
            let closed = node("old", &closing);
            let events = [event(100, "MODIFIED", &closed), event(112, "DELETED", &closed)];
            recording(&pods, &events).with_kernel(|kernel| {
                let mut bench = Bench::new(kernel, make);
                bench.pass_at(0);
                assert_eq!(evictions_until(&mut bench, 200), expected);
            });
        };

        check(json!({"unschedulable": true}), &["100 s: train/0 Drained", "100 s: web/0 Drained"]);
        let taint = json!({"key": "karpenter.sh/disrupted", "effect": "NoSchedule"});
        check(json!({"taints": [taint]}), &["100 s: web/0 Drained"]);
    }
}
