//! Finds the constraints that kept machines from being emptied.

use std::collections::BTreeMap;

use cell::TaskId;

use super::board::Board;
use super::chain::Chains;
use super::empty::evacuate;
use super::{Goal, Limit};
use crate::model::{GPU, RESOURCE_COUNT};
use crate::room::give_back;

/// Groups for a lack of each resource, in the order of [`crate::model::RESOURCES`].
const LACK: [&str; RESOURCE_COUNT] = [
    "no room (cpu)",
    "no room (ram)",
    "no room (disk)",
    "no room (gpu)",
    "no room (production cpu)",
    "no room (production ram)",
];

/// Counts what a plan has not reached, by the constraint in its way: machines, or for stranded resources tasks.
pub fn blocked(board: &mut Board<'_>, goal: Goal) -> BTreeMap<&'static str, usize> {
    match goal {
        Goal::Machines => blocked_machines(board, &BTreeMap::new()),
        Goal::Stranded => blocked_tasks(board),
        Goal::Overload => still_overloaded(board),
    }
}

fn still_overloaded(board: &Board<'_>) -> BTreeMap<&'static str, usize> {
    let mut counts = BTreeMap::new();
    for row in (0..board.row_count()).filter(|&row| board.is_overloaded(row)) {
        let movable = || {
            board
                .tasks_on(row)
                .filter(|&it| !board.is_fixed(it) && board.disruptions().left(it.job) > 0)
        };
        let mut room = *board.free(row);
        movable().for_each(|it| give_back(&mut room, &board.info(it).demand));
        let group = if room.iter().any(|&it| it < 0) {
            "tasks that may not move"
        } else if movable().all(|it| !board.may_move(it)) {
            "the limit"
        } else {
            "no room elsewhere within the limit"
        };
        *counts.entry(group).or_default() += 1;
    }
    counts
}

/// Counts the machines still in use after the plan by the constraint that keeps each from being
/// emptied. A machine counts for the first that applies: allocs and tied tasks; tasks that the plan
/// moved there; disruption limits; the constraint that keeps its largest stuck task off all other
/// machines; the limit on moves or their cost. The caller may know the constraints of some rows.
pub fn blocked_machines(
    board: &mut Board<'_>,
    known: &BTreeMap<usize, &'static str>,
) -> BTreeMap<&'static str, usize> {
    let mut counts = BTreeMap::new();
    for row in 0..board.row_count() {
        if board.is_to_empty(row) {
            let group = known.get(&row).copied().unwrap_or_else(|| reason(board, row));
            *counts.entry(group).or_default() += 1;
        }
    }
    counts
}

/// Counts, for the goal of stranded resources, the tasks by the constraint that keeps each from
/// moving, or from gaining anything by a move.
fn blocked_tasks(board: &Board<'_>) -> BTreeMap<&'static str, usize> {
    let mut counts = BTreeMap::new();
    for row in 0..board.row_count() {
        for &task in board.snapshot().tasks_on(row) {
            let group = if board.is_fixed(task) {
                "allocs and tied tasks"
            } else if board.disruptions().left(task.job) == 0 {
                "disruption limits"
            } else if board.weight(task) > board.limit_left() {
                "the limit"
            } else {
                "no room where anything is gained"
            };
            *counts.entry(group).or_default() += 1;
        }
    }
    counts
}

fn reason(board: &mut Board<'_>, row: usize) -> &'static str {
    let tasks: Vec<TaskId> = board.tasks_on(row).collect();
    if tasks.iter().any(|&task| board.is_fixed(task)) {
        return "allocs and tied tasks";
    }
    if tasks.iter().any(|&task| board.is_moved(task)) {
        return "tasks that the plan moved there";
    }
    if !board.may_disrupt(&tasks) {
        return "disruption limits";
    }
    let limit = board.limit();
    board.set_limit(Limit::Moves(usize::MAX));
    let count = board.steps().len();
    let is_free = spread_out(board, row);
    board.undo_to(count);
    let stuck = if is_free { None } else { evacuate(board, row, &[], Chains::None).err() };
    let reason = stuck.map(|task| lack(board, task, row));
    board.undo_to(count);
    board.set_limit(limit);
    reason.unwrap_or(match limit {
        Limit::Moves(_) => "the limit on moves",
        Limit::Cost(_) => "the limit on their cost",
    })
}

/// Moves each task of a machine to the first machine that takes it; returns whether all could go.
/// This is faster than looking for the fullest machine, and most machines are only kept in use by
/// the limit.
fn spread_out(board: &mut Board<'_>, from: usize) -> bool {
    for task in board.largest_first(from) {
        let info = *board.info(task);
        let to = (0..board.row_count()).find(|&row| {
            row != from
                && board.may_fit(&info, row)
                && board.receives(row)
                && board.takes(task, row)
        });
        let Some(to) = to else { return false };
        board.go(task, to);
    }
    true
}

/// Returns the constraint that keeps every other machine in use from taking a task.
fn lack(board: &mut Board<'_>, task: TaskId, from: usize) -> &'static str {
    let info = *board.info(task);
    let mut short = [0_usize; RESOURCE_COUNT];
    let (mut others, mut obeying, mut roomy) = (0_usize, 0_usize, 0_usize);
    for row in (0..board.row_count()).filter(|&row| row != from && board.receives(row)) {
        others += 1;
        if !board.obeys(info.shape, row) {
            continue;
        }
        obeying += 1;
        let free = board.free(row);
        let lacks = (0..RESOURCE_COUNT).find(|&r| info.demand[r] > 0 && info.demand[r] > free[r]);
        match lacks {
            Some(r) => short[r] += 1,
            None => roomy += 1,
        }
    }
    let job = board.cell.job(task.job);
    if others == 0 {
        "no other machine in use"
    } else if obeying == 0 {
        "constraints on attributes"
    } else if roomy > 0 && job.different_machines {
        "different machines"
    } else if roomy > 0 && !board.cell.task(task).avoid.is_empty() {
        "machines it crashed on"
    } else if roomy > 0 && !job.spread.is_empty() {
        "limits on spread"
    } else if roomy > 0 && board.cell.kube.is_some() {
        "rules of the cluster"
    } else if roomy > 0 && info.demand[GPU] == 0 {
        "ports, or machines that take nothing new"
    } else {
        // Names the resource that most machines lack. If amounts would fit, the free GPU devices
        // are too scattered, so it is GPU.
        let most = (0..RESOURCE_COUNT).max_by_key(|&r| (short[r], std::cmp::Reverse(r)));
        LACK[if roomy > 0 { 3 } else { most.unwrap_or(0) }]
    }
}
