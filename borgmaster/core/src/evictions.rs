//! Evictions that follow from the state alone.

use std::collections::BTreeMap;

use cell::live::{EvictCause, ExtendedOp, Op, State, Timestamp};

use crate::drain::drained_tasks;
use crate::health::lost_tasks;
use crate::rollout::outdated_tasks;

/// Returns the evictions that a master would propose now: from machines that are down or drained,
/// of jobs that are being updated, and at time limits.
#[must_use]
pub fn evictions(state: &State, now: Timestamp) -> Vec<Op> {
    let off = |tasks, cause| Op::Evict { tasks, cause };
    let mut all = vec![
        off(lost_tasks(state, now, |_| u64::MAX, |_| false), EvictCause::MachineLost),
        off(drained_tasks(state, now), EvictCause::MachineDrained),
    ];
    let updated = outdated_tasks(state, now).into_iter();
    all.extend(updated.map(|tasks| off(tasks, EvictCause::Updated)));
    all.retain(|op| !matches!(op, Op::Evict { tasks, .. } if tasks.is_empty()));
    all.extend(state.is_expiry_urgent(now).then_some(Op::Expire));
    if state.rules() >= 5 {
        // Without machines that measure run times, the times in the log have to do.
        let placement = |id| Some((state.task_place(id)?.incarnation, state.key(id)));
        let overdue: BTreeMap<_, _> = state.overdue_tasks(now).filter_map(placement).collect();
        all.extend((!overdue.is_empty()).then(|| ExtendedOp::TimeOut(overdue).into()));
    }
    all
}
