//! Chooses the machines to empty and the new places of their tasks, first greedily, then by search.
//!
//! Greedy takes machines in the order of the cost of emptying them. It moves the tasks of each, the
//! largest first, to the fullest machines that take them, or leaves the machine as it was. The
//! search first repeats greedy, but may also move a task on to make room for another. Then, in each
//! step, it undoes the emptying of a few machines and empties others instead, alternately by a
//! small integer program, if the caller has a solver, and by greedy in another order. It keeps a plan that
//! frees more machines, or as many within no more of the limit. All placements are checked on the
//! exact state.

use std::collections::BTreeSet;

use cell::TaskId;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt};

use super::Limit;
use super::board::{Board, has_room};
use crate::budget::Meter;

/// Maximum number of emptied machines that a step restores. Our guess, like the next ones.
const BACK_MAX: usize = 6;

/// Maximum number of machines in a step's integer program, restored ones included. In a cell with
/// no more machines the program covers the whole cell.
const CANDIDATES: usize = 16;

/// Maximum number of machines that a greedy step tries to empty.
const TRIED: usize = 24;

/// Maximum number of tasks that are tried when one has to move on to make room for another.
const CHAINS_TRIED: usize = 12;

/// A machine that a plan empties, with the moves for it.
#[derive(Clone, Debug)]
pub struct Group {
    /// The machine.
    pub row: usize,
    /// Part of the limit that the moves take.
    pub weight: u64,
    /// Tasks with their new rows.
    pub moves: Vec<(TaskId, usize)>,
}

/// The machines of an integer program.
#[derive(Clone, Copy, Debug)]
pub struct Neighbourhood<'a> {
    /// Machines that may be emptied, ascending.
    pub rows: &'a [usize],
    /// Machines offered to every kind that fits there.
    pub hosts: &'a [usize],
    /// Maximum wall time in seconds; `None` is no limit.
    pub seconds: Option<f64>,
}

/// Solution of the program: machines to empty, and the moves to try.
#[derive(Clone, Debug)]
pub struct Choice {
    /// Machines to empty.
    pub groups: Vec<Group>,
    /// Whether the solver ran out of time before it could prove the solution optimal.
    pub is_cut_short: bool,
}

/// Solves the integer program of a neighbourhood, or returns an error message.
pub type Solve<R> = fn(&mut Board<'_>, &Neighbourhood<'_>, &mut R) -> Result<Choice, String>;

/// Whether another task may be moved on to make room for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Chains {
    None,
    OfOne,
}

/// Returns the machines that may be emptied, each after the part of the limit that it takes; the
/// cheapest first.
pub fn candidates(board: &mut Board<'_>) -> Vec<(u64, usize)> {
    let mut found = Vec::new();
    for row in 0..board.row_count() {
        if is_candidate(board, row) {
            found.push((board.weight_of_row(row), row));
        }
    }
    found.sort_unstable();
    found
}

/// Returns whether all tasks on a machine may move at once.
fn is_candidate(board: &Board<'_>, row: usize) -> bool {
    let tasks = board.snapshot().tasks_on(row);
    !tasks.is_empty()
        && tasks.iter().all(|&task| !board.is_fixed(task) && !board.is_moved(task))
        && board.may_disrupt(tasks)
}

/// Moves all tasks off a machine: each to the machine in `hints` if it fits there, otherwise to the
/// fullest machine that takes it.
///
/// # Errors
/// The first task without a new place. Tasks moved before it stay moved.
pub(crate) fn evacuate(
    board: &mut Board<'_>,
    row: usize,
    hints: &[(TaskId, usize)],
    chains: Chains,
) -> Result<(), TaskId> {
    for task in board.largest_first(row) {
        if !board.may_move(task) {
            return Err(task);
        }
        let hint = hints.iter().find(|&&(hinted, _)| hinted == task).map(|&(_, to)| to);
        let hint = hint.filter(|&to| to != row && board.is_in_use(to) && board.takes(task, to));
        let to = hint.or_else(|| board.best_fit(task, &|_, to| to != row));
        match to {
            Some(to) => board.go(task, to),
            None if chains == Chains::OfOne && make_room(board, task, row) => {}
            None => return Err(task),
        }
    }
    Ok(())
}

