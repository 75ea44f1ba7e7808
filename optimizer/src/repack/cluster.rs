//! What `optimizer repack` says about a Kubernetes cluster beyond its moves: their pods, the nodes that a plain drain can
//! free, and the nodes that have to stay.

use std::collections::BTreeMap;

use cell::Cell;
use fauxmaster::kube::aftermath::{Aftermath, Testbed};
use fauxmaster::kube::eviction::{Consent, kept_nodes, movers};
use fauxmaster::kube::pod_name;
use fauxmaster::kube::safe_drain::SafeDrain;
use scheduler::{Policy, Snapshot};
use serde::{Serialize, Serializer};
use serde_json::Value;
use traces::Trace;

use super::{Goal, RepackOptions, Repacking, Start, start};
use crate::report::{MoveReport, RepackReport};

/// A report with these additions.
#[derive(Debug)]
pub struct ClusterAdvice<'a> {
    report: &'a RepackReport,
    /// `NAMESPACE/NAME` for each move; `None` for a replica that has no pod yet.
    pub pods: Vec<Option<String>>,
    /// Only a plan that frees nodes of the recorded state can be carried out as a drain.
    drain: Option<SafeDrain>,
    kept: Vec<(String, String)>,
}

fn pods_of(cell: &Cell, moves: &[MoveReport]) -> Vec<Option<String>> {
    let by_task: BTreeMap<String, String> = cell
        .tasks()
        .filter_map(|(task, ..)| Some((cell.task_name(task), pod_name(cell, task)?)))
        .collect();
    moves.iter().map(|step| by_task.get(&step.task).cloned()).collect()
}

/// Returns the `asked` nodes that stay empty, and then the nodes that the moves empty, in that order.
fn emptied(start: &Snapshot<'_>, moves: &[MoveReport], asked: &[String]) -> Vec<String> {
    let nodes = start.cell().machines.iter().enumerate();
    let mut pod_counts: BTreeMap<&str, usize> =
        nodes.map(|(row, node)| (node.name.as_str(), movers(start, row).len())).collect();
    moves.iter().for_each(|step| _ = pod_counts.remove(step.to.as_str()));
    let unused = pod_counts
        .iter()
        .filter(|(name, count)| **count == 0 && asked.iter().any(|asked| asked == *name));
    let unused = Vec::from_iter(unused.map(|(name, _)| (*name).to_owned()));
    let empties = |step: &&MoveReport| {
        pod_counts.get_mut(step.from.as_str()).is_some_and(|count| {
            *count -= 1;
            *count == 0
        })
    };
    unused.into_iter().chain(moves.iter().filter(empties).map(|step| step.from.clone())).collect()
}

impl<'a> ClusterAdvice<'a> {
    /// Completes the report of a repacking.
    ///
    /// # Errors
    /// As in [`start`].
    pub fn of(
        trace: &Trace,
        options: &RepackOptions,
        scheduler: &Policy,
        consent: &Consent,
        Repacking { report, spared }: &'a Repacking,
    ) -> anyhow::Result<Self> {
        let (cell, start) = (&trace.cell, start(trace, options)?);

        let mut kept = kept_nodes(&start, consent);
        kept.extend(spared.clone());
        let drain =
            (options.goal == Goal::Machines && options.start == Start::Recorded).then(|| {
                let mut nodes = emptied(&start, &report.moves, &options.only);
                nodes.retain(|node| kept.iter().all(|(name, _)| name != node));
                let testbed = Testbed::new(cell, scheduler, &[], options.pack.seed);
                SafeDrain::of(Aftermath::new(&testbed), &nodes)
            });
        Ok(Self { report, pods: pods_of(cell, &report.moves), drain, kept })
    }

    /// Returns the moves as JSON, each with its pod.
    #[must_use]
    pub fn moves(&self) -> Value {
        let with_pod = |(step, pod): (&MoveReport, &Option<String>)| {
            let mut step = serde_json::json!(step);
            step["pod"] = pod.clone().into();
            step
        };
        self.report.moves.iter().zip(&self.pods).map(with_pod).collect()
    }

    /// Returns the answer for a person, in which tasks have the names of their pods.
    #[must_use]
    pub fn text(&self) -> String {
        let mut report = self.report.clone();
        for (step, pod) in report.moves.iter_mut().zip(&self.pods) {
            pod.iter().for_each(|pod| step.task.clone_from(pod));
        }
        let mut text = self
            .drain
            .as_ref()
            .map_or(String::new(), |drain| drain.text(report.machine_count) + "\n\n");
        text += &crate::table::of_repack(&report);
        text.extend(self.kept.iter().map(|(node, reason)| format!("\nkeep {node}: {reason}")));
        text
    }
}

/// The report's own keys, and further ones.
impl Serialize for ClusterAdvice<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut all = serde_json::json!(self.report);
        all["moves"] = self.moves();
        all["kept"] = serde_json::json!(self.kept);
        if let Value::Object(drain) = serde_json::json!(self.drain) {
            drain.into_iter().for_each(|(key, value)| all[key] = value);
        }
        all.serialize(serializer)
    }
}
