//! What happens to tasks, for stages that keep state.

use std::fmt::Debug;

use cell::TaskId;

use crate::state::snapshot::Snapshot;

/// What happened to a task. The names are those of Google's traces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum EventKind {
    /// It began to wait: on its arrival, and again after an eviction or a failure.
    Submit,
    /// It started.
    Schedule,
    /// It lost its place to a preemption, a migration or the loss of its machine.
    Evict,
    /// It failed.
    Fail,
    /// It did its work.
    Finish,
    /// It was cancelled, or reached its time limit.
    Kill,
    /// The trace lost track of it.
    Lost,
}

impl EventKind {
    /// Returns the name in lower case.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Submit => "submit",
            Self::Schedule => "schedule",
            Self::Evict => "evict",
            Self::Fail => "fail",
            Self::Finish => "finish",
            Self::Kill => "kill",
            Self::Lost => "lost",
        }
    }
}

/// The arrival, start or end of a task.
#[derive(Clone, Copy, Debug, PartialEq)]
#[non_exhaustive]
pub struct Event {
    /// Its time in seconds.
    pub time: f64,
    /// Its kind.
    pub kind: EventKind,
    /// The task, whose id holds for the present call.
    pub task: TaskId,
    /// The trace's numbers of job and task, which hold for the whole run.
    pub key: (u64, u32),
    /// The row of the machine on which the task started or ended; `None` if it had none.
    pub machine: Option<usize>,
}

impl Event {
    /// Makes an event, for the owner of a cell.
    #[must_use]
    pub fn new(
        time: f64,
        kind: EventKind,
        task: TaskId,
        key: (u64, u32),
        machine: Option<usize>,
    ) -> Self {
        Self { time, kind, task, key, machine }
    }
}

/// A stage that hears of events.
pub(crate) trait Listen: Debug + Send + Sync {
    /// Is told of the events since its last call, oldest first. The snapshot is that after all of them.
    fn hear(&self, snapshot: &Snapshot<'_>, events: &[Event]);
}
