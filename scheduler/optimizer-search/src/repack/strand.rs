//! Reduces stranded resources by one move after another, each the one that gains most.
//!
//! A machine's stranded resources are the free fraction of each resource above the least free
//! fraction of any (as in `fauxmaster::stranding`), times the machine's capacity, measured in
//! mean machines. A move gains what the task's leaving changes on its old machine plus what its
//! arrival changes on the new one. These two terms each depend on a single machine. So all tasks of
//! a shape share a short list of the best machines to go to, and a list of tasks sorted by what
//! their leaving gains. A move only changes the entries of two machines.

use std::collections::{BTreeMap, BTreeSet};

use cell::TaskId;

use super::Limit;
use super::board::{Board, float, has_room};
use crate::model::RESOURCE_COUNT;

/// Number of parts into which the mean machine is divided: gains are whole numbers of parts, so
/// that they sort exactly.
pub const PARTS: f64 = 1e9;

/// Minimum gain of a move, in parts: a millionth of a machine. Our guess.
const GAIN_MIN: i64 = 1000;

/// Length of a shape's list of machines to go to. A longer list only takes longer to update.
const LISTED: usize = 16;

/// Maximum number of a shape's tasks examined for a move.
const TASKS_TRIED: usize = 8;

/// Returns the stranded resources of a machine, in parts of the mean machine.
pub(crate) fn stranded(board: &Board<'_>, row: usize) -> i64 {
    stranded_with(board, row, board.free(row))
}

fn stranded_with(board: &Board<'_>, row: usize, free: &[i64; RESOURCE_COUNT]) -> i64 {
    let capacity = board.capacity(row);
    let mut fractions = [0.0; 4];
    let mut least = 1.0_f64;
    for r in 0..4 {
        if capacity[r] > 0.0 {
            fractions[r] = (float(free[r]) / capacity[r]).clamp(0.0, 1.0);
            least = least.min(fractions[r]);
        }
    }
    let per_mean = board.per_mean();
    let sum: f64 = (0..4)
        .filter(|&r| capacity[r] > 0.0)
        .map(|r| (fractions[r] - least) * capacity[r] * per_mean[r])
        .sum();
    parts(sum)
}

/// Returns how much a machine's stranded resources shrink if a task leaves or arrives.
fn gain(board: &Board<'_>, row: usize, demand: &[i64; RESOURCE_COUNT], is_leaving: bool) -> i64 {
    let mut free = *board.free(row);
    for r in 0..RESOURCE_COUNT {
        if free[r] != i64::MAX {
            free[r] += if is_leaving { demand[r] } else { -demand[r] };
        }
    }
    stranded(board, row) - stranded_with(board, row, &free)
}

/// Tasks of one shape, and the machines where they could go.
struct Shape {
    demand: [i64; RESOURCE_COUNT],
    /// Tasks, sorted by the gain from leaving their machine.
    sources: BTreeSet<(i64, TaskId)>,
    /// Machines with the greatest gain from taking such a task, the best first.
    targets: Vec<(i64, usize)>,
    /// Upper bound on the gain of machines that are not listed.
    rest: i64,
}

/// Moves tasks while that frees stranded resources and the limit allows it. Returns the gain of
/// each move, in parts of the mean machine.
pub fn descend(board: &mut Board<'_>) -> Vec<i64> {
    let mut shapes: Vec<Shape> = board
        .model
        .tasks
        .iter()
        .map(|task| Shape {
            demand: std::array::from_fn(|r| i64::try_from(task.demand[r]).unwrap_or(i64::MAX)),
            sources: BTreeSet::new(),
            targets: Vec::new(),
            rest: i64::MIN,
        })
        .collect();
    let mut leaving: BTreeMap<TaskId, i64> = BTreeMap::new();
    for row in 0..board.row_count() {
        list_sources(board, &mut shapes, &mut leaving, row);
    }
    for (number, shape) in shapes.iter_mut().enumerate() {
        list_targets(board, number, shape);
    }
    let mut gains = Vec::new();
    while let Some((task, to)) = best_move(board, &mut shapes) {
        let from = board.snapshot().placement(task).map_or(to, |placement| placement.row);
        let before = stranded(board, from) + stranded(board, to);
        board.go(task, to);
        gains.push(before - stranded(board, from) - stranded(board, to));
        for row in [from, to] {
            list_sources(board, &mut shapes, &mut leaving, row);
            for (number, shape) in shapes.iter_mut().enumerate() {
                renew_target(board, number, shape, row);
            }
        }
        if let Some(gain) = leaving.remove(&task) {
            shapes[board.info(task).shape].sources.remove(&(gain, task));
        }
    }
    gains
}

