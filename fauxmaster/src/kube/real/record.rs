//! The decisions of a run, pass by pass, and a source that repeats them.

use anyhow::{Context, ensure};
use scheduler::kube::Cluster;
use scheduler::kube::external::{Changes, Decision};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::Source;

const VERSION: u32 = 1;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Record {
    schema_version: u32,
    kube_scheduler: String,
    passes: Vec<Pass>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Pass {
    /// A hash of what the scheduler was told, by which another run is recognised.
    input: String,
    decisions: Vec<Stored>,
}

/// A [`Decision`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Stored {
    Bind(usize, usize),
    Preempt(usize, usize),
}

fn input(cluster: &Cluster, changes: &Changes) -> String {
    let mut hash = Xxh3::new();
    for node in (0..cluster.node_count()).take_while(|_| changes.is_new) {
        let node = cluster.node(node);
        let texts =
            node.labels.values().chain(node.taints.iter().map(|it| &it.key)).chain([&node.name]);
        texts.for_each(|it| hash.update(it.as_bytes()));
        [node.allocatable.cpu, node.allocatable.memory]
            .iter()
            .flatten()
            .for_each(|it| hash.update(&it.to_le_bytes()));
    }
    for list in [&changes.deleted, &changes.nodes, &changes.created] {
        list.iter().chain([&list.len()]).for_each(|&it| hash.update(&(it as u64).to_le_bytes()));
    }
    for pod in changes.created.iter().map(|&pod| &cluster.template_of(pod).pod) {
        let requests = pod.requests();
        for number in [requests.cpu, requests.memory, Some(pod.priority.into())] {
            hash.update(&number.unwrap_or(-1).to_le_bytes());
        }
    }
    format!("{:016x}", hash.digest())
}

impl Record {
    pub(super) fn new(version: &str) -> Self {
        Self { schema_version: VERSION, kube_scheduler: version.to_owned(), passes: Vec::new() }
    }

    pub(super) fn push(&mut self, cluster: &Cluster, changes: &Changes, decisions: &[Decision]) {
        let stored = decisions.iter().map(|decision| match *decision {
            Decision::Bind(pod, node) => Stored::Bind(pod, node),
            Decision::Preempt(victim, by) => Stored::Preempt(victim, by),
        });
        self.passes.push(Pass { input: input(cluster, changes), decisions: stored.collect() });
    }
}

#[derive(Debug)]
pub(super) struct Playback {
    record: Record,
    hash: u128,
    pass_count: usize,
}

impl Playback {
    pub(super) fn parse(text: &str) -> anyhow::Result<Self> {
        let record: Record = serde_json::from_str(text.trim_start_matches('\u{feff}'))
            .context("not a record of decisions")?;
        ensure!(
            record.schema_version == VERSION,
            "the record has schema version {}; this program reads only version {VERSION}",
            record.schema_version
        );
        Ok(Self { record, hash: xxh3_128(text.as_bytes()), pass_count: 0 })
    }
}

impl Source for Playback {
    fn version(&self) -> &str {
        &self.record.kube_scheduler
    }

    fn fingerprint(&self) -> anyhow::Result<String> {
        Ok(self.hash.to_string())
    }

    fn decide(&mut self, cluster: &Cluster, changes: &Changes) -> anyhow::Result<Vec<Decision>> {
        let pass = self
            .record
            .passes
            .get(self.pass_count)
            .filter(|pass| pass.input == input(cluster, changes));
        self.pass_count += 1;
        let pass = pass.with_context(|| {
            format!(
                "pass {} differs from the record, which is of another trace or of other options",
                self.pass_count
            )
        })?;
        let decisions = pass.decisions.iter().map(|stored| match *stored {
            Stored::Bind(pod, node) => Decision::Bind(pod, node),
            Stored::Preempt(victim, by) => Decision::Preempt(victim, by),
        });
        Ok(decisions.collect())
    }

    fn finish(&mut self) -> anyhow::Result<()> {
        let (done, all) = (self.pass_count, self.record.passes.len());
        ensure!(done == all, "the run ended after {done} of the record's {all} passes");
        Ok(())
    }
}
