//! Messages between a link shard of a master and the borglets of one process.
//!
//! A malformed message concerns only one machine, so [`read_from_master`] and [`read_from_borglet`]
//! read the messages of a batch one by one.

use std::sync::Arc;

use cell::borglet::{
    Details, ExitCause, Fence, Incarnation, METRIC_MILLI_MAX, MachineCapacity, Poll, Refusal,
    RefusalReason, Report, ReportedState, Stop, TaskKey, TaskReport, Usage, Wanted, WantedTask,
};
use cell::ending::{EndCause, EndFacts, ExtendedReport};
use cell::{GPU_DEVICE_COUNT_MAX, Priority};

use crate::error::{Inside, WireError, required};
use crate::field::{Field, Ports, part};
use crate::limits::{
    AMOUNT_MAX, ARGUMENT_BYTES_MAX, COMMAND_COUNT_MAX, LINK_BATCH_BYTES_MAX, LINK_BATCH_COUNT_MAX,
    MACHINE_TASK_COUNT_MAX, NAME_BYTES_MAX, at_most, cut, list, name, plain_list, sized, text,
    words,
};
use crate::parts::{Coded, coded, decode, read_container, write_container};
use crate::wire;

/// Message to one of the machines on the other end of a link.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToMachine {
    /// Name of the machine.
    pub machine: String,
    /// Message for the machine.
    pub message: MasterMessage,
}

/// Message of a master to a machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MasterMessage {
    /// Tasks that the machine should run.
    Wanted(Wanted),
    /// Request for a report.
    Poll(Poll),
}

/// Message from one of the machines of a process. The message itself names the machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FromMachine {
    /// Full state of the machine.
    Report(ExtendedReport),
    /// Refusal: the machine did not act on a message.
    Refusal(Refusal),
}

/// Reads each message of a batch by itself.
///
/// # Errors
/// If there are too many messages.
pub fn read_from_master(
    batch: wire::FromMaster,
) -> Result<Vec<Result<ToMachine, WireError>>, WireError> {
    list("messages", batch.messages, LINK_BATCH_COUNT_MAX, |message| {
        Ok(ToMachine::try_from(message))
    })
}

/// Reads each message of a batch by itself.
///
/// # Errors
/// If there are too many messages.
pub fn read_from_borglet(
    batch: wire::FromBorglet,
) -> Result<Vec<Result<FromMachine, WireError>>, WireError> {
    list("messages", batch.messages, LINK_BATCH_COUNT_MAX, |message| {
        Ok(FromMachine::try_from(message))
    })
}

/// Splits messages into batches that can be sent, and keeps their order.
#[must_use]
pub fn batches<M: prost::Message>(messages: Vec<M>) -> Vec<Vec<M>> {
    let mut batches: Vec<Vec<M>> = Vec::new();
    let mut byte_count = 0;
    for message in messages {
        // Tag and length of a message take up to 11 bytes.
        let more = message.encoded_len() + 11;
        match batches.last_mut() {
            Some(batch)
                if batch.len() < LINK_BATCH_COUNT_MAX
                    && byte_count + more <= LINK_BATCH_BYTES_MAX =>
            {
                byte_count += more;
                batch.push(message);
            }
            _ => {
                byte_count = more;
                batches.push(vec![message]);
            }
        }
    }
    batches
}

coded!(RefusalReason = wire::refusal::Reason {
    Older = Older,
    Busy = Busy,
    NotPersisted = NotPersisted,
    TooManyTasks = TooManyTasks,
    Malformed = Malformed,
});

impl TryFrom<ToMachine> for wire::ToMachine {
    type Error = WireError;

    fn try_from(own: ToMachine) -> Result<Self, WireError> {
        use wire::to_machine::Message;
        let message = match own.message {
            MasterMessage::Wanted(wanted) => {
                Message::Wanted(wire::Wanted::try_from(wanted).inside("wanted")?)
            }
            MasterMessage::Poll(poll) => Message::Poll(poll.into()),
        };
        let machine = name("machine", own.machine)?;
        sized("wanted", Self { machine, message: Some(message) })
    }
}

impl TryFrom<wire::ToMachine> for ToMachine {
    type Error = WireError;

