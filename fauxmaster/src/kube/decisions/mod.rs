//! `kube-decisions`: replays a recorded run of the real kube-scheduler, and checks whether the
//! model would have allowed each decision.
//!
//! In: a folder of `tables`, or a file of whole `objects`. Pods are taken in order. After each comparison the
//! recorded decision is carried out, so that one difference does not cause others.
//!
//! The real program breaks ties at random, and begins its search for preemption at a random node. A
//! recorded node therefore agrees if it is among the best nodes for some starting point.

mod compare;
mod objects;
mod tables;

use std::collections::BTreeMap;
use std::path::Path;

use serde::Serialize;

/// Counts of comparisons.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Agreement {
    /// Number of comparisons that agree.
    pub agreeing: usize,
    /// Number of comparisons made.
    pub compared: usize,
}

impl Agreement {
    fn add(&mut self, agrees: bool) {
        self.agreeing += usize::from(agrees);
        self.compared += 1;
    }

    /// Returns whether all comparisons agree.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.agreeing == self.compared
    }
}

/// A decision that the model would not have made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// The pod's position in the order of the run.
    pub order: usize,
    /// Name of the pod.
    pub pod: String,
    /// The difference, in words.
    pub found: String,
}

/// The comparison of a recorded run with the model.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct DecisionsReport {
    /// The recorded version of kube-scheduler.
    pub kube_scheduler: String,
    /// The recorded `percentageOfNodesToScore`.
    pub percentage_of_nodes_to_score: usize,
    /// Number of nodes.
    pub node_count: usize,
    /// Number of pods.
    pub pod_count: usize,
    /// Placements on a node that is among the model's best.
    pub placements: Agreement,
    /// Unschedulable pods that the model cannot place either.
    pub unschedulable: Agreement,
    /// Messages of failed attempts that are equal word for word.
    pub messages: Agreement,
    /// Preemptions of the same victims on a node that the model may choose.
    pub preemptions: Agreement,
    /// Equal scores of all feasible nodes of a pod, by plugin (weighted) and in `total`. Each pod
    /// is one comparison.
    pub scores: BTreeMap<String, Agreement>,
    /// The decisions that differ.
    pub differences: Vec<Difference>,
}

impl DecisionsReport {
    /// Returns whether all decisions agree.
    #[must_use]
    pub fn agrees(&self) -> bool {
        self.differences.is_empty()
    }
}

/// Replays a recorded run: a folder of tables, or a JSON file of whole objects, which may be compressed by gzip.
/// `progress` is called with the number of finished pods and of all pods.
///
/// # Errors
/// If there is no recorded run, or the recording contradicts itself.
pub fn follow(path: &Path, progress: &dyn Fn(usize, usize)) -> anyhow::Result<DecisionsReport> {
    let is_file = path.is_file() || !path.exists() && path.extension().is_some();
    if is_file { objects::follow(path, progress) } else { tables::follow(path, progress) }
}
