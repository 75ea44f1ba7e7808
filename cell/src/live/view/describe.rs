//! Describes events and causes in words, one line each, without a full stop.

use std::ops::Deref;

use crate::borglet::ExitCause;
use crate::ending::CellFault;
use crate::id::MachineId;
use crate::live::{DeathCause, Event, JobEnd, Left, MachineStep, State, TaskStep, What};
use crate::released::is_at_most_once;

/// An [`Event`] with the fault of the cell behind it. The state forgets that fault when the task's next run ends.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtendedEvent {
    /// The part that all versions know.
    pub event: Event,
    /// The fault that ended the run, if the event is such an end.
    pub fault: Option<CellFault>,
}

impl ExtendedEvent {
    /// Looks up the fault behind an event that has just happened.
    #[must_use]
    pub fn new(state: &State, event: Event) -> Self {
        Self { fault: state.fault_behind(&event), event }
    }

    /// Describes the event for people, like [`describe`].
    #[must_use]
    pub fn describe(&self, state: &State) -> String {
        describe_with(state, &self.event, self.fault)
    }

    /// Describes what happened to the event's job, task or machine, without naming that subject: `scheduled on m-17`.
    #[must_use]
    pub fn predicate(&self, state: &State) -> String {
        predicate(state, &self.event, self.fault)
    }
}

impl Deref for ExtendedEvent {
    type Target = Event;

    fn deref(&self) -> &Event {
        &self.event
    }
}

/// Describes an event for people: `web/3 scheduled on m-17`. The state only provides the names of
/// machines, so any state since the event will do.
#[must_use]
pub fn describe(state: &State, event: &Event) -> String {
    describe_with(state, event, state.fault_behind(event))
}

fn describe_with(state: &State, event: &Event, fault: Option<CellFault>) -> String {
    let subject = match &event.what {
        What::Submitted { job, .. }
        | What::Updated { job, .. }
        | What::Scaled { job, .. }
        | What::Ended { job, .. } => job.to_string(),
        What::Task { job, task, .. } => format!("{job}/{}", task.index),
        What::Machine { machine, .. } => format!("machine {}", machine_name(state, *machine)),
        What::Restored { .. } => "cell".to_owned(),
    };
    format!("{subject} {}", predicate(state, event, fault))
}

fn predicate(state: &State, event: &Event, fault: Option<CellFault>) -> String {
    match &event.what {
        What::Submitted { uid, .. } => format!("submitted as job {uid}"),
        What::Updated { version, .. } => format!("updated to version {version}"),
        What::Scaled { how, .. } => format!("scaled {how}"),
        What::Ended { end, .. } => match end {
            JobEnd::Finished => "finished",
            JobEnd::Failed => "failed: one of its tasks failed for good",
            JobEnd::Killed => "killed",
        }
        .to_owned(),
        What::Task { machine, step, .. } => {
            let machine = machine.map(|id| machine_name(state, id));
            let at = |word: &str| match &machine {
                Some(machine) => format!(" {word} {machine}"),
                None => String::new(),
            };
            match step {
                TaskStep::Scheduled if is_return(state, event) => {
                    format!("found again{}: its run goes on", at("on"))
                }
                TaskStep::Scheduled => format!("scheduled{}", at("on")),
                TaskStep::Chosen(choice) => {
                    format!("scheduled{} by {}: {}", at("on"), choice.by(), choice.reason())
                }
                TaskStep::Started => format!("started{}", at("on")),
                TaskStep::Notified(cause) => format!("told to stop{}: {}", at("on"), cause.name()),
                TaskStep::Evicted(cause) => {
                    let cause = fault.map_or(cause.name(), CellFault::text);
                    format!("evicted{}: {cause}", at("from"))
                }
                TaskStep::Exited(cause) => format!("ended{}: {}", at("on"), describe_exit(cause)),
                TaskStep::Died(cause) => format!("{}{}", describe_death(cause), at("on")),
                TaskStep::Health(true) => format!("healthy again{}", at("on")),
                TaskStep::Health(false) => format!("fails its health check{}", at("on")),
                TaskStep::Unassigned => format!("lost the place chosen for it{}", at("on")),
            }
        }
        What::Machine { step, .. } => match step {
            MachineStep::Added => "added or changed",
            MachineStep::Up => "up",
            MachineStep::Down => "down: it fell silent",
            MachineStep::Drained => "drained",
            MachineStep::Repaired => "back in service",
            MachineStep::Removed => "removed",
        }
        .to_owned(),
        What::Restored { from_index, kept_count, pending_count } => format!(
            "restored from its state at index {from_index}: {kept_count} tasks go on undisturbed, \
             {pending_count} are pending again"
        ),
    }
}

/// Returns whether an event is about a placement that is older than the event, because a silent machine has brought the task
/// back. Only the present and the latest run of each task are known.
fn is_return(state: &State, event: &Event) -> bool {
    let What::Task { task, incarnation: Some(incarnation), .. } = &event.what else { return false };
    let Some(record) = state.task_id(*task).map(|id| state.record(id)) else { return false };
    let present = record.phase.place().filter(|place| place.incarnation == *incarnation);
    let ended = record.last_run().filter(|run| run.incarnation == *incarnation);
    let placed_at = present.map(|place| place.since).or(ended.map(|run| run.placed_at));
    placed_at.is_some_and(|placed_at| placed_at < event.at)
}

/// Returns a machine's name, even if it was removed.
fn machine_name(state: &State, id: MachineId) -> String {
    match state.cell().machines.get(id.index()) {
        Some(machine) => machine.name.clone(),
        None => format!("#{}", id.0),
    }
}

/// Describes why a process ended: `exit code 3`.
#[must_use]
pub fn describe_exit(cause: &ExitCause) -> String {
    match cause {
        ExitCause::Finished => "exit code 0".to_owned(),
        ExitCause::Failed { code } => format!("exit code {code}"),
        ExitCause::Signal { signal } => format!("signal {signal}"),
        ExitCause::OutOfMemory => "out of memory".to_owned(),
        ExitCause::Unhealthy => "failed its health check".to_owned(),
        ExitCause::Stopped => "stopped at its time limit".to_owned(),
        ExitCause::Disconnected => "its machine heard from no master for too long".to_owned(),
        ExitCause::StartFailed { reason } if is_at_most_once(reason) => {
            format!("was not started again: {reason}")
        }
        ExitCause::StartFailed { reason } => format!("could not be started: {reason}"),
        ExitCause::Lost => "unknown cause: no borglet was watching".to_owned(),
    }
}

/// Describes why a task is dead: `failed: exit code 3`.
#[must_use]
pub fn describe_death(cause: &DeathCause) -> String {
    match cause {
        DeathCause::Finished => "finished".to_owned(),
        DeathCause::Failed(exit) => format!("failed: {}", describe_exit(exit)),
        DeathCause::Killed => "killed".to_owned(),
    }
}

/// Describes why a task left its last machine: `evicted: machine lost`.
#[must_use]
pub fn describe_left(left: &Left) -> String {
    match left {
        Left::Evicted(cause) => format!("evicted: {}", cause.name()),
        Left::Exited(cause) => format!("ended: {}", describe_exit(cause)),
        Left::Restored => "the cell was restored from an earlier state".to_owned(),
        Left::NotStarted => "it lost its place before it could start there".to_owned(),
    }
}
