//! Views of a live cell, as users see it: plain structs, made from the state.
//!
//! A [`State`](super::State) answers a [`Question`] about jobs, tasks, machines, quota or the cell.
//! Lists are narrowed down by a [`Filter`] and come as [`Page`]s, in the order of names. Views
//! change nothing, and show nothing that a reader of the log could not work out. [`describe()`] puts
//! an event into words.
//!
//! Views serialise to JSON under the names of their fields: times are milliseconds since 1970,
//! resources have their unit in their name, enums are words. Programs read this JSON, so the names
//! must not change.

mod ask;
pub mod cause;
pub mod describe;
pub mod extended;
mod json;
mod list;
mod plan;
mod queue;
mod scaling;
pub mod script;

pub use ask::{Answer, Question};
pub use describe::{describe, describe_death, describe_exit, describe_left};
pub use plan::{Action, Difference, JobPlan, Plan, Version, Versions, differences};
pub use queue::{Queue, QueuedJob};
pub use scaling::{Measure, WhyScale};

use std::collections::BTreeMap;

use serde::Serialize;

use super::op::Timestamp;
use super::quota::Amounts;
use super::record::{DeathCause, Health, JobEnd, Phase};
use super::settings::Settings;
use crate::band::{Band, Priority};
use crate::borglet::{Incarnation, Usage};
use crate::job::JobKind;
use crate::resources::Resources;

/// Phase of a task, as users see it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PhaseKind {
    /// Waiting for a place.
    Pending,
    /// With a chosen place that is not free yet.
    Assigned,
    /// Told to start.
    Starting,
    /// Running.
    Running,
    /// Told to stop.
    Stopping,
    /// Ended after doing its work.
    Finished,
    /// Ended otherwise, for good.
    Failed,
    /// Ended by a user.
    Killed,
}

impl PhaseKind {
    /// All phases, in the order of a task's life.
    pub const ALL: [Self; 8] = [
        Self::Pending,
        Self::Assigned,
        Self::Starting,
        Self::Running,
        Self::Stopping,
        Self::Finished,
        Self::Failed,
        Self::Killed,
    ];

    /// Returns the kind of a phase.
    #[must_use]
    pub const fn of(phase: &Phase) -> Self {
        match phase {
            Phase::Waiting { .. } => Self::Pending,
            Phase::Assigned(_) => Self::Assigned,
            Phase::Running { started_at: None, .. } => Self::Starting,
            Phase::Running { .. } => Self::Running,
            Phase::Stopping { .. } => Self::Stopping,
            Phase::Dead { cause: DeathCause::Finished, .. } => Self::Finished,
            Phase::Dead { cause: DeathCause::Failed(_), .. } => Self::Failed,
            Phase::Dead { cause: DeathCause::Killed, .. } => Self::Killed,
        }
    }

    /// Returns the name, which is that of [`Phase::name`].
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Pending => "pending",
            Self::Assigned => "assigned",
            Self::Starting => "starting",
            Self::Running => "running",
            Self::Stopping => "stopping",
            Self::Finished => "finished",
            Self::Failed => "failed",
            Self::Killed => "killed",
        }
    }

    /// Finds a phase by its name.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == name)
    }
}

/// Number of tasks in each phase.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PhaseCounts {
    /// Numbers, in the order of [`PhaseKind::ALL`].
    pub counts: [u32; PhaseKind::ALL.len()],
}

impl PhaseCounts {
    /// Returns the number of tasks in this phase.
    #[must_use]
    pub const fn get(&self, kind: PhaseKind) -> u32 {
        self.counts[kind as usize]
    }

    /// Counts one more task in this phase.
    pub fn count(&mut self, kind: PhaseKind) {
        self.counts[kind as usize] += 1;
    }

    /// Returns the number of tasks in all phases.
    #[must_use]
    pub fn total(&self) -> u32 {
        self.counts.iter().sum()
    }
}

