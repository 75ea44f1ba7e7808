//! Entries of the replicated log: operations that change a cell, and the requests that they come
//! from.
//!
//! An operation holds everything that cannot be computed from the state. The leader chooses the
//! time of an entry; the state's own time never goes back.

use std::collections::BTreeSet;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::blob::Blob;
use super::choice::{Choice, Destination};
use super::extended::{ENVELOPE_OFFSET, needs_of_envelope};
use super::members::MemberChange;
use super::quota::{Capability, Quota};
use super::settings::Settings;
use crate::borglet::{Details, ExitCause, Incarnation, TaskKey};
use crate::id::MachineId;
use crate::queue::QueueSettings;
use crate::resources::Resources;
use crate::spec::{JobSpec, MachineSpec};

/// A time, in milliseconds since 1970.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Timestamp(pub u64);

impl Timestamp {
    /// Returns the time that is later by `ms` milliseconds.
    #[must_use]
    pub const fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Returns the milliseconds since `earlier`, or 0 if that is the later time.
    #[must_use]
    pub const fn since_ms(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// Entry of the log: operations that were proposed together.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Time at which the leader proposed the entry.
    pub at: Timestamp,
    /// Operations, in the order in which they are applied.
    pub commands: Vec<Command>,
}

/// An operation, with the request that it comes from.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Command {
    /// Request of a client; `None`: the master acts on its own account.
    pub request: Option<Request>,
    /// Operation.
    pub op: Op,
}

/// Identifies a client's request, so that it is carried out exactly once (Ongaro, "Consensus",
/// §6.3).
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Request {
    /// User who asks. A machine that asks for itself is `machine/NAME`.
    pub user: String,
    /// Number of the session; 0 in the request that opens it.
    pub session: u64,
    /// The number of the request in its session, ascending from 1.
    pub sequence: u64,
    /// Number below which the client has the answers to all requests.
    pub answered_below: u64,
}

