//! The search as the stage that improves the passes of a [`Session`].
//!
//! The search keeps a copy of the cell, which follows each change. So a pass costs time for the tasks that wait,
//! and none for those that run.

use std::collections::BTreeSet;

use cell::{JobKind, TaskId};
use scheduler::session::{Improve, SavedSearch};
use scheduler::stage::Renamed;
use scheduler::{Assignment, Placement, Session, Snapshot, Step};

use crate::budget::Budget;
use crate::least_loss::{self, SearchLog};
use crate::objective::Objective;
use crate::online::{improve, may_gain};
use crate::state::{Held, State};

/// Makes a session search within a budget in each pass. Greedy's plans stand in a cell with allocs. Beside a batch queue,
/// under a Kubernetes policy and under a named rule of preemption, the search only makes room for more of the tasks whose turn it is.
/// A policy that weighs losses has a search of its own, which reports to `log`.
pub fn add_search<'a, 'c: 'a>(
    session: &mut Session<'a, 'c>,
    budget: Budget,
    log: Option<SearchLog>,
) {
    let start = session.snapshot();
    let searches =
        !budget.is_zero() && start.cell().jobs.iter().all(|job| job.kind == JobKind::Job);
    if searches {
        let state = State::new(start.clone(), Objective::of(start.cell(), start.accounting()));
        session.improve_by(Stage { state, budget, began_ms: None, log });
    }
}

struct Stage<'c> {
    state: State<'c>,
    budget: Budget,
    /// Time of the first pass.
    began_ms: Option<u64>,
    log: Option<SearchLog>,
}

impl<'c> Improve<'c> for Stage<'c> {
    /// A task that only greedy would have placed goes to the queue's end.
    fn pass<'a>(&mut self, greedy: &mut Session<'a, 'c>, now_ms: u64) -> Vec<Step>
    where
        'c: 'a,
    {
        let state = &mut self.state;
        let elapsed_ms = now_ms.saturating_sub(*self.began_ms.get_or_insert(now_ms));
        state.objective.elapsed_ms = elapsed_ms;
        let may_evict =
            greedy.job_queue().is_none() && greedy.reclaims() && greedy.leaves_victims_to_search();
        let steps = match may_evict {
            _ if greedy.weighs_losses() => {
                least_loss::pass(greedy, state, self.budget, self.log.as_ref(), now_ms)
            }
            true => improved_pass(greedy, state, self.budget, now_ms),
            false => extended_pass(greedy, state, self.budget, now_ms),
        };
        for step in &steps {
            if let Step::Placed { task, .. } = step {
                state.objective.started_ms.insert(*task, elapsed_ms);
            }
        }
        steps
    }

    fn plan(&mut self, tasks: &[TaskId], greedy: &[Assignment]) -> Option<Vec<Assignment>> {
        let (state, mut meter) = (&mut self.state, self.budget.start());
        let better = may_gain(state.snapshot(), tasks, greedy).then(|| {
            improve(state, tasks, greedy, |search| {
                search.max_victims = Some(0);
                search.sweep(&mut meter);
            })
        });
        state.rewind();
        better.flatten()
    }

    fn follow(&mut self, snapshot: &Snapshot<'c>, task: TaskId) {
        self.state.set(task, Held::of(snapshot, task));
    }

    fn set_present(&mut self, row: usize, is_present: bool) {
        self.state.set_present(row, is_present);
    }

    fn set_open(&mut self, row: usize, is_open: bool) {
        self.state.set_open(row, is_open);
    }

    fn save(&self) -> SavedSearch {
        let snapshot = self.state.snapshot();
        let running = (0..snapshot.machine_count()).flat_map(|row| snapshot.tasks_on(row));
        SavedSearch {
            began_ms: self.began_ms,
            started_ms: self.state.objective.started_ms.clone().into_iter().collect(),
            running: running.copied().collect(),
        }
    }

    fn restore(&mut self, saved: SavedSearch, renamed: Renamed<'_>) {
        self.began_ms = saved.began_ms;
        let started = saved.started_ms.into_iter().filter_map(|it| Some((renamed(it.0)?, it.1)));
        self.state.objective.started_ms = started.collect();
        for task in saved.running.into_iter().filter_map(renamed) {
            self.state.set(task, Held::of(self.state.snapshot(), task));
        }
    }
}

