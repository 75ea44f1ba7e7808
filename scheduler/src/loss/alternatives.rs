//! Tells the owner of a cell which alternatives a decision had, if the owner asks for that.

use cell::TaskId;

use super::prices::Prices;
use super::{Loss, Objective};
use crate::state::snapshot::Snapshot;
use crate::state::stakes::{Alternatives, Outcome, Way};

/// Whether the owner wants to hear of a decision about a task.
pub(crate) fn are_wanted(snapshot: &Snapshot<'_>, task: TaskId, outcome: Outcome) -> bool {
    snapshot.stakes().is_some_and(|stakes| stakes.wants_alternatives(task, outcome))
}

/// Describes one way to make room on some rows, in which these tasks are evicted.
pub(crate) fn way(
    snapshot: &Snapshot<'_>,
    rows: impl Iterator<Item = usize>,
    tasks: Vec<TaskId>,
    loss: Loss,
) -> Way {
    let mut machines: Vec<_> = rows.map(|row| snapshot.slot(row).machine).collect();
    machines.sort_unstable();
    machines.dedup();
    Way { is_move: false, tasks, machines, loss }
}

/// Describes a decision of another scheduler, which evicts some tasks from some rows in order to start others there.
#[must_use]
pub fn of_proposal(
    snapshot: &Snapshot<'_>,
    tasks: &[TaskId],
    rows: &[usize],
    victims: Vec<TaskId>,
) -> Alternatives {
    let objective = Objective::new(snapshot, true);
    let loss = Prices::new(&objective, snapshot, &[]).bill(&victims, &|_| true).loss;
    describe(&objective, snapshot, tasks, vec![way(snapshot, rows.iter().copied(), victims, loss)])
}

fn describe(
    objective: &Objective,
    snapshot: &Snapshot<'_>,
    tasks: &[TaskId],
    ways: Vec<Way>,
) -> Alternatives {
    Alternatives {
        task: tasks[0],
        waiting_loss: objective.of_waiting(snapshot, tasks),
        patience: objective.patience(snapshot, tasks),
        ways,
    }
}

/// Reports a decision about a task or a gang. The cheapest way comes first.
pub(crate) fn report(
    objective: &Objective,
    snapshot: &Snapshot<'_>,
    tasks: &[TaskId],
    ways: Vec<Way>,
) {
    if let Some(stakes) = snapshot.stakes() {
        stakes.hear(describe(objective, snapshot, tasks, ways));
    }
}
