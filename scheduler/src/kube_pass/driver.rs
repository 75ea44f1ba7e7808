//! Tells an external kube-scheduler what has changed, and carries out its decisions after checking each.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::TaskId;

use super::{Model, World};
use crate::kube::external::{Changes, Decision, External};
use crate::kube::{Outcome, PodIndex, fit, node_unschedulable};
use crate::stage::{Filters, Place, Plan, Queue, QueueOrder, SavedPlace, Settings, Step};
use crate::state::snapshot::Snapshot;

/// An external scheduler with the cluster that it is told of.
pub(crate) struct Driver<'c> {
    external: Arc<dyn External>,
    world: World<'c>,
    order: QueueOrder,
    waiting: BTreeSet<PodIndex>,
    changes: Changes,
    /// The pods that it has not heard of yet, each with its turn.
    created: BTreeMap<PodIndex, usize>,
    turn_count: usize,
}

impl<'c> Driver<'c> {
    pub(crate) fn new(
        external: &Arc<dyn External>,
        model: Model<'_>,
        snapshot: Snapshot<'c>,
        options: &Settings<'_>,
    ) -> Self {
        let cell = snapshot.cell;
        let mut world = World::new(model, snapshot, options.seed, options.speed);
        // Labels of nodes, owners and volumes follow from these templates, and are sent at the start.
        for (id, job, task) in cell.tasks() {
            let has_owner = model.has_default_spreading && !job.spread.is_empty();
            if cell.kube.is_some()
                || has_owner
                || !job.constraints.is_empty()
                || !task.avoid.is_empty()
            {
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
            order: options.queue,
            world,
        }
    }

    fn create(&mut self, task: TaskId) -> PodIndex {
        let pod = self.world.pod(task);
        self.turn_count += 1;
        self.created.insert(pod, self.turn_count);
        pod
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
                self.world.unbind(task);
                Ok(Step::Evicted { task, by })
            }
        }
    }
}

impl<'c> Place<'c> for Driver<'c> {
    fn run(mut self: Box<Self>, tasks: &[TaskId]) -> Plan<'c> {
        let mut queue = Queue::new(self.snapshot().cell, tasks, self.order);
        while let Some(task) = queue.pop() {
            self.submit(task, 0);
        }
        let (mut assignments, mut victims) = (Vec::new(), Vec::new());
        for step in self.pass(0) {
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

    fn filters(&self) -> &dyn Filters {
        &self.world
    }

    fn snapshot(&self) -> &Snapshot<'c> {
        &self.world.snapshot
    }

    fn submit(&mut self, task: TaskId, _now_ms: u64) {
        let pod = self.create(task);
        self.waiting.insert(pod);
    }

    fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, _now_ms: u64) {
        self.world.put(task, row, devices);
        self.create(task);
    }

    fn withdraw(&mut self, task: TaskId) {
        let pod = self.world.pod(task);
        self.waiting.remove(&pod);
        if self.created.remove(&pod).is_none() {
            self.changes.deleted.push(pod);
        }
    }

    fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        self.withdraw(task);
        self.world.unbind(task)
    }

    fn set_open(&mut self, row: usize, is_open: bool, _now_ms: u64) {
        self.world.set_open(row, is_open, 0);
        self.changes.nodes.push(self.world.node(row));
    }

    /// The scheduler itself cannot be saved: it is told of a new cluster.
    fn save(&self) -> SavedPlace {
        let waiting = self.waiting.iter().map(|&pod| self.world.task_of[pod]).collect();
        SavedPlace { waiting, ..SavedPlace::default() }
    }

    /// Fails the run, because the batch queue asks about a single pod.
    fn keep_victims_out(&mut self) -> bool {
        self.external
            .fail("it has its own queue, and so takes no gangs and no queue discipline".to_owned());
        true
    }

    fn pass(&mut self, _now_ms: u64) -> Vec<Step> {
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
}