/// Takes a better plan only if it starts all that greedy's does, evicts nobody, and differs only where nothing is
/// reserved. So gangs stay whole, and the discipline keeps its order.
fn extended_pass<'a, 'c: 'a>(
    greedy: &mut Session<'a, 'c>,
    state: &mut State<'c>,
    budget: Budget,
    now_ms: u64,
) -> Vec<Step> {
    let (mut meter, steps) = (budget.start(), greedy.place_admitted(now_ms));
    let evicts = steps.iter().any(|step| matches!(step, Step::Evicted { .. }));
    let first = assignments(greedy, &steps);
    let mut tasks: Vec<TaskId> = first.iter().map(|it| it.task).collect();
    tasks.extend(greedy.waiting().into_iter().chain(greedy.refused()));
    let better = (!evicts && may_gain(state.snapshot(), &tasks, &first)).then(|| {
        improve(state, &tasks, &first, |search| {
            if !greedy.leaves_victims_to_search() {
                search.max_victims = Some(0);
            }
            search.sweep(&mut meter);
        })
    });
    let is_allowed = |it: &Assignment| {
        let row = greedy.snapshot().placement(it.task).map(|at| at.row);
        it.victims.is_empty() && (row == Some(it.row) || greedy.leaves_open(it.task, it.row))
    };
    let starts_all = || first.iter().all(|it| state.snapshot().placement(it.task).is_some());
    let better = better.flatten().filter(|it| it.iter().all(is_allowed) && starts_all());
    // The search knows Borg's rules, but not all filters of Kubernetes.
    if let Some(better) = better.filter(|it| greedy.reclaims() || greedy.admits_all(it)) {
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

fn improved_pass<'a, 'c: 'a>(
    greedy: &mut Session<'a, 'c>,
    state: &mut State<'c>,
    budget: Budget,
    now_ms: u64,
) -> Vec<Step> {
    let (mut meter, tasks) = (budget.start(), greedy.waiting());
    let steps = greedy.place_admitted(now_ms);
    let first = assignments(greedy, &steps);
    let better = may_gain(state.snapshot(), &tasks, &first)
        .then(|| improve(state, &tasks, &first, |search| search.sweep(&mut meter)));
    let Some(better) = better.flatten().filter(|it| !it.iter().any(|it| greedy.spares(it))) else {
        state.rewind();
        first.iter().for_each(|assignment| state.assign(assignment));
        state.commit();
        return steps;
    };
    state.commit();
    let touched = first.iter().chain(&better).flat_map(|it| it.victims.iter().chain([&it.task]));
    correct(greedy, state, touched.copied().collect(), now_ms);
    let mut steps = Vec::new();
    for Assignment { task: by, row, victims, .. } in better {
        steps.extend(victims.into_iter().map(|task| Step::Evicted { task, by }));
        steps.push(Step::Placed { task: by, row });
    }
    steps
}

/// Returns the steps of the pass that a session has just made as assignments.
pub(crate) fn assignments(session: &Session<'_, '_>, steps: &[Step]) -> Vec<Assignment> {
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
    greedy: &mut Session<'a, 'c>,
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
            greedy.put_back(task, now_ms);
            continue;
        };
        greedy.put(task, held.at.row, Some(held.at.gpu_devices), now_ms);
        if Held::of(greedy.snapshot(), task) != Some(held) {
            let (cpu, ram) = held.reservation();
            greedy.reserve(task, cpu, ram);
        }
    }
}
