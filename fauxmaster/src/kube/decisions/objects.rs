//! Recordings of whole Kubernetes objects, in one JSON file. `docs/reference/kubernetes-model.md` has the format.
//!
//! The objects go through the reader of dumps, so a recording checks that too.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::Path;

use anyhow::{Context, ensure};
use cell::{Host, TaskId, TaskState};
use scheduler::kube::Cluster;
use serde::Deserialize;
use serde_json::Value;

use super::DecisionsReport;
use super::compare::{ByNode, Recorded, Replay};
use crate::kube::pod_name;

/// Maximum size of a recording after decompression. Our choice: 600 pods on 150 nodes take a hundredth.
const BYTES_MAX: u64 = 1 << 29;

#[derive(Deserialize)]
struct Recording {
    version: String,
    percentage_of_nodes_to_score: usize,
    objects: Vec<Value>,
    steps: Vec<Step>,
}

#[derive(Deserialize)]
struct Step {
    pod: Value,
    node: Option<String>,
    start: Option<jiff::Timestamp>,
    nominated: Option<String>,
    victims: Option<Vec<String>>,
    message: Option<String>,
    scores: Option<BTreeMap<String, ByNode>>,
}

fn read(path: &Path) -> anyhow::Result<Recording> {
    let mut bytes = Vec::new();
    user_files::open(path)?.take(BYTES_MAX).read_to_end(&mut bytes)?;
    if bytes.starts_with(&[0x1f, 0x8b]) {
        let packed = std::mem::take(&mut bytes);
        flate2::read::MultiGzDecoder::new(&packed[..]).take(BYTES_MAX).read_to_end(&mut bytes)?;
    }
    ensure!(
        (bytes.len() as u64) < BYTES_MAX,
        "it is above the limit of {}",
        terminal::bytes(BYTES_MAX)
    );
    Ok(serde_json::from_slice(bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes))?)
}

pub(super) fn follow(
    path: &Path,
    progress: &dyn Fn(usize, usize),
) -> anyhow::Result<DecisionsReport> {
    let file = path.display();
    let Recording { version, percentage_of_nodes_to_score, objects, steps } =
        read(path).with_context(|| format!("cannot read {file}"))?;
    // One object a line, so that the reader's line numbers count objects.
    let lines: Vec<String> =
        objects.iter().chain(steps.iter().map(|it| &it.pod)).map(Value::to_string).collect();
    let list = format!("[{}]", lines.join(",\n"));
    let cell = traces::load_manifest(
        &format!("{file}, object"),
        list.as_bytes(),
        traces::ReadOptions::default(),
    )?
    .cell;
    let kube = cell.kube.as_ref().expect("manifests have a Kubernetes side");
    let mut cluster = Cluster::new(kube.nodes.clone(), kube.namespaces.clone());
    cluster.set_budgets(kube.budgets.clone());
    let pod_count = steps.len();
    let mut replay = Replay::new(&version, percentage_of_nodes_to_score, cluster, pod_count)
        .with_context(|| file.to_string())?;

    let mut others: BTreeMap<String, TaskId> =
        kube.live.pods.keys().filter_map(|&task| Some((pod_name(&cell, task)?, task))).collect();
    let mut tasks = Vec::new();
    for (order, Step { pod, .. }) in steps.iter().enumerate() {
        let text = |key| pod["metadata"][key].as_str();
        let name = format!(
            "{}/{}",
            text("namespace").unwrap_or("default"),
            text("name").unwrap_or_default()
        );
        tasks.push(others.remove(&name).with_context(|| {
            format!("{file}: steps[{order}].pod: {name} is gated, finished or there twice")
        })?);
    }
    let create = |cluster: &mut Cluster, task: TaskId| {
        let live = &kube.live.pods[&task];
        let template = cluster.live_template(&kube.live.specs[live.spec]);
        cluster.create(&live.name, template, live.start)
    };
    for task in others.into_values() {
        if let TaskState::Running { on: Some(Host::Machine(machine)) } = cell.task(task).state {
            let (node, pod) =
                (replay.node(&cell.machine(machine).name)?, create(replay.cluster(), task));
            replay.cluster().bind(pod, node);
        }
    }
    for (order, (step, task)) in steps.into_iter().zip(tasks).enumerate() {
        let Step { node, start, nominated, victims, message, scores, .. } = step;
        let pod = create(replay.cluster(), task);
        replay.cluster().set_start(pod, start.map(jiff::Timestamp::as_second));
        let mut total = ByNode::new();
        for (node, score) in scores.iter().flat_map(BTreeMap::values).flatten() {
            let sum = total.entry(node.clone()).or_default();
            *sum = sum.saturating_add(*score);
        }
        let total = (!total.is_empty()).then_some(total);
        let nominated = nominated.filter(|name| !name.is_empty());
        let recorded = Recorded {
            node,
            nominated,
            victims: victims.unwrap_or_default(),
            message,
            scores,
            total,
        };
        replay.decide(order, pod, &recorded).with_context(|| format!("{file}: steps[{order}]"))?;
        progress(order + 1, pod_count);
    }
    Ok(replay.report)
}
