//! A [`scheduler::Session`] whose passes the search improves.
//!
//! The search keeps a copy of the cell, which follows each change. So a pass costs time for the tasks that wait,
//! and none for those that run.

use std::collections::BTreeSet;
use std::ops::Deref;

use cell::{Bytes, JobKind, MilliCpu, TaskId};
use scheduler::queue::Ticket;
use scheduler::{Assignment, Placement, Step};

use crate::budget::Budget;
use crate::objective::Objective;
use crate::online::{improve, may_gain};
use crate::state::{Held, State};

/// A session with or without the search. Dereferences to greedy's session for reading.
#[derive(Debug)]
pub struct Session<'a, 'c> {
    greedy: scheduler::Session<'a, 'c>,
    search: Option<State<'c>>,
    budget: Budget,
    /// Time of the first pass.
    began_ms: Option<u64>,
}

impl<'a, 'c> Deref for Session<'a, 'c> {
    type Target = scheduler::Session<'a, 'c>;

    fn deref(&self) -> &Self::Target {
        &self.greedy
    }
}

impl<'a, 'c: 'a> Session<'a, 'c> {
    /// Searches within a budget in each pass. Greedy's plans stand under a Kubernetes policy, and in a cell with
    /// allocs. Beside a batch queue, the search only makes room for more of the tasks whose turn it is.
    #[must_use]
    pub fn new(greedy: scheduler::Session<'a, 'c>, budget: Budget) -> Self {
        let start = greedy.snapshot();
        let searches = !budget.is_zero()
            && greedy.reclaims()
            && start.cell().jobs.iter().all(|job| job.kind == JobKind::Job);
        let search = searches
            .then(|| State::new(start.clone(), Objective::of(start.cell(), start.accounting())));
        Self { greedy, search, budget, began_ms: None }
    }

    /// Does the same as [`scheduler::Session::submit`].
    pub fn submit(&mut self, task: TaskId, now_ms: u64) {
        self.greedy.submit(task, now_ms);
    }

    /// Does the same as [`scheduler::Session::enqueue`].
    pub fn enqueue(&mut self, task: TaskId, ticket: Ticket, since_ms: u64) {
        self.greedy.enqueue(task, ticket, since_ms);
    }

    /// Does the same as [`scheduler::Session::advance`].
    pub fn advance(&mut self, now_ms: u64) {
        self.greedy.advance(now_ms);
    }

    /// Does the same as [`scheduler::Session::withdraw`].
    pub fn withdraw(&mut self, task: TaskId) {
        self.greedy.withdraw(task);
    }

    /// Does the same as [`scheduler::Session::put`].
    pub fn put(&mut self, task: TaskId, row: usize, devices: Option<u16>, now_ms: u64) {
        self.greedy.put(task, row, devices, now_ms);
        self.follow(task);
    }

    /// Does the same as [`scheduler::Session::remove`].
    pub fn remove(&mut self, task: TaskId) {
        self.greedy.remove(task);
        self.follow(task);
    }

    /// Does the same as [`scheduler::Session::reserve`].
    pub fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        self.greedy.reserve(task, cpu, ram);
        self.follow(task);
    }

    /// Does the same as [`scheduler::Session::set_open`].
    pub fn set_open(&mut self, row: usize, is_open: bool, now_ms: u64) {
        self.greedy.set_open(row, is_open, now_ms);
        if let Some(state) = &mut self.search {
            state.set_open(row, is_open);
        }
    }

    /// Does the same as [`scheduler::Session::plan`], without the search.
    pub fn plan(&mut self, tasks: &[TaskId]) -> Vec<Assignment> {
        self.greedy.plan(tasks)
    }

    /// Does the same as [`scheduler::Session::admits`].
    pub fn admits(&mut self, task: TaskId, at: Placement) -> bool {
        self.greedy.admits(task, at)
    }

    #[doc(hidden)]
    pub fn greedy(&mut self) -> &mut scheduler::Session<'a, 'c> {
        &mut self.greedy
    }

    fn follow(&mut self, task: TaskId) {
        if let Some(state) = &mut self.search {
            state.set(task, Held::of(self.greedy.snapshot(), task));
        }
    }

    /// Tries to place the tasks in the queue. A task that only greedy would have placed goes to the queue's end.
    pub fn pass(&mut self, now_ms: u64) -> Vec<Step> {
        let Some(state) = &mut self.search else { return self.greedy.pass(now_ms) };
        let elapsed_ms = now_ms.saturating_sub(*self.began_ms.get_or_insert(now_ms));
        state.objective.elapsed_ms = elapsed_ms;
        let steps = match self.greedy.job_queue() {
            None => Self::improved_pass(&mut self.greedy, state, self.budget, now_ms),
            Some(_) => Self::extended_pass(&mut self.greedy, state, self.budget, now_ms),
        };
        for step in &steps {
            if let Step::Placed { task, .. } = step {
                state.objective.started_ms.insert(*task, elapsed_ms);
            }
        }
        steps
    }

    /// Takes a better plan only if it starts all that greedy's does, evicts nobody, and differs only where nothing is
    /// reserved. So gangs stay whole, and the discipline keeps its order.
    fn extended_pass(
        greedy: &mut scheduler::Session<'a, 'c>,
        state: &mut State<'c>,
        budget: Budget,
        now_ms: u64,
    ) -> Vec<Step> {
        let (mut meter, steps) = (budget.start(), greedy.pass(now_ms));
        let evicts = steps.iter().any(|step| matches!(step, Step::Evicted { .. }));
        let first = assignments(greedy, &steps);
        let mut tasks: Vec<TaskId> = first.iter().map(|it| it.task).collect();
        tasks.extend(greedy.waiting().into_iter().chain(greedy.refused()));
        let better = (!evicts && may_gain(state.snapshot(), &tasks, &first))
            .then(|| improve(state, &tasks, &first, |search| search.sweep(&mut meter)));
        let is_allowed = |it: &Assignment| {
            let row = greedy.snapshot().placement(it.task).map(|at| at.row);
            it.victims.is_empty() && (row == Some(it.row) || greedy.leaves_open(it.task, it.row))
        };
        let starts_all = || first.iter().all(|it| state.snapshot().placement(it.task).is_some());
        if let Some(better) =
            better.flatten().filter(|it| it.iter().all(is_allowed) && starts_all())
        {
            state.commit();
            let place =
                |it: &Assignment| (it.task, Placement { row: it.row, gpu_devices: it.gpu_devices });
            greedy.rearrange(&better.iter().map(place).collect::<Vec<_>>(), now_ms);
            return better.iter().map(|it| Step::Placed { task: it.task, row: it.row }).collect();
        }
        state.rewind();
        for step in &steps {
            if let Step::Evicted { task, .. } = *step {
                state.set(task, None);
            }
        }
        first.iter().for_each(|it| state.set(it.task, Held::of(greedy.snapshot(), it.task)));
        steps
    }

    fn improved_pass(
        greedy: &mut scheduler::Session<'a, 'c>,
        state: &mut State<'c>,
        budget: Budget,
        now_ms: u64,
    ) -> Vec<Step> {
        let (mut meter, tasks) = (budget.start(), greedy.waiting());
        let steps = greedy.pass(now_ms);
        let first = assignments(greedy, &steps);
        let better = may_gain(state.snapshot(), &tasks, &first)
            .then(|| improve(state, &tasks, &first, |search| search.sweep(&mut meter)));
        let Some(better) = better.flatten() else {
            first.iter().for_each(|assignment| state.assign(assignment));
            state.commit();
            return steps;
        };
        state.commit();
        let touched =
            first.iter().chain(&better).flat_map(|it| it.victims.iter().chain([&it.task]));
        correct(greedy, state, touched.copied().collect(), now_ms);
        let mut steps = Vec::new();
        for Assignment { task: by, row, victims, .. } in better {
            steps.extend(victims.into_iter().map(|task| Step::Evicted { task, by }));
            steps.push(Step::Placed { task: by, row });
        }
        steps
    }
}