/// Moves a task of another machine on, and the given task into the room that it leaves. Returns
/// whether that was possible.
fn make_room(board: &mut Board<'_>, task: TaskId, row: usize) -> bool {
    let info = *board.info(task);
    let mut ways: Vec<(u64, f64, usize, TaskId)> = Vec::new();
    for via in (0..board.row_count()).filter(|&via| via != row) {
        if !board.is_in_use(via) || !board.obeys(info.shape, via) {
            continue;
        }
        for &other in board.snapshot().tasks_on(via) {
            let theirs = &board.info(other).demand;
            let mut free = *board.free(via);
            (0..free.len()).for_each(|r| free[r] = free[r].saturating_add(theirs[r]));
            if has_room(&info.demand, &free) && board.may_move(other) {
                ways.push((board.weight(other), board.info(other).size, via, other));
            }
        }
    }
    // Among tasks that take the same part of the limit, small ones are more likely to find another
    // place.
    ways.sort_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)).then((a.2, a.3).cmp(&(b.2, b.3))));
    let count = board.steps().len();
    for (_, _, via, other) in ways.into_iter().take(CHAINS_TRIED) {
        if !board.takes_without(task, via, other) {
            continue;
        }
        let Some(to) = board.best_fit(other, &|_, to| to != row && to != via) else { continue };
        board.go(other, to);
        if board.may_move(task) && board.takes(task, via) {
            board.go(task, via);
            return true;
        }
        board.undo_to(count);
    }
    false
}

/// Empties a machine, or leaves everything as it was and returns `None`.
fn empty(
    board: &mut Board<'_>,
    row: usize,
    hints: &[(TaskId, usize)],
    chains: Chains,
) -> Option<Group> {
    let count = board.steps().len();
    if !is_candidate(board, row) || board.weight_of_row(row) > board.limit_left() {
        return None;
    }
    if evacuate(board, row, hints, chains).is_err() {
        board.undo_to(count);
        return None;
    }
    let steps = &board.steps()[count..];
    let weight = steps.iter().map(|step| board.weight(step.task)).sum();
    let moves = steps.iter().map(|step| (step.task, step.to)).collect();
    Some(Group { row, weight, moves })
}

/// Empties these machines in order, as far as that is possible.
pub fn greedy(board: &mut Board<'_>, candidates: &[(u64, usize)]) -> Vec<Group> {
    let mut groups = Vec::new();
    for &(weight, row) in candidates {
        if weight > board.limit_left() {
            // All later machines cost at least as much.
            break;
        }
        groups.extend(empty(board, row, &[], Chains::None));
    }
    groups
}

/// Does the same as [`greedy`], but tries a machine that cannot be emptied a second time, and then
/// moves other tasks on to make room. The second attempt comes in the order of its higher cost.
fn greedy_with_chains(board: &mut Board<'_>, candidates: &[(u64, usize)]) -> Vec<Group> {
    let mut queue: BTreeSet<(u64, Chains, usize)> =
        candidates.iter().map(|&(weight, row)| (weight, Chains::None, row)).collect();
    let mut groups = Vec::new();
    while let Some((weight, chains, row)) = queue.pop_first() {
        if weight > board.limit_left() {
            break;
        }
        match (empty(board, row, &[], chains), chains) {
            (Some(group), _) => groups.push(group),
            (None, Chains::None) => {
                // The second attempt needs at least one more move. For a limit on cost, that is
                // assumed to be half of the machine's own cost. Our guess.
                let more = match board.limit() {
                    Limit::Moves(_) => 1,
                    Limit::Cost(_) => weight / 2 + 1,
                };
                queue.insert((weight + more, Chains::OfOne, row));
            }
            (None, Chains::OfOne) => {}
        }
    }
    groups
}

