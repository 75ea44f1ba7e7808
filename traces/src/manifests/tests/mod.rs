//! Tests of the whole reader, with small dumps that are right or wrong.

mod admission;
mod content;
mod counts;
mod files;
mod kinds;
mod wrong;

use cell::kube::{Amounts, HostPort, InclusionPolicy, Objects, Operator, PreemptionPolicy};
use cell::{Cell, Constraint, Host, MachineId, Predicate, Strength, TaskState};
use traces_model::doctor::ReadOptions;
use traces_model::finding::FindingKind;

use crate::load;
use crate::testing::{LENIENT, STRICT, folder_with, message};
use crate::trace::Trace;

/// Two nodes, each a document.
const NODES: &str = "\
apiVersion: v1
kind: Node
metadata: {name: n0, labels: {kubernetes.io/hostname: n0, topology.kubernetes.io/zone: a, disk: ssd}}
status: {allocatable: {cpu: 4, memory: 8Gi, pods: 20, ephemeral-storage: 10G}}
---
apiVersion: v1
kind: Node
metadata: {name: n1, labels: {kubernetes.io/hostname: n1, topology.kubernetes.io/zone: b}}
spec: {taints: [{key: own, value: x, effect: NoSchedule}]}
status: {capacity: {cpu: 3999500u, memory: '4.5', nvidia.com/gpu: 2}}
";

/// Returns a pod with these entries in its metadata and its spec.
fn pod(name: &str, metadata: &str, spec: &str) -> String {
    let metadata = if metadata.is_empty() { String::new() } else { format!(", {metadata}") };
    format!(
        "apiVersion: v1\nkind: Pod\nmetadata: {{name: {name}{metadata}}}\nspec:\n  \
         containers: [{{name: c, resources: {{requests: {{cpu: 1}}}}}}]\n{spec}"
    )
}

fn pod_without_requests(name: &str, metadata: &str) -> String {
    pod(name, metadata, "").replace(", resources: {requests: {cpu: 1}}", "")
}

/// Returns a controller of the group `apps`.
fn app(kind: &str, name: &str, spec: &str) -> String {
    format!(
        "apiVersion: apps/v1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec:\n  \
         selector: {{matchLabels: {{app: {name}}}}}\n  \
         template:\n    metadata: {{labels: {{app: {name}}}}}\n    \
         spec: {{containers: [{{name: c, resources: {{requests: {{cpu: 1}}}}}}]}}\n{spec}"
    )
}

/// Returns the entry of a pod's metadata that names its controller.
fn owned(kind: &str, name: &str) -> String {
    format!(
        "ownerReferences: [{{apiVersion: apps/v1, kind: {kind}, name: {name}, uid: '', controller: true}}]"
    )
}

fn load_files(files: &[(&str, &[u8])], options: ReadOptions) -> Result<Trace, String> {
    let folder = folder_with(files);
    load(&format!("manifests:{}", folder.path().display()), options).map_err(|error| {
        message(&error, folder.path()).replace(folder.path().to_str().unwrap(), "DIR")
    })
}

/// Loads the two nodes and these documents as one file.
fn read(documents: &[String]) -> Trace {
    let text = format!("{NODES}---\n{}", documents.join("\n---\n"));
    load_files(&[("a.yaml", text.as_bytes())], STRICT).unwrap()
}

fn kube(cell: &Cell) -> &Objects {
    cell.kube.as_ref().unwrap()
}

/// Returns each job's name with a character for each task: the machine's number, `-` for pending,
/// `?` for a node that is not in the dump.
fn jobs(cell: &Cell) -> Vec<String> {
    assert_eq!(cell.jobs.len(), kube(cell).pods.len());
    let place = |task: &cell::Task| match task.state {
        TaskState::Pending => "-".to_owned(),
        TaskState::Running { on: Some(Host::Machine(MachineId(machine))) } => machine.to_string(),
        TaskState::Running { .. } => "?".to_owned(),
    };
    let all = |job: &cell::Job| job.tasks.iter().map(place).collect::<Vec<_>>().concat();
    cell.jobs.iter().map(|job| format!("{} {}", job.name, all(job))).collect()
}

/// Returns the example of a kind of finding, or an empty text.
fn said(trace: &Trace, kind: FindingKind) -> &str {
    let finding = trace.doctor.findings.iter().find(|finding| finding.kind == kind);
    finding.map_or("", |finding| &finding.example.detail)
}

/// Returns the CPU limit of each job's first task, in milli-cores.
fn cpus(trace: &Trace) -> Vec<u64> {
    trace.cell.jobs.iter().map(|job| job.tasks[0].limit.cpu.0).collect()
}

fn hard(attribute: &str, predicate: Predicate) -> Constraint {
    Constraint { attribute: attribute.to_owned(), predicate, strength: Strength::Hard }
}

#[test]
fn the_example_is_read() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/manifests");
    let trace = load(&format!("manifests:{}", folder.display()), STRICT).unwrap();
    let jobs = jobs(&trace.cell);
    assert_eq!(jobs[..2], ["Pod/research/notebook -", "Deployment/shop/web 13----"]);
    assert_eq!(jobs[2], "StatefulSet/shop/db 2-3");
    assert_eq!(jobs[3..9].len(), 6);
    assert_eq!(jobs[9], "Job/research/train ---");
    assert_eq!(jobs.len(), 10);
    let budget = &kube(&trace.cell).budgets[0];
    assert_eq!(budget.allowed, 0); // two of three pods are healthy, and only one may be missing
    assert_eq!(trace.doctor.unread_kinds["ConfigMap"], 1);
    assert_eq!(trace.doctor.count(FindingKind::UnlikeTemplate), 0);
}

#[test]
fn a_cluster_of_twenty_thousand_pods_is_read() {
    let mut text = NODES.to_owned();
    for index in 0..20_000 {
        text.push_str("---\n");
        text.push_str(&pod(&format!("p{index}"), "", "  nodeName: n0\n"));
    }
    let trace = load_files(&[("a.yaml", text.as_bytes())], STRICT).unwrap();
    assert_eq!(trace.cell.jobs.len(), 20_000);
}
