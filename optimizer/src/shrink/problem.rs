//! The workload of a search, the tasks that it leaves alone, and the check of its result.

use std::collections::BTreeMap;

use cell::{Cell, JobKind, TaskId};
use fauxmaster::compact::Demand;
use scheduler::{Accounting, Draft, Slot, Snapshot};
use serde::Serialize;

use super::board::Bin;
use super::guard::in_some_order;
use crate::certificate::Certificate;
use crate::model::{Detail, Model};
use crate::objective::Objective;

/// Measure by which waiting tasks are compared.
#[derive(Clone, Copy, Debug)]
pub(super) enum Worth<'a, 'c> {
    /// By price. All tasks have to be placed, and the less the waiting tasks need, the less room is
    /// missing.
    Price,
    /// By worth in the objective, which differs from the price of their resources.
    Of(&'a Objective<'c>),
}

/// Reason for which the search leaves a task where greedy put it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Held {
    /// The policy lifts or adds filters of Kubernetes, so the search does not know its rules.
    Kubernetes,
    /// The task is an alloc or runs in one.
    Allocs,
    /// The task is tied to its machine.
    Tied,
}

/// Numbers of tasks and allocs that the search leaves where greedy put them. Each counts for its
/// first reason in the order of [`Held`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct HeldCount {
    /// Allocs, and tasks that run in them.
    pub allocs: usize,
    /// Tasks tied to their machine; a compaction leaves them out.
    pub tied: usize,
    /// Tasks under a policy with other filters than the usual ones: all of them.
    pub kubernetes: usize,
}

/// What the search may leave pending.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Allowance {
    pub count: usize,
    demand: Option<Demand>,
}

impl Allowance {
    /// Returns what is left if these items stay pending; `None` if they may not.
    pub(super) fn without(self, problem: &Problem<'_, '_>, items: &[usize]) -> Option<Self> {
        let tasks = items.iter().map(|&item| problem.tasks[item]);
        let demand = match self.demand {
            Some(demand) => Some(demand.without(problem.cell, tasks)?),
            None => None,
        };
        Some(Self { count: self.count.checked_sub(items.len())?, demand })
    }
}

/// The workload in the form that the search needs.
#[derive(Debug)]
pub struct Problem<'a, 'c> {
    /// The cell.
    pub cell: &'c Cell,
    /// The tasks to pack.
    pub tasks: &'a [TaskId],
    /// How tasks are charged.
    pub accounting: Accounting,
    /// The tasks and machines, grouped into shapes.
    pub model: &'a Model,
    /// Prices that weigh the resources against each other.
    pub prices: &'a Certificate,
    /// Whether each task may stay pending, parallel to `tasks`.
    pub may_wait: &'a [bool],
    /// The demand that may stay pending, if it is limited.
    pending_demand: Option<Demand>,
    pub(super) worth: Worth<'a, 'c>,
    pub(super) index: BTreeMap<TaskId, usize>,
}

impl<'a, 'c> Problem<'a, 'c> {
    /// Describes the packing of these tasks. `model` and `prices` must be those of the tasks, and
    /// `may_wait` must be parallel to them.
    #[must_use]
    pub fn new(
        cell: &'c Cell,
        tasks: &'a [TaskId],
        accounting: Accounting,
        model: &'a Model,
        prices: &'a Certificate,
        may_wait: &'a [bool],
    ) -> Self {
        let index = tasks.iter().copied().zip(0..).collect();
        Self {
            cell,
            tasks,
            accounting,
            model,
            prices,
            may_wait,
            pending_demand: None,
            worth: Worth::Price,
            index,
        }
    }

    /// Limits the demand of the tasks that stay pending, beside their number in the model.
    #[must_use]
    pub fn leaving_at_most(self, pending_demand: Option<Demand>) -> Self {
        Self { pending_demand, ..self }
    }

    /// Returns what may stay pending beside the tasks that greedy has left out and no refill may move.
    pub(super) fn allowance(&self, greedy: &Snapshot<'_>) -> Allowance {
        let mut held = self.tasks.to_vec();
        held.retain(|&it| greedy.placement(it).is_none() && !self.is_movable(it));
        let count = usize::try_from(self.model.pending_allowed).unwrap_or(usize::MAX);
        let left = |demand: Demand| {
            demand.without(self.cell, held.iter().copied()).expect("greedy keeps the limit")
        };
        Allowance { count: count.saturating_sub(held.len()), demand: self.pending_demand.map(left) }
    }

    /// Compares waiting tasks by their worth in the objective instead of by price.
    #[must_use]
    pub fn by_worth(self, objective: &'a Objective<'c>) -> Self {
        Self { worth: Worth::Of(objective), ..self }
    }

    /// Returns the first reason, in the order of [`Held`], for which no refill may move a task;
    /// `None` if one may.
    #[must_use]
    pub fn held(&self, task: TaskId) -> Option<Held> {
        let job = self.cell.job(task.job);
        [
            (self.model.detail == Detail::Charges, Held::Kubernetes),
            (job.kind == JobKind::AllocSet || job.alloc_set.is_some(), Held::Allocs),
            (self.cell.is_tied(task), Held::Tied),
        ]
        .into_iter()
        .find_map(|(is_held, why)| is_held.then_some(why))
    }

    /// Returns whether a refill may move a task.
    pub(crate) fn is_movable(&self, task: TaskId) -> bool {
        self.held(task).is_none()
    }

    /// Counts the tasks that no refill may move.
    #[must_use]
    pub fn held_count(&self) -> HeldCount {
        let mut count = HeldCount::default();
        for held in self.tasks.iter().filter_map(|&task| self.held(task)) {
            *match held {
                Held::Kubernetes => &mut count.kubernetes,
                Held::Allocs => &mut count.allocs,
                Held::Tied => &mut count.tied,
            } += 1;
        }
        count
    }

    /// Returns these machines with only the tasks that stay where they are in `greedy`.
    pub(super) fn held_on(&self, greedy: &Snapshot<'c>, slots: &[Slot]) -> Draft<'c> {
        let mut held = Snapshot::empty(self.cell, slots, self.accounting);
        // Allocs come first, so that the tasks in them find their host.
        for kind in [JobKind::AllocSet, JobKind::Job] {
            for &task in self
                .tasks
                .iter()
                .filter(|&&it| self.cell.job(it.job).kind == kind && !self.is_movable(it))
            {
                let Some(at) = greedy.placement(task) else { continue };
                let row = match greedy.alloc(at.row) {
                    Some(alloc) => held.row_of_alloc(alloc).expect("allocs are placed first"),
                    None => at.row,
                };
                held.place_recorded(task, row, Some(at.gpu_devices));
            }
        }
        Draft::of(held)
    }

    /// Returns the packing of the first machines as a snapshot. The scheduler checks every placement again.
    ///
    /// # Panics
    /// If one is wrong, which would be a bug.
    pub(crate) fn rebuild(&self, greedy: &Snapshot<'c>, bins: &[Bin]) -> Snapshot<'c> {
        let slots: Vec<Slot> = (0..bins.len()).map(|row| greedy.slot(row)).collect();
        let mut end = self.held_on(greedy, &slots);
        let refused = in_some_order(bins, |item, row, devices| {
            let is_allowed = end.obeys_rules(self.tasks[item], row);
            if is_allowed {
                end.place_on(self.tasks[item], row, devices);
            }
            is_allowed
        });
        assert!(
            refused.is_empty(),
            "the search broke a rule of {}",
            self.cell.task_name(self.tasks[refused[0].0])
        );
        end.into_snapshot()
    }
}
