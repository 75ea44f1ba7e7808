//! Kubernetes' filters in an autoscaler's plan, where pods have moved and nodes have come or gone.

use std::collections::BTreeMap;
use std::rc::Rc;

use cell::TaskId;

use super::ClusterRules;
use super::tallies::Counts;
use crate::state::snapshot::Snapshot;

/// The counts of the tallies that a plan has changed. A clone shares them until they change again.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlannedCounts(BTreeMap<usize, Rc<Counts>>);

/// The pods that a plan adds to one node, and takes off it.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlannedPods {
    pub added: Vec<TaskId>,
    pub gone: Vec<TaskId>,
    /// The number of leading `added` pods that the plan's counts include.
    counted: usize,
}

impl PlannedCounts {
    fn count(&mut self, rules: &ClusterRules, task: TaskId, row: usize, sign: i64) {
        let tallies = &rules.fixed.tallies;
        for &position in &tallies.counted_in[rules.template(task)] {
            let tally = &tallies.all[position];
            let Some(domain) = tally.counted_domain(rules.fixed.node_of_row[row]) else { continue };
            let counts = Rc::make_mut(
                self.0.entry(position).or_insert_with(|| Rc::new(rules.counts[position].clone())),
            );
            counts.add(domain, sign);
            // A drained host is no domain any more. A zone stays one, or removing its last node would satisfy any spread.
            if tally.is_spread() && (sign > 0 || tally.topology.is_single) {
                counts.set_present(domain, sign > 0);
            }
        }
    }

    /// Lets other nodes see the pods that are planned on a row.
    pub(crate) fn add(&mut self, rules: &ClusterRules, row: usize, pods: &mut PlannedPods) {
        for &task in &pods.added[pods.counted..] {
            self.count(rules, task, row, 1);
        }
        pods.counted = pods.added.len();
    }

    /// Takes a node out of the plan, with the pods that run on it.
    pub(crate) fn remove_node(&mut self, snapshot: &Snapshot<'_>, row: usize) {
        let Some(rules) = &snapshot.cluster else { return };
        for &task in snapshot.tasks_on(row) {
            self.count(rules, task, row, -1);
        }
    }

    /// Whether the filters would let a pod onto a row, apart from CPU, memory and disk.
    pub(crate) fn allow(
        &self,
        snapshot: &Snapshot<'_>,
        task: TaskId,
        row: usize,
        pods: &PlannedPods,
    ) -> bool {
        let Some(rules) = &snapshot.cluster else { return true };
        if rules.by_node(task, row).is_some()
            || rules.by_neighbours(snapshot, task, row, &pods.gone, &pods.added).is_some()
        {
            return false;
        }
        if rules.fixed.tallies.checks[rules.template(task)].is_empty() {
            return true;
        }

        let completed = (pods.counted < pods.added.len()).then(|| {
            let mut plan = self.clone();
            plan.add(rules, row, &mut pods.clone());
            plan
        });
        let changed = &completed.as_ref().unwrap_or(self).0;
        let counts = |tally| changed.get(&tally).map_or(&rules.counts[tally], Rc::as_ref);
        rules.by_counts(snapshot, task, row, &pods.gone, counts).next().is_none()
    }
}
