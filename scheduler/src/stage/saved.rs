//! What a [`Place`](super::Place) stage has to keep over a pause, beside the places of tasks: all on which its
//! decisions depend. Caches are made anew.
//!
//! These types are part of the checkpoints of replays: a new field needs a default, and none may be renamed.

use cell::TaskId;
use serde::{Deserialize, Serialize};

use super::Rota;
use crate::kube::queue::SavedPod;
use crate::kube::{NodeIndex, PodIndex};
use crate::state::arrivals::{Arrivals, Recent, Shape};

/// Gives a saved task its id in the cell of the new session; `None` if it has ended, and that cell lacks it.
pub type Renamed<'r> = &'r dyn Fn(TaskId) -> Option<TaskId>;

/// The state of any such stage.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SavedPlace {
    /// The queue of single tasks, in its order.
    pub waiting: Vec<TaskId>,
    /// Under the master's rules, the turn of each of these.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub turns: Vec<(TaskId, u64)>,
    /// The row at which the next search starts.
    pub start: usize,
    /// Number of decisions so far, from which each gets its random numbers.
    pub decision_count: u64,
    pub pass: Option<SavedPass>,
    pub kube: Option<SavedKube>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rota: Option<Rota>,
}

/// What only Borg's pass has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SavedPass {
    /// The order in which the last shuffle left the machines; empty if the next does not depend on it.
    pub shuffled: Vec<usize>,
    /// Fingerprints of the classes for which no shuffle is made, because no room has appeared since one failed.
    pub barren: Vec<u64>,
    /// Rows with the packages that tasks have left there.
    pub installed: Vec<(usize, Vec<String>)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub learner: Option<SavedLearner>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub patience: Option<SavedPatience>,
    /// It changes no decision of a stage that has no state, so it is not stored.
    #[serde(skip)]
    pub failures: Option<SavedFailures>,
}

/// The waiting tasks that a pass would skip, and so would not show to a stage that orders the queue.
#[derive(Clone, Debug)]
pub(crate) struct SavedFailures {
    /// The latest rows that may have gained room, and the number of those before them.
    pub freed_rows: Vec<usize>,
    pub dropped_count: usize,
    pub groups: Vec<FailedGroup>,
}

/// The tasks of one class and priority that have found no place.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FailedGroup {
    /// One of them.
    pub task: TaskId,
    /// The number of freed rows at their last pass.
    pub seen: usize,
}

/// The tasks that have chosen to wait under `least-loss`, and the time at which they decide again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedPatience {
    pub tasks: Vec<TaskId>,
    pub review_at_ms: u64,
}

/// What `shape-fit` has learned.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedLearner {
    pub arrivals: Arrivals,
    pub typical: Vec<(Shape, u64)>,
    pub refit_in: u64,
    #[serde(default, skip_serializing_if = "Recent::is_empty")]
    pub recent: Recent,
}

/// What only the model of kube-scheduler has.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SavedKube {
    /// The task of each pod. The order of pods, and of their templates, breaks ties in the queue.
    pub tasks: Vec<TaskId>,
    pub queue: Vec<SavedPod>,
    /// The pods of each node in its order, with their starts.
    pub bound: Vec<Vec<(PodIndex, Option<i64>)>>,
    pub nominated: Vec<(NodeIndex, PodIndex)>,
    pub started_count: i64,
    /// Nodes that a pod like this one has left, of which the queue has not heard yet.
    pub gone: Vec<(NodeIndex, Option<PodIndex>)>,
}
