//! Records of jobs, tasks and machines, with what a live cell keeps beyond the data for schedulers.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::account::Account;
use super::op::{EvictCause, Timestamp};
use super::past::Past;
use super::quota::Amounts;
use crate::band::Band;
use crate::borglet::{ExitCause, Incarnation, TASK_ADDRESS_ATTRIBUTE};
use crate::cow::CowVec;
use crate::id::{MachineId, TaskId};
use crate::job::{Host, JobKind};
use crate::resources::Resources;
use crate::spec::{JobSpec, MachineSpec};

/// A job or an alloc set of a live cell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobRecord {
    /// Number of the job, never reused.
    pub uid: u64,
    /// Job or alloc set.
    pub kind: JobKind,
    /// The number of the alloc set that its tasks run in.
    pub alloc_set: Option<u64>,
    /// Newest spec.
    #[serde(with = "super::text")]
    pub spec: Arc<JobSpec>,
    /// Spec before the last update; `None`: never updated.
    #[serde(with = "super::text")]
    pub previous: Option<Arc<JobSpec>>,
    /// Version of the newest spec, counted from 1.
    pub version: u32,
    /// Oldest version that needs no restart: tasks of an earlier version must be restarted to match
    /// the newest spec.
    pub restart_below: u32,
    /// Time of submission.
    pub submitted_at: Timestamp,
    /// Jobs that must finish before this one may start, and have not finished yet.
    pub waits_for: BTreeSet<u64>,
    /// Whether a user killed the whole job.
    pub is_killed: bool,
    /// Time and manner of the job's end.
    pub ended: Option<(Timestamp, JobEnd)>,
    /// Tasks, by index.
    pub tasks: CowVec<TaskRecord>,
    /// Name, in a form that events share.
    #[serde(skip)]
    pub(super) name: Arc<str>,
    /// Number of tasks that are down because they were disrupted.
    #[serde(skip)]
    pub(super) disrupted: u32,
    /// Number of tasks that have not ended.
    #[serde(skip)]
    pub(super) alive: u32,
    /// Number of tasks on each machine. Kept only for jobs whose rules depend on it.
    #[serde(skip)]
    pub(super) on_machine: BTreeMap<MachineId, u32>,
    /// Quota that the tasks use, and its band once it is entered.
    #[serde(skip)]
    pub(super) charge: (Option<Band>, Amounts),
    /// Hash of the specs, which is part of the job's hash.
    #[serde(skip)]
    pub(super) spec_hash: u64,
}

/// Manner in which a job ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum JobEnd {
    /// All tasks finished.
    Finished,
    /// A task failed for good.
    Failed,
    /// A user killed the job.
    Killed,
}

/// A task or an alloc of a live cell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskRecord {
    /// Phase of the task's life cycle.
    pub phase: Phase,
    /// Version of the job's spec that the task runs, or will run once it is placed.
    pub version: u32,
    /// Maximum resources that the task may use, by that version.
    pub limit: Resources,
    /// Expected usage; `None`: equal to the limit.
    pub reservation: Option<Resources>,
    /// Number of failures since the task last ran well.
    pub failures: u32,
    /// Machines on which the task failed, with the number of failures.
    pub failed_on: Vec<(MachineId, u32)>,
    /// Machines that the task is not placed on again.
    pub avoid: Vec<MachineId>,
    /// Whether the task is down because it was disrupted: from the notice until it runs again.
    pub is_disrupted: bool,
    /// Number of times that the task was placed.
    pub placed_count: u32,
    /// What the task remembers of earlier runs. It is saved separately.
    #[serde(skip)]
    pub(super) past: Option<Arc<Past>>,
    /// Hash of this record, which is part of the state's hash.
    #[serde(skip)]
    pub(super) hash: u128,
}

/// Phase of a task's life cycle (Borg §2.3, Fig. 2: pending, running, dead).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Pending.
    Waiting {
        /// Start of the wait.
        since: Timestamp,
        /// Earliest time for a new place: the task backs off until then.
        not_before: Timestamp,
        /// Reason why the task left its last machine; `None`: it was never placed.
        after: Option<Left>,
    },
    /// Still pending, but with a chosen place; the victims there have not gone yet.
    Assigned(Place),
    /// Running, or told to start.
    Running {
        /// Place of the task.
        place: Place,
        /// Time at which the borglet reported the start; `None`: not yet.
        started_at: Option<Timestamp>,
        /// Whether the task passes its health check.
        is_healthy: bool,
    },
    /// Told to stop. The room of the task is not free yet.
    Stopping {
        /// Place of the task.
        place: Place,
        /// Time at which the task is killed if it has not gone by then.
        deadline: Timestamp,
        /// Phase after the stop.
        then: AfterStop,
    },
    /// Dead.
    Dead {
        /// Time of the end.
        at: Timestamp,
        /// Reason for the end.
        cause: DeathCause,
    },
}

