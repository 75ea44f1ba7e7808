//! Records the decisions and scores of a binary on whole objects, for [`crate::kube::decisions`].

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::api::{Api, Write};
use super::manifests::timestamp;
use super::program::Program;
use super::running::Running;

/// Creates pods one at a time in a cluster of other objects, and deletes each that is unschedulable. `binary` is a
/// path. Objects need what an API server would fill in, such as their namespace.
///
/// # Errors
/// If the binary does not run, hangs or crashes.
pub fn record(binary: &str, objects: &[Value], pods: &[Value]) -> anyhow::Result<Value> {
    let program = Program::open(binary)?;
    let api = Api::new(objects.to_vec(), &program.scheduler_name, false);
    let mut running = Running::start(&program, api, &["--vmodule=schedule_one=10"])?;
    let (mut steps, mut by_name) = (Vec::new(), BTreeMap::new());
    for (id, pod) in pods.iter().enumerate() {
        running.api().create(id, pod.clone());
        let writes = running.settle()?;
        let mut api = running.api();
        let mut step = json!({ "pod": pod, "message": api.first_message.take(), "start": timestamp(api.last_start) });
        let mut victims = Vec::new();
        for write in writes {
            match write {
                Write::Bind { node, .. } => step["node"] = node.into(),
                Write::Preempt { victim, node, .. } => {
                    step["nominated"] = node.into();
                    victims.push(&pods[victim]["metadata"]["name"]);
                }
            }
        }
        step["victims"] = json!(victims);
        if !api.is_bound(id) {
            api.delete(id);
        }
        drop(api);
        // Until it has seen the binding, it does not know the pod's start time.
        running.catch_up()?;
        by_name.insert(super::api::name_of(pod), id);
        steps.push(step);
    }
    for line in
        running.process.output().lines().filter(|it| it.contains("Plugin scored node for pod"))
    {
        let fields: BTreeMap<_, _> = line.split(' ').filter_map(|it| it.split_once('=')).collect();
        let field = |key| fields.get(key).map_or("", |it| it.trim_matches('"'));
        if let Some(&id) = by_name.get(field("pod")) {
            steps[id]["scores"][field("plugin")][field("node")] =
                field("score").parse::<i64>()?.into();
        }
    }
    Ok(
        json!({ "version": program.version, "percentage_of_nodes_to_score": 0, "objects": objects, "steps": steps }),
    )
}
