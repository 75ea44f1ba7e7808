//! A kube-scheduler outside this crate as a policy, such as the real binary.
//!
//! A pass tells it what has changed and carries out its decisions, after checking each. The caller supplies the
//! [`External`], so this crate still does no I/O.

use std::collections::BTreeSet;
use std::fmt::Debug;

use cell::kube::{NODE_NAME_FIELD, Node, NodeTerm, Operator, Pod, Requirement, Weighted};

use super::cluster::{Cluster, NodeIndex, PodIndex, RuleIndex, Template};

/// What happened since the last pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Whether this is another cluster than that of the last pass, or the first.
    pub is_new: bool,
    /// Pods that ended, or no longer wait.
    pub deleted: Vec<PodIndex>,
    /// Nodes that were cordoned or uncordoned.
    pub nodes: Vec<NodeIndex>,
    /// New pods, by priority and then in the order of submission. Some may be bound already.
    pub created: Vec<PodIndex>,
}

/// A write of the scheduler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// It bound a pod to a node.
    Bind(PodIndex, NodeIndex),
    /// It preempted the first pod for the second. The victim waits again, unless it was being deleted anyway.
    Preempt(PodIndex, PodIndex),
}

/// A scheduler that serves one run, without gangs and alloc sets.
pub trait External: Debug + Send + Sync {
    /// Returns the decisions that follow from the changes, once no more will. After a failure there are none.
    fn decide(&self, cluster: &Cluster, changes: &Changes) -> Vec<Decision>;

    /// Is told of a decision that cannot be carried out, which makes the run a failure.
    fn fail(&self, problem: String);
}

/// Two are equal if they are the same one.
impl PartialEq for dyn External {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::addr_eq(self, other)
    }
}

fn rule_label(rule: RuleIndex) -> String {
    format!("cell/rule-{rule}")
}

/// Returns a node with a label for each set of Borg's constraints that allows it. The value is the preference.
#[must_use]
pub fn labelled_node(cluster: &Cluster, index: NodeIndex) -> Node {
    let mut node = cluster.node(index).clone();
    for (rule, by_node) in cluster.rules.iter().enumerate().filter(|(_, it)| it[index].0) {
        node.labels.insert(rule_label(rule), by_node[index].1.to_string());
    }
    node
}

/// Returns the pod of a template, with its constraints and its only node as affinity to [`labelled_node`]s.
#[must_use]
pub fn constrained_pod(cluster: &Cluster, template: &Template) -> Pod {
    let mut pod = template.pod.clone();
    let mut required = NodeTerm::default();
    required
        .fields
        .extend(pod.node_name.take().map(|name| Requirement::is_in(NODE_NAME_FIELD, [name])));
    if let Some(rule) = template.rule {
        let key = rule_label(rule);
        let weights: BTreeSet<i64> = cluster.rules[rule].iter().map(|it| it.1).collect();
        for &weight in weights.range(1..) {
            let expressions = vec![Requirement::is_in(&key, [weight.to_string()])];
            pod.node_affinity
                .preferred
                .push(Weighted { weight, term: NodeTerm { expressions, fields: Vec::new() } });
        }
        required.expressions.push(Requirement {
            key,
            operator: Operator::Exists,
            values: Vec::new(),
        });
    }
    if !required.is_empty() {
        for term in pod.node_affinity.required.get_or_insert_with(|| vec![NodeTerm::default()]) {
            term.fields.extend_from_slice(&required.fields);
            term.expressions.extend_from_slice(&required.expressions);
        }
    }
    pod
}
