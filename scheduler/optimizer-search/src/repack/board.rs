//! The state under repacking: which tasks may still move, where they fit, and the moves made so
//! far.
//!
//! The exact [`Draft`] checks every move while the task is still at its old place, so that it may
//! be started at the new place before it is stopped at the old one. Moves are undone in reverse
//! order, so that each state on the way has existed before.

use std::collections::BTreeMap;

use cell::{Cell, JobKind, TaskId};
use scheduler::{Accounting, Draft, Placement, Snapshot};

use super::{Goal, Limit, Scope};
use crate::disruption::Disruptions;
use crate::model::{Detail, Model, RESOURCE_COUNT};
use crate::objective::Objective;

/// Figures of a task that searches need.
#[derive(Clone, Copy, Debug)]
pub struct Info {
    /// Charge of the task, in the order of [`crate::model::RESOURCES`].
    pub demand: [i64; RESOURCE_COUNT],
    /// Position of the task's shape in [`Board::model`].
    pub shape: usize,
    /// Cost of moving the task, in thousandths of a machine.
    pub cost: u64,
    /// Sum of the task's charges, each as a fraction of the mean machine. Large tasks are moved
    /// first.
    pub size: f64,
    /// Whether the task must stay: allocs, tasks in allocs, and tasks tied to their machine.
    is_fixed: bool,
    /// Whether the plan has moved the task.
    is_moved: bool,
}

/// A move of the plan.
#[derive(Clone, Copy, Debug)]
pub struct Step {
    /// The task.
    pub task: TaskId,
    /// Its old place.
    pub from: Placement,
    /// Row of its new machine.
    pub to: usize,
}

/// The state under repacking, with figures that are updated by each move.
#[derive(Clone, Debug)]
pub struct Board<'c> {
    /// The cell.
    pub cell: &'c Cell,
    /// Shapes of its tasks and machines.
    pub model: Model,
    draft: Draft<'c>,
    infos: Vec<Option<Info>>,
    /// Position in `infos` of each job's first task.
    offsets: Vec<usize>,
    /// Free room on each machine, as in [`scheduler::Occupancy::free`], less [`Scope::headroom`].
    free: Vec<[i64; RESOURCE_COUNT]>,
    /// Sum of the free room on each machine, each resource as a fraction of the mean machine.
    left: Vec<f64>,
    /// Capacity of each machine, as in [`scheduler::Occupancy::capacities`].
    capacities: Vec<[f64; 4]>,
    shape_of_row: Vec<usize>,
    /// Reciprocal of the mean machine's capacity; 0 for resources that machines lack or do not
    /// state.
    per_mean: [f64; RESOURCE_COUNT],
    disruptions: Disruptions,
    scope: Scope,
    /// Whether empty machines take tasks.
    opens_machines: bool,
    /// Number of the tasks on each machine that keep it in use.
    counts: Vec<usize>,
    limit: Limit,
    steps: Vec<Step>,
    cost: u64,
}

impl<'c> Board<'c> {
    /// Begins without moves.
    pub fn new(start: Snapshot<'c>, goal: Goal, limit: Limit, scope: Scope) -> Self {
        let cell = start.cell();
        let accounting = start.accounting();
        let placed: Vec<TaskId> = cell
            .tasks()
            .map(|(id, _, _)| id)
            .filter(|&task| start.placement(task).is_some())
            .collect();
        let model = Model::of(cell, &placed, accounting, 0, &|_| false, Detail::Charges);
        let mut offsets = Vec::with_capacity(cell.jobs.len());
        let mut count = 0;
        for job in &cell.jobs {
            offsets.push(count);
            count += job.tasks.len();
        }
        let rows = start.machine_count();
        let mut board = Self {
            cell,
            infos: vec![None; count],
            offsets,
            free: (0..rows).map(|row| start.free(row)).collect(),
            left: vec![0.0; rows],
            capacities: (0..rows).map(|row| start.capacities(row)).collect(),
            shape_of_row: (0..rows).map(|row| model.machine_shape(start.slot(row))).collect(),
            per_mean: per_mean(&start),
            disruptions: Disruptions::of(cell),
            opens_machines: goal == Goal::Overload || !scope.only.is_empty(),
            scope,
            counts: vec![0; rows],
            limit,
            steps: Vec::new(),
            cost: 0,
            model,
            draft: Draft::of(start),
        };
        board.describe(&placed, accounting);
        (0..rows).for_each(|row| board.refresh(row));
        board
    }

