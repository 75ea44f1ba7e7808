//! Requests of users to a machine's borglet: usage, logs, and commands inside tasks.

use cell::borglet::{ExitCause, Incarnation};
use tonic::Response;
use tonic::metadata::MetadataValue;

use crate::error::{Inside, WireError, required};
use crate::field::{Amount, Chunk, Not, TaskList, message, same_fields};
use crate::limits::{
    ARGUMENT_BYTES_MAX, CHUNK_BYTES_MAX, COMMAND_COUNT_MAX, NAME_BYTES_MAX, bytes, name,
    plain_list, text,
};
use crate::parts::coded;
use crate::reply::convert;
use crate::wire;

/// Version of the service that borglets of this project's version have. Version 1 named none.
///
/// Version 2 keeps the order of a task's output, finds lines by number and age, and gives commands a
/// terminal.
pub const NODE_VERSION: u32 = 2;

/// Header with the version, in answers with logs or with the output of a command.
const VERSION_HEADER: &str = "node-version";

/// Adds the version of this project's borglets to an answer.
#[must_use]
pub fn with_version<T>(mut response: Response<T>) -> Response<T> {
    response.metadata_mut().insert(VERSION_HEADER, MetadataValue::from(NODE_VERSION));
    response
}

/// Returns the version of the borglet that gave an answer.
pub fn version_of<T>(response: &Response<T>) -> u32 {
    let version = response.metadata().get(VERSION_HEADER);
    version.and_then(|version| version.to_str().ok()?.parse().ok()).unwrap_or(1)
}

/// Request for the usage of a machine and its tasks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UsageQuery {
    /// User who asks.
    pub user: String,
}

/// Request for a user's own runs of the jobs that had a name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunsQuery {
    /// User who asks.
    pub user: String,
    /// Name of the jobs.
    pub job: String,
}

/// Runs whose logs a machine has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Runs {
    /// The runs, newest first.
    pub runs: Vec<Run>,
}

/// One placement of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Run {
    /// Number of the task's job.
    pub job: u64,
    /// Index of the task.
    pub index: u32,
    /// Number of the placement.
    pub incarnation: u64,
}

/// Usage of a machine and its tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MachineUsage {
    /// Name of the machine.
    pub machine: String,
    /// CPU that the machine has for tasks, in milli-cores.
    pub cpu_capacity_milli: u64,
    /// RAM that the machine has for tasks, in bytes.
    pub ram_capacity_bytes: u64,
    /// Usage of the running tasks, by name.
    pub tasks: Vec<TaskUsage>,
}

/// Usage of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskUsage {
    /// Name of the task, `JOB/INDEX`.
    pub name: String,
    /// Number of the task's placement.
    pub incarnation: u64,
    /// Process id of the task's program, as the machine has it; 0 while there is none.
    pub pid: u32,
    /// Time since the task started, in milliseconds.
    pub age_ms: u64,
    /// CPU used between the last two samples, in milli-cores.
    pub cpu_milli: u64,
    /// RAM used, in bytes.
    pub ram_bytes: u64,
    /// Limit of CPU, in milli-cores.
    pub cpu_limit_milli: u64,
    /// Limit of RAM, in bytes.
    pub ram_limit_bytes: u64,
    /// Number of processes and threads.
    pub process_count: u64,
    /// Time that the task was throttled because it had used up its CPU, since it started, in
    /// milliseconds.
    pub throttled_ms: u64,
    /// Number of page faults that needed a disk, since the task started.
    pub major_fault_count: u64,
    /// Number of processes of the task that the kernel killed for lack of memory.
    pub oom_kill_count: u64,
    /// Pressure of CPU (PSI, "some", over ten seconds) in thousandths, if the kernel tells.
    pub cpu_pressure_permille: Option<u32>,
    /// Pressure of memory, in the same way.
    pub memory_pressure_permille: Option<u32>,
    /// Pressure of disks, in the same way.
    pub io_pressure_permille: Option<u32>,
    /// Whether the task passes its health check.
    pub is_healthy: bool,
}