    fn try_from(message: wire::ToMachine) -> Result<Self, WireError> {
        use wire::to_machine::Message;
        let machine = name("machine", message.machine)?;
        let message = match required("message", message.message)? {
            Message::Wanted(wanted) => {
                MasterMessage::Wanted(Wanted::try_from(wanted).inside("wanted")?)
            }
            Message::Poll(poll) => MasterMessage::Poll(poll.into()),
        };
        Ok(Self { machine, message })
    }
}

impl TryFrom<FromMachine> for wire::FromMachine {
    type Error = WireError;

    fn try_from(own: FromMachine) -> Result<Self, WireError> {
        use wire::from_machine::Message;
        let message = match own {
            FromMachine::Report(report) => {
                Message::Report(wire::Report::try_from(report).inside("report")?)
            }
            FromMachine::Refusal(refusal) => {
                Message::Refusal(wire::Refusal::try_from(refusal).inside("refusal")?)
            }
        };
        sized("report", Self { message: Some(message) })
    }
}

impl TryFrom<wire::FromMachine> for FromMachine {
    type Error = WireError;

    fn try_from(message: wire::FromMachine) -> Result<Self, WireError> {
        use wire::from_machine::Message;
        Ok(match required("message", message.message)? {
            Message::Report(report) => {
                Self::Report(ExtendedReport::try_from(report).inside("report")?)
            }
            Message::Refusal(refusal) => {
                Self::Refusal(Refusal::try_from(refusal).inside("refusal")?)
            }
        })
    }
}

impl From<Poll> for wire::Poll {
    fn from(own: Poll) -> Self {
        Self { term: own.fence.term, generation: own.fence.generation }
    }
}

impl From<wire::Poll> for Poll {
    fn from(message: wire::Poll) -> Self {
        Self { fence: Fence { term: message.term, generation: message.generation } }
    }
}

impl TryFrom<Wanted> for wire::Wanted {
    type Error = WireError;

    fn try_from(own: Wanted) -> Result<Self, WireError> {
        Ok(Self {
            term: own.fence.term,
            generation: own.fence.generation,
            base: own.base,
            tasks: list("tasks", own.tasks, MACHINE_TASK_COUNT_MAX, TryFrom::try_from)?,
            gone: list("gone", own.gone, MACHINE_TASK_COUNT_MAX, |gone| Ok(gone.0))?,
        })
    }
}

impl TryFrom<wire::Wanted> for Wanted {
    type Error = WireError;

    fn try_from(message: wire::Wanted) -> Result<Self, WireError> {
        Ok(Self {
            fence: Fence { term: message.term, generation: message.generation },
            base: message.base,
            tasks: list("tasks", message.tasks, MACHINE_TASK_COUNT_MAX, TryFrom::try_from)?,
            gone: list("gone", message.gone, MACHINE_TASK_COUNT_MAX, |gone| Ok(Incarnation(gone)))?,
        })
    }
}

fn command(command: Vec<String>) -> Result<Vec<String>, WireError> {
    plain_list("command", command, COMMAND_COUNT_MAX, |field, argument| {
        text(field, argument, ARGUMENT_BYTES_MAX)
    })
}

impl TryFrom<WantedTask> for wire::WantedTask {
    type Error = WireError;

    fn try_from(own: WantedTask) -> Result<Self, WireError> {
        Ok(Self {
            job: own.key.job,
            index: own.key.index,
            incarnation: own.incarnation.0,
            name: name("name", own.name)?,
            priority: at_most("priority", own.priority.into(), Priority::MAX.get().into())?,
            limit: own.limit.write("limit")?,
            gpu_devices: own.gpu_devices.into(),
            command: command(own.command)?,
            grace_ms: own.grace_ms,
            latency_sensitive: own.latency_sensitive,
            stop_after_disconnect_ms: own.stop_after_disconnect_ms,
            stop_drain_ms: own.stop.map_or(0, |stop| stop.drain_ms),
            stop_deadline_in_ms: own.stop.map(|stop| stop.deadline_in_ms),
            container: own.container.map(|it| write_container("container", &it)).transpose()?,
            user: text("user", own.user, NAME_BYTES_MAX)?,
        })
    }
}

impl TryFrom<wire::WantedTask> for WantedTask {
    type Error = WireError;