    fn describe(&mut self, placed: &[TaskId], accounting: Accounting) {
        let objective = Objective::of(self.cell, accounting);
        for (index, &task) in placed.iter().enumerate() {
            let job = self.cell.job(task.job);
            let demand = self.snapshot().charged(task);
            let shape = self.model.shape_of_task[index];
            let info = Info {
                demand,
                cost: objective.share(task),
                size: (0..4).map(|r| float(demand[r]) * self.per_mean[r]).sum(),
                is_fixed: shape.is_none()
                    || job.kind == JobKind::AllocSet
                    || self.cell.is_tied(task)
                    || self.scope.pinned.contains(&task)
                    || self.scope.resident.contains(&task),
                shape: shape.unwrap_or(0),
                is_moved: false,
            };
            let dense = self.dense(task);
            self.infos[dense] = Some(info);
        }
    }

    /// Returns the cell after the moves so far.
    pub fn snapshot(&self) -> &Snapshot<'c> {
        self.draft.snapshot()
    }

    /// Returns the number of machines.
    pub fn row_count(&self) -> usize {
        self.free.len()
    }

    /// Returns the moves so far.
    pub fn steps(&self) -> &[Step] {
        &self.steps
    }

    /// Returns the total cost of the moves so far, in thousandths of a machine.
    pub fn cost(&self) -> u64 {
        self.cost
    }

    /// Returns what is left of the limits on disruption.
    pub fn disruptions(&self) -> &Disruptions {
        &self.disruptions
    }

    pub(crate) fn limit(&self) -> Limit {
        self.limit
    }

    /// Sets another limit, to find out what would be possible under it.
    pub(crate) fn set_limit(&mut self, limit: Limit) {
        self.limit = limit;
    }

    /// Returns what is left of the limit: moves, or thousandths of a machine.
    pub fn limit_left(&self) -> u64 {
        let spent = match self.limit {
            Limit::Moves(_) => self.steps.len() as u64,
            Limit::Cost(_) => self.cost,
        };
        self.limit.amount().saturating_sub(spent)
    }

    /// Returns how much of the limit it takes to move a task.
    pub(crate) fn weight(&self, task: TaskId) -> u64 {
        match self.limit {
            Limit::Moves(_) => 1,
            Limit::Cost(_) => self.info(task).cost,
        }
    }

    /// Returns how much of the limit it takes to empty a machine.
    pub fn weight_of_row(&self, row: usize) -> u64 {
        self.tasks_on(row).map(|task| self.weight(task)).sum()
    }

    /// Returns the figures of a task.
    ///
    /// # Panics
    /// If the task had no place at the start.
    pub fn info(&self, task: TaskId) -> &Info {
        self.infos[self.dense(task)].as_ref().expect("only tasks with a place are asked for")
    }

    pub(crate) fn is_fixed(&self, task: TaskId) -> bool {
        self.info(task).is_fixed
    }

    pub(crate) fn is_moved(&self, task: TaskId) -> bool {
        self.info(task).is_moved
    }

    /// Returns whether a task may move, by its own rules and by the limits.
    pub(crate) fn may_move(&self, task: TaskId) -> bool {
        let info = self.info(task);
        !info.is_fixed
            && !info.is_moved
            && self.disruptions.left(task.job) > 0
            && self.weight(task) <= self.limit_left()
    }

    /// Returns whether the limits on disruption allow all of these tasks to move.
    pub(crate) fn may_disrupt(&self, tasks: &[TaskId]) -> bool {
        let mut counts: BTreeMap<usize, u64> = BTreeMap::new();
        let limits = tasks.iter().flat_map(|task| self.disruptions.limits(task.job));
        limits.for_each(|&limit| *counts.entry(limit).or_default() += 1);
        counts.into_iter().all(|(limit, count)| count <= self.disruptions.all_left()[limit])
    }

    /// Iterates over the tasks that keep a machine in use.
    pub fn tasks_on(&self, row: usize) -> impl Iterator<Item = TaskId> {
        self.snapshot().tasks_on(row).iter().copied().filter(|it| !self.scope.resident.contains(it))
    }

    /// Returns whether a machine has such tasks.
    pub fn is_in_use(&self, row: usize) -> bool {
        self.counts[row] > 0
    }

    /// Returns whether the plan is to empty a machine, if it can.
    pub fn is_to_empty(&self, row: usize) -> bool {
        let Scope { only, kept, .. } = &self.scope;
        self.is_in_use(row)
            && if only.is_empty() { !kept.contains(&row) } else { only.contains(&row) }
    }

    /// Returns whether empty machines take tasks. They do not where the goal is whole machines, whichever they are.
    pub fn opens_machines(&self) -> bool {
        self.opens_machines
    }

    /// Returns whether tasks may move to a machine.
    pub fn receives(&self, row: usize) -> bool {
        match self.opens_machines {
            true => !self.scope.only.contains(&row),
            false => self.is_in_use(row) || self.scope.kept.contains(&row),
        }
    }

    /// Returns whether a machine is charged more than it may be.
    pub fn is_overloaded(&self, row: usize) -> bool {
        self.free[row].iter().any(|&free| free < 0)
    }

    /// Returns the free room of a machine.
    pub fn free(&self, row: usize) -> &[i64; RESOURCE_COUNT] {
        &self.free[row]
    }

    /// Returns the machine's CPU, RAM, disk and GPU; 0 if it has none or does not state it.
    pub(crate) fn capacity(&self, row: usize) -> &[f64; 4] {
        &self.capacities[row]
    }

    /// Returns the sum of a machine's free room, each resource as a fraction of the mean machine.
    pub fn left(&self, row: usize) -> f64 {
        self.left[row]
    }

    /// Returns the reciprocal of the mean machine's capacity; 0 for resources that machines lack or
    /// do not state.
    pub(crate) fn per_mean(&self) -> &[f64; RESOURCE_COUNT] {
        &self.per_mean
    }

    /// Returns whether a machine satisfies the hard constraints of a task shape.
    pub(crate) fn obeys(&self, shape: usize, row: usize) -> bool {
        self.model.machines[self.shape_of_row[row]].obeys[self.model.tasks[shape].rules]
    }

    /// Returns whether a task may fit on a machine, by total amounts and attributes.
    /// [`Board::takes`] also checks GPU devices and the job's other tasks.
    pub fn may_fit(&self, info: &Info, row: usize) -> bool {
        has_room(&info.demand, &self.free[row]) && self.obeys(info.shape, row)
    }

    /// Returns whether a machine can take a task that runs elsewhere, by an exact check.
    pub fn takes(&mut self, task: TaskId, row: usize) -> bool {
        let from = self.snapshot().placement(task).map(|placement| placement.row);
        from != Some(row)
            && has_room(&self.info(task).demand, &self.free[row])
            && self.draft.has_room(task, row, &[])
            && self.draft.obeys_rules(task, row)
    }

    /// Returns whether a machine could take a task if another task left it.
    pub(crate) fn takes_without(&mut self, task: TaskId, row: usize, without: TaskId) -> bool {
        self.draft.has_room(task, row, &[without]) && self.draft.obeys_rules(task, row)
    }

    /// Returns the fullest machine that passes `is_wanted` and can take a task; the first
    /// among equals.
    pub(crate) fn best_fit(
        &mut self,
        task: TaskId,
        is_wanted: &dyn Fn(&Self, usize) -> bool,
    ) -> Option<usize> {
        let info = *self.info(task);
        let mut best: Option<usize> = None;
        for row in 0..self.row_count() {
            if best.is_none_or(|best| self.left[row] < self.left[best])
                && self.may_fit(&info, row)
                && self.receives(row)
                && is_wanted(self, row)
                && self.takes(task, row)
            {
                best = Some(row);
            }
        }
        best
    }

    /// Moves a task to a machine.
    ///
    /// # Panics
    /// If the task may not move or does not fit.
    pub(crate) fn go(&mut self, task: TaskId, to: usize) {
        assert!(self.may_move(task), "{} may not move", self.cell.task_name(task));
        let from = self.snapshot().placement(task).expect("what moves has a place");
        assert!(self.disruptions.take(task.job), "asked above");
        self.draft.remove(task);
        self.draft.place(task, to);
        self.note(task, true);
        self.cost += self.info(task).cost;
        self.steps.push(Step { task, from, to });
        self.refresh(from.row);
        self.refresh(to);
    }

    /// Undoes the last moves until only `count` are left.
    pub(crate) fn undo_to(&mut self, count: usize) {
        while self.steps.len() > count {
            let Some(Step { task, from, to }) = self.steps.pop() else { return };
            self.draft.remove(task);
            self.draft.restore(task, from);
            self.disruptions.give_back(task.job);
            self.note(task, false);
            self.cost -= self.info(task).cost;
            self.refresh(from.row);
            self.refresh(to);
        }
    }

    /// Returns the tasks on a machine, the largest first.
    pub(crate) fn largest_first(&self, row: usize) -> Vec<TaskId> {
        let mut tasks: Vec<TaskId> = self.tasks_on(row).collect();
        tasks.sort_by(|&a, &b| {
            self.info(b).size.total_cmp(&self.info(a).size).then_with(|| a.cmp(&b))
        });
        tasks
    }

    fn note(&mut self, task: TaskId, is_moved: bool) {
        let dense = self.dense(task);
        if let Some(info) = &mut self.infos[dense] {
            info.is_moved = is_moved;
        }
    }

    fn refresh(&mut self, row: usize) {
        let mut free = self.snapshot().free(row);
        let headroom = self.scope.headroom.get(self.snapshot().slot(row).machine.index());
        free.iter_mut().zip(headroom.into_iter().flatten()).for_each(|(free, kept)| *free -= kept);
        self.counts[row] = self.tasks_on(row).count();
        self.free[row] = free;
        self.left[row] = (0..4).map(|r| float(free[r]) * self.per_mean[r]).sum();
    }

    fn dense(&self, task: TaskId) -> usize {
        self.offsets[task.job.index()] + task.position as usize
    }
}

