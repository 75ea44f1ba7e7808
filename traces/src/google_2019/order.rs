//! Puts the events of instances in the order of time, and finds when each becomes eligible.

use std::collections::HashMap;

use traces_model::keys::TaskKey;

use super::rows::{Instance, Kind};

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Waiting,
    Running,
}

/// Sorts the events, and leaves each submission only the row from which the scheduler may place it.
pub(super) fn in_order(mut events: Vec<Instance>) -> Vec<Instance> {
    events.sort_by_key(|it| (it.time, it.task, it.order));
    // The maps are never iterated.
    let mut phases: HashMap<TaskKey, Phase> = HashMap::new();
    for tied in events.chunk_by_mut(|a, b| (a.time, a.task) == (b.time, b.task)) {
        let task = tied[0].task;
        if tied.len() > 1 && tied[0].order == 0 {
            // An end comes first if it belongs to the run or the wait before.
            let phase = phases.get(&task);
            let submits = tied.iter().any(|it| it.kind == Kind::Submit);
            let schedules = tied.iter().any(|it| it.kind == Kind::Schedule);
            let ends_first = phase == Some(&Phase::Running) && (submits || schedules)
                || phase.is_some() && submits;
            tied.sort_by_key(|it| (it.kind.is_end() != ends_first, it.kind));
        }
        for event in tied {
            match event.kind {
                Kind::Schedule => _ = phases.insert(task, Phase::Running),
                Kind::Submit | Kind::Queue | Kind::Enable => {
                    _ = phases.entry(task).or_insert(Phase::Waiting)
                }
                Kind::UpdatePending | Kind::UpdateRunning => {}
                Kind::Evict | Kind::Fail | Kind::Finish | Kind::Kill | Kind::Lost => {
                    _ = phases.remove(&task)
                }
            }
        }
    }
    let mut next: HashMap<TaskKey, Kind> = HashMap::new();
    for event in events.iter_mut().rev() {
        let later = next.get(&event.task).copied();
        let is_held = matches!(later, Some(Kind::Queue | Kind::Enable));
        if matches!(event.kind, Kind::UpdatePending | Kind::UpdateRunning) && !is_held {
            continue;
        }
        if event.kind != Kind::UpdatePending {
            next.insert(event.task, event.kind);
        }
        if matches!(event.kind, Kind::Submit | Kind::UpdatePending) && is_held {
            event.kind = Kind::Queue;
        }
    }
    events
}