    fn try_from(message: wire::WantedTask) -> Result<Self, WireError> {
        let devices = message.gpu_devices;
        Ok(Self {
            key: TaskKey { job: message.job, index: message.index },
            incarnation: Incarnation(message.incarnation),
            name: name("name", message.name)?,
            priority: at_most("priority", message.priority.into(), Priority::MAX.get().into())?,
            limit: Field::read("limit", message.limit)?,
            gpu_devices: at_most("gpu_devices", devices.into(), u16::MAX.into())?,
            user: text("user", message.user, NAME_BYTES_MAX)?,
            command: command(message.command)?,
            grace_ms: message.grace_ms,
            latency_sensitive: message.latency_sensitive,
            stop_after_disconnect_ms: message.stop_after_disconnect_ms,
            container: message.container.map(|it| read_container("container", it)).transpose()?,
            stop: message
                .stop_deadline_in_ms
                .map(|deadline_in_ms| Stop { deadline_in_ms, drain_ms: message.stop_drain_ms }),
        })
    }
}

impl TryFrom<ExtendedReport> for wire::Report {
    type Error = WireError;

    fn try_from(own: ExtendedReport) -> Result<Self, WireError> {
        let ExtendedReport { report, ends, is_disk_full } = own;
        let end = |(incarnation, facts): (Incarnation, EndFacts)| {
            Ok(wire::TaskEnd {
                incarnation: incarnation.0,
                fault: facts.fault.map(|fault| EndCause::Fault(fault).name()),
                ran_ms: facts.ran_ms,
                peak_ram_bytes: facts.peak_ram_bytes,
                never_ran: facts.never_ran,
            })
        };
        Ok(Self {
            machine: name("machine", report.machine)?,
            term: report.term,
            generation: report.generation,
            needs_whole: report.needs_whole,
            capacity: report.capacity.write("capacity")?,
            tasks: list("tasks", report.tasks, MACHINE_TASK_COUNT_MAX, TryFrom::try_from)?,
            ends: list("ends", ends.into_iter().collect(), MACHINE_TASK_COUNT_MAX, end)?,
            disk_full: is_disk_full,
        })
    }
}

impl TryFrom<wire::Report> for ExtendedReport {
    type Error = WireError;

    fn try_from(message: wire::Report) -> Result<Self, WireError> {
        let report = Report {
            machine: name("machine", message.machine)?,
            term: message.term,
            generation: message.generation,
            needs_whole: message.needs_whole,
            capacity: Field::read("capacity", message.capacity)?,
            tasks: list("tasks", message.tasks, MACHINE_TASK_COUNT_MAX, TryFrom::try_from)?,
        };
        let ends = list("ends", message.ends, MACHINE_TASK_COUNT_MAX, |end: wire::TaskEnd| {
            let facts = EndFacts {
                fault: end.fault.and_then(|fault| serde_json::from_value(fault.into()).ok()),
                ran_ms: end.ran_ms,
                peak_ram_bytes: end.peak_ram_bytes,
                never_ran: end.never_ran,
            };
            Ok((Incarnation(end.incarnation), facts))
        })?;
        Ok(Self { report, ends: ends.into_iter().collect(), is_disk_full: message.disk_full })
    }
}

part!(MachineCapacity = wire::MachineCapacity);

impl TryFrom<MachineCapacity> for wire::MachineCapacity {
    type Error = WireError;

    fn try_from(own: MachineCapacity) -> Result<Self, WireError> {
        let message = Self {
            cpu_milli: own.cpu_milli,
            ram_bytes: own.ram_bytes,
            disk_bytes: own.disk_bytes,
            gpu_count: own.gpu_count.into(),
        };
        MachineCapacity::try_from(message)?;
        Ok(message)
    }
}

impl TryFrom<wire::MachineCapacity> for MachineCapacity {
    type Error = WireError;

    fn try_from(message: wire::MachineCapacity) -> Result<Self, WireError> {
        let gpu_count = message.gpu_count.into();
        Ok(Self {
            cpu_milli: at_most("cpu_milli", message.cpu_milli, AMOUNT_MAX)?,
            ram_bytes: at_most("ram_bytes", message.ram_bytes, AMOUNT_MAX)?,
            disk_bytes: at_most("disk_bytes", message.disk_bytes, AMOUNT_MAX)?,
            gpu_count: at_most("gpu_count", gpu_count, GPU_DEVICE_COUNT_MAX as u64)?,
        })
    }
}

