//! What the tasks of each machine used when they were last measured, for `load-aware`.

use cell::TaskId;

use crate::state::services::Used;
use crate::state::snapshot::Snapshot;

/// What Koordinator assumes of a pod that it has not measured, as shares of its CPU and memory.
const UNMEASURED_CPU: f32 = 0.85;
const UNMEASURED_MEMORY: f32 = 0.7;

/// A cache of the machines' loads by row.
#[derive(Debug)]
pub(super) struct Loads(Vec<Option<Reading>>);

#[derive(Clone, Copy, Debug)]
struct Reading {
    /// The time up to which the history was measured, and its revision.
    as_of: (u64, u64),
    used: Used,
}

/// Returns the latest usage of a task's service. So a task counts with that usage as soon as it is placed.
pub(super) fn of_task(snapshot: &Snapshot<'_>, task: TaskId) -> Used {
    let latest = snapshot
        .usage_history()
        .and_then(|history| history.latest(history.series_of(snapshot.cell, task)?));
    latest.unwrap_or_else(|| {
        let [milli_cpu, bytes, ..] = snapshot.charged(task);
        Used {
            milli_cpu: UNMEASURED_CPU * milli_cpu as f32,
            bytes: UNMEASURED_MEMORY * bytes as f32,
        }
    })
}

impl Loads {
    pub(super) fn new(machine_count: usize) -> Self {
        Self(vec![None; machine_count])
    }

    pub(super) fn changed(&mut self, machine_row: usize) {
        self.0[machine_row] = None;
    }

    pub(super) fn of_machine(&mut self, snapshot: &Snapshot<'_>, row: usize) -> Used {
        let history = snapshot.usage_history();
        let as_of = history.map_or((0, 0), |it| (it.measured_until_s(), it.revision()));
        self.0[row].take_if(|reading| reading.as_of != as_of);
        let tasks = snapshot.tasks_on(row).iter();
        let read = || Reading {
            as_of,
            used: tasks.fold(Used::default(), |sum, &task| sum + of_task(snapshot, task)),
        };
        self.0[row].get_or_insert_with(read).used
    }
}