/// Operation on a cell. Newer ones are [`ExtendedOp`](super::ExtendedOp)s.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Op {
    /// Opens a session and answers with its number.
    OpenSession,
    /// Submits a job or an alloc set.
    Submit {
        /// The job.
        #[serde(with = "super::text")]
        spec: Box<JobSpec>,
        /// Whether it is an alloc set.
        is_alloc_set: bool,
    },
    /// Replaces the spec of a job.
    Update {
        /// New spec, under the job's name.
        #[serde(with = "super::text")]
        spec: Box<JobSpec>,
    },
    /// Puts back the spec from before the last update.
    Undo {
        /// The job's name.
        job: String,
    },
    /// Ends a job, or some of its tasks.
    Kill {
        /// The job's name.
        job: String,
        /// Indexes of the tasks; `None`: the whole job.
        indexes: Option<BTreeSet<u32>>,
    },
    /// Grants quota, replacing the user's earlier grant in the same band.
    SetQuota(Quota),
    /// Gives a user exactly these capabilities.
    SetCapabilities {
        /// The user.
        user: String,
        /// The capabilities.
        capabilities: BTreeSet<Capability>,
    },
    /// Adds machines, or changes those with the same name.
    AddMachines {
        /// Machines, each with the address of its borglet, `HOST:PORT`.
        #[serde(with = "super::text")]
        machines: Vec<(MachineSpec, String)>,
    },
    /// Takes a machine out of service: nothing new is placed there, and its tasks are moved away
    /// within the limits on disruption.
    Drain {
        /// The machine's name.
        machine: String,
    },
    /// Puts a drained machine back into service.
    Repair {
        /// The machine's name.
        machine: String,
    },
    /// Removes a machine on which nothing runs.
    RemoveMachine {
        /// The machine's name.
        machine: String,
    },
    /// Changes the settings.
    Configure(Settings),
    /// Places tasks.
    Assign {
        /// Assignments, in the order in which they are checked and carried out.
        assignments: Vec<Assignment>,
    },
    /// Records what borglets reported.
    Observe {
        /// Reports, in the order in which they are applied.
        observations: Vec<Observation>,
    },
    /// Records which machines fell silent or are heard again.
    Health {
        /// Machines, each with whether it is up.
        machines: Vec<(MachineId, bool)>,
    },
    /// Takes tasks off their machines.
    Evict {
        /// Tasks, each with the placement that is to end; a newer placement stays.
        tasks: Vec<(TaskKey, Incarnation)>,
        /// Reason.
        cause: EvictCause,
    },
    /// Changes the reservations of tasks: what they are expected to use.
    Reserve {
        /// New reservations, none above its task's limit, each with the placement that it is for.
        reservations: Vec<(TaskKey, Incarnation, Resources)>,
    },
    /// Ends sessions that were idle for too long, and drops jobs that ended long ago. Also stops tasks at their time
    /// limit, and starts and ends the extra tasks of surge updates.
    Expire,
    /// Brings in a part of a saved state that is to replace this one, or carries a newer operation ([`Op::extended`]).
    RestorePart {
        /// Number of the restore. There is only one at a time: another one replaces it.
        restore: u64,
        /// Offset of the part in the saved state. Parts come in order; a part at offset 0 starts
        /// again.
        offset: u64,
        /// Bytes of the part, at most [`RESTORE_PART_BYTES_MAX`](super::RESTORE_PART_BYTES_MAX).
        data: Blob,
    },
    /// Replaces this state by the saved state whose parts came in. The parts are dropped even if
    /// this fails.
    RestoreFinish {
        /// Number of the restore.
        restore: u64,
        /// Length of all parts together, in bytes.
        length: u64,
        /// Checksum of all parts together, by [`restore_checksum`](super::restore_checksum).
        checksum: u64,
    },
    /// Applies this and all later entries by newer rules ([`State::rules`](super::State::rules)).
    Adopt {
        /// Version of the rules; all replicas have to know it.
        rules: u32,
    },
    /// Starts tasks of a job again: the given ones at once, or all of them one after the other as in an
    /// update. Needs version 2 of the rules, and version 3 for a job that has ended.
    Restart {
        /// The job's name.
        job: String,
        /// Indexes of the tasks; `None`: the whole job.
        indexes: Option<BTreeSet<u32>>,
        /// Whether the tasks leave behind the data that stays on their machines, and may go to others.
        leaves_data: bool,
    },
    /// Sets the next time at which tasks of a scheduled job run, for those that wait for it. Needs version
    /// 2 of the rules.
    Schedule {
        /// Number of the job.
        job: u64,
        /// The time.
        at: Timestamp,
    },
    /// Changes who belongs to the cell. Needs version 2 of the rules.
    Members(MemberChange),
    /// Changes the number of a job's tasks, without a new version. Needs version 2 of the rules.
    Scale {
        /// The job's name.
        job: String,
        /// New number of tasks; those with the highest indexes end.
        count: u32,
        /// Reason of the autoscaler, for the event; empty if a user asks.
        why: String,
    },
    /// Changes the limits that a job leaves to the autoscaler, without a new version. Needs version 2 of the
    /// rules.
    SetLimits {
        /// The job's name.
        job: String,
        /// New limit of CPU; `None`: it stays.
        cpu_milli: Option<u64>,
        /// New limit of RAM; `None`: it stays.
        ram_bytes: Option<u64>,
        /// The change and its reason, for the event.
        why: String,
    },
    /// Lets an update go on, or goes back to an earlier spec. Needs version 2 of the rules.
    Release {
        /// The job's name.
        job: String,
        /// The step.
        step: ReleaseStep,
    },
    /// Places tasks as a scheduler outside of the master planned it. Needs version 2 of the rules.
    Propose(Proposal),
    /// Stops a running task and starts it on another machine, which takes no other task meanwhile. Needs
    /// version 2 of the rules.
    Move {
        /// The task.
        task: TaskKey,
        /// Placement that is to end; a newer placement stays.
        incarnation: Incarnation,
        /// The new place.
        to: Destination,
    },
    /// Changes the settings of the batch queue. Needs version 3 of the rules.
    ConfigureQueue(QueueSettings),
}

/// Plan of a scheduler outside of the master.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Proposal {
    /// Index of the last entry that the scheduler had seen when it began to plan.
    pub index: u64,
    /// Time for which the master leaves a waiting task to this scheduler, in milliseconds; 0 when the scheduler
    /// ends.
    pub patience_ms: u64,
    /// Assignments, in the order in which they are checked and carried out. A plan without any only says that
    /// the scheduler is there.
    pub assignments: Vec<(Assignment, Choice)>,
}

impl Proposal {
    /// Longest patience, in milliseconds, so that no scheduler's death holds a cell up for long.
    pub const PATIENCE_MS_MAX: u64 = 60_000;

    /// Maximum number of assignments. Applying them takes a replica a few milliseconds.
    pub const ASSIGNMENT_COUNT_MAX: usize = 512;
}

/// Step in the release of a job's spec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReleaseStep {
    /// Lets the update go beyond its canaries.
    Promote,
    /// Puts back the spec of this version.
    BackTo(u32),
    /// Ends the trial of this version, because all tasks run well. Only the master does that.
    Pass(u32),
    /// Takes this version back, because it makes no progress. Only the master does that.
    GiveUp(u32),
}

