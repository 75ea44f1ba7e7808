//! The disruption budgets of a recorded Kubernetes cluster, which follow the pods of the replay.

use std::collections::BTreeMap;

use cell::kube::recording::RecordedBudget;
use cell::{Cell, TaskId};

/// The pods that a budget selects.
#[derive(Clone, Copy, Debug, Default)]
struct Selected {
    running: i64,
    /// The pods that run or wait, which stand for the replicas that their controllers want.
    expected: i64,
}

pub(crate) struct PodBudgets<'a> {
    cell: &'a Cell,
    budgets: &'a [RecordedBudget],
    selected: Vec<Selected>,
}

impl<'a> PodBudgets<'a> {
    /// Returns the budgets of a cell without any pod; `None` if the cell has no budgets.
    pub(super) fn of(cell: &'a Cell) -> Option<Self> {
        let budgets = &cell.kube_recording()?.budgets;
        (!budgets.is_empty()).then(|| Self {
            cell,
            budgets,
            selected: vec![Selected::default(); budgets.len()],
        })
    }

    fn selecting(&self, task: TaskId) -> &'a [usize] {
        self.cell.recorded_spec(task).map_or(&[], |spec| &spec.budgets)
    }

    /// Adds a pod that runs or waits to the counts (+1), or takes it out of them (-1).
    pub(super) fn count(&mut self, task: TaskId, is_running: bool, sign: i64) {
        for &budget in self.selecting(task) {
            self.selected[budget].expected += sign;
            self.selected[budget].running += sign * i64::from(is_running);
        }
    }

    fn allowed(&self, budget: usize, now_us: u64) -> i64 {
        let Selected { running, expected } = self.selected[budget];
        running - self.budgets[budget].required_at(now_us, expected)
    }

    /// Returns the running pods that each budget has above its minimum.
    pub(super) fn all_allowed(&self, now_us: u64) -> Vec<i64> {
        (0..self.budgets.len()).map(|budget| self.allowed(budget, now_us)).collect()
    }

    /// Whether all these running pods may be evicted at once.
    pub(super) fn allow(&self, tasks: impl Iterator<Item = TaskId>, now_us: u64) -> bool {
        let mut left = BTreeMap::new();
        tasks.flat_map(|task| self.selecting(task)).all(|&budget| {
            let left = left.entry(budget).or_insert_with(|| self.allowed(budget, now_us));
            *left -= 1;
            *left >= 0
        })
    }
}