/// Status of a job or an alloc set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct JobStatus {
    /// Name of the job.
    pub name: String,
    /// Number of the job.
    pub uid: u64,
    /// Owner.
    pub user: String,
    /// Priority.
    pub priority: Priority,
    /// Job or alloc set.
    #[serde(serialize_with = "json::kind")]
    pub kind: JobKind,
    /// Version of the newest spec, counted from 1.
    pub version: u32,
    /// Time of submission.
    pub submitted_at: Timestamp,
    /// Number of tasks in each phase.
    pub counts: PhaseCounts,
    /// Time and manner of the end; `None`: the job has not ended.
    #[serde(serialize_with = "json::ended")]
    pub ended: Option<(Timestamp, JobEnd)>,
    /// Progress of an update; `None`: no update is under way.
    pub rollout: Option<Rollout>,
    /// Names of the jobs that have to finish before its tasks may start.
    pub waits_for: Vec<String>,
    /// Number of pending tasks that back off after failures.
    pub backing_off_count: u32,
    /// Time since which the job's longest-waiting task is pending; `None`: none is.
    pub waiting_since: Option<Timestamp>,
    /// Number of running tasks that do not pass their health check, or have not passed it yet.
    pub unhealthy_count: u32,
    /// Next time at which a task of a scheduled job runs; `None`: the job has no schedule, or all its tasks
    /// are due.
    pub next_run: Option<Timestamp>,
    /// Fields of the spec that the autoscaler sets, such as `count`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub autoscaled: Vec<String>,
}

impl JobStatus {
    /// Returns the band that the priority falls into.
    #[must_use]
    pub const fn band(&self) -> Band {
        self.priority.band()
    }
}

/// Progress of an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Rollout {
    /// Tasks that run as the update wants them.
    pub done: u32,
    /// Tasks that have not ended.
    pub total: u32,
    /// Index of the task whose failures have stopped the update; `None`: it goes on.
    pub failed_task: Option<u32>,
    /// Whether the job's `max_disrupted` lets no more of its tasks restart now.
    pub is_held: bool,
    /// Whether the update has restarted its canaries, and goes on only once it is promoted.
    pub needs_promotion: bool,
}

/// [`TaskStatus::last_cause`] of a pending task of a job on every machine, while its own machine is drained.
pub const MACHINE_IS_DRAINED: &str = "its machine is drained";

/// Status of a task or an alloc.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TaskStatus {
    /// Name, `JOB/INDEX`.
    pub name: String,
    /// Phase of the task's life.
    pub phase: PhaseKind,
    /// Time at which the task began to wait, got its place, or ended. For a running task: time at
    /// which its borglet reported the start.
    pub since: Timestamp,
    /// Machine on which the task has a place.
    pub machine: Option<String>,
    /// Alloc in which the task has a place.
    pub alloc: Option<String>,
    /// Number of the placement.
    pub incarnation: Option<Incarnation>,
    /// Version of the job's spec that the task runs.
    pub version: u32,
    /// Whether the task passes its health check; true if it does not run.
    pub is_healthy: bool,
    /// Reason why the task left its last machine, is stopping, or ended. For a running task: how its
    /// last health check failed.
    pub last_cause: Option<String>,
    /// Number of failures since the task last ran well.
    pub failures: u32,
    /// Number of times that the task was placed.
    pub placed_count: u32,
    /// Time until which the task backs off; `None`: it does not.
    pub not_before: Option<Timestamp>,
    /// Time at which the task is killed if it has not stopped by then.
    pub deadline: Option<Timestamp>,
    /// Maximum resources that the task may use.
    #[serde(serialize_with = "json::resources")]
    pub limit: Resources,
    /// Expected usage; `None`: equal to the limit.
    #[serde(serialize_with = "json::resources_if")]
    pub reservation: Option<Resources>,
    /// Resources that the task used when its machine last reported; `None`: it does not run, or the
    /// answer is not from a leader.
    pub usage: Option<Usage>,
    /// Host of the task's ports: that of its machine's borglet.
    pub host: Option<String>,
    /// Ports of the task, by their names in the job.
    pub ports: BTreeMap<String, u16>,
}