/// Place of a task on a host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Place {
    /// Host: a machine or an alloc.
    pub on: Host,
    /// Machine; for a task in an alloc, the alloc's machine.
    pub machine: MachineId,
    /// GPU devices, one bit each.
    pub gpu_devices: u16,
    /// The number of this placement.
    pub incarnation: Incarnation,
    /// Time of the placement.
    pub since: Timestamp,
}

/// Reason why a task left its machine and is pending again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Left {
    /// The task was evicted.
    Evicted(EvictCause),
    /// The task ended by itself and is to be started again.
    Exited(ExitCause),
    /// The task lost its place before it could start there.
    NotStarted,
    /// The cell was restored from an earlier state, and the task no longer ran where that state had
    /// it.
    Restored,
}

/// Phase that follows once a stopping task has gone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum AfterStop {
    /// Pending again, after an eviction.
    Requeue(EvictCause),
    /// Dead.
    Die,
}

/// Reason why a task is dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum DeathCause {
    /// The task did its work.
    Finished,
    /// The task ended otherwise and is not started again.
    Failed(ExitCause),
    /// A user killed the task, or its job shrank.
    Killed,
}

/// A machine of a live cell.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineRecord {
    /// Spec of the machine.
    #[serde(with = "super::text")]
    pub spec: Arc<MachineSpec>,
    /// Address at which its borglet listens.
    pub address: String,
    /// Health of the machine.
    pub health: Health,
    /// Whether the machine is out of service, or on its way out.
    pub is_drained: bool,
    /// Whether the machine was removed. Its id is not used for another machine.
    pub is_removed: bool,
    /// Index of the log entry that last changed what the machine should run.
    pub generation: u64,
    /// Whether the machine is closed to all users because it does not work.
    #[serde(skip)]
    pub(super) is_closed: bool,
    /// Hash of the spec, which is part of the machine's hash.
    #[serde(skip)]
    pub(super) spec_hash: u64,
    /// Hash of this record, which is part of the state's hash.
    #[serde(skip)]
    pub(super) hash: u128,
    /// Tasks and allocs placed on the machine, by ascending incarnation.
    #[serde(skip)]
    pub(super) tasks: Vec<(Incarnation, TaskId)>,
    /// Needs of the tasks that run or stop there.
    #[serde(skip)]
    pub(super) present: Account,
    /// Needs of the tasks that will be there once the stopping tasks have gone.
    #[serde(skip)]
    pub(super) future: Account,
}

/// Health of a machine, judged by whether its borglet is heard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Health {
    /// Added, and not heard yet.
    Unknown,
    /// Reporting.
    Up,
    /// Silent.
    Down {
        /// Time at which the silence was noticed.
        since: Timestamp,
    },
}

impl Phase {
    /// Returns the task's place, also while the task waits for it or is stopping there.
    #[must_use]
    pub const fn place(&self) -> Option<&Place> {
        match self {
            Self::Assigned(place) | Self::Running { place, .. } | Self::Stopping { place, .. } => {
                Some(place)
            }
            Self::Waiting { .. } | Self::Dead { .. } => None,
        }
    }

    /// Returns the name for people.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Waiting { .. } => "pending",
            Self::Assigned(_) => "assigned",
            Self::Running { started_at: None, .. } => "starting",
            Self::Running { .. } => "running",
            Self::Stopping { .. } => "stopping",
            Self::Dead { cause: DeathCause::Finished, .. } => "finished",
            Self::Dead { cause: DeathCause::Failed(_), .. } => "failed",
            Self::Dead { cause: DeathCause::Killed, .. } => "killed",
        }
    }
}

impl TaskRecord {
    /// Forgets the failures, and the machines on which they happened.
    pub(super) fn forget_failures(&mut self) {
        self.failures = 0;
        self.forget_failed_starts();
        self.forgive_machines();
    }

    /// Forgets on which machines the task failed.
    pub(super) fn forgive_machines(&mut self) {
        self.failed_on.clear();
        self.avoid.clear();
    }
}

