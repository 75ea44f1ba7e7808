//! Plans the moves that free the most whole machines, or the most stranded resources.
//!
//! Every move fits while the task is still at its old place. No task moves twice, limits on disruption count the
//! whole plan as a single moment, and an empty machine takes nothing. Allocs, tasks in them and tasks that are
//! tied to their machine stay.

pub mod blocked;
pub mod board;
pub mod empty;
pub mod strand;

use std::collections::BTreeMap;

use cell::TaskId;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use scheduler::{Placement, Snapshot};

use self::board::{Board, float};
use crate::budget::Budget;

/// Goal of the moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Empty as many machines as possible, beside those that are empty already.
    Machines,
    /// Reduce stranded resources: on each machine the free room of a resource above the least free
    /// fraction of any.
    Stranded,
}

impl Goal {
    /// Returns the name of the goal: `machines` or `stranded`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Machines => "machines",
            Self::Stranded => "stranded",
        }
    }
}

/// Limit on the moves of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limit {
    /// Maximum number of moves.
    Moves(usize),
    /// Maximum total cost of the moves, in thousandths of the mean machine. A move costs the task's
    /// [`share`](crate::objective::Objective::share).
    Cost(u64),
}

impl Limit {
    fn amount(self) -> u64 {
        match self {
            Self::Moves(moves) => moves as u64,
            Self::Cost(cost) => cost,
        }
    }
}

/// The move of a task.
#[derive(Clone, Copy, Debug)]
pub struct Move {
    /// The task.
    pub task: TaskId,
    /// Row of its machine.
    pub from: usize,
    /// Its new place.
    pub to: Placement,
}

/// Moves that gain something once all of them are made.
#[derive(Clone, Debug)]
pub struct Stage {
    /// The moves, in their order.
    pub moves: Vec<Move>,
    /// Row of the machine that they empty, if that is the goal.
    pub empties: Option<usize>,
    /// The gain in machines.
    pub gain: f64,
}

/// Plans moves without a solver.
///
/// # Errors
/// If no move gains anything; the line says why.
pub fn plan(
    start: Snapshot<'_>,
    goal: Goal,
    limit: Limit,
    budget: Budget,
) -> Result<Vec<Stage>, String> {
    let board = &mut Board::new(start, limit);
    let stages: Vec<(usize, Option<usize>, f64)> = match goal {
        Goal::Machines => {
            let candidates = empty::candidates(board);
            let greedy = empty::greedy(board, &candidates);
            let solve: empty::Solve<_> =
                |board, part, random| Ok(empty::together(board, part.rows, random));
            let (meter, random) = (&mut budget.start(), &mut ChaCha8Rng::seed_from_u64(1));
            let found =
                empty::improve(board, greedy, &candidates, candidates.len(), solve, meter, random);
            found.groups.iter().map(|group| (group.moves.len(), Some(group.row), 1.0)).collect()
        }
        Goal::Stranded => strand::descend(board)
            .into_iter()
            .map(|gain| (1, None, float(gain) / strand::PARTS))
            .collect(),
    };
    if stages.is_empty() {
        let groups = match goal {
            Goal::Machines => blocked::blocked(board),
            Goal::Stranded => blocked::blocked_tasks(board),
        };
        return Err(reason(goal, groups));
    }
    let mut moves = board.steps().iter().filter_map(|step| {
        Some(Move {
            task: step.task,
            from: step.from.row,
            to: board.snapshot().placement(step.task)?,
        })
    });
    let stage = |(count, empties, gain)| Stage {
        moves: moves.by_ref().take(count).collect(),
        empties,
        gain,
    };
    Ok(stages.into_iter().map(stage).collect())
}

/// Describes on one line why there is no plan: the groups of constraints with the number of
/// machines or tasks that each blocks, the largest first.
#[must_use]
pub fn reason(goal: Goal, groups: BTreeMap<&'static str, usize>) -> String {
    let (goal, what) = match goal {
        Goal::Machines => ("no machine can be freed", "machines in use"),
        Goal::Stranded => ("no move sets stranded resources free", "tasks that run"),
    };
    if groups.is_empty() {
        return format!("{goal}: nothing runs");
    }
    let mut groups: Vec<(&str, usize)> = groups.into_iter().collect();
    groups.sort_by_key(|&(group, count)| (std::cmp::Reverse(count), group));
    let said: Vec<String> =
        groups.iter().map(|(group, count)| format!("{count} blocked by {group}")).collect();
    format!("{goal}: of the {what}, {}", said.join(", "))
}

#[cfg(test)]
mod tests {
    use cell::spec::CellBuilder;
    use scheduler::{Accounting, Slot};
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn tasks_gather_on_the_machine_that_cannot_be_freed() {
        for fixed in 0..3 {
            let mut builder = CellBuilder::default();
            let machines = json!({ "name": "m", "count": 3, "cpu": 3, "ram": 3 });
            builder.add_machine(&from_value(machines).unwrap()).unwrap();
            for row in 0..3 {
                let job = json!({
                    "name": format!("j{row}"), "user": "u", "priority": 0,
                    "limit": { "cpu": 1, "ram": 1 }, "max_disrupted": u32::from(row != fixed),
                });
                builder.add_job(&from_value(job).unwrap()).unwrap();
            }
            let cell = builder.finish();
            let mut start = Snapshot::empty(&cell, &Slot::all(&cell), Accounting::Limits);
            for (row, (task, _, _)) in cell.tasks().enumerate() {
                start.place_recorded(task, row, None);
            }
            let stages = plan(start, Goal::Machines, Limit::Moves(100), Budget::Steps(20)).unwrap();
            let targets: Vec<usize> =
                stages.iter().flat_map(|it| &it.moves).map(|it| it.to.row).collect();
            assert_eq!(targets, [fixed, fixed]);
        }
    }
}
