//! Recordings as tables: `nodes.csv`, `pods.csv`, `assignments.csv`, `preemptions.csv`, `run.json` and optionally
//! `scores.jsonl.gz`. They have no labels, rules or start times.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::path::Path;

use anyhow::{Context, anyhow, ensure};
use cell::kube::{Amounts, Container, Node, Pod};
use scheduler::kube::Cluster;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::DecisionsReport;
use super::compare::{Recorded, Replay};

#[derive(Debug, Deserialize)]
struct Run {
    kube_scheduler: String,
    percentage_of_nodes_to_score: usize,
    pods_per_node: i64,
    #[serde(default = "gpu_resource")]
    gpu_resource: String,
}

fn gpu_resource() -> String {
    "nvidia.com/gpu".to_owned()
}

#[derive(Debug, Deserialize)]
struct NodeRow {
    name: String,
    cpu_milli: i64,
    memory_mib: i64,
    #[serde(default)]
    gpu: i64,
}

#[derive(Debug, Deserialize)]
struct PodRow {
    name: String,
    cpu_milli: i64,
    memory_mib: i64,
    #[serde(default)]
    num_gpu: i64,
    #[serde(default)]
    priority: i32,
}

#[derive(Debug, Deserialize)]
struct AssignmentRow {
    order: usize,
    pod: String,
    node: String,
    /// The node that was nominated for the pod. For an unschedulable pod, the scheduler's message.
    #[serde(default)]
    nominated_first: String,
}

#[derive(Debug, Deserialize)]
struct PreemptionRow {
    victim: String,
    node: String,
    preemptor: String,
    at_order: usize,
}

#[derive(Debug, Deserialize)]
struct ScoreRow {
    order: usize,
    total: BTreeMap<String, i64>,
    #[serde(default)]
    plugins: BTreeMap<String, BTreeMap<String, i64>>,
}

const UNSCHEDULABLE: &str = "UNSCHEDULABLE";
const MIB: i64 = 1 << 20;

fn open(folder: &Path, name: &str) -> anyhow::Result<File> {
    let path = folder.join(name);
    user_files::open(&path).with_context(|| format!("cannot read {}", path.display()))
}

fn rows<T: DeserializeOwned>(folder: &Path, name: &str) -> anyhow::Result<Vec<T>> {
    let mut reader = csv::Reader::from_reader(open(folder, name)?);
    let path = folder.join(name);
    reader.deserialize().map(|row| row.with_context(|| path.display().to_string())).collect()
}

fn scores(folder: &Path) -> anyhow::Result<BTreeMap<usize, ScoreRow>> {
    const NAME: &str = "scores.jsonl.gz";
    if !folder.join(NAME).exists() {
        return Ok(BTreeMap::new());
    }
    let reader = BufReader::new(flate2::read::GzDecoder::new(open(folder, NAME)?));
    let mut scores = BTreeMap::new();
    for (number, line) in reader.lines().enumerate() {
        let at = || format!("{}:{}", folder.join(NAME).display(), number + 1);
        let row: ScoreRow = serde_json::from_str(&line.with_context(at)?).with_context(at)?;
        scores.insert(row.order, row);
    }
    Ok(scores)
}

pub(super) fn follow(
    folder: &Path,
    progress: &dyn Fn(usize, usize),
) -> anyhow::Result<DecisionsReport> {
    let path = folder.join("run.json");
    let run: Run = serde_json::from_reader(BufReader::new(open(folder, "run.json")?))
        .with_context(|| path.display().to_string())?;
    // The recording may have a remark after the resource's name.
    let gpu_resource = run.gpu_resource.split([',', ' ']).next().unwrap_or_default().to_owned();
    let run = Run { gpu_resource, ..run };
    let nodes: Vec<NodeRow> = rows(folder, "nodes.csv")?;
    let pods: Vec<PodRow> = rows(folder, "pods.csv")?;
    let assignments: Vec<AssignmentRow> = rows(folder, "assignments.csv")?;
    let preemptions: Vec<PreemptionRow> = rows(folder, "preemptions.csv")?;
    let mut scores = scores(folder)?;
    let cluster = Cluster::new(nodes.iter().map(|row| node(row, &run)).collect(), BTreeMap::new());
    let mut replay =
        Replay::new(&run.kube_scheduler, run.percentage_of_nodes_to_score, cluster, pods.len())
            .context("run.json")?;
    let mut by_order: BTreeMap<usize, Vec<&PreemptionRow>> = BTreeMap::new();
    for row in &preemptions {
        ensure!(
            pods.get(row.at_order).is_some_and(|pod| pod.name == row.preemptor),
            "preemptions.csv: preemptor {:?} is not pod number {}",
            row.preemptor,
            row.at_order
        );
        by_order.entry(row.at_order).or_default().push(row);
    }
    for (done, assignment) in assignments.iter().enumerate() {
        let row = pods.get(assignment.order).filter(|pod| pod.name == assignment.pod).ok_or_else(
            || {
                anyhow!(
                    "assignments.csv: pod {:?} is not number {} of pods.csv",
                    assignment.pod,
                    assignment.order
                )
            },
        )?;
        let victims = by_order.remove(&assignment.order).unwrap_or_default();
        let template = replay.cluster().template(&pod(row, &run), false);
        let pod = replay.cluster().create(&row.name, template, None);
        let is_placed = assignment.node != UNSCHEDULABLE;
        let (total, scores) =
            scores.remove(&assignment.order).map(|it| (it.total, it.plugins)).unzip();
        let recorded = Recorded {
            node: is_placed.then(|| assignment.node.clone()),
            nominated: victims.first().map(|it| it.node.clone()),
            victims: victims.iter().map(|it| it.victim.clone()).collect(),
            message: (!is_placed && victims.is_empty()).then(|| assignment.nominated_first.clone()),
            scores,
            total,
        };
        replay
            .decide(assignment.order, pod, &recorded)
            .with_context(|| format!("assignments.csv: order {}", assignment.order))?;
        progress(done + 1, assignments.len());
    }
    Ok(replay.report)
}

fn node(row: &NodeRow, run: &Run) -> Node {
    let mut allocatable = Amounts {
        cpu: Some(row.cpu_milli),
        memory: Some(row.memory_mib * MIB),
        ..Amounts::default()
    };
    if row.gpu > 0 {
        allocatable.scalar.insert(run.gpu_resource.clone(), row.gpu);
    }
    Node { name: row.name.clone(), allocatable, pods: run.pods_per_node, ..Node::default() }
}

fn pod(row: &PodRow, run: &Run) -> Pod {
    let stated = |amount: i64| (amount != 0).then_some(amount);
    let mut requests = Amounts {
        cpu: stated(row.cpu_milli),
        memory: stated(row.memory_mib * MIB),
        ..Amounts::default()
    };
    if row.num_gpu > 0 {
        requests.scalar.insert(run.gpu_resource.clone(), row.num_gpu);
    }
    Pod {
        priority: row.priority,
        containers: vec![Container { requests, ..Container::default() }],
        ..Pod::default()
    }
}
