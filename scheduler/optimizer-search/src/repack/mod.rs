//! Plans the moves that free the most whole machines, or the most stranded resources, or relieve overloaded machines.
//!
//! Every move fits while the task is still at its old place. No task moves twice, limits on disruption count the
//! whole plan as a single moment, and an empty machine takes tasks only from given or overloaded ones.
//! Allocs, tasks in them and tasks that are
//! tied to their machine stay.

pub mod blocked;
pub mod board;
pub mod empty;
pub mod relieve;
pub mod strand;

mod balance;
mod chain;

use std::collections::{BTreeMap, BTreeSet};

use cell::{Cell, Machine, TaskId};
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use scheduler::{Placement, Snapshot};

use self::board::{Board, float};
use crate::budget::Meter;

/// Goal of the moves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Goal {
    /// Empty as many machines as possible, beside those that are empty already.
    Machines,
    /// Reduce stranded resources: on each machine the free room of a resource above the least free
    /// fraction of any.
    Stranded,
    /// Bring as many overloaded machines as possible within their capacity, less [`Scope::headroom`].
    Overload,
}

/// The machines and tasks that a plan concerns; by default all. Machines are rows.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// If there are any: the only machines to empty.
    pub only: BTreeSet<usize>,
    /// Machines that are not to be emptied.
    pub kept: BTreeSet<usize>,
    /// CPU and RAM that each machine of the cell keeps free, if any do. One with less is overloaded.
    pub headroom: Vec<[i64; 2]>,
    /// Tasks that must not move.
    pub pinned: BTreeSet<TaskId>,
    /// Tasks that go with their machine, and so do not keep it in use.
    pub resident: BTreeSet<TaskId>,
}

impl Scope {
    /// Makes the scope that a user asks for, among all machines of a cell.
    ///
    /// # Errors
    /// If a name is unknown, or the goal has no use for what is given.
    pub fn asked(
        cell: &Cell,
        goal: Goal,
        only: &[String],
        max_load: Option<f64>,
    ) -> Result<Self, String> {
        if goal != Goal::Machines && !only.is_empty() {
            return Err(format!("--empty does not go with the goal {}", goal.name()));
        } else if goal == Goal::Stranded && max_load.is_some() {
            return Err("--max-load does not go with the goal stranded".to_owned());
        } else if max_load.is_some_and(|it| !(it > 0.0 && it <= 1.0)) {
            return Err("--max-load is a share above 0 and at most 1, such as 0.9".to_owned());
        }
        #[expect(clippy::cast_possible_truncation, reason = "a share of a capacity")]
        let headroom = |it: &Machine| {
            max_load.map(|most| {
                [it.capacity.cpu.0, it.capacity.ram.0]
                    .map(|has| (has as f64 * (1.0 - most)).round() as i64)
            })
        };
        let row = |name: &String| {
            cell.machines
                .iter()
                .rposition(|it| it.name == *name)
                .ok_or_else(|| format!("--empty: no machine is called {name:?}"))
        };
        Ok(Self {
            only: only.iter().map(row).collect::<Result<_, _>>()?,
            headroom: cell.machines.iter().filter_map(headroom).collect(),
            ..Self::default()
        })
    }
}

impl Goal {
    /// Returns the name of the goal.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Machines => "machines",
            Self::Stranded => "stranded",
            Self::Overload => "overload",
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
    /// Row of the machine that they empty or relieve, if that is the goal.
    pub machine: Option<usize>,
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
    scope: Scope,
    meter: &mut Meter,
) -> Result<Vec<Stage>, String> {
    let board = &mut Board::new(start, goal, limit, scope);
    let stage_of = |group: &empty::Group| (group.moves.len(), Some(group.row), 1.0);
    let stages: Vec<(usize, Option<usize>, f64)> = match goal {
        Goal::Machines => {
            let candidates = empty::candidates(board);
            let most = empty::most_by_room(board, &candidates);
            let greedy = empty::greedy(board, &candidates);
            let solve: empty::Solve<_> =
                |board, part, random| Ok(empty::together(board, part.rows, random));
            let random = &mut ChaCha8Rng::seed_from_u64(1);
            let found = empty::improve(board, greedy, &candidates, most, solve, meter, random);
            found.groups.iter().map(stage_of).collect()
        }
        Goal::Overload => relieve::greedy(board)
            .iter()
            .chain(&relieve::search(board, meter))
            .map(stage_of)
            .collect(),
        Goal::Stranded => strand::descend(board)
            .into_iter()
            .map(|gain| (1, None, float(gain) / strand::PARTS))
            .collect(),
    };
    if stages.is_empty() {
        return Err(reason(goal, blocked::blocked(board, goal)));
    }
    let mut moves = board.steps().iter().filter_map(|step| {
        Some(Move {
            task: step.task,
            from: step.from.row,
            to: board.snapshot().placement(step.task)?,
        })
    });
    let stage = |(count, machine, gain)| Stage {
        moves: moves.by_ref().take(count).collect(),
        machine,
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
        Goal::Overload if groups.is_empty() => return "no machine is overloaded".to_owned(),
        Goal::Overload => ("no machine can be relieved", "overloaded machines"),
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
            let stages = plan(
                start,
                Goal::Machines,
                Limit::Moves(100),
                Scope::default(),
                &mut crate::budget::Budget::Steps(20).start(),
            )
            .unwrap();
            let targets: Vec<usize> =
                stages.iter().flat_map(|it| &it.moves).map(|it| it.to.row).collect();
            assert_eq!(targets, [fixed, fixed]);
        }
    }
}
