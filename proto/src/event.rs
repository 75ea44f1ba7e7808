//! Events of a cell, for clients that watch it.

use std::sync::Arc;

use cell::borglet::Incarnation;
use cell::live::view::describe;
use cell::live::{Choice, DeathCause, Event, EvictCause, State, TaskStep, Timestamp, What};
use cell::{MachineId, live};

use crate::error::{Inside, WireError, required};
use crate::field::{Field, part, same_fields};
use crate::limits::{EVENT_COUNT_MAX, cut, list, name, name_if, sized, words};
use crate::parts::{Coded, decode};
use crate::wire;

/// Event with details that only the cell's state has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    /// Event as the log has it.
    pub event: Event,
    /// Name of the event's machine, if the event has one.
    pub machine: Option<String>,
    /// Event in words, for people.
    pub text: String,
}

/// Request for events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watch {
    /// First index of the log to send events of; 0 for the oldest that the replica keeps.
    pub from_index: u64,
    /// Whether to go on with new events.
    pub follow: bool,
}

/// Events in the order of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Events {
    /// At most [`EVENT_COUNT_MAX`] events.
    pub events: Vec<Told>,
    /// Index from which to continue after a break: the events of all earlier indexes have been
    /// sent.
    pub next_index: u64,
}

impl Told {
    /// Adds the details from `state`, which has to be at the event's index or later.
    #[must_use]
    pub fn new(state: &State, event: Event) -> Self {
        let machine = match &event.what {
            What::Task { machine, .. } => *machine,
            What::Machine { machine, .. } => Some(*machine),
            What::Submitted { .. }
            | What::Updated { .. }
            | What::Scaled { .. }
            | What::Ended { .. }
            | What::Restored { .. } => None,
        };
        let known = |id: MachineId| state.cell().machines.get(id.index());
        let machine = machine.and_then(known).map(|machine| machine.name.clone());
        let text = describe(state, &event);
        Self { event, machine, text }
    }
}

same_fields!(Watch = wire::EventsRequest { from_index, follow });

impl TryFrom<Events> for wire::EventsReply {
    type Error = WireError;

    fn try_from(own: Events) -> Result<Self, WireError> {
        let events = list("events", own.events, EVENT_COUNT_MAX, TryFrom::try_from)?;
        sized("events", Self { events, next_index: own.next_index })
    }
}

impl TryFrom<wire::EventsReply> for Events {
    type Error = WireError;

    fn try_from(message: wire::EventsReply) -> Result<Self, WireError> {
        let events = list("events", message.events, EVENT_COUNT_MAX, TryFrom::try_from)?;
        Ok(Self { events, next_index: message.next_index })
    }
}

impl TryFrom<Told> for wire::Event {
    type Error = WireError;

    fn try_from(own: Told) -> Result<Self, WireError> {
        use wire::event as to;
        use wire::event::What as To;
        let job_name = |field: &str, job: Arc<str>| name(field, job.as_ref().to_owned());
        let what = match own.event.what {
            What::Submitted { job, uid } => {
                To::Submitted(to::Submitted { job: job_name("submitted.job", job)?, uid })
            }
            What::Updated { job, version } => To::Updated(to::Updated {
                job: job_name("updated.job", job)?,
                version,
                scaled: None,
            }),
            What::Scaled { job, version, how } => To::Updated(to::Updated {
                job: job_name("updated.job", job)?,
                version,
                scaled: Some(cut(how)),
            }),
            What::Ended { job, end } => {
                To::Ended(to::Ended { job: job_name("ended.job", job)?, end: end.code() })
            }
            What::Task { job, task, incarnation, machine, step } => To::Task(to::Task {
                job: job_name("task.job", job)?,
                task: Some(task.into()),
                incarnation: incarnation.map(|incarnation| incarnation.0),
                machine: machine.map(|machine| machine.0),
                choice: choice_of(&step).map(Coded::code),
                step: Some(step.into()),
            }),
            What::Machine { machine, step } => {
                To::Machine(to::Machine { machine: machine.0, step: step.code() })
            }
            What::Restored { from_index, kept_count, pending_count } => {
                To::Restored(to::Restored { from_index, kept_count, pending_count })
            }
        };
        Ok(Self {
            index: own.event.index,
            at_ms: own.event.at.0,
            what: Some(what),
            machine_name: name_if("machine_name", own.machine)?,
            text: cut(own.text),
        })
    }
}

impl TryFrom<wire::Event> for Told {
    type Error = WireError;