/// Request for the output of a task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogsQuery {
    /// User who asks.
    pub user: String,
    /// Name of the task, `JOB/INDEX`.
    pub task: String,
    /// Placement to read the output of; `None` for the newest that the machine knows.
    pub incarnation: Option<Incarnation>,
    /// Whether to go on with new output until the task ends.
    pub follow: bool,
    /// Number of bytes to send from the end of each stream; `None` for all.
    pub tail_bytes: Option<u64>,
    /// Number of lines to send from the end of both streams together; `None` for all.
    pub tail_lines: Option<u64>,
    /// Largest age of what is sent, in milliseconds; `None` for any.
    pub since_ms: Option<u64>,
    /// Placement that is too new: only older ones are looked for.
    pub before: Option<Incarnation>,
    /// Number of the task's job; `None` for any job of that name.
    pub job: Option<u64>,
}

/// Output stream of a program.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogStream {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

coded!(LogStream = wire::logs_piece::Stream { Stdout = Stdout, Stderr = Stderr });

/// Piece of a task's output.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogsPiece {
    /// Stream that the task wrote to.
    pub stream: LogStream,
    /// Bytes that the task wrote, at most [`CHUNK_BYTES_MAX`].
    pub data: Vec<u8>,
}

/// Size of a terminal, in characters.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Size {
    /// Number of lines.
    pub rows: u32,
    /// Number of characters in a line.
    pub columns: u32,
}

/// Terminal of a user, which a command inside a task gets a likeness of.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Terminal {
    /// Kind of terminal, as in the variable `TERM`; empty if it is not known.
    pub term: String,
    /// Size when the command starts.
    pub size: Size,
}

/// Message to a command inside a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecInput {
    /// Start of the command. This is the first message, and sent only once.
    Start {
        /// User who runs the command.
        user: String,
        /// Name of the task, `JOB/INDEX`.
        task: String,
        /// Program and its arguments; at least the program.
        command: Vec<String>,
        /// Terminal that the command gets; `None` for pipes.
        terminal: Option<Terminal>,
    },
    /// Bytes for the command's standard input.
    Stdin(Vec<u8>),
    /// End of the standard input.
    StdinEnds,
    /// New size of the terminal.
    Resize(Size),
}

/// Message from a command inside a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ExecOutput {
    /// Bytes from the command's standard output.
    Stdout(Vec<u8>),
    /// Bytes from the command's standard error.
    Stderr(Vec<u8>),
    /// End of the command. This is the last message.
    Exit(ExitCause),
}

message!(UsageQuery = wire::UsageRequest { user });
message!(RunsQuery = wire::RunsRequest { user, job });
message!(Runs = wire::RunsReply { runs: TaskList });
message!(Run = wire::Run { job, index, incarnation });

message!(
    MachineUsage = wire::UsageReply {
        machine,
        cpu_capacity_milli: Amount,
        ram_capacity_bytes: Amount,
        tasks: TaskList,
    }
);

message!(TaskUsage = wire::TaskUsage {
    name,
    incarnation,
    pid,
    age_ms,
    cpu_milli: Amount,
    ram_bytes: Amount,
    cpu_limit_milli: Amount,
    ram_limit_bytes: Amount,
    process_count,
    throttled_ms,
    major_fault_count,
    oom_kill_count,
    cpu_pressure_permille,
    memory_pressure_permille,
    io_pressure_permille;
    is_healthy: Not = unhealthy,
});

message!(
    LogsQuery = wire::LogsRequest {
        user,
        task,
        incarnation,
        follow,
        tail_bytes,
        tail_lines,
        since_ms,
        before,
        job,
    }
);

same_fields!(Size = wire::exec_input::Size { rows, columns });

