//! The properties that identical pods share, and sums of their requests.

use cell::kube::{Pod, Volume};

use super::{NodeIndex, RuleIndex, ScalarIndex};

/// Amounts of all resources.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Vector {
    pub pods: i64,
    pub cpu: i64,
    pub memory: i64,
    pub ephemeral: i64,
    /// By [`ScalarIndex`]; amounts beyond the end are 0.
    pub scalar: Vec<i64>,
}

impl Vector {
    pub(crate) fn scalar(&self, index: ScalarIndex) -> i64 {
        self.scalar.get(index).copied().unwrap_or(0)
    }

    pub(crate) fn change(&mut self, template: &Template, sign: i64) {
        self.pods += sign;
        self.cpu += sign * template.cpu;
        self.memory += sign * template.memory;
        self.ephemeral += sign * template.ephemeral;
        for &(index, amount) in &template.scalar {
            if self.scalar.len() <= index {
                self.scalar.resize(index + 1, 0);
            }
            self.scalar[index] += sign * amount;
        }
    }
}

/// The properties that identical pods share.
#[derive(Clone, Debug)]
pub struct Template {
    /// The pod as specified.
    pub pod: Pod,
    /// Whether pods of this template are being deleted.
    pub is_terminating: bool,
    /// The topology of their bound volumes.
    pub volumes: Vec<Volume>,
    /// A rule about nodes that applies in addition to node affinity.
    pub(crate) rule: Option<RuleIndex>,
    pub(crate) cpu: i64,
    pub(crate) memory: i64,
    pub(crate) ephemeral: i64,
    /// All scalar resources that the pod mentions, even with an amount of 0.
    pub(crate) scalar: Vec<(ScalarIndex, i64)>,
    /// Requested CPU and memory with the scores' defaults.
    pub(crate) non_zero: [i64; 2],
    /// The same for a pod on a node.
    pub(crate) non_zero_running: [i64; 2],
    /// Changes in the placement of the template's pods, oldest first: the node, and +1 or -1.
    pub(crate) journal: Vec<(NodeIndex, i64)>,
}
