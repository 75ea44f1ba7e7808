//! The messages between a master and a borglet.
//!
//! The master sends what should run on a machine ([`Wanted`]) and asks for the machine's state
//! ([`Poll`]); the borglet answers with its full state ([`Report`]) or refuses ([`Refusal`]). The
//! types are plain data: the crate `borglet-agent` decides how a borglet acts on a message, and the
//! daemons carry the messages. Times are durations in milliseconds, never instants, because no two
//! machines' clocks agree.
//!
//! Rules of the conversation:
//! - Every message of a master carries a [`Fence`]. A borglet persists the highest that it has
//!   accepted and refuses older ones.
//! - A master sends only committed state. A new leader sends nothing before it has applied
//!   everything that earlier leaders committed. So a generation stands for one wanted state of a
//!   machine, whichever leader sends it.
//! - To end a task gracefully, the master keeps it in the wanted state, with [`WantedTask::stop`]
//!   set, until its exit is reported. If a running task disappears from the wanted state, the
//!   master has given it up and it may run elsewhere by now: the borglet kills it within
//!   [`GIVEN_UP_MS_MAX`].
//! - An exited task stays in reports until the master no longer wants it, so that a lost report
//!   loses no exit.
//!
//! Source: Borg (EuroSys '15) §3.3; fencing by tokens as in Kleppmann, "How to do distributed
//! locking".

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::container::ContainerSpec;
use crate::resources::{Bytes, Capacity, MilliCpu, Resources};

/// Longest time that a running task survives after its borglet hears that it is no longer wanted,
/// in milliseconds, whatever its grace period. Our choice: it bounds how long two copies of a task
/// may run after a network has healed, and is half of the silence after which a machine is usually
/// given up.
pub const GIVEN_UP_MS_MAX: u64 = 5_000;

/// Identifies a task: the unique number of its job, and its index in the job.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TaskKey {
    /// Number of the job, never reused in a cell.
    pub job: u64,
    /// Index of the task in the job.
    pub index: u32,
}

/// Number of one placement of a task, never reused in a cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Incarnation(pub u64);

/// Distinguishes messages of the current master from those of deposed ones. Ordered by term, then
/// generation.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Fence {
    /// Term of the leader that sends the message.
    pub term: u64,
    /// Generation of the machine's wanted state; rises with each change of that state.
    pub generation: u64,
}

/// A task that a machine should run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WantedTask {
    /// The task.
    pub key: TaskKey,
    /// Placement of the task.
    pub incarnation: Incarnation,
    /// Name for people, `JOB/INDEX`.
    pub name: String,
    /// Priority, 0..=450.
    pub priority: u16,
    /// Maximum resources that the task may use.
    pub limit: Resources,
    /// GPU devices of the task, one bit each.
    pub gpu_devices: u16,
    /// Owner of the job.
    pub user: String,
    /// Program and arguments.
    pub command: Vec<String>,
    /// Time from SIGTERM to SIGKILL, in milliseconds.
    pub grace_ms: u64,
    /// Whether people wait for the task's answers, so that it gets CPU before batch work does.
    pub latency_sensitive: bool,
    /// Time without a message from any master after which the borglet stops the task by itself, in
    /// milliseconds; `None`: never.
    pub stop_after_disconnect_ms: Option<u64>,
    /// Environment of the program; `None`: the job asked for nothing special.
    pub container: Option<Arc<ContainerSpec>>,
    /// Request to end the task, if it should end.
    pub stop: Option<Stop>,
}

/// Attribute by which a borglet tells which tasks it understands, as a number. The first released borglets
/// have none; 2 stands for those that know [`ContainerSpec::kept`], and 3 for [`ContainerSpec::files`]. An
/// older one would refuse every message that contains such a task. 4 stands for those that heed [`PATH_VARIABLES`],
/// and 5 for those that provide the launcher of batch scripts.
pub const FORMAT_ATTRIBUTE: &str = "borglet";

/// Attribute by which a borglet tells the IP address of its tasks, if that is not the one of the borglet.
pub const TASK_ADDRESS_ATTRIBUTE: &str = "task-address";

/// Largest number that a task can serve, in thousandths. The sum over a million tasks fits into 64 bits.
pub const METRIC_MILLI_MAX: u64 = 1 << 43;

/// The value of [`FORMAT_ATTRIBUTE`] of this version's borglet.
pub const FORMAT: i64 = 5;