/// Room on a machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Room {
    /// CPU in milli-cores.
    pub cpu_milli: u64,
    /// RAM in bytes.
    pub ram_bytes: u64,
    /// Disk in bytes; `None`: not stated, and then disk constrains nothing.
    pub disk_bytes: Option<u64>,
    /// GPU in milli-GPU, over all devices.
    pub gpu_milli: u64,
}

/// Status of a machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct MachineStatus {
    /// Name of the machine.
    pub name: String,
    /// Address at which its borglet listens.
    pub address: String,
    /// Health, judged by whether the machine is heard.
    #[serde(serialize_with = "json::health")]
    pub health: Health,
    /// Whether the machine is out of service, or on its way out.
    pub is_drained: bool,
    /// Resources of the machine.
    pub capacity: Room,
    /// Room for limits of production tasks and above, once the stopping tasks have gone.
    pub free_by_limits: Room,
    /// Room beside the reservations of all tasks, once the stopping tasks have gone.
    pub free_by_reservations: Room,
    /// Number of tasks and allocs that have a place on the machine.
    pub task_count: u32,
    /// Jobs whose `max_disrupted` keeps tasks on this machine although it is drained: the first few.
    pub held_by: Vec<String>,
}

/// Quota of a user in a band, granted or used.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct QuotaStatus {
    /// The user.
    pub user: String,
    /// The band.
    pub band: Band,
    /// Quota that was granted; `None`: none was. The free band needs none.
    pub granted: Option<Amounts>,
    /// Quota that the user's jobs use.
    pub used: Amounts,
    /// End of the grant; `None`: valid until it is changed.
    pub until: Option<Timestamp>,
}

/// Status of the cell as a whole.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct CellStatus {
    /// Name of the cell.
    pub name: String,
    /// Time of the last entry of the log.
    pub now: Timestamp,
    /// Index of that entry.
    pub index: u64,
    /// Hash of the state after that entry.
    #[serde(serialize_with = "json::hash")]
    pub hash: u128,
    /// Number of machines.
    pub machine_count: u32,
    /// Number of machines that are down.
    pub machine_down_count: u32,
    /// Number of machines that are out of service, or on their way out.
    pub machine_drained_count: u32,
    /// Whether so many machines are down that no task is taken from any of them.
    pub is_mass_loss: bool,
    /// Number of jobs that have not ended.
    pub job_count: u32,
    /// Number of alloc sets that have not ended.
    pub alloc_set_count: u32,
    /// Number of jobs and alloc sets that ended and are still kept.
    pub ended_count: u32,
    /// Number of tasks in each phase, without allocs.
    pub tasks: PhaseCounts,
    /// Number of open client sessions.
    pub session_count: u32,
    /// Settings of the cell.
    pub settings: Settings,
    /// Counts of the leader's passes; `None`: the answer is not from a leader.
    pub planning: Option<PlanningStatus>,
}

/// Counts of a leader's passes since it became leader, which show how often plans come too late
/// (Omega, EuroSys '13, §4).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct PlanningStatus {
    /// Number of the replica that leads.
    pub replica: u64,
    /// Term in which it became leader.
    pub term: u64,
    /// Number of passes planned.
    pub pass_count: u64,
    /// Number of proposed plans of which at least one assignment was refused.
    pub conflicted_count: u64,
    /// Number of tasks that passes looked at, placed or not.
    pub examined_count: u64,
    /// Number of assignments that were carried out.
    pub placed_count: u64,
    /// Number of assignments that were refused because the state had changed: wasted work.
    pub refused_count: u64,
    /// Number of entries that were added to the log while a pass was planned, summed over all
    /// passes.
    pub staleness_entries_sum: u64,
    /// Largest number of entries that were added to the log while a single pass was planned.
    pub staleness_entries_max: u64,
    /// Counts of the optimiser's plans; `None` if the leader has heard of none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub optimizer: Option<OptimizerStatus>,
}