/// Returns whether a demand fits into the free room. A demand of 0 always fits, even on an
/// over-committed machine.
pub(crate) fn has_room(demand: &[i64; RESOURCE_COUNT], free: &[i64; RESOURCE_COUNT]) -> bool {
    (0..RESOURCE_COUNT).all(|r| demand[r] == 0 || demand[r] <= free[r])
}

/// Returns the reciprocal of the mean machine's capacity for each resource; 0 for a resource that
/// some machine does not state.
fn per_mean(start: &Snapshot<'_>) -> [f64; RESOURCE_COUNT] {
    let rows = start.machine_count();
    let mut sums = [0.0; 4];
    for row in 0..rows {
        let capacities = start.capacities(row);
        (0..4).for_each(|r| sums[r] += capacities[r]);
    }
    let is_stated = (0..rows).all(|row| start.free(row)[2] != i64::MAX);
    let mut per_mean = [0.0; RESOURCE_COUNT];
    for r in (0..4).filter(|&r| sums[r] > 0.0 && (r != 2 || is_stated)) {
        per_mean[r] = float(i64::try_from(rows).unwrap_or(i64::MAX)) / sums[r];
    }
    (per_mean[4], per_mean[5]) = (per_mean[0], per_mean[1]);
    per_mean
}

/// Converts an amount for a figure that need not be exact.
#[expect(clippy::cast_precision_loss, reason = "to compare fills")]
pub fn float(amount: i64) -> f64 {
    amount as f64
}
