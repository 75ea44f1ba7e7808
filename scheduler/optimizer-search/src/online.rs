//! Plans a batch as assignments that a master can carry out one after the other.
//!
//! The search knows only where each task ends up. Its plan is therefore carried out once more from the start, the
//! most important task first, each with the fewest victims that let it fit. That result is compared with greedy's
//! plan, which stands unless it is worse. A plan of greedy that involves allocs always stands.
//!
//! A live cell gives a victim its new place only in a later batch, when the room may be gone. So a plan for a live
//! cell must also be as good as greedy's if no victim of either gets a new place.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cell::live::Choice;
use cell::{JobKind, TaskId};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use scheduler::{Assignment, PassOptions, Plan, Snapshot, pass};

use crate::budget::Budget;
use crate::least_loss;
use crate::objective::{Objective, Score};
use crate::part::Solver;
use crate::search::Search;
use crate::state::State;

/// Plans waiting tasks, given in the order of their submission, by a policy that is not Kubernetes'. With a
/// solver, the search goes on after its sweep. Victims may have assignments of their own, after their eviction.
/// A policy that weighs losses has a search of its own, which needs no solver and may also start the waiting `gangs`.
///
/// # Panics
/// If a task already has a place.
#[must_use]
pub fn plan(
    start: Snapshot<'_>,
    tasks: &[TaskId],
    gangs: &[Vec<TaskId>],
    options: &PassOptions<'_>,
    budget: Budget,
    solver: Option<Solver>,
) -> Vec<(Assignment, Choice)> {
    let mut meter = budget.start();
    let Plan { assignments: greedy, end, .. } = pass(&start, tasks, options);
    let weighs_losses = options.policy.abilities().weighs_losses;
    let may_search = !budget.is_zero() && (weighs_losses || may_gain(&start, tasks, &greedy));
    let better = may_search.then(|| {
        let objective = Objective::of(start.cell(), start.accounting());
        let state = &mut State::new(start, objective);
        if weighs_losses {
            let groups =
                tasks.iter().map(|&task| vec![task]).chain(gangs.iter().cloned()).collect();
            return least_loss::plan(state, groups, &greedy, &end, &mut meter, options.seed);
        }
        let better = improve(state, tasks, &greedy, |search| {
            search.victims_may_wait = true;
            search.sweep(&mut meter);
            if let Some(solver) = solver {
                search.roam(&mut meter, solver, &mut ChaCha8Rng::seed_from_u64(options.seed));
            }
        });
        better.filter(|it| score_without_moves(state, it) >= score_without_moves(state, &greedy))
    });
    let Some(better) = better.flatten() else {
        return greedy.into_iter().map(|it| (it, Choice::BestScore)).collect();
    };
    let greedy: BTreeMap<TaskId, &Assignment> = greedy.iter().map(|it| (it.task, it)).collect();
    let with_choice = |ours: Assignment| {
        let choice = match greedy.get(&ours.task) {
            None => Choice::FoundRoom,
            Some(it)
                if it.row == ours.row && it.victims.iter().all(|it| ours.victims.contains(it)) =>
            {
                Choice::BestScore
            }
            Some(it) if it.victims.is_empty() => Choice::MakesWay,
            Some(_) => Choice::LessHarm,
        };
        (ours, choice)
    };
    better.into_iter().map(with_choice).collect()
}

/// Returns whether a search is worth its time: greedy has placed something, and evicts tasks or leaves some waiting.
pub(crate) fn may_gain(snapshot: &Snapshot<'_>, tasks: &[TaskId], greedy: &[Assignment]) -> bool {
    let is_plain = |task: &TaskId| {
        let job = snapshot.cell().job(task.job);
        job.kind == JobKind::Job && job.alloc_set.is_none()
    };
    !greedy.is_empty()
        && (greedy.len() < tasks.len() || greedy.iter().any(|it| !it.victims.is_empty()))
        && greedy.iter().all(|it| is_plain(&it.task) && it.victims.iter().all(is_plain))
}

/// Searches for a better plan than greedy's, and leaves it in the state. Without one the state stays as it was.
pub(crate) fn improve(
    state: &mut State<'_>,
    tasks: &[TaskId],
    greedy: &[Assignment],
    search: impl FnOnce(&mut Search<'_, '_>),
) -> Option<Vec<Assignment>> {
    greedy.iter().for_each(|assignment| state.assign(assignment));
    let to_beat = state.score();
    search(&mut Search::new(state, tasks));
    let better =
        (state.score() > to_beat).then(|| in_order(state)).filter(|_| state.score() > to_beat);
    if better.is_none() {
        state.rewind();
    }
    better
}

/// Returns the score of what a live cell carries out of a plan: the assignments of waiting tasks that are possible
/// while victims stay without a place.
fn score_without_moves(state: &mut State<'_>, plan: &[Assignment]) -> Score {
    state.rewind();
    for Assignment { task, row, victims, .. } in plan {
        if state.now(*task).is_none() && !state.evicted().contains(task) {
            let victims = victims.iter().copied().filter(|&it| state.is_at_home(it)).collect();
            carry_out(state, *task, *row, victims);
        }
    }
    state.score()
}

/// Carries the plan out again from the start, and returns its assignments. Leaves out those that fail.
fn in_order(state: &mut State<'_>) -> Vec<Assignment> {
    let (mut newcomers, evicted) = (state.newcomers(), state.evicted().clone());
    newcomers.sort_by_key(|&(task, _)| Reverse(state.priority(task)));
    state.rewind();
    let mut assignments = Vec::with_capacity(newcomers.len());
    for (task, row) in newcomers {
        let mut victims = state.snapshot().tasks_on(row).to_vec();
        victims.retain(|&it| evicted.contains(&it) && state.priority(it) < state.priority(task));
        victims.sort_by_key(|&it| (state.priority(it), it));
        assignments.extend(carry_out(state, task, row, victims));
    }
    assignments
}

/// Places a task with those victims that it needs, if a master would allow that.
fn carry_out(
    state: &mut State<'_>,
    task: TaskId,
    row: usize,
    mut victims: Vec<TaskId>,
) -> Option<Assignment> {
    state.begin();
    // A master checks the rules before the victims have left. A victim that fits at home again has stopped
    // all the same, so it waits for the next batch.
    let is_done = state.obeys_rules(task, row)
        && state.draft().spare(task, row, &mut victims)
        && victims.iter().all(|&victim| state.evict(victim))
        && state.try_place(task, row)
        && !state.is_at_home(task);
    if !is_done {
        state.take_back();
        return None;
    }
    Some(Assignment { task, row, gpu_devices: state.now(task)?.gpu_devices, victims })
}

#[cfg(test)]
mod tests;
