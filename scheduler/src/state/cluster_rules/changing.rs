//! What changes in a recorded cluster apart from placements: the nodes that are present, and the disruption budgets.

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, TaskId};

use super::{ClusterRules, Fixed};
use crate::kube::cluster::{NodeIndex, TemplateIndex};
use crate::state::snapshot::Snapshot;

/// The state that the owner of a session sets. A dump has none.
#[derive(Clone, Debug, Default)]
pub(crate) struct Changing {
    absent: BTreeSet<NodeIndex>,
    /// The healthy pods that each budget has above its minimum, which may be a negative number.
    pub disruptions_allowed: Vec<i64>,
}

/// Indexes of a recording's pods.
#[derive(Debug, Default)]
pub(super) struct RecordedPods {
    /// The positions of the budgets that select each template.
    budgets: BTreeMap<TemplateIndex, Vec<usize>>,
    /// The daemons of each machine.
    daemons: BTreeMap<cell::MachineId, Vec<TaskId>>,
}

impl RecordedPods {
    pub(super) fn of(cell: &Cell, templates: &[Vec<TemplateIndex>]) -> Self {
        let mut pods = Self::default();
        for (id, _, task) in cell.tasks() {
            let Some(spec) = cell.recorded_spec(id) else { break };
            if let Some(home) = task.only_on {
                pods.daemons.entry(home).or_default().push(id);
            } else if !spec.budgets.is_empty() {
                let template = templates[id.job.index()][id.position as usize];
                pods.budgets.entry(template).or_insert_with(|| spec.budgets.clone());
            }
        }
        pods
    }
}

impl ClusterRules {
    fn set_present(&mut self, row: usize, is_present: bool) {
        let Fixed { tallies, node_of_row, .. } = &*self.fixed;
        let absent = &mut self.changing.absent;
        let node = node_of_row[row];
        if is_present {
            absent.remove(&node);
        } else {
            absent.insert(node);
        }

        for (tally, counts) in
            tallies.all.iter().zip(&mut self.counts).filter(|(tally, _)| tally.is_spread())
        {
            let Some(domain) = tally.counted_domain(node) else { continue };
            let keeps_domain =
                |other| tally.counted_domain(other) == Some(domain) && !absent.contains(&other);
            counts.set_present(
                domain,
                is_present || !tally.topology.is_single && (0..node_of_row.len()).any(keeps_domain),
            );
        }
    }

    pub(super) fn count_for_budgets(&mut self, task: TaskId, sign: i64) {
        for &budget in self.fixed.recorded.budgets.get(&self.template(task)).into_iter().flatten() {
            if let Some(allowed) = self.changing.disruptions_allowed.get_mut(budget) {
                *allowed += sign;
            }
        }
    }

    /// Returns a function that is given victims one by one, and says for each whether it would violate a budget.
    fn budget_violations(&self) -> impl FnMut(&TaskId) -> bool {
        let mut taken: BTreeMap<usize, i64> = BTreeMap::new();
        move |&task| {
            let mut violates = false;
            for &budget in
                self.fixed.recorded.budgets.get(&self.template(task)).into_iter().flatten()
            {
                let taken = taken.entry(budget).or_default();
                *taken += 1;
                violates |= self
                    .changing
                    .disruptions_allowed
                    .get(budget)
                    .is_some_and(|allowed| *taken > *allowed);
            }
            violates
        }
    }

    pub(crate) fn budget_violation_count(&self, victims: &[TaskId]) -> usize {
        victims.iter().copied().filter(self.budget_violations()).count()
    }

    /// Moves the candidates for a preemption to the end that would violate a budget.
    pub(crate) fn put_protected_last(&self, candidates: &mut Vec<TaskId>) {
        let mut violates = self.budget_violations();
        let protected: Vec<TaskId> = candidates.extract_if(.., |task| violates(task)).collect();
        candidates.extend(protected);
    }
}

impl Snapshot<'_> {
    /// Lets a node join or leave a recorded cluster. The caller also closes an absent node.
    pub fn set_present(&mut self, row: usize, is_present: bool) {
        if let Some(cluster) = self.cluster_mut() {
            cluster.set_present(row, is_present);
        }
    }

    pub(crate) fn is_present(&self, row: usize) -> bool {
        self.cluster.as_ref().is_none_or(|cluster| {
            !cluster.changing.absent.contains(&cluster.fixed.node_of_row[row])
        })
    }

    pub(crate) fn set_disruptions_allowed(&mut self, allowed: Vec<i64>) {
        if let Some(cluster) = self.cluster_mut() {
            cluster.changing.disruptions_allowed = allowed;
        }
    }

    /// Iterates over the tasks on a machine that would need another machine without it: all but daemons.
    pub fn workload_on(&self, row: usize) -> impl Iterator<Item = TaskId> {
        self.tasks_on(row).iter().copied().filter(|&task| !self.cell.is_daemon(task))
    }

    /// Returns the number of the tasks in [`Snapshot::workload_on`].
    #[inline]
    #[must_use]
    pub fn workload_count(&self, row: usize) -> usize {
        if self.cluster.is_some() {
            self.workload_on(row).count()
        } else {
            self.tasks_on(row).len()
        }
    }

    /// Returns the daemons that start on an absent node when it joins.
    pub(crate) fn daemons_to_come(&self, row: usize) -> &[TaskId] {
        let cluster = self.cluster.as_ref().filter(|_| !self.is_present(row));
        cluster
            .and_then(|cluster| cluster.fixed.recorded.daemons.get(&self.slot(row).machine))
            .map_or(&[], Vec::as_slice)
    }
}