/// Counts of the plans that a leader got from schedulers outside of the master.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct OptimizerStatus {
    /// Whether the master leaves waiting tasks to such a scheduler now.
    pub is_present: bool,
    /// Number of plans with assignments.
    pub plan_count: u64,
    /// Number of plans of which at least one assignment was refused.
    pub conflicted_count: u64,
    /// Number of assignments that were carried out.
    pub placed_count: u64,
    /// Number of assignments that were refused.
    pub refused_count: u64,
    /// Number of entries between the state of a plan and its own entry, summed over all plans.
    pub staleness_entries_sum: u64,
}

/// Filter of a list. A field that is `None` lets everything through.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Filter {
    /// Name of a job: lets that job and its tasks through.
    pub job: Option<String>,
    /// Name of a user: lets that user's jobs, tasks and quota through.
    pub user: Option<String>,
    /// Phase: lets tasks in it through, and jobs that have such tasks.
    pub phase: Option<PhaseKind>,
    /// Name of a machine: lets that machine through, tasks with a place on it, and jobs that have
    /// such tasks.
    pub machine: Option<String>,
}

/// Part of a list that is asked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Paging {
    /// Maximum number of items; 0 counts as 1, so that a reader always gets on.
    pub limit: u32,
    /// Value of [`Page::next`] on the page before; `None`: from the start.
    pub after: Option<String>,
}

/// Part of a list, in the order of names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page<T> {
    /// Items on this page.
    pub items: Vec<T>,
    /// Name after which the next page begins; `None`: this is the last page.
    pub next: Option<String>,
}

/// Reason that hosts have in common: it keeps a task off them, or a change of it would open them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Reason {
    /// Text for people.
    pub text: String,
    /// Number of hosts.
    pub host_count: u32,
}

/// Explanation why a task is where it is, or has no place.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Why {
    /// Name of the task, `JOB/INDEX`.
    pub task: String,
    /// Phase of the task's life.
    pub phase: PhaseKind,
    /// Machine on which the task has a place.
    pub machine: Option<String>,
    /// Whole answer, for people.
    pub text: String,
    /// Facts that the cell's state holds about the task, one sentence each.
    pub notes: Vec<String>,
    /// Number of hosts that were considered for the task.
    pub host_count: u32,
    /// Number of hosts on which the task fits at present.
    pub feasible_count: u32,
    /// Reasons that rule out the other hosts. Each host counts for the first reason that applies.
    pub ruled_out: Vec<Reason>,
    /// Single changes that would place the task, the smallest first.
    pub changes: Vec<Reason>,
    /// Result of a scheduling pass for this task alone; `None`: it would not place the task.
    pub next_pass: Option<NextPass>,
    /// Message that kube-scheduler would give; only under a Kubernetes policy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kubernetes: Option<String>,
    /// Log index of the state that the answer is about.
    pub index: u64,
}

/// Assignment that a scheduling pass would make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct NextPass {
    /// Machine on which the task would be placed.
    pub machine: String,
    /// Tasks that would be preempted for it.
    pub victims: Vec<String>,
}

/// Answer to how many more tasks of a job would fit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Fits {
    /// Number of the job's tasks that exist already. They count for its rules on spread.
    pub present_count: u32,
    /// Number of tasks that a pass would place, preempting others where it may.
    pub count: u64,
    /// Number of these that it would place without preempting any task.
    pub free_count: u64,
    /// Number of tasks that would be preempted for the others.
    pub victim_count: u64,
    /// Whether counting stopped at this number, so that more might fit.
    pub is_at_least: bool,
    /// Reasons that keep the next task off each host.
    pub stopped_by: Vec<Reason>,
    /// Log index of the state that the answer is about.
    pub index: u64,
}

#[cfg(test)]
mod tests;