/// Variables in which a master tells a task's working directory, output file and error file. A [`WantedTask`] has no
/// fields for them.
pub const PATH_VARIABLES: [&str; 3] =
    ["BORG_WORKING_DIRECTORY", "BORG_OUTPUT_FILE", "BORG_ERROR_FILE"];

/// Beginning of [`Details::failed_check`] of a task that was killed, as [`ExitCause::Unhealthy`], for its use of disk.
pub const OUT_OF_DISK: &str = "out of disk";

/// A request to end: SIGTERM after the drain, SIGKILL at the deadline.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stop {
    /// Time from the borglet's first receipt of the request to SIGKILL, in milliseconds. Repeating
    /// the request can shorten the time, but never extends it.
    pub deadline_in_ms: u64,
    /// Time from the first receipt to SIGTERM, in milliseconds, in which clients learn that the task goes.
    #[serde(default)]
    pub drain_ms: u64,
}

/// Master to borglet: what the machine should run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Wanted {
    /// Fence of the sender, with the generation of the state that this message leads to.
    pub fence: Fence,
    /// Generation that the message is a difference to; `None`: the message is the whole wanted
    /// state. A borglet that holds another generation answers with a report that sets
    /// [`Report::needs_whole`].
    pub base: Option<u64>,
    /// New or changed tasks; in a whole state, all tasks. No incarnation occurs twice.
    pub tasks: Vec<WantedTask>,
    /// Placements of the base that are no longer wanted; empty in a whole state.
    pub gone: Vec<Incarnation>,
}

/// Master to borglet: a request for a report.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Poll {
    /// Fence of the sender. Only the term counts: a report is true whatever generation the sender
    /// assumes.
    pub fence: Fence,
}

/// Borglet to master: its full state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// Name of the machine.
    pub machine: String,
    /// Highest term that the borglet has heard.
    pub term: u64,
    /// Generation of the wanted state that the borglet holds; 0 if it holds none.
    pub generation: u64,
    /// Whether the borglet cannot apply a difference, so that it must be sent the whole wanted
    /// state.
    pub needs_whole: bool,
    /// Resources of the machine.
    pub capacity: MachineCapacity,
    /// Every task that the borglet knows, by incarnation.
    pub tasks: Vec<TaskReport>,
}

/// Resources of a machine, as its borglet found them.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineCapacity {
    /// CPU in milli-cores.
    pub cpu_milli: u64,
    /// RAM in bytes.
    pub ram_bytes: u64,
    /// Local disk in bytes.
    pub disk_bytes: u64,
    /// Number of GPU devices.
    pub gpu_count: u16,
}

impl From<MachineCapacity> for Capacity {
    fn from(found: MachineCapacity) -> Self {
        Self {
            cpu: MilliCpu(found.cpu_milli),
            ram: Bytes(found.ram_bytes),
            disk: Some(Bytes(found.disk_bytes)),
            gpu_count: u32::from(found.gpu_count),
        }
    }
}

/// State of a task in a [`Report`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskReport {
    /// The task.
    pub key: TaskKey,
    /// Placement of the task.
    pub incarnation: Incarnation,
    /// State of the task on the machine.
    pub state: ReportedState,
    /// Usage when last sampled; zero before the first sample.
    pub usage: Usage,
    /// Last result of the health check; true before the first, and for tasks without a health
    /// check.
    pub healthy: bool,
    /// Time that the task has run, or ran before it ended, in milliseconds; 0 before it runs.
    pub age_ms: u64,
    /// Facts that only the borglet knows; `None`: there are none.
    pub details: Option<Arc<Details>>,
    /// Number that the task served last ([`ContainerSpec::metric`]), in thousandths; `None`: it served none.
    pub metric_milli: Option<u64>,
}

/// Facts about a running task that only its borglet knows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Details {
    /// Ports that the task was given, by their names in the job.
    pub ports: BTreeMap<String, u16>,
    /// Check that failed last, and how; `None`: the last check passed, or there was none.
    pub failed_check: Option<String>,
}

/// State of a task on its machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReportedState {
    /// Not yet running: being set up, or waiting for an older incarnation of the same task to end.
    Starting,
    /// Running.
    Running,
    /// Told to end, but still running.
    Stopping,
    /// Ended.
    Exited(ExitCause),
}

