//! The online pass of [`optimizer_search::batch`], with HiGHS as its solver.

use cell::TaskId;
pub use optimizer_search::batch::{BatchOptions, BatchPlan, Batched};
use rand::Rng;
use scheduler::Snapshot;

use crate::objective::Objective;

/// Plans a batch by greedy and improves the plan within the budget.
///
/// # Panics
/// If a task already has a place.
#[must_use]
pub fn plan<'c>(
    start: &Snapshot<'c>,
    tasks: &[TaskId],
    objective: &Objective<'c>,
    options: &BatchOptions,
    random: &mut impl Rng,
) -> Batched<'c> {
    optimizer_search::batch::plan(
        start,
        tasks,
        objective,
        options,
        crate::milp::solve_all,
        crate::interrupt::monitor(),
        random,
    )
}
