//! Chooses the machines to empty and the new places of their tasks, first greedily, then by search.
//!
//! Greedy takes machines in the order of the cost of emptying them. It moves the tasks of each, the
//! largest first, to the fullest machines that take them, or leaves the machine as it was. The
//! search first repeats greedy, but may also move a task on to make room for another. Then, in each
//! step, it undoes the emptying of a few machines and empties others instead, alternately by a
//! small integer program, if the caller has a solver, and by greedy in another order. Where room is short
//! and not moves, other steps balance machines first (`balance`). It keeps a plan that
//! frees more machines, or as many within no more of the limit. All placements are checked on the
//! exact state.

use std::collections::BTreeSet;

use cell::TaskId;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{Rng, RngExt};

use super::Limit;
use super::balance;
use super::board::Board;
use super::chain::{Chains, relocate};
use crate::budget::Meter;
use crate::model::RESOURCE_COUNT;

/// Maximum number of emptied machines that a step restores. Our guess, like the next ones.
const BACK_MAX: usize = 6;

/// Maximum number of machines in a step's integer program, restored ones included. In a cell with
/// no more machines the program covers the whole cell.
const CANDIDATES: usize = 16;

/// Maximum number of machines that a greedy step tries to empty.
const TRIED: usize = 24;

/// A machine that a plan empties or relieves, with the moves for it.
#[derive(Clone, Debug)]
pub struct Group {
    /// The machine.
    pub row: usize,
    /// Part of the limit that the moves take.
    pub weight: u64,
    /// Tasks with their new rows.
    pub moves: Vec<(TaskId, usize)>,
}

