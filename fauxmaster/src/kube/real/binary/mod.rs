//! Runs a kube-scheduler binary without etcd and kube-apiserver.
//!
//! - `program`: the binary, its version and its configuration. `process`: starts and ends it.
//! - `api`: the stand-in for the API server, over `https`. `manifests`: a cluster as its objects.
//! - `holds`: keeps the stand-in from overtaking the scheduler's cache.
//! - `running`: all together, and the rule for when virtual time may advance.
//! - `recording`: a run on whole objects, for `kube-decisions`.

mod api;
mod holds;
mod https;
mod manifests;
mod process;
mod program;
mod recording;
mod running;

use std::path::PathBuf;

use anyhow::Context;
use scheduler::kube::Cluster;
use scheduler::kube::external::{Changes, Decision};

use self::api::{Api, Write};
use self::program::Program;
pub use self::recording::record;
use self::running::Running;
use super::Source;

/// Returns the binary that `PATH[,OPTION=VALUE…]` names, and the file for its record.
pub(super) fn open(
    text: &str,
    is_replay: bool,
) -> anyhow::Result<(Box<dyn Source>, Option<PathBuf>)> {
    let mut program = Program::open(text)?;
    anyhow::ensure!(
        !is_replay || program.skips_back_off,
        "{} is too old for a replay, which needs 1.33 or later: it waits for back-off in real time",
        program.version
    );
    let record_to = program.record_to.take();
    Ok((Box::new(Binary { program, running: None }), record_to))
}

#[derive(Debug)]
struct Binary {
    program: Program,
    running: Option<Running>,
}

impl Source for Binary {
    fn version(&self) -> &str {
        &self.program.version
    }

    fn fingerprint(&self) -> anyhow::Result<String> {
        self.program.fingerprint()
    }

    fn decide(&mut self, cluster: &Cluster, changes: &Changes) -> anyhow::Result<Vec<Decision>> {
        // An error drops it, which ends the process.
        let mut running = match self.running.take().filter(|_| !changes.is_new) {
            Some(mut running) => tell(&mut running, cluster, changes).map(|()| running)?,
            None => {
                let mut api =
                    Api::new(manifests::objects(cluster), &self.program.scheduler_name, true);
                changes
                    .created
                    .iter()
                    .for_each(|&pod| api.create(pod, manifests::pod(cluster, pod)));
                Running::start(&self.program, api, &[])?
            }
        };
        let writes = running.settle()?;
        self.running = Some(running);
        let decision = |write| match write {
            Write::Bind { pod, node } => {
                let index = cluster
                    .node_by_name(&node)
                    .with_context(|| format!("it bound a pod to the unknown node {node:?}"))?;
                Ok(Decision::Bind(pod, index))
            }
            Write::Preempt { victim, by, .. } => {
                Ok(Decision::Preempt(victim, by.unwrap_or(victim)))
            }
        };
        writes.into_iter().map(decision).collect()
    }

    fn finish(&mut self) -> anyhow::Result<()> {
        self.running = None;
        Ok(())
    }
}

/// Sends the changes of one instant. The scheduler acts on each event at once, and handles kinds of events in
/// parallel. So it first learns what it must not use, then what is free, and then who wants it.
fn tell(running: &mut Running, cluster: &Cluster, changes: &Changes) -> anyhow::Result<()> {
    let (ended, withdrawn): (Vec<_>, Vec<_>) =
        changes.deleted.iter().partition(|&&pod| running.api().is_bound(pod));
    let (closed, opened): (Vec<_>, Vec<_>) =
        changes.nodes.iter().partition(|&&node| cluster.node(node).unschedulable);
    let (bound, arrived): (Vec<_>, Vec<_>) =
        changes.created.iter().partition(|&&pod| cluster.pod(pod).node.is_some());
    let (moved, bound) = bound.into_iter().partition(|pod| ended.contains(pod));
    let phases: [[Vec<usize>; 3]; 3] =
        [[withdrawn, closed, bound], [ended, opened, moved], [Vec::new(), Vec::new(), arrived]];
    for (index, [deleted, nodes, created]) in
        phases.into_iter().filter(|it| !it.iter().all(Vec::is_empty)).enumerate()
    {
        if index > 0 {
            running.catch_up()?;
        }
        let mut api = running.api();
        deleted.into_iter().for_each(|pod| drop(api.delete(pod)));
        created.into_iter().for_each(|pod| api.create(pod, manifests::pod(cluster, pod)));
        nodes
            .into_iter()
            .for_each(|node| api.cordon(cluster.source(node), cluster.node(node).unschedulable));
    }
    Ok(())
}
