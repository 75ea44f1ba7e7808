//! A kube-scheduler outside this crate as a policy, such as the real binary.
//!
//! A pass tells it what has changed and carries out its decisions, after checking each. The caller supplies the
//! [`External`], so this crate still does no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use cell::TaskId;
use cell::kube::{NODE_NAME_FIELD, Node, NodeTerm, Operator, Pod, Requirement, Weighted};

use super::cluster::{Cluster, NodeIndex, PodIndex, RuleIndex, Template};
use super::pass::World;
use super::{Outcome, Profile, fit, node_unschedulable};
use crate::pass::{PassOptions, Plan};
use crate::queue::{Queue, QueueOrder};
use crate::session::Step;
use crate::snapshot::Snapshot;

/// What happened since the last pass.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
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

/// An external scheduler with the cluster that it is told of. Its methods do the same as those of a session.
pub(crate) struct Driver<'c> {
    external: Arc<dyn External>,
    world: World<'c>,
    waiting: BTreeSet<PodIndex>,
    changes: Changes,
    /// The pods that it has not heard of yet, each with its turn.
    created: BTreeMap<PodIndex, usize>,
    turn_count: usize,
}

impl<'c> Driver<'c> {
    pub(crate) fn new(
        external: &Arc<dyn External>,
        profile: &Profile,
        snapshot: Snapshot<'c>,
        options: &PassOptions<'_>,
    ) -> Self {
        let cell = snapshot.cell;
        let mut world = World::new(profile, snapshot, options);
        // Labels of nodes, owners and volumes follow from these templates, and are sent at the start.
        for (id, job, task) in cell.tasks() {
            if cell.kube.is_some() || !job.constraints.is_empty() || !task.avoid.is_empty() {
                world.template(id);
            }
        }
        let pod_count = world.task_of.len();
        let bound = (0..pod_count).filter(|&pod| world.scheduler.cluster().pod(pod).node.is_some());
        Self {
            external: Arc::clone(external),
            created: bound.map(|pod| (pod, pod)).collect(),
            turn_count: pod_count,
            waiting: BTreeSet::new(),
            changes: Changes { is_new: true, ..Changes::default() },
            world,
        }
    }

    pub(crate) fn snapshot(&self) -> &Snapshot<'c> {
        &self.world.snapshot
    }

    fn create(&mut self, task: TaskId) -> PodIndex {
        let pod = self.world.pod(task);
        self.turn_count += 1;
        self.created.insert(pod, self.turn_count);
        pod
    }

    pub(crate) fn submit(&mut self, task: TaskId) {
        let pod = self.create(task);
        self.waiting.insert(pod);
    }

    pub(crate) fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>) {
        self.world.put(task, row, devices);
        self.create(task);
    }

    pub(crate) fn withdraw(&mut self, task: TaskId) {
        let pod = self.world.pod(task);
        self.waiting.remove(&pod);
        if self.created.remove(&pod).is_none() {
            self.changes.deleted.push(pod);
        }
    }

    pub(crate) fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        self.withdraw(task);
        self.unbind(task)
    }

    fn unbind(&mut self, task: TaskId) -> Vec<TaskId> {
        let pod = self.world.pod(task);
        self.world.scheduler.cluster_mut().unbind(pod);
        self.world.snapshot.remove(task)
    }

    pub(crate) fn set_open(&mut self, row: usize, is_open: bool) {
        self.world.set_open(row, is_open, 0);
        self.changes.nodes.push(self.world.node(row));
    }

    /// Fails the run, because the batch queue asks about a single pod.
    pub(crate) fn refuse_batch_queue(&self) {
        self.external
            .fail("it has its own queue, and so takes no gangs and no queue discipline".to_owned());
    }

    pub(crate) fn pass(&mut self) -> Vec<Step> {
        if self.waiting.is_empty() {
            return Vec::new();
        }
        for &pod in self.created.keys() {
            self.world.scheduler.cluster_mut().pods[pod].name =
                self.world.snapshot.cell.task_name(self.world.task_of[pod]);
        }
        let (cluster, turns) = (self.world.scheduler.cluster(), std::mem::take(&mut self.created));
        let mut created: Vec<PodIndex> = turns.keys().copied().collect();
        created.sort_by_cached_key(|pod| {
            (std::cmp::Reverse(cluster.template_of(*pod).pod.priority), turns[pod])
        });
        let changes = Changes { created, ..std::mem::take(&mut self.changes) };
        let decisions = self.external.decide(cluster, &changes).into_iter();
        decisions
            .map_while(|decision| {
                self.carry_out(decision).map_err(|problem| self.external.fail(problem)).ok()
            })
            .collect()
    }

    fn carry_out(&mut self, decision: Decision) -> Result<Step, String> {
        let (cluster, cell) = (self.world.scheduler.cluster(), self.world.snapshot.cell);
        let task_of = |pod: PodIndex| {
            self.world.task_of.get(pod).copied().ok_or(format!("there is no pod {pod}"))
        };
        match decision {
            Decision::Bind(pod, node) => {
                let task = task_of(pod)?;
                let state = cluster.nodes.get(node).ok_or(format!("there is no node {node}"))?;
                let template = cluster.template_of(pod);
                let lacks = fit::filter(
                    self.world.scheduler.profile(),
                    cluster,
                    template,
                    node,
                    &state.used,
                );
                let rejection = lacks
                    .into_iter()
                    .next()
                    .or_else(|| node_unschedulable::filter(&template.pod, &state.node));
                let problem = match self.waiting.contains(&pod) {
                    true => rejection.map(|it| format!("which has no room for it: {it}")),
                    false => Some("although it does not wait".to_owned()),
                };
                if let Some(problem) = problem {
                    return Err(format!(
                        "it bound {} to node {}, {problem}",
                        cell.task_name(task),
                        state.node.name
                    ));
                }
                let row = cluster.source(node);
                self.waiting.remove(&pod);
                self.world.scheduler.cluster_mut().bind(pod, node);
                self.world.carry_out(pod, Outcome::Bound(node), 0);
                Ok(Step::Placed { task, row })
            }
            Decision::Preempt(victim, preemptor) => {
                let (task, by) = (task_of(victim)?, task_of(preemptor)?);
                if cluster.pod(victim).node.is_none() {
                    return Err(format!(
                        "it preempted {}, which does not run",
                        cell.task_name(task)
                    ));
                }
                if !cluster.template_of(victim).is_terminating {
                    self.waiting.insert(victim);
                }
                self.unbind(task);
                Ok(Step::Evicted { task, by })
            }
        }
    }

    /// Plans a queue of tasks, as [`crate::pass()`] does.
    pub(super) fn run(mut self, tasks: &[TaskId], order: QueueOrder) -> Plan<'c> {
        let mut queue = Queue::new(self.snapshot().cell, tasks, order);
        while let Some(task) = queue.pop() {
            self.submit(task);
        }
        let (mut assignments, mut victims) = (Vec::new(), Vec::new());
        for step in self.pass() {
            match step {
                Step::Evicted { task, by } => victims.push((task, by)),
                Step::Placed { task, row } => {
                    let own = victims.extract_if(.., |it| it.1 == task).map(|it| it.0);
                    assignments.push(self.world.assignment(task, row, own.collect()));
                }
            }
        }
        let pending = self.waiting.iter().map(|&pod| self.world.task_of[pod]).collect();
        Plan { assignments, pending, is_complete: true, end: self.world.snapshot }
    }
}
