//! Results of an operation: an answer for its client, events for observers, and changes for
//! everyone who keeps a view of the cell.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::choice::Choice;
use super::op::{EvictCause, Request, Timestamp};
use super::record::{DeathCause, JobEnd};
use crate::borglet::{ExitCause, Incarnation, TaskKey};
use crate::id::{JobId, MachineId, TaskId};

/// The answer to an operation.
pub type Outcome = Result<Done, Rejected>;

/// Answer to an operation that was done.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Done {
    /// The operation was done as asked.
    Done,
    /// A session was opened; its number.
    Session(u64),
    /// A job was submitted or updated.
    Job {
        /// Number of the job.
        uid: u64,
        /// The version of its spec.
        version: u32,
    },
    /// Several things were asked for. Some were done; the others no longer applied.
    Some {
        /// Number of things that were done.
        done: u32,
        /// Number of things that were not.
        rejected: u32,
    },
}

/// Reason why an operation was not done. Nothing of it was.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Rejected {
    /// A field of the request is wrong.
    #[error("field `{field}`: {problem}")]
    Invalid {
        /// Path of the field.
        field: String,
        /// Description of the problem. It is kept in the client's session, and so is part of the
        /// state's hash: all replicas must word it alike.
        problem: String,
    },
    /// The name is unknown.
    #[error("there is no {kind} called {name:?}")]
    Unknown {
        /// Kind of thing, such as `job`.
        kind: String,
        /// Name that was asked for.
        name: String,
    },
    /// The name is taken by another job.
    #[error(
        "there is already a job called {0:?}; `borgcfg update` changes it, `borgcfg kill` ends it"
    )]
    NameTaken(String),
    /// The job has ended.
    #[error("job {0:?} has ended")]
    Ended(String),
    /// The user has too little quota.
    #[error(
        "user {user:?} has too little {resource} quota in the {band} band: {asked} is asked for, \
         {granted} granted, {used} used; `borgcfg quota set` grants more, a priority below 100 needs none"
    )]
    Quota {
        /// The user.
        user: String,
        /// The band.
        band: String,
        /// The first resource of which there is too little.
        resource: String,
        /// Amount asked for in addition to what is used, in the resource's unit.
        asked: u64,
        /// Amount granted.
        granted: u64,
        /// Amount in use.
        used: u64,
    },
    /// The production quota of all users together would exceed what the cell has.
    #[error(
        "all production quota together would be {asked} {resource}, more than the cell's {capacity}"
    )]
    MoreThanTheCell {
        /// The first resource of which there is too little.
        resource: String,
        /// Sum of all grants, with the new one.
        asked: u64,
        /// Amount that the cell has.
        capacity: u64,
    },
    /// The user lacks a capability.
    #[error("user {user:?} may not do this without the capability `{capability}`")]
    Forbidden {
        /// The user.
        user: String,
        /// Capability that is missing.
        capability: String,
    },
    /// Tasks still run on the machine.
    #[error("{count} tasks are on machine {machine:?}; `borgcfg machines drain` moves them away")]
    InUse {
        /// The machine.
        machine: String,
        /// Number of tasks.
        count: u32,
    },
    /// The job was never updated, so nothing can be undone.
    #[error("job {0:?} was never updated")]
    NothingToUndo(String),
    /// The session was closed, or never opened.
    #[error(
        "session {0} has ended; open another, but first see whether the request was carried out"
    )]
    NoSession(u64),
    /// The request was answered before, and the client has acknowledged the answer.
    #[error("request {0} has already been answered")]
    Answered(u64),
    /// The session has too many answers that the client has not acknowledged.
    #[error("session {0} has too many answers that the client has not acknowledged")]
    TooManyAnswers(u64),
}

impl From<crate::spec::SpecError> for Rejected {
    fn from(error: crate::spec::SpecError) -> Self {
        Self::Invalid { field: error.field, problem: error.problem }
    }
}

/// Results of an entry of the log.
#[derive(Clone, Debug, Default)]
pub struct Applied {
    /// Answers, one for each command in order, each with the request that it is for.
    pub answers: Vec<(Option<Request>, Outcome)>,
    /// Events, in order.
    pub events: Vec<Event>,
    /// Changes for a view of the cell, in order.
    pub changes: Vec<Change>,
    /// Assignments that were refused, with the reason.
    pub refused: Vec<(TaskKey, Refusal)>,
}

/// Reason why an assignment was refused: the state has changed since it was planned. This is an
/// ordinary outcome (Borg §3.4: the master rejects what is "inappropriate (e.g., because they are
/// based on out of date state)"; Omega calls it a conflict).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Refusal {
    /// The task no longer waits for a place.
    NotPending,
    /// The task backs off, or waits for another job.
    NotYet,
    /// The machine or the alloc is gone, down or drained.
    HostClosed,
    /// The machine does not satisfy the job's constraints.
    Constraint,
    /// The job's rules for spreading its tasks forbid the machine.
    Spread,
    /// The task belongs to another machine.
    Home,
    /// Another task holds a fixed port that the task needs.
    Port,
    /// The task avoids the machine because it failed there before.
    Avoided,
    /// The host has no room for the task, even without the victims.
    NoRoom,
    /// A victim is gone, or this task may not preempt it.
    Victim,
    /// A victim's job cannot bear another disruption.
    DisruptionBudget,
}