/// Updates the gain from leaving for each movable task on a machine.
fn list_sources(
    board: &Board<'_>,
    shapes: &mut [Shape],
    leaving: &mut BTreeMap<TaskId, i64>,
    row: usize,
) {
    for &task in board.snapshot().tasks_on(row) {
        let info = board.info(task);
        if board.is_fixed(task) || board.is_moved(task) {
            continue;
        }
        let shape = &mut shapes[info.shape];
        let now = gain(board, row, &info.demand, true);
        if let Some(was) = leaving.insert(task, now) {
            shape.sources.remove(&(was, task));
        }
        shape.sources.insert((now, task));
    }
}

/// Returns the gain of moving a task of this shape to a machine, if the machine is in use and has
/// room.
fn coming(board: &Board<'_>, number: usize, shape: &Shape, row: usize) -> Option<i64> {
    let takes = has_room(&shape.demand, board.free(row))
        && board.is_in_use(row)
        && board.obeys(number, row);
    takes.then(|| gain(board, row, &shape.demand, false))
}

fn list_targets(board: &Board<'_>, number: usize, shape: &mut Shape) {
    let mut all: Vec<(i64, usize)> = (0..board.row_count())
        .filter_map(|row| coming(board, number, shape, row).map(|gain| (gain, row)))
        .collect();
    let best_first = |a: &(i64, usize), b: &(i64, usize)| b.0.cmp(&a.0).then(a.1.cmp(&b.1));
    shape.rest = i64::MIN;
    if all.len() > LISTED {
        all.select_nth_unstable_by(LISTED, best_first);
        shape.rest = all[LISTED].0;
        all.truncate(LISTED);
    }
    all.sort_unstable_by(best_first);
    shape.targets = all;
}

fn renew_target(board: &Board<'_>, number: usize, shape: &mut Shape, row: usize) {
    if shape.sources.is_empty() {
        return;
    }
    shape.targets.retain(|&(_, listed)| listed != row);
    if let Some(gain) = coming(board, number, shape, row)
        && gain >= shape.rest
    {
        let at = shape.targets.partition_point(|&(g, r)| (g, row) > (gain, r));
        shape.targets.insert(at, (gain, row));
    }
    if shape.targets.is_empty() && shape.rest > i64::MIN {
        list_targets(board, number, shape);
    }
}

/// Returns the move with the greatest gain or, under a limit on cost, the greatest gain for its
/// cost; the first among equals.
fn best_move(board: &mut Board<'_>, shapes: &mut [Shape]) -> Option<(TaskId, usize)> {
    let mut best: Option<(i128, u64, TaskId, usize)> = None;
    for shape in shapes.iter() {
        let Some(&(most, first)) = shape.sources.last() else { continue };
        let Some(&(target, _)) = shape.targets.first() else { continue };
        let weight = board.weight(first);
        // Compares gain per weight by cross-multiplication.
        let is_more = |gain: i64, best: &Option<(i128, u64, TaskId, usize)>| {
            best.as_ref().is_none_or(|&(than, than_weight, _, _)| {
                i128::from(gain) * i128::from(than_weight) > than * i128::from(weight)
            })
        };
        if most + target < GAIN_MIN || !is_more(most + target, &best) {
            continue;
        }
        for &(leaving, task) in shape.sources.iter().rev().take(TASKS_TRIED) {
            if leaving + target < GAIN_MIN || !is_more(leaving + target, &best) {
                break;
            }
            if !board.may_move(task) {
                continue;
            }
            let found = shape
                .targets
                .iter()
                .take_while(|&&(coming, _)| leaving + coming >= GAIN_MIN)
                .find(|&&(_, row)| board.takes(task, row));
            if let Some(&(coming, row)) = found
                && is_more(leaving + coming, &best)
            {
                best = Some((i128::from(leaving + coming), weight, task, row));
            }
        }
    }
    best.map(|(_, _, task, row)| (task, row))
}

/// Returns an upper bound on the gain of all moves within the limit, in parts of the mean machine.
/// Each move changes two machines, and at best leaves nothing stranded on them.
pub fn most_to_gain(board: &Board<'_>) -> i64 {
    let mut all: Vec<i64> = (0..board.row_count()).map(|row| stranded(board, row)).collect();
    all.sort_unstable_by(|a, b| b.cmp(a));
    let cheapest = || {
        let tasks = (0..board.row_count()).flat_map(|row| board.snapshot().tasks_on(row));
        tasks.map(|&task| board.info(task).cost).min().unwrap_or(1)
    };
    let moves = match board.limit() {
        Limit::Moves(moves) => moves,
        Limit::Cost(cost) => usize::try_from(cost / cheapest()).unwrap_or(usize::MAX),
    };
    all.into_iter().take(moves.saturating_mul(2)).sum()
}

#[expect(clippy::cast_possible_truncation, reason = "a few machines, in billionths")]
fn parts(machines: f64) -> i64 {
    (machines * PARTS).round() as i64
}