/// Takes the place of the integer program: empties some of the machines onto others than these. Greedy may move a
/// task to a machine that could be emptied too, and a task moves only once. The board is left as it was.
pub(crate) fn together(board: &mut Board<'_>, rows: &[usize], random: &mut impl Rng) -> Choice {
    let mut leaving = rows.to_vec();
    leaving.shuffle(random);
    leaving.truncate(random.random_range(rows.len() / 2..=rows.len()));
    let (start, mut groups) = (board.steps().len(), Vec::new());
    for &row in &leaving {
        let (count, weight) = (board.steps().len(), board.weight_of_row(row));
        let moves = board.largest_first(row).into_iter().map(|task| {
            let to = board
                .best_fit(task, &|_, to| !leaving.contains(&to))
                .filter(|_| board.may_move(task))?;
            board.go(task, to);
            Some((task, to))
        });
        match moves.collect() {
            Some(moves) => groups.push(Group { row, weight, moves }),
            None => board.undo_to(count),
        }
    }
    board.undo_to(start);
    Choice { groups, is_cut_short: false }
}

/// Result of a search.
#[derive(Clone, Debug, Default)]
pub struct Improvement {
    /// Emptied machines.
    pub groups: Vec<Group>,
    /// Error messages of the solver.
    pub failures: Vec<String>,
}

/// Improves greedy's plan. The board must contain greedy's plan, and ends with the best plan. Stops
/// early at `bound` emptied machines.
pub fn improve<R: Rng>(
    board: &mut Board<'_>,
    greedy: Vec<Group>,
    candidates: &[(u64, usize)],
    bound: usize,
    solve: Solve<R>,
    meter: &mut Meter,
    random: &mut R,
) -> Improvement {
    let mut best = Improvement { groups: greedy, failures: Vec::new() };
    let mut best_left = board.limit_left();
    let mut solver = Solver { solve, failures: 0, timeouts: 0, message: String::new() };
    while best.groups.len() < bound && meter.step() {
        let is_small = board.row_count() <= CANDIDATES;
        let back = take_back(&best.groups, if is_small { usize::MAX } else { BACK_MAX }, random);
        let mut groups = if meter.steps() == 1 {
            board.undo_to(0);
            greedy_with_chains(board, candidates)
        } else {
            replay(board, &best.groups, &back)
        };
        // If the limit is nearly used up, only machines that take no more of it than the restored
        // ones can help.
        let dearest = back.iter().map(|&position| best.groups[position].weight).max();
        let dearest = dearest.filter(|&dearest| best_left < dearest).unwrap_or(u64::MAX);
        let open: Vec<(u64, usize)> =
            candidates.iter().copied().take_while(|&(weight, _)| weight <= dearest).collect();
        if meter.steps().is_multiple_of(2) && solver.failures == 0 {
            let seconds = meter.time_left().map(|left| left.as_secs_f64());
            program(board, &mut groups, &best.groups, &back, &open, seconds, &mut solver, random);
        }
        fill(board, &mut groups, &best.groups, &back, &open, random);
        let left = board.limit_left();
        if (groups.len(), left) >= (best.groups.len(), best_left) {
            best_left = left;
            best.groups = groups;
        } else {
            // Restores the best plan, move by move in its order.
            board.undo_to(0);
            for &(task, to) in best.groups.iter().flat_map(|group| &group.moves) {
                board.go(task, to);
            }
        }
    }
    if solver.failures > 0 {
        best.failures.push(format!("the solver failed on a part of the cell: {}", solver.message));
    }
    if solver.timeouts > 0 {
        best.failures
            .push(format!("the solver ran out of time on {} parts of the cell", solver.timeouts));
    }
    best
}

struct Solver<R> {
    solve: Solve<R>,
    failures: usize,
    timeouts: usize,
    message: String,
}

/// Chooses the groups to undo; returns their positions in the plan, ascending.
fn take_back(groups: &[Group], most: usize, random: &mut impl Rng) -> Vec<usize> {
    let most = most.min(groups.len());
    let count =
        if most == 0 || most == groups.len() { most } else { random.random_range(1..=most) };
    let mut back: Vec<usize> = rand::seq::index::sample(random, groups.len(), count).into_vec();
    back.sort_unstable();
    back
}