impl Refusal {
    /// Says why the assignment was refused. Answers to moves have these words, so all replicas must word them
    /// alike.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::NotPending => "the task does not wait",
            Self::NotYet => "the task may not start yet",
            Self::HostClosed => "the machine takes no tasks",
            Self::Constraint => "the job's constraints rule the machine out",
            Self::Spread => "the job's tasks would not be spread as it demands",
            Self::Home => "the task belongs to another machine",
            Self::Port => "a port that the task needs is taken",
            Self::Avoided => "the task has failed on the machine",
            Self::NoRoom => "the machine has no room",
            Self::Victim => "a victim is gone or may not be preempted",
            Self::DisruptionBudget => "`max_disrupted` lets no more tasks of the job be down",
        }
    }
}

/// Event in the history of a cell.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Index of the log entry that caused the event.
    pub index: u64,
    /// Time.
    pub at: Timestamp,
    /// Kind of event, with its details.
    pub what: What,
}

/// Kind of an event, with its details (the transitions of Borg's Fig. 2, and those of machines).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// A job was submitted.
    Submitted {
        /// Name of the job.
        job: Arc<str>,
        /// Number of the job.
        uid: u64,
    },
    /// A job got a new spec.
    Updated {
        /// Name of the job.
        job: Arc<str>,
        /// Version of the new spec.
        version: u32,
    },
    /// A job got another number of tasks, or other limits, and kept its version.
    Scaled {
        /// Name of the job.
        job: Arc<str>,
        /// Version of the job's spec.
        version: u32,
        /// The change and its reason, in words.
        how: String,
    },
    /// A job ended.
    Ended {
        /// Name of the job.
        job: Arc<str>,
        /// Manner in which it ended.
        end: JobEnd,
    },
    /// A task took a step in its life.
    Task {
        /// Name of the task's job.
        job: Arc<str>,
        /// The task.
        task: TaskKey,
        /// Placement of the task; `None` if it had none.
        incarnation: Option<Incarnation>,
        /// Machine, if there is one.
        machine: Option<MachineId>,
        /// Step in the task's life.
        step: TaskStep,
    },
    /// A machine changed.
    Machine {
        /// The machine.
        machine: MachineId,
        /// Change of the machine.
        step: MachineStep,
    },
    /// A saved state replaced the current one.
    Restored {
        /// Log index of the saved state.
        from_index: u64,
        /// Number of its tasks that still ran where the saved state has them, and go on
        /// undisturbed.
        kept_count: u32,
        /// Number of its tasks that did not, and are pending again.
        pending_count: u32,
    },
}

/// Step in the life of a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TaskStep {
    /// The master's own scheduler gave the task a place.
    Scheduled,
    /// The task runs, as its borglet reported.
    Started,
    /// The task was told to stop.
    Notified(EvictCause),
    /// The task is off its machine, and pending again.
    Evicted(EvictCause),
    /// The task ended by itself, and is to be started again.
    Exited(ExitCause),
    /// The task is dead.
    Died(DeathCause),
    /// The task passes its health check, or no longer does.
    Health(bool),
    /// The task lost its place before it could start there.
    Unassigned,
    /// The task was given a place by somebody else than the master's own scheduler.
    Chosen(Choice),
}

/// Change of a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineStep {
    /// The machine was added or changed.
    Added,
    /// The machine is heard.
    Up,
    /// The machine fell silent.
    Down,
    /// The machine is being taken out of service.
    Drained,
    /// The machine is back in service.
    Repaired,
    /// The machine was removed.
    Removed,
}

/// Change that keeps a view of the cell current.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The slot has a new job, or its job has other tasks than before or waits for fewer jobs.
    Job(JobId),
    /// The slot is empty.
    JobGone(JobId),
    /// A task took a place.
    Placed(TaskId),
    /// A task lost its place. If it is an alloc, the tasks in it were removed before.
    Removed(TaskId),
    /// A task's reservation changed; `true`: some of it is lower than before.
    Recharged(TaskId, bool),
    /// A task waits for a place again.
    Waits(TaskId),
    /// Machines were added or changed.
    Machines,
    /// A machine takes new tasks (`true`), or no longer does.
    Open(MachineId, bool),
    /// A machine should run something else than before for this placement of a task.
    Wanted(MachineId, Incarnation, TaskId),
    /// A saved state replaced the current one: everything may have changed, including what machines
    /// should run. Ids of machines are still valid, but earlier ids of jobs and tasks are not.
    Restored,
}