impl Group {
    /// Makes a group of the moves after the first `count`.
    pub(super) fn since(board: &Board<'_>, count: usize, row: usize) -> Self {
        let steps = &board.steps()[count..];
        let weight = steps.iter().map(|step| board.weight(step.task)).sum();
        Self { row, weight, moves: steps.iter().map(|step| (step.task, step.to)).collect() }
    }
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
#[derive(Clone, Debug, Default)]
pub struct Choice {
    /// Machines to empty.
    pub groups: Vec<Group>,
}

/// Solves the integer program of a neighbourhood, or returns an error message.
pub type Solve<R> = fn(&mut Board<'_>, &Neighbourhood<'_>, &mut R) -> Result<Choice, String>;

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

/// Returns how many candidates the free room allows to empty at most, by one resource at a time.
pub(super) fn most_by_room(board: &Board<'_>, candidates: &[(u64, usize)]) -> usize {
    let by_resource = |r: usize| {
        let room = |row: usize| {
            if board.receives(row) { i128::from(board.free(row)[r].max(0)) } else { 0 }
        };
        let need = |row: usize| {
            room(row)
                + board.tasks_on(row).map(|it| i128::from(board.info(it).demand[r])).sum::<i128>()
        };
        let mut needs: Vec<i128> = candidates.iter().map(|it| need(it.1)).collect();
        needs.sort_unstable();
        let all: i128 = (0..board.row_count()).map(room).sum();
        needs.into_iter().scan(all, |left, need| (need <= *left).then(|| *left -= need)).count()
    };
    (0..RESOURCE_COUNT).map(by_resource).min().unwrap_or(0)
}

/// Returns whether all tasks on a machine may move at once.
pub(super) fn is_candidate(board: &Board<'_>, row: usize) -> bool {
    let tasks: Vec<TaskId> = board.tasks_on(row).collect();
    board.is_to_empty(row)
        && tasks.iter().all(|&task| !board.is_fixed(task) && !board.is_moved(task))
        && board.may_disrupt(&tasks)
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
        let hint = hint.filter(|&to| to != row && board.receives(to) && board.takes(task, to));
        match hint {
            Some(to) => board.go(task, to),
            None if relocate(board, task, &|to| to != row, chains) => {}
            None => return Err(task),
        }
    }
    Ok(())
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
    Some(Group::since(board, count, row))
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
fn greedy_with_chains(
    board: &mut Board<'_>,
    candidates: &[(u64, usize)],
    meter: &Meter,
) -> Vec<Group> {
    let mut queue: BTreeSet<(u64, Chains, usize)> =
        candidates.iter().map(|&(weight, row)| (weight, Chains::None, row)).collect();
    let mut groups = Vec::new();
    while let Some((weight, chains, row)) = queue.pop_first() {
        if weight > board.limit_left() || meter.is_cut_off() {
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
            (None, Chains::OfOne | Chains::OfMany) => {}
        }
    }
    groups
}

/// Takes the place of the integer program: empties some of the machines onto others than these. Greedy may move a
/// task to a machine that could be emptied too, and a task moves only once. The board is left as it was.
pub fn together(board: &mut Board<'_>, rows: &[usize], random: &mut impl Rng) -> Choice {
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
    Choice { groups }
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
    let mut solver = Solver { solve, failures: 0, message: String::new() };
    let mut owes_to_balance = false;
    while best.groups.len() < bound && meter.step() {
        meter.report(best.groups.len());
        let is_small = board.row_count() <= CANDIDATES;
        let back = take_back(&best.groups, if is_small { usize::MAX } else { BACK_MAX }, random);
        let has_moves_left = !open(board, candidates, &[]).is_empty();
        let balances = match owes_to_balance {
            true => !meter.steps().is_multiple_of(8),
            false => has_moves_left && meter.steps() % 2 == 1,
        };
        let mut groups = Vec::new();
        if meter.steps() == 1 {
            board.undo_to(0);
            groups = greedy_with_chains(board, candidates, meter);
        } else if balances && balance::takes_whole(board) {
            board.undo_to(0);
        } else {
            groups = replay(board, &best.groups, &back);
        }
        if balances && meter.steps() > 1 {
            let wanted = best.groups.len() + 1 - groups.len()..=bound - groups.len();
            groups.extend(balance::balance(board, wanted, meter, random));
            owes_to_balance |= groups.len() > best.groups.len() + 1;
        } else {
            // If the limit is nearly used up, only machines that take no more of it than the restored
            // ones can help.
            let dearest = back.iter().map(|&position| best.groups[position].weight).max();
            let dearest = dearest.filter(|&dearest| best_left < dearest).unwrap_or(u64::MAX);
            let open: Vec<(u64, usize)> =
                candidates.iter().copied().take_while(|&(weight, _)| weight <= dearest).collect();
            if meter.steps().is_multiple_of(2) && solver.failures == 0 {
                let seconds = meter.time_left().map(|left| left.as_secs_f64());
                program(
                    board,
                    &mut groups,
                    &best.groups,
                    &back,
                    &open,
                    seconds,
                    &mut solver,
                    random,
                );
            }
            fill(board, &mut groups, &best.groups, &back, &open, random);
        }
        let left = board.limit_left();
        if (groups.len(), left) >= (best.groups.len(), best_left) {
            best_left = left;
            best.groups = groups;
        } else {
            restore(board, &best.groups);
        }
    }
    let leaner = balance::without_needless_moves(board, &best.groups);
    match replay(board, &leaner, &[]) {
        kept if kept.len() == best.groups.len() => best.groups = kept,
        // A move was needed for a rule, and not for room.
        _ => restore(board, &best.groups),
    }
    if solver.failures > 0 {
        best.failures.push(format!("the solver failed on a part of the cell: {}", solver.message));
    }
    best
}

/// Makes a plan's moves again, in their order.
fn restore(board: &mut Board<'_>, groups: &[Group]) {
    board.undo_to(0);
    groups.iter().flat_map(|group| &group.moves).for_each(|&(task, to)| board.go(task, to));
}

struct Solver<R> {
    solve: Solve<R>,
    failures: usize,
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

/// Repeats a plan without the groups at the ascending positions `back`. Groups that relied on these are dropped as well.
pub fn replay(board: &mut Board<'_>, groups: &[Group], back: &[usize]) -> Vec<Group> {
    board.undo_to(0);
    let mut kept = Vec::with_capacity(groups.len());
    for (position, group) in groups.iter().enumerate() {
        if back.binary_search(&position).is_ok() || !board.is_in_use(group.row) {
            continue;
        }
        let count = board.steps().len();
        let mut is_whole = true;
        for &(task, to) in &group.moves {
            is_whole = board.may_move(task) && board.receives(to) && board.takes(task, to);
            if !is_whole {
                break;
            }
            board.go(task, to);
        }
        // An earlier group may have moved a task off this machine, too.
        match is_whole && !board.is_in_use(group.row) {
            true => kept.push(Group::since(board, count, group.row)),
            false => board.undo_to(count),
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