/// Repeats a plan without some of its groups. Groups that relied on these are dropped as well.
fn replay(board: &mut Board<'_>, groups: &[Group], back: &[usize]) -> Vec<Group> {
    board.undo_to(0);
    let mut kept = Vec::with_capacity(groups.len());
    for (position, group) in groups.iter().enumerate() {
        if back.binary_search(&position).is_ok() {
            continue;
        }
        let count = board.steps().len();
        let mut is_whole = true;
        for &(task, to) in &group.moves {
            is_whole = board.may_move(task) && board.is_in_use(to) && board.takes(task, to);
            if !is_whole {
                board.undo_to(count);
                break;
            }
            board.go(task, to);
        }
        if is_whole {
            kept.push(group.clone());
        }
    }
    kept
}

/// Runs a step of the integer program on some restored machines and some that were never emptied.
#[expect(clippy::too_many_arguments, reason = "one call, of the search's whole state")]
fn program<R: Rng>(
    board: &mut Board<'_>,
    groups: &mut Vec<Group>,
    best: &[Group],
    back: &[usize],
    candidates: &[(u64, usize)],
    seconds: Option<f64>,
    solver: &mut Solver<R>,
    random: &mut R,
) {
    let mut rows: Vec<usize> = back.iter().map(|&position| best[position].row).collect();
    rows.truncate(CANDIDATES);
    let hosts = back.iter().flat_map(|&position| &best[position].moves).map(|&(_, to)| to);
    let hosts: Vec<usize> = hosts.collect();
    let open = open(board, candidates, &rows);
    while rows.len() < CANDIDATES {
        let Some(row) = near_the_front(&open, &rows, random) else { break };
        rows.push(row);
    }
    rows.sort_unstable();
    let neighbourhood = Neighbourhood { rows: &rows, hosts: &hosts, seconds };
    match (solver.solve)(board, &neighbourhood, random) {
        Ok(choice) => {
            solver.timeouts += usize::from(choice.is_cut_short);
            for chosen in choice.groups {
                groups.extend(empty(board, chosen.row, &chosen.moves, Chains::OfOne));
            }
        }
        Err(error) => {
            solver.failures += 1;
            solver.message = error;
        }
    }
}

/// Empties more machines while the limit allows it: first those never emptied, then the restored
/// ones.
fn fill(
    board: &mut Board<'_>,
    groups: &mut Vec<Group>,
    best: &[Group],
    back: &[usize],
    candidates: &[(u64, usize)],
    random: &mut impl Rng,
) {
    let mut again: Vec<usize> = back.iter().map(|&position| best[position].row).collect();
    again.shuffle(random);
    let open = open(board, candidates, &again);
    let mut tried: Vec<usize> = Vec::new();
    while tried.len() < TRIED {
        let Some(row) = near_the_front(&open, &tried, random) else { break };
        tried.push(row);
        groups.extend(empty(board, row, &[], Chains::OfOne));
    }
    for row in again {
        groups.extend(empty(board, row, &[], Chains::OfOne));
    }
}

/// Returns the candidates that are in use, not in `without` and within the rest of the limit; the
/// cheapest first.
fn open(board: &Board<'_>, candidates: &[(u64, usize)], without: &[usize]) -> Vec<usize> {
    let left = board.limit_left();
    candidates
        .iter()
        .take_while(|&&(weight, _)| weight <= left)
        .map(|&(_, row)| row)
        .filter(|row| board.is_in_use(*row) && !without.contains(row))
        .collect()
}

/// Returns a random machine that is not chosen yet, with a preference for cheap ones.
fn near_the_front(open: &[usize], chosen: &[usize], random: &mut impl Rng) -> Option<usize> {
    for _ in 0..8 {
        let depth = random.random_range(1..=open.len().max(1));
        let row = *open.get(..depth.min(open.len()))?.choose(random)?;
        if !chosen.contains(&row) {
            return Some(row);
        }
    }
    open.iter().copied().find(|row| !chosen.contains(row))
}
