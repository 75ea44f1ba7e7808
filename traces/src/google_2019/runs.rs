//! The runs of an export's tasks: when each really began, and how much of it was lost.

use std::collections::BTreeMap;

use traces_model::events::BEGIN_US;
use traces_model::keys::TaskKey;

use super::rows::{Instance, Kind};

/// Values of `x_cause` that change the meaning of a row. 0.3 wrote the end at a time limit as an eviction, with the last.
pub(crate) const TIME_LIMIT: &str = "time-limit";
pub(crate) const UNASSIGNED: &str = "unassigned";
pub(crate) const DEPENDENCY: &str = "dependency";
const STOPPED: &str = "stopped";

/// What a row at the end of a run says about that run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Ending {
    pub(super) started_us: Option<u64>,
    pub(super) lost_us: Option<u64>,
    pub(super) is_live: bool,
    /// Whether the task lost its place before it could start.
    pub(super) is_unassigned: bool,
}

/// Returns what a row means to a replay.
pub(super) fn meaning(kind: Kind, cause: Option<&str>) -> Kind {
    match (kind, cause) {
        (Kind::Evict, Some(STOPPED)) => Kind::Fail,
        // The replay itself lets the task wait for the jobs before it.
        (Kind::Queue, Some(DEPENDENCY)) => Kind::Enable,
        _ => kind,
    }
}

/// Moves each placement to the start of its program, and takes out those that led to none. `endings` go by `x_order`.
/// Returns the work that evictions cost, by their times and tasks.
pub(super) fn separate_work(
    events: &mut Vec<Instance>,
    endings: &BTreeMap<u64, Ending>,
) -> BTreeMap<(u64, TaskKey), u64> {
    let (mut losses, mut placements) = (BTreeMap::new(), BTreeMap::new());
    if endings.is_empty() {
        return losses;
    }
    events.sort_by_key(|it| (it.time, it.order));
    let mut is_kept = vec![true; events.len()];
    for at in 0..events.len() {
        let Instance { time, order, task, kind, .. } = events[at];
        if kind == Kind::Schedule {
            placements.insert(task, at);
        } else if let Some(ending) = endings.get(&order).filter(|_| kind.is_end())
            && let Some(placed) = placements.remove(&task)
        {
            let began_us = &mut events[placed].time;
            if *began_us > 0 && ending.is_unassigned && ending.lost_us.is_some() {
                (is_kept[placed], is_kept[at]) = (false, false);
                continue;
            }
            *began_us = ending.started_us.map_or(*began_us, |us| us.clamp(*began_us, time));
            // Every task of a live cell begins anew, also where the export does not say so.
            let whole_us = ending.is_live.then(|| time.saturating_sub(BEGIN_US.max(*began_us)));
            if let Some(us) =
                ending.lost_us.or(whole_us).filter(|&us| us > 0 && kind == Kind::Evict)
            {
                *losses.entry((time, task)).or_default() += us;
            }
        }
    }
    let mut is_kept = is_kept.into_iter();
    events.retain(|_| is_kept.next() == Some(true));
    losses
}