    fn try_from(message: wire::Event) -> Result<Self, WireError> {
        use wire::event::What as From;
        let job_name = |field: &str, job| name(field, job).map(Arc::from);
        let what = match required("what", message.what)? {
            From::Submitted(it) => {
                What::Submitted { job: job_name("submitted.job", it.job)?, uid: it.uid }
            }
            From::Updated(it) => {
                let (job, version) = (job_name("updated.job", it.job)?, it.version);
                match it.scaled {
                    Some(how) => What::Scaled { job, version, how: words("updated.scaled", how)? },
                    None => What::Updated { job, version },
                }
            }
            From::Ended(it) => What::Ended {
                job: job_name("ended.job", it.job)?,
                end: decode("ended.end", it.end)?,
            },
            From::Task(it) => What::Task {
                job: job_name("task.job", it.job)?,
                task: required("task.task", it.task)?.into(),
                incarnation: it.incarnation.map(Incarnation),
                machine: it.machine.map(MachineId),
                step: with_choice(
                    Field::read("task.step", it.step)?,
                    it.choice.and_then(Choice::of_code),
                ),
            },
            From::Machine(it) => What::Machine {
                machine: MachineId(it.machine),
                step: decode("machine.step", it.step)?,
            },
            From::Restored(it) => What::Restored {
                from_index: it.from_index,
                kept_count: it.kept_count,
                pending_count: it.pending_count,
            },
        };
        let event = Event { index: message.index, at: Timestamp(message.at_ms), what };
        let machine = name_if("machine_name", message.machine_name)?;
        Ok(Self { event, machine, text: words("text", message.text)? })
    }
}

/// Returns what a step says beyond the steps that earlier clients know.
fn choice_of(step: &TaskStep) -> Option<Choice> {
    if let TaskStep::Chosen(choice) = step {
        return Some(*choice);
    }
    matches!(step, TaskStep::Notified(EvictCause::Moved) | TaskStep::Evicted(EvictCause::Moved))
        .then_some(Choice::Moved)
}

fn with_choice(step: TaskStep, choice: Option<Choice>) -> TaskStep {
    match (step, choice) {
        (TaskStep::Scheduled, Some(choice)) => TaskStep::Chosen(choice),
        (TaskStep::Notified(_), Some(Choice::Moved)) => TaskStep::Notified(EvictCause::Moved),
        (TaskStep::Evicted(_), Some(Choice::Moved)) => TaskStep::Evicted(EvictCause::Moved),
        (step, _) => step,
    }
}

part!(TaskStep = wire::event::task::Step);

impl From<TaskStep> for wire::event::task::Step {
    fn from(own: TaskStep) -> Self {
        use wire::event::Plain;
        match own {
            TaskStep::Scheduled | TaskStep::Chosen(_) => Self::Scheduled(Plain {}),
            TaskStep::Started => Self::Started(Plain {}),
            TaskStep::Notified(cause) => Self::Notified(cause.code()),
            TaskStep::Evicted(cause) => Self::Evicted(cause.code()),
            TaskStep::Exited(cause) => Self::Exited(cause.into()),
            TaskStep::Died(cause) => Self::Died(cause.into()),
            TaskStep::Health(is_healthy) => Self::Health(is_healthy),
            TaskStep::Unassigned => Self::Unassigned(Plain {}),
        }
    }
}

impl TryFrom<wire::event::task::Step> for TaskStep {
    type Error = WireError;

    fn try_from(message: wire::event::task::Step) -> Result<Self, WireError> {
        use wire::event::task::Step;
        Ok(match message {
            Step::Scheduled(_) => Self::Scheduled,
            Step::Started(_) => Self::Started,
            Step::Notified(cause) => Self::Notified(decode("notified", cause)?),
            Step::Evicted(cause) => Self::Evicted(decode("evicted", cause)?),
            Step::Exited(cause) => Self::Exited(cause.try_into().inside("exited")?),
            Step::Died(cause) => Self::Died(cause.try_into().inside("died")?),
            Step::Health(is_healthy) => Self::Health(is_healthy),
            Step::Unassigned(_) => Self::Unassigned,
        })
    }
}

impl From<DeathCause> for wire::event::Death {
    fn from(own: DeathCause) -> Self {
        use wire::event::{Plain, death::Cause};
        let cause = match own {
            DeathCause::Finished => Cause::Finished(Plain {}),
            DeathCause::Failed(exit) => Cause::Failed(exit.into()),
            DeathCause::Killed => Cause::Killed(Plain {}),
        };
        Self { cause: Some(cause) }
    }
}

impl TryFrom<wire::event::Death> for DeathCause {
    type Error = WireError;

    fn try_from(message: wire::event::Death) -> Result<Self, WireError> {
        use wire::event::death::Cause;
        Ok(match required("cause", message.cause)? {
            Cause::Finished(_) => Self::Finished,
            Cause::Failed(exit) => live::DeathCause::Failed(exit.try_into().inside("failed")?),
            Cause::Killed(_) => Self::Killed,
        })
    }
}
