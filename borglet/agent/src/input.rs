//! The types that go into an agent and come out.

use std::sync::Arc;

use cell::borglet::{
    Details, ExitCause, Fence, Incarnation, Poll, Refusal, Usage, Wanted, WantedTask,
};
use cell::ending::{EndFacts, ExtendedReport};

/// An input of an agent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// A master says which tasks the machine should run.
    Wanted(Wanted),
    /// A master asks for a report.
    Poll(Poll),
    /// The fence of an [`Action::Persist`] is on disk and synced.
    Persisted(Fence),
    /// The fence could not be written. After a restart it may or may not be found on disk.
    PersistFailed(Fence),
    /// An event of a task's container.
    Task(Incarnation, TaskEvent),
    /// Time has passed. Due at [`Agent::next_deadline_ms`](crate::Agent::next_deadline_ms).
    Tick,
}

/// An event of a task's container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskEvent {
    /// The program runs.
    Started,
    /// The container is gone with all its processes, or could not be started.
    Exited(ExitCause),
    /// Facts about the task's end. They have to come before any report shows the exit.
    Ending(EndFacts),
    /// A sample of the task's usage.
    Sampled(Usage),
    /// The number that the task served, in thousandths; `None`: it served none.
    Metric(Option<u64>),
    /// The result of a health check. If an unhealthy task has to die, whoever checks it also kills
    /// it, and its exit follows as [`ExitCause::Unhealthy`].
    Health {
        /// Whether the check passed.
        healthy: bool,
    },
    /// Facts about the task that masters should know, too.
    Details(Details),
}

/// An order to the caller. The actions of one step are carried out in their order.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// Write the fence to disk and sync it, then answer with [`Input::Persisted`] or
    /// [`Input::PersistFailed`].
    Persist(Fence),
    /// Record the incarnation on disk, then start it. The outcome comes back as a [`TaskEvent`].
    /// After a restart a record without a process is [`Found`] as an exited task, so no incarnation
    /// is started twice.
    Start(Arc<WantedTask>),
    /// Change the limits and settings of a started task.
    Adjust(Arc<WantedTask>),
    /// Send SIGTERM to the task. May come before its program runs.
    Terminate(Incarnation),
    /// Send SIGKILL to all processes of the task. May come before its program runs, and is repeated
    /// until the task has ended.
    Kill(Incarnation),
    /// Delete the record of an exited incarnation: no master needs it any more.
    Forget(Incarnation),
    /// Send the master a report.
    Reply(ExtendedReport),
    /// Tell the master that its message was not acted on.
    Refuse(Refusal),
}

impl Action {
    /// Returns the answer to the master, if the action is one: a report, or the refusal of a
    /// message.
    #[must_use]
    pub fn answer(self) -> Option<Result<ExtendedReport, Refusal>> {
        match self {
            Self::Reply(report) => Some(Ok(report)),
            Self::Refuse(refusal) => Some(Err(refusal)),
            Self::Persist(_)
            | Self::Start(_)
            | Self::Adjust(_)
            | Self::Terminate(_)
            | Self::Kill(_)
            | Self::Forget(_) => None,
        }
    }
}

/// A task whose record a restarted borglet found on disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Found {
    /// The task as it was started, or last changed.
    pub task: Arc<WantedTask>,
    /// The state in which it was found.
    pub state: FoundState,
}

/// The state of a task after its borglet was away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FoundState {
    /// The task still runs.
    Running {
        /// Time since its program started, in milliseconds.
        age_ms: u64,
    },
    /// The task has ended; [`ExitCause::Lost`] if its end left no trace.
    Exited(ExitCause),
}