/// Returns the steps of the pass that a session has just made as assignments.
pub(crate) fn assignments(session: &scheduler::Session<'_, '_>, steps: &[Step]) -> Vec<Assignment> {
    let (mut all, mut victims) = (Vec::new(), Vec::new());
    for step in steps {
        match *step {
            Step::Evicted { task, .. } => victims.push(task),
            Step::Placed { task, row } => {
                let gpu_devices = session.snapshot().placement(task).map_or(0, |at| at.gpu_devices);
                all.push(Assignment {
                    task,
                    row,
                    gpu_devices,
                    victims: std::mem::take(&mut victims),
                });
            }
        }
    }
    all
}

/// Gives these tasks the places in greedy's session that they have in the search.
fn correct<'a, 'c: 'a>(
    greedy: &mut scheduler::Session<'a, 'c>,
    state: &State<'_>,
    mut tasks: BTreeSet<TaskId>,
    now_ms: u64,
) {
    tasks.retain(|&task| Held::of(greedy.snapshot(), task) != Held::of(state.snapshot(), task));
    for &task in &tasks {
        match greedy.snapshot().placement(task) {
            Some(_) => drop(greedy.remove(task)),
            None => greedy.withdraw(task),
        }
    }
    for task in tasks {
        let Some(held) = Held::of(state.snapshot(), task) else {
            greedy.submit(task, now_ms);
            continue;
        };
        greedy.put(task, held.at.row, Some(held.at.gpu_devices), now_ms);
        if Held::of(greedy.snapshot(), task) != Some(held) {
            let (cpu, ram) = held.reservation();
            greedy.reserve(task, cpu, ram);
        }
    }
}
