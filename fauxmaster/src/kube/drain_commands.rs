//! The shell commands that carry out a drain. All nodes are cordoned first, so that no pod moves twice.
//!
//! A drain has two forms. Its script waits for the replacements, and is meant to be pasted into a shell. Its list of bare
//! commands is for programs that watch the cluster themselves.

use std::collections::BTreeMap;

use cell::Cell;
use scheduler::{Accounting, Slot, Snapshot};
use serde_json::json;

use super::scale_down::ScaleDown;

/// The shell functions of a script.
///
/// `drain_step SELECTOR COMMAND...` runs a command that evicts the selected pods. It then waits until each of their controllers
/// has as many running pods and as many ready pods as before. The pods are read when the script runs, because an autoscaler
/// may have changed their number since the dump. A pod that succeeds needs no replacement.
///
/// A line of `drain_pods` begins with its weight in these counts: 0 for a pod to evict, 1 for a pod before the step, and -1 for
/// a pod after it. The names have a prefix, because an alias with the name of a function would break the paste.
const FUNCTIONS: &str = r#"seconds=${DRAIN_SECONDS:-600}
[ "$seconds" -gt 0 ] || { echo 'DRAIN_SECONDS is not a number of seconds.' >&2; exit 2; }
drain_pods() {
  weight=$1; shift
  kubectl get pods "$@" -o "jsonpath={range .items[*]}$weight"' {.metadata.namespace} {.metadata.ownerReferences[0].kind}:{.metadata.ownerReferences[0].uid} {.metadata.deletionTimestamp}{.status.phase} {.status.conditions[?(@.type=="Ready")].status}{"\n"}{end}'
}
drain_siblings() {
  for namespace in $(echo "$moved" | awk '{ print $2 }' | sort -u); do drain_pods "$1" -n "$namespace" || return; done
}
drain_is_replaced() {
  { echo "$moved"; echo "$before"; drain_siblings -1; } | awk '
    $1 == 0 && $3 !~ /^(DaemonSet:|Node:|:)/ { is_moved[$3] = 1 }
    is_moved[$3] && ($4 == "Succeeded" || $4 == "Running") { missing[$3 " running"] += $1 }
    is_moved[$3] && ($4 == "Succeeded" || $4 == "Running" && $5 == "True") { missing[$3 " ready"] += $1 }
    END { for (count in missing) if (missing[count] > 0) exit 1 }'
}
drain_step() {
  moved=$(drain_pods 0 -A --field-selector "$1") && before=$(drain_siblings 1) && shift && "$@" || return
  deadline=$(($(date +%s) + seconds))
  until drain_is_replaced; do
    [ "$(date +%s)" -lt "$deadline" ] && sleep 2 || { echo 'A replacement is not ready.' >&2; return 1; }
  done
}"#;

/// One call that evicts pods.
enum Step {
    Drain {
        row: usize,
    },
    /// The eviction of a pod that makes room on a node which stays.
    Evict {
        namespace: String,
        name: String,
    },
}

/// The steps that free some nodes.
struct Drain<'a> {
    start: &'a Snapshot<'a>,
    rows: Vec<usize>,
    steps: Vec<Step>,
}

/// Both forms of a drain. They are empty if no node is drained.
pub(crate) struct DrainCommands {
    pub(crate) commands: Vec<String>,
    pub(crate) script: String,
}

/// Returns the commands that drain some nodes one by one.
pub(super) fn plain(start: &Snapshot<'_>, rows: &[usize]) -> DrainCommands {
    let steps = rows.iter().map(|&row| Step::Drain { row }).collect();
    Drain { start, rows: rows.to_vec(), steps }.both_forms()
}

/// Returns the commands for a whole plan. Before each node is drained, the pods that make room elsewhere are evicted.
pub(crate) fn steered(cell: &Cell, plan: &ScaleDown) -> DrainCommands {
    let start = Snapshot::recorded(cell, &Slot::all(cell), Accounting::Limits);
    let row_of: BTreeMap<&String, usize> =
        cell.machines.iter().map(|machine| &machine.name).zip(0..).collect();
    let rows = Vec::from_iter(plan.removable.iter().map(|node| row_of[node]));

    let mut steps = Vec::new();
    for (node, &row) in plan.removable.iter().zip(&rows) {
        for planned in plan.moves.iter().filter(|step| step.frees == *node && step.from != *node) {
            let (namespace, name) =
                planned.pod.split_once('/').unwrap_or(("default", &planned.pod));
            steps.push(Step::Evict { namespace: namespace.to_owned(), name: name.to_owned() });
        }
        steps.push(Step::Drain { row });
    }
    Drain { start: &start, rows, steps }.both_forms()
}

