//! A single pass of a policy, for packings and for the master.

use cell::TaskId;

use super::PassOptions;
use crate::stage::{Picky, Plan};
use crate::state::snapshot::Snapshot;

/// Plans `tasks`, given in the order of their submission, onto the snapshot's hosts.
///
/// # Panics
/// If a task has a place already.
#[must_use]
pub fn pass<'c>(snapshot: &Snapshot<'c>, tasks: &[TaskId], options: &PassOptions<'_>) -> Plan<'c> {
    // Computed here and not in the clone, so that later passes on the same snapshot
    // need not repeat it.
    let spread = tasks.iter().flat_map(|task| &snapshot.cell.job(task.job).spread);
    spread.for_each(|spread| snapshot.domains.make(snapshot, spread.domain));
    pass_on(snapshot.clone(), tasks, options)
}

/// Plans tasks as [`pass`] does, but consumes the snapshot, which becomes [`Plan::end`].
/// This saves a clone.
///
/// # Panics
/// As [`pass`].
#[must_use]
pub fn pass_on<'c>(
    snapshot: Snapshot<'c>,
    tasks: &[TaskId],
    options: &PassOptions<'_>,
) -> Plan<'c> {
    if let Some(hooks) = options.policy.hooks()
        && let Some(place) = hooks.needs_replay()
    {
        hooks.fail(format!("{place} needs a replay"));
    }
    if let Some(limit) = options.pending_limit
        && snapshot.cluster.as_ref().is_some_and(|it| it.may_wait_for_each_other(tasks))
    {
        let plan =
            pass_on(snapshot, tasks, &PassOptions { pending_limit: None, ..options.clone() });
        let picky = Picky::of(plan.end.cell, Some(limit));
        let may_wait = plan.pending.len() <= limit.max
            && picky.is_none_or(|it| plan.pending.iter().all(|&task| it.is_picky(task)));
        return Plan { is_complete: plan.is_complete && may_wait, ..plan };
    }
    options.begin(snapshot).0.run(tasks)
}