/// Permission that an operation needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// None: any user may ask for the operation. What it changes may need a capability all the
    /// same, such as [`Capability::AnyJob`] for another user's job.
    Nothing,
    /// A capability.
    Capability(Capability),
    /// None that a user could have: only the master itself carries the operation out.
    Master,
}

impl Op {
    /// Iterates over the assignments of the operation, whoever planned them.
    pub fn assignments(&self) -> impl Iterator<Item = &Assignment> {
        let own = if let Self::Assign { assignments } = self { &assignments[..] } else { &[] };
        let proposed = if let Self::Propose(it) = self { &it.assignments[..] } else { &[] };
        own.iter().chain(proposed.iter().map(|(assignment, _)| assignment))
    }

    /// Returns the permission that the operation needs.
    #[must_use]
    pub const fn needs(&self) -> Needs {
        match self {
            Self::RestorePart { restore, offset: ENVELOPE_OFFSET, .. } => {
                needs_of_envelope(*restore)
            }
            Self::OpenSession
            | Self::Submit { .. }
            | Self::Update { .. }
            | Self::Undo { .. }
            | Self::Kill { .. }
            | Self::Restart { .. }
            | Self::Scale { .. }
            | Self::Release { step: ReleaseStep::Promote | ReleaseStep::BackTo(_), .. }
            | Self::Members(MemberChange::Admit { .. }) => Needs::Nothing,
            Self::SetQuota(_) | Self::SetCapabilities { .. } => {
                Needs::Capability(Capability::Quota)
            }
            Self::AddMachines { .. }
            | Self::Drain { .. }
            | Self::Repair { .. }
            | Self::Move { .. }
            | Self::RemoveMachine { .. } => Needs::Capability(Capability::Machines),
            Self::Configure(_)
            | Self::ConfigureQueue(_)
            | Self::Members(_)
            | Self::Propose(_)
            | Self::RestorePart { .. }
            | Self::RestoreFinish { .. } => Needs::Capability(Capability::Cell),
            Self::Assign { .. }
            | Self::Observe { .. }
            | Self::Health { .. }
            | Self::Evict { .. }
            | Self::Reserve { .. }
            | Self::Expire
            | Self::Adopt { .. }
            | Self::SetLimits { .. }
            | Self::Release { step: ReleaseStep::Pass(_) | ReleaseStep::GiveUp(_), .. }
            | Self::Schedule { .. } => Needs::Master,
        }
    }
}

/// Assignment of a task to a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The task.
    pub task: TaskKey,
    /// Host.
    pub on: Target,
    /// GPU devices for the task, one bit each.
    pub gpu_devices: u16,
    /// Tasks that are preempted to make room, each with its placement.
    pub victims: Vec<(TaskKey, Incarnation)>,
}

/// Host in an assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Target {
    /// A machine.
    Machine(MachineId),
    /// An alloc.
    Alloc(TaskKey),
}

/// Report of a borglet on a task.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Observation {
    /// The task.
    pub task: TaskKey,
    /// Placement that the report is about.
    pub incarnation: Incarnation,
    /// Reported event.
    pub seen: Seen,
}

/// Event in the life of a task, as reported by its borglet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Seen {
    /// The task runs.
    Started,
    /// The task passes its health check, or no longer does.
    Health(bool),
    /// The task ended.
    Exited(ExitCause),
    /// The borglet told more about the task than it did before. Needs version 2 of the rules.
    Details(Arc<Details>),
}

/// Reason why a task was taken off its machine (the causes of Borg's Fig. 3).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum EvictCause {
    /// A task of higher priority needed the room, or the queue discipline gave it to another job.
    Preempted,
    /// The machine fell silent.
    MachineLost,
    /// The machine is taken out of service.
    MachineDrained,
    /// The machine no longer had room for all reservations.
    OutOfResources,
    /// The job was updated.
    Updated,
    /// The alloc around the task ended.
    AllocEnded,
    /// A user or the master moves the task to another machine.
    Moved,
    /// Another task of its gang lost its place.
    GangBroken,
}

impl EvictCause {
    /// Returns the name for people.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Preempted => "preempted",
            Self::MachineLost => "machine lost",
            Self::MachineDrained => "machine drained",
            Self::OutOfResources => "out of resources",
            Self::Updated => "updated",
            Self::AllocEnded => "alloc ended",
            Self::Moved => "moved",
            Self::GangBroken => "gang broken",
        }
    }
}
