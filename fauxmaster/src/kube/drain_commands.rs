//! The shell commands that carry out a drain. All nodes are cordoned first, so that no pod moves twice.

use std::collections::BTreeMap;

use cell::Cell;
use scheduler::{Accounting, Slot, Snapshot};
use serde_json::json;

use super::scale_down::ScaleDown;

/// Returns the commands that drain some nodes one by one.
pub(super) fn plain(start: &Snapshot<'_>, rows: &[usize]) -> Vec<String> {
    cordon(start.cell(), rows)
        .into_iter()
        .chain(rows.iter().map(|&row| drain(start, row)))
        .collect()
}

/// Returns the commands for a whole plan. Before each node is drained, the pods that make room elsewhere are evicted.
pub(crate) fn steered(cell: &Cell, plan: &ScaleDown) -> Vec<String> {
    let start = Snapshot::recorded(cell, &Slot::all(cell), Accounting::Limits);
    let row_of: BTreeMap<&String, usize> =
        cell.machines.iter().map(|machine| &machine.name).zip(0..).collect();
    let rows = Vec::from_iter(plan.removable.iter().map(|node| row_of[node]));

    let mut commands = Vec::from_iter(cordon(cell, &rows));
    for (node, row) in plan.removable.iter().zip(rows) {
        let making_room =
            plan.moves.iter().filter(|planned| planned.frees == *node && planned.from != *node);
        commands.extend(making_room.flat_map(|planned| evict(&planned.pod)));
        commands.push(drain(&start, row));
    }
    commands
}

fn cordon(cell: &Cell, rows: &[usize]) -> Option<String> {
    (!rows.is_empty()).then(|| on_nodes("cordon", cell, rows))
}

fn drain(start: &Snapshot<'_>, row: usize) -> String {
    let cell = start.cell();
    let tasks = start.tasks_on(row).iter().filter(|&&task| !cell.is_tied(task));
    let pods = Vec::from_iter(
        tasks
            .filter_map(|task| cell.kube.as_ref()?.live.pods.get(task))
            .filter(|pod| !pod.is_daemon),
    );
    let mut words = "drain --ignore-daemonsets".to_owned();
    words.extend(
        pods.iter().any(|pod| pod.eviction.has_empty_dir).then_some(" --delete-emptydir-data"),
    );
    words.extend(pods.iter().any(|pod| !pod.has_controller).then_some(" --force"));
    on_nodes(&words, cell, &[row])
}

fn on_nodes(words: &str, cell: &Cell, rows: &[usize]) -> String {
    let names = Vec::from_iter(rows.iter().map(|&row| cell.machines[row].name.as_str()));
    let end_of_options = if names.iter().any(|name| name.starts_with('-')) { " --" } else { "" };
    format!("kubectl {words}{end_of_options} {}", quoted(&names))
}

/// `kubectl` has no command to evict one pod, and `kubectl delete` would ignore disruption budgets.
fn evict(pod: &str) -> [String; 2] {
    let (namespace, name) = pod.split_once('/').unwrap_or(("default", pod));
    let eviction =
        json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": name}})
            .to_string();
    let path = format!("/api/v1/namespaces/{namespace}/pods/{name}/eviction");
    // A StatefulSet's replacement has the same name, so the wait cannot be for the name to disappear.
    let pod = quoted(&["-n", namespace, &format!("pod/{name}")]);
    [
        format!("echo {} | kubectl create -f - --raw {}", quoted(&[&eviction]), quoted(&[&path])),
        format!(
            "while kubectl get {pod} --ignore-not-found -o 'jsonpath={{.metadata.deletionTimestamp}}' | grep -q .; do sleep 1; done"
        ),
    ]
}

fn quoted(words: &[&str]) -> String {
    shlex::try_join(words.iter().copied()).expect("names have no control characters")
}
