//! What an extender reports.

use jiff::Timestamp;
use serde::{Serialize, Serializer};

/// What became of one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// The policy chose the node.
    Placed,
    /// The plan of a drain chose the node.
    Steered,
    /// The policy narrowed down the nodes of a preemption.
    Preempted,
    /// The policy spared a victim on every node.
    Spared,
    /// In shadow mode, the pod was bound to a node that the policy ranks best.
    Agreed,
    /// In shadow mode, the policy would have chosen another node.
    Differed,
    /// The policy has failed.
    Failed,
    /// The policy did not answer in time.
    Late,
    /// The extender's view of the cluster was behind, or disagreed with kube-scheduler's.
    Unsure,
}

impl Outcome {
    /// All outcomes.
    pub const ALL: [Self; 9] = [
        Self::Placed,
        Self::Steered,
        Self::Preempted,
        Self::Spared,
        Self::Agreed,
        Self::Differed,
        Self::Failed,
        Self::Late,
        Self::Unsure,
    ];

    /// Returns the name in logs and metrics.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Placed => "placed",
            Self::Steered => "steered",
            Self::Preempted => "preempted",
            Self::Spared => "spared",
            Self::Agreed => "agreed",
            Self::Differed => "differed",
            Self::Failed => "failed",
            Self::Late => "late",
            Self::Unsure => "unsure",
        }
    }
}

impl Serialize for Outcome {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

/// A line of the extender's log.
#[derive(Clone, Debug, Serialize)]
pub struct Decision {
    /// When the decision was made.
    pub time: Timestamp,
    /// `NAMESPACE/NAME`.
    pub pod: String,
    /// What became of the pod.
    pub outcome: Outcome,
    /// The node that the policy or the plan chose.
    pub node: Option<String>,
    /// The policy's score of that node.
    pub score: Option<f64>,
    /// In shadow mode, the node to which the pod was bound.
    pub bound_node: Option<String>,
    /// The policy's score of the node to which the pod was bound.
    pub bound_score: Option<f64>,
    /// Why the policy did not choose a node.
    pub reason: Option<String>,
}

impl Decision {
    pub(crate) fn new(pod: &str, outcome: Outcome) -> Self {
        Self {
            time: Timestamp::now(),
            pod: pod.to_owned(),
            outcome,
            node: None,
            score: None,
            bound_node: None,
            bound_score: None,
            reason: None,
        }
    }

    pub(crate) fn because(pod: &str, outcome: Outcome, reason: impl Into<String>) -> Self {
        Self { reason: Some(reason.into()), ..Self::new(pod, outcome) }
    }
}

/// Something that the user should hear of.
#[derive(Clone, Debug)]
pub enum Report {
    /// A sentence about the extender's progress.
    Note(String),
    /// A sentence about a problem that may come up again and again.
    Problem(String),
    /// A decision about a pod.
    Decision(Decision),
}