/// Reason why a task ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExitCause {
    /// Ended by itself, with exit code 0.
    Finished,
    /// Ended by itself, with another exit code.
    Failed {
        /// The exit code.
        code: i32,
    },
    /// Ended by a signal that the borglet did not send.
    Signal {
        /// The signal's number.
        signal: i32,
    },
    /// Killed because the task or the machine ran out of memory.
    OutOfMemory,
    /// Killed because the health check failed.
    Unhealthy,
    /// Ended at the master's request, by [`WantedTask::stop`]. As the cause of a failure: at the job's time limit.
    Stopped,
    /// Stopped because no master was heard for [`WantedTask::stop_after_disconnect_ms`].
    Disconnected,
    /// Never ran, because it could not be started.
    StartFailed {
        /// Reason, in a few words.
        reason: String,
    },
    /// Ended while no borglet watched, so that the cause is unknown.
    Lost,
}

/// Resources that a task uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Usage {
    /// CPU in milli-cores.
    pub cpu_milli: u64,
    /// RAM in bytes.
    pub ram_bytes: u64,
}

/// Borglet to master: the borglet did not act on a message.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Refusal {
    /// Name of the machine.
    pub machine: String,
    /// Highest fence that the borglet has accepted.
    pub highest: Fence,
    /// Reason for the refusal.
    pub reason: RefusalReason,
}

/// Reason why a borglet did not act on a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RefusalReason {
    /// The message's fence is older than the highest one accepted. If its term is lower than that
    /// one's, the sender has been deposed.
    Older,
    /// Too many messages wait for the borglet's disk; the master should send the message again
    /// later.
    Busy,
    /// The fence could not be persisted; the master should send the message again later.
    NotPersisted,
    /// The message would give the machine more tasks than a borglet keeps.
    TooManyTasks,
    /// The message contradicts itself or earlier ones: an incarnation occurs twice, or with another
    /// task.
    Malformed,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::resources::{GPU_DEVICE, GpuRequest};

    #[test]
    fn messages_read_back_from_bytes() {
        let key = TaskKey { job: 1 << 40, index: 3 };
        let limit = Resources {
            cpu: MilliCpu(1500),
            ram: Bytes(1 << 30),
            gpu: GpuRequest { count: 2, milli_each: GPU_DEVICE },
            ..Resources::default()
        };
        let task = WantedTask {
            key,
            incarnation: Incarnation(9),
            name: "search/3".to_owned(),
            priority: 200,
            limit,
            gpu_devices: 0b11,
            user: "ann".to_owned(),
            command: vec!["serve".to_owned(), "--fast".to_owned()],
            grace_ms: 30_000,
            latency_sensitive: true,
            stop_after_disconnect_ms: Some(60_000),
            container: None,
            stop: Some(Stop { deadline_in_ms: 500, drain_ms: 100 }),
        };
        let fence = Fence { term: 2, generation: 77 };
        let wanted =
            Wanted { fence, base: Some(70), tasks: vec![task], gone: vec![Incarnation(8)] };
        let bytes = postcard::to_vec(&wanted).unwrap();
        assert_eq!(postcard::from_bytes::<Wanted>(&bytes), Ok(wanted));

        let exit = ExitCause::StartFailed { reason: "no such program".to_owned() };
        let report = |state| TaskReport {
            key,
            incarnation: Incarnation(9),
            state,
            usage: Usage { cpu_milli: 1200, ram_bytes: 1 << 29 },
            healthy: false,
            age_ms: 12,
            metric_milli: Some(1_500),
            details: Some(Arc::new(Details {
                ports: [("web".to_owned(), 20_001)].into(),
                failed_check: Some("live check: status 503".to_owned()),
            })),
        };
        let report = Report {
            machine: "m1".to_owned(),
            term: 2,
            generation: 70,
            needs_whole: true,
            capacity: MachineCapacity { cpu_milli: 32_000, ..MachineCapacity::default() },
            tasks: vec![report(ReportedState::Running), report(ReportedState::Exited(exit))],
        };
        let bytes = postcard::to_vec(&report).unwrap();
        assert_eq!(postcard::from_bytes::<Report>(&bytes), Ok(report));
    }

    #[test]
    fn a_later_term_goes_before_a_higher_generation() {
        assert!(Fence { term: 3, generation: 0 } > Fence { term: 2, generation: 9 });
        assert!(Fence { term: 3, generation: 1 } > Fence { term: 3, generation: 0 });
    }
}
