//! What a pass does differently in a Kubernetes cluster, where a pod's place can open or close other machines.

use std::cmp::Reverse;

use cell::TaskId;
use cell::kube::PreemptionPolicy;

use super::Pass;
use crate::pass::equivalence::ClassIndex;
use crate::pass::evictable;
use crate::pass::preempt::Eviction;
use crate::stage::{Costs, Queue};
use crate::state::cluster_rules::{Broken, ClusterRules};
use crate::state::feasible::fits_without;

impl Pass<'_, '_> {
    /// Forgets what is known about machines if a task that came or left counts for affinity or spread.
    pub(super) fn changed_domains(&mut self, task: TaskId) {
        if self.snapshot.cluster.as_ref().is_some_and(|cluster| cluster.reaches_far(task)) {
            self.forget_domains();
        }
    }

    /// Forgets all that depends on the pods and nodes in topology domains.
    pub(super) fn forget_domains(&mut self) {
        self.forget_scores();
        self.desk.forget_scores();
        self.shuffle.forget_failures();
        self.news_count += 1;
    }

    /// Gives up the room that was kept for a task which found no place, unless pods are still terminating there.
    pub(super) fn end_nomination(&mut self, task: TaskId) {
        if let Some(row) = self.snapshot.cluster.as_ref().and_then(|it| it.nomination(task))
            && !self.snapshot.tasks_on(row).iter().any(|&it| self.snapshot.is_terminating(it))
        {
            self.changed_domains(task);
            self.snapshot.cluster_mut().into_iter().for_each(|it| it.end_nomination(task));
        }
    }

    /// Queues the pending tasks again if anything since the last time may have helped them, and returns the first.
    pub(super) fn retry(
        &mut self,
        last: &mut u64,
        pending: &mut Vec<TaskId>,
        queue: &mut Queue,
    ) -> Option<TaskId> {
        if self.snapshot.cluster.is_none()
            || std::mem::replace(last, self.news_count) == self.news_count
        {
            return None;
        }
        let again = std::mem::take(pending);
        for &task in &again {
            let class = self.class_of(task);
            self.waiting[class] += 1;
        }
        *queue = Queue::new(self.snapshot.cell, &again, self.options.queue);
        self.next(queue)
    }

    /// Chooses as [`crate::pass::preempt`] does, whose bounds do not hold here: victims also free pod slots, host ports
    /// and domains.
    pub(super) fn preempt_in_cluster(
        &self,
        class: ClassIndex,
        task: TaskId,
        rows: impl Iterator<Item = usize>,
        costs: &Costs,
    ) -> Option<Eviction> {
        let (cell, cluster) = (self.snapshot.cell, self.snapshot.cluster.as_ref()?);
        if cell.kube.as_ref()?.pod_of(task).preemption == PreemptionPolicy::Never {
            return None;
        }
        let rules = self.rules_of(self.class(class));
        let rows = rows.filter(|&row| {
            rules.of_job(&self.snapshot, row).next().is_none()
                && cluster.by_node(task, row).is_none()
        });
        rows.filter_map(|row| self.victims_on(cluster, task, row, costs)).min_by_key(
            |Eviction { row, victims }| {
                let harmed = || victims.iter().filter(|&&it| !self.snapshot.is_terminating(it));
                (
                    cluster.budget_violation_count(victims),
                    costs.key(victims),
                    harmed().map(|it| cell.job(it.job).priority).max(),
                    harmed().count(),
                    cluster.nomination(task) != Some(*row),
                    Reverse(self.tie(class, *row)),
                )
            },
        )
    }

    fn victims_on(
        &self,
        cluster: &ClusterRules,
        task: TaskId,
        row: usize,
        costs: &Costs,
    ) -> Option<Eviction> {
        let (snapshot, demand) = (&self.snapshot, self.snapshot.demand(task));
        let priority = snapshot.cell.job(task.job).priority;
        let is_enough = |victims: &[TaskId]| {
            fits_without(snapshot, &demand, row, victims)
                && cluster.broken(snapshot, task, row, victims).is_none()
        };
        let mut victims = Vec::new();
        let mut lower: Vec<TaskId> = evictable::on(snapshot, row)
            .iter()
            .take_while(|it| it.importance < priority)
            .map(|it| it.task)
            .collect();
        costs.arrange(&mut lower, std::slice::from_ref);
        cluster.put_protected_last(&mut lower);
        lower.sort_by_key(|&it| !snapshot.is_terminating(it));
        for next in lower {
            victims.push(next);
            if cluster
                .by_domains(snapshot, task, row, &victims)
                .any(|rule| rule == Broken::PodAffinity)
            {
                victims.pop();
            } else if is_enough(&victims) {
                for position in (0..victims.len()).rev() {
                    let spared = victims.remove(position);
                    if !is_enough(&victims) {
                        victims.insert(position, spared);
                    }
                }
                return Some(Eviction { row, victims });
            }
        }
        None
    }
}