impl Drain<'_> {
    fn both_forms(&self) -> DrainCommands {
        if self.rows.is_empty() {
            return DrainCommands { commands: Vec::new(), script: String::new() };
        }
        DrainCommands { commands: self.commands(), script: self.script() }
    }

    fn commands(&self) -> Vec<String> {
        let mut commands = vec![self.on_nodes("cordon", &self.rows)];
        for step in &self.steps {
            match step {
                Step::Drain { row } => commands.push(self.drain(*row, "")),
                Step::Evict { namespace, name } => {
                    commands.extend([evict(namespace, name), wait_for_end(namespace, name)]);
                }
            }
        }
        commands
    }

    /// Returns one subshell, so that nothing runs before all of it is pasted, and a failure does not end the user's shell.
    fn script(&self) -> String {
        let kube = self.start.cell().kube.as_deref().expect("it is a cluster");
        let mut open_rows = self.rows.clone();
        open_rows.retain(|&row| !kube.nodes[row].unschedulable);
        let uncordon = match open_rows.is_empty() {
            true => String::new(),
            false => format!("{}; ", self.on_nodes("uncordon", &open_rows)),
        };

        let mut lines = Vec::from_iter(FUNCTIONS.lines().map(str::to_owned));
        lines.push(format!(
            "drain_stop() {{ {uncordon}echo 'The drain was stopped.' >&2; exit 1; }}"
        ));
        lines.push("trap drain_stop HUP INT TERM".to_owned());
        lines.push(format!("{} || drain_stop", self.on_nodes("cordon", &self.rows)));
        for step in &self.steps {
            let (selector, command) = match step {
                Step::Drain { row } => (
                    format!("spec.nodeName={}", kube.nodes[*row].name),
                    self.drain(*row, r#" --timeout="$seconds"s"#),
                ),
                Step::Evict { namespace, name } => {
                    let calls = [evict(namespace, name), wait_for_end(namespace, name)];
                    lines.push(format!("drain_evict() {{ {}; }}", calls.join(" && ")));
                    let selector = format!("metadata.namespace={namespace},metadata.name={name}");
                    (selector, "drain_evict".to_owned())
                }
            };
            lines.push(format!("drain_step {} {command} || drain_stop", quoted(&[&selector])));
        }
        format!("(\n  {}\n)", lines.join("\n  "))
    }

    fn drain(&self, row: usize, further_options: &str) -> String {
        let cell = self.start.cell();
        let tasks = self.start.tasks_on(row).iter().filter(|&&task| !cell.is_tied(task));
        let pods = Vec::from_iter(
            tasks
                .filter_map(|task| cell.kube.as_ref()?.live.pods.get(task))
                .filter(|pod| !pod.is_daemon),
        );
        let mut words = format!("drain{further_options} --ignore-daemonsets");
        words.extend(
            pods.iter().any(|pod| pod.eviction.has_empty_dir).then_some(" --delete-emptydir-data"),
        );
        words.extend(pods.iter().any(|pod| !pod.has_controller).then_some(" --force"));
        self.on_nodes(&words, &[row])
    }

    fn on_nodes(&self, words: &str, rows: &[usize]) -> String {
        let machines = &self.start.cell().machines;
        let names = Vec::from_iter(rows.iter().map(|&row| machines[row].name.as_str()));
        let end_of_options =
            if names.iter().any(|name| name.starts_with('-')) { " --" } else { "" };
        format!("kubectl {words}{end_of_options} {}", quoted(&names))
    }
}

/// `kubectl` has no command to evict one pod, and `kubectl delete` would ignore disruption budgets. A budget refuses the
/// eviction until an earlier replacement is ready, so the command tries again, as `kubectl drain` does.
fn evict(namespace: &str, name: &str) -> String {
    let eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
            .to_string();
    let path = format!("/api/v1/namespaces/{namespace}/pods/{name}/eviction");
    let call =
        format!("echo {} | kubectl create -f - --raw {}", quoted(&[&eviction]), quoted(&[&path]));
    format!(
        r#"(left=${{DRAIN_SECONDS:-600}}; until {call}; do [ "$left" -gt 0 ] && sleep 5 || exit 1; left=$((left - 5)); done)"#
    )
}

/// A StatefulSet's replacement has the same name, so the wait cannot be for the name to disappear.
fn wait_for_end(namespace: &str, name: &str) -> String {
    let pod = quoted(&["-n", namespace, &format!("pod/{name}")]);
    format!(
        r#"(left=${{DRAIN_SECONDS:-600}}; while kubectl get {pod} --ignore-not-found -o 'jsonpath={{.metadata.deletionTimestamp}}' | grep -q .; do [ "$left" -gt 0 ] && sleep 1 || exit 1; left=$((left - 1)); done)"#
    )
}

fn quoted(words: &[&str]) -> String {
    shlex::try_join(words.iter().copied()).expect("names have no control characters")
}