impl TryFrom<TaskReport> for wire::TaskReport {
    type Error = WireError;

    fn try_from(own: TaskReport) -> Result<Self, WireError> {
        use wire::task_report::State;
        let (state, exit) = match own.state {
            ReportedState::Starting => (State::Starting, None),
            ReportedState::Running => (State::Running, None),
            ReportedState::Stopping => (State::Stopping, None),
            ReportedState::Exited(cause) => (State::Exited, Some(cause.into())),
        };
        Ok(Self {
            job: own.key.job,
            index: own.key.index,
            incarnation: own.incarnation.0,
            state: state.into(),
            cpu_milli: at_most("cpu_milli", own.usage.cpu_milli, AMOUNT_MAX)?,
            ram_bytes: at_most("ram_bytes", own.usage.ram_bytes, AMOUNT_MAX)?,
            metric_milli: own.metric_milli,
            unhealthy: !own.healthy,
            age_ms: own.age_ms,
            exit,
            details: own.details.map(|it| wire::TaskDetails::try_from(&*it)).transpose()?,
        })
    }
}

impl TryFrom<wire::TaskReport> for TaskReport {
    type Error = WireError;

    fn try_from(message: wire::TaskReport) -> Result<Self, WireError> {
        use wire::task_report::State;
        let unknown = |_| WireError::new("state", format!("{} is not known", message.state));
        let exit: Option<ExitCause> = Field::read("exit", message.exit)?;
        let state = match (State::try_from(message.state).map_err(unknown)?, exit) {
            (State::Unspecified, _) => return Err(WireError::missing("state")),
            (State::Exited, None) => return Err(WireError::missing("exit")),
            (State::Exited, Some(cause)) => ReportedState::Exited(cause),
            (_, Some(_)) => return Err(WireError::new("exit", "the task has not exited")),
            (State::Starting, None) => ReportedState::Starting,
            (State::Running, None) => ReportedState::Running,
            (State::Stopping, None) => ReportedState::Stopping,
        };
        Ok(Self {
            key: TaskKey { job: message.job, index: message.index },
            incarnation: Incarnation(message.incarnation),
            state,
            metric_milli: message
                .metric_milli
                .map(|it| at_most("metric_milli", it, METRIC_MILLI_MAX))
                .transpose()?,
            usage: Usage {
                cpu_milli: at_most("cpu_milli", message.cpu_milli, AMOUNT_MAX)?,
                ram_bytes: at_most("ram_bytes", message.ram_bytes, AMOUNT_MAX)?,
            },
            healthy: !message.unhealthy,
            age_ms: message.age_ms,
            details: match message.details {
                Some(details) => Some(Arc::new(details.try_into().inside("details")?)),
                None => None,
            },
        })
    }
}

impl TryFrom<&Details> for wire::TaskDetails {
    type Error = WireError;

    fn try_from(own: &Details) -> Result<Self, WireError> {
        Ok(Self {
            ports: Ports { it: own.ports.clone() }.write("ports")?,
            failed_check: own.failed_check.clone().map(cut),
        })
    }
}

impl TryFrom<wire::TaskDetails> for Details {
    type Error = WireError;

    fn try_from(message: wire::TaskDetails) -> Result<Self, WireError> {
        let Ports { it: ports } = Field::read("ports", message.ports)?;
        let failed_check = message.failed_check.map(|it| words("failed_check", it)).transpose()?;
        Ok(Self { ports, failed_check })
    }
}

impl TryFrom<Refusal> for wire::Refusal {
    type Error = WireError;

    fn try_from(own: Refusal) -> Result<Self, WireError> {
        Ok(Self {
            machine: name("machine", own.machine)?,
            highest_term: own.highest.term,
            highest_generation: own.highest.generation,
            reason: own.reason.code(),
        })
    }
}

impl TryFrom<wire::Refusal> for Refusal {
    type Error = WireError;

    fn try_from(message: wire::Refusal) -> Result<Self, WireError> {
        Ok(Self {
            machine: name("machine", message.machine)?,
            highest: Fence { term: message.highest_term, generation: message.highest_generation },
            reason: decode("reason", message.reason)?,
        })
    }
}