message!(LogsPiece = wire::LogsPiece { stream, data: Chunk });

fn write_terminal(own: Terminal) -> Result<wire::exec_input::Terminal, WireError> {
    let term = text("start.terminal.term", own.term, NAME_BYTES_MAX)?;
    Ok(wire::exec_input::Terminal { term, size: Some(own.size.into()) })
}

fn read_terminal(message: wire::exec_input::Terminal) -> Result<Terminal, WireError> {
    let term = text("start.terminal.term", message.term, NAME_BYTES_MAX)?;
    Ok(Terminal { term, size: message.size.map(Size::from).unwrap_or_default() })
}

fn command(command: Vec<String>) -> Result<Vec<String>, WireError> {
    if command.is_empty() {
        return Err(WireError::missing("command"));
    }
    plain_list("command", command, COMMAND_COUNT_MAX, |field, argument| {
        text(field, argument, ARGUMENT_BYTES_MAX)
    })
}

impl TryFrom<ExecInput> for wire::ExecInput {
    type Error = WireError;

    fn try_from(own: ExecInput) -> Result<Self, WireError> {
        use wire::exec_input::{Input, Start};
        let input = match own {
            ExecInput::Start { user, task, command: words, terminal } => Input::Start(Start {
                user: text("start.user", user, NAME_BYTES_MAX)?,
                task: name("start.task", task)?,
                command: command(words).inside("start")?,
                terminal: terminal.map(write_terminal).transpose()?,
            }),
            ExecInput::Stdin(data) => Input::Stdin(bytes("stdin", data, CHUNK_BYTES_MAX)?),
            ExecInput::StdinEnds => Input::StdinEnds(true),
            ExecInput::Resize(size) => Input::Resize(size.into()),
        };
        Ok(Self { input: Some(input) })
    }
}

impl TryFrom<wire::ExecInput> for ExecInput {
    type Error = WireError;

    fn try_from(message: wire::ExecInput) -> Result<Self, WireError> {
        use wire::exec_input::Input;
        Ok(match required("input", message.input)? {
            Input::Start(start) => Self::Start {
                user: text("start.user", start.user, NAME_BYTES_MAX)?,
                task: name("start.task", start.task)?,
                command: command(start.command).inside("start")?,
                terminal: start.terminal.map(read_terminal).transpose()?,
            },
            Input::Stdin(data) => Self::Stdin(bytes("stdin", data, CHUNK_BYTES_MAX)?),
            Input::StdinEnds(true) => Self::StdinEnds,
            Input::Resize(size) => Self::Resize(size.into()),
            Input::StdinEnds(false) => {
                return Err(WireError::new("stdin_ends", "has to be true or missing"));
            }
        })
    }
}

impl TryFrom<ExecOutput> for wire::ExecOutput {
    type Error = WireError;

    fn try_from(own: ExecOutput) -> Result<Self, WireError> {
        use wire::exec_output::Output;
        let output = match own {
            ExecOutput::Stdout(data) => Output::Stdout(bytes("stdout", data, CHUNK_BYTES_MAX)?),
            ExecOutput::Stderr(data) => Output::Stderr(bytes("stderr", data, CHUNK_BYTES_MAX)?),
            ExecOutput::Exit(cause) => Output::Exit(cause.into()),
        };
        Ok(Self { output: Some(output) })
    }
}

impl TryFrom<wire::ExecOutput> for ExecOutput {
    type Error = WireError;

    fn try_from(message: wire::ExecOutput) -> Result<Self, WireError> {
        use wire::exec_output::Output;
        Ok(match required("output", message.output)? {
            Output::Stdout(data) => Self::Stdout(bytes("stdout", data, CHUNK_BYTES_MAX)?),
            Output::Stderr(data) => Self::Stderr(bytes("stderr", data, CHUNK_BYTES_MAX)?),
            Output::Exit(cause) => Self::Exit(convert("exit", cause)?),
        })
    }
}
