//! Moves one task, and others on to make room for it.

use cell::TaskId;

use super::board::{Board, float, has_room};
use crate::room::Signed;

/// Maximum number of ways to make room that are tried.
const CHAINS_TRIED: usize = 12;

/// How many other tasks may be moved on to make room for a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Chains {
    None,
    OfOne,
    OfMany,
}

/// Tells the machines that may take part.
type IsOpen<'a> = &'a dyn Fn(usize) -> bool;

/// Moves a task to the fullest open machine that takes it, or makes room on one. Returns whether it has moved.
pub(super) fn relocate(
    board: &mut Board<'_>,
    task: TaskId,
    is_open: IsOpen<'_>,
    chains: Chains,
) -> bool {
    board.may_move(task)
        && (board.best_fit(task, &|_, to| is_open(to)).inspect(|&to| board.go(task, to)).is_some()
            || (chains >= Chains::OfOne && replace_one(board, task, is_open))
            || (chains >= Chains::OfMany && replace_many(board, task, is_open)))
}

/// Moves a task of another machine on, and the given task into the room that it leaves. Returns
/// whether that was possible.
fn replace_one(board: &mut Board<'_>, task: TaskId, is_open: IsOpen<'_>) -> bool {
    let info = *board.info(task);
    let mut ways: Vec<(u64, f64, usize, TaskId)> = Vec::new();
    for via in (0..board.row_count()).filter(|&via| is_open(via)) {
        if !board.receives(via) || !board.obeys(info.shape, via) {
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
        let Some(to) = board.best_fit(other, &|_, to| is_open(to) && to != via) else { continue };
        board.go(other, to);
        if board.may_move(task) && board.takes(task, via) {
            board.go(task, via);
            return true;
        }
        board.undo_to(count);
    }
    false
}

/// Does the same with as many tasks as it takes, on the machines that lack least.
fn replace_many(board: &mut Board<'_>, task: TaskId, is_open: IsOpen<'_>) -> bool {
    let info = *board.info(task);
    // A resource that the task does not ask for may stay over-committed.
    let wanted = info.demand.map(|it| if it > 0 { it } else { i64::MIN });
    let mut hosts: Vec<usize> = (0..board.row_count())
        .filter(|&via| is_open(via) && board.receives(via) && board.obeys(info.shape, via))
        .collect();
    hosts.sort_by_cached_key(|&via| lack(board, via, &wanted, &Signed::default()).to_bits());
    let count = board.steps().len();
    for via in hosts.into_iter().take(CHAINS_TRIED) {
        if shed(board, via, &wanted, is_open, Chains::None)
            && board.may_move(task)
            && board.takes(task, via)
        {
            board.go(task, via);
            return true;
        }
        board.undo_to(count);
    }
    false
}

/// Returns what a machine lacks of the wanted room once it has got `freed` back, in mean machines.
pub(super) fn lack(board: &Board<'_>, row: usize, wanted: &Signed, freed: &Signed) -> f64 {
    let of = |r: usize| {
        float(wanted[r].saturating_sub(board.free(row)[r].saturating_add(freed[r])).max(0))
    };
    (0..wanted.len()).map(|r| of(r) * board.per_mean()[r].max(1e-18)).sum()
}

/// Moves tasks off a machine until it has the wanted room; each time the smallest of those that help most. Returns
/// whether it has. The moves stay in any case.
pub(super) fn shed(
    board: &mut Board<'_>,
    row: usize,
    wanted: &Signed,
    is_open: IsOpen<'_>,
    chains: Chains,
) -> bool {
    let mut tasks = board.largest_first(row);
    tasks.retain(|&it| board.may_move(it));
    while let before = lack(board, row, wanted, &Signed::default())
        && before > 0.0
    {
        let after =
            tasks.iter().map(|&it| lack(board, row, wanted, &board.info(it).demand)).enumerate();
        let Some((at, _)) =
            after.rev().filter(|it| it.1 < before).min_by(|a, b| a.1.total_cmp(&b.1))
        else {
            return false;
        };
        let task = tasks.remove(at);
        if !relocate(board, task, &|to| to != row && is_open(to), chains) {
            tasks
                .retain(|&it| (it.job, board.info(it).shape) != (task.job, board.info(task).shape));
        }
    }
    true
}