impl JobRecord {
    /// Returns the job's name.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the number of tasks that are down because they were disrupted.
    #[must_use]
    pub const fn disrupted(&self) -> u32 {
        self.disrupted
    }

    /// Returns whether a task must be restarted to match the newest spec.
    #[must_use]
    pub const fn is_outdated(&self, task: &TaskRecord) -> bool {
        task.version < self.restart_below
    }

    /// Returns how the job ended, once all its tasks have.
    pub(super) fn end(&self, rules: u32) -> JobEnd {
        let has_failed = self
            .tasks
            .iter()
            .any(|task| matches!(task.phase, Phase::Dead { cause: DeathCause::Failed(_), .. }));
        // Tasks beyond the count were removed by scaling, so their work is not missing.
        let misses_work = || {
            let mut wanted = self.tasks.iter().take(self.spec.count as usize);
            wanted.any(|task| matches!(task.phase, Phase::Dead { cause: DeathCause::Killed, .. }))
                && !self.has_finished_script()
        };
        match (self.is_killed, has_failed) {
            (true, _) => JobEnd::Killed,
            (false, true) => JobEnd::Failed,
            (false, false) if rules >= 5 && misses_work() => JobEnd::Killed,
            (false, false) => JobEnd::Finished,
        }
    }

    /// Iterates over the tasks with their indexes, without those that ended because the job shrank.
    pub fn present_tasks(&self) -> impl Iterator<Item = (u32, &TaskRecord)> {
        let is_gone = |index: u32, task: &TaskRecord| {
            index >= self.spec.count
                && matches!(task.phase, Phase::Dead { .. })
                && self.surge_tasks().all(|(extra, _)| extra != index)
        };
        (0..).zip(&self.tasks).filter(move |(index, task)| !is_gone(*index, task))
    }

    /// Returns whether the job has ended, or is about to.
    pub(super) fn is_over(&self) -> bool {
        self.alive == 0 && !self.waits_for_tasks()
    }

    /// Returns whether the job goes on without tasks until somebody kills it, because it may get some.
    pub(super) fn waits_for_tasks(&self) -> bool {
        !self.is_killed && (self.spec.count == 0 || self.is_on_every_machine())
    }

    /// Returns the number of tasks that have not ended.
    #[must_use]
    pub const fn alive(&self) -> u32 {
        self.alive
    }
}

impl MachineRecord {
    /// Copies the record without its tasks and their needs, to enter it into another state.
    pub(super) fn without_tasks(&self) -> Self {
        Self {
            spec: Arc::clone(&self.spec),
            address: self.address.clone(),
            health: self.health,
            is_drained: self.is_drained,
            is_removed: self.is_removed,
            generation: self.generation,
            is_closed: self.is_closed,
            spec_hash: self.spec_hash,
            hash: self.hash,
            tasks: Vec::new(),
            present: Account::default(),
            future: Account::default(),
        }
    }

    /// Returns the tasks and allocs placed on the machine, by ascending incarnation.
    #[must_use]
    pub fn tasks(&self) -> &[(Incarnation, TaskId)] {
        &self.tasks
    }

    /// Returns the host at which the machine's borglet listens.
    #[must_use]
    pub fn host(&self) -> &str {
        self.address.rsplit_once(':').map_or(&self.address, |(host, _)| host)
    }

    /// Returns the address at which the machine's tasks are reached. An IPv6 address has no brackets.
    pub(super) fn task_address(&self) -> &str {
        let attribute = self.spec.attributes.get(TASK_ADDRESS_ATTRIBUTE);
        let attribute = attribute.filter(|address| address.0.parse::<std::net::IpAddr>().is_ok());
        attribute.map_or(self.host().trim_matches(['[', ']']), |address| &address.0)
    }

    /// Returns whether new tasks may be placed on the machine.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.health == Health::Up && !self.is_drained && !self.is_removed && !self.is_closed
    }

    /// Returns whether the machine is down.
    #[must_use]
    pub const fn is_down(&self) -> bool {
        matches!(self.health, Health::Down { .. })
    }

    /// Returns the needs of the tasks that run or stop there.
    #[must_use]
    pub const fn present(&self) -> &Account {
        &self.present
    }

    /// Returns the needs of the tasks that will be there once the stopping tasks have gone.
    #[must_use]
    pub const fn future(&self) -> &Account {
        &self.future
    }
}
