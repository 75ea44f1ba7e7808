//! A row for each job, task, attempt and rental of a replay, handed to the observer as they end.
//!
//! Times are seconds on the trace's clock. What has not happened by the end is `None`. The first
//! columns of a job have the names of Batsim's jobs file.

use cell::Band;
use serde::{Deserialize, Serialize};
use traces_model::history::ActEnd;

/// What became of a job or a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum FinalState {
    /// It did its work.
    Finished,
    /// It ran to a failure that the trace has.
    Failed,
    /// Its user or its controller killed it.
    Killed,
    /// It runs at the end of the replay.
    Running,
    /// It waits at the end of the replay.
    Waiting,
    /// It never ran in the trace, and was not offered to the policy.
    Held,
    /// It was ended at its requested time.
    Timeout,
}

impl FinalState {
    /// Whether the completion time is known. All others are right-censored.
    pub(crate) const fn is_complete(self) -> bool {
        matches!(self, Self::Finished | Self::Failed | Self::Timeout)
    }

    pub(crate) const fn has_ended(self) -> bool {
        self.is_complete() || matches!(self, Self::Killed)
    }
}

/// Why an attempt ended. An attempt is one run of a task on one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EndCause {
    /// The task did its work.
    Finished,
    /// The task ran to a failure that the trace has.
    Failed,
    /// The trace has the task killed and submitted again after this much work.
    Restarted,
    /// The trace has the task lost after this much work.
    Lost,
    /// The task's user or its parent killed it.
    Killed,
    /// The task reached its time limit.
    Timeout,
    /// The scheduler took the room for another task, or stopped the rest of a gang that had lost a task.
    Preempted,
    /// The hook `timer` evicted the task.
    Evicted,
    /// The machine left the cell in the trace.
    MachineFailed,
    /// The cluster autoscaler returned the machine.
    Drained,
    /// The spot market took the machine away.
    Interrupted,
    /// The reservations on the machine rose above its capacity.
    OutOfRoom,
    /// The task needed more memory than the limit that autoscaling gave it.
    OutOfMemory,
    /// The task moved to another machine.
    Migrated,
    /// The job got fewer tasks.
    ScaledDown,
}

impl EndCause {
    /// Returns the name in messages and tables.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Finished => "finished",
            Self::Failed => "failed",
            Self::Restarted => "restarted",
            Self::Lost => "lost",
            Self::Killed => "killed",
            Self::Timeout => "timeout",
            Self::Preempted => "preempted",
            Self::Evicted => "evicted",
            Self::MachineFailed => "machine-failed",
            Self::Drained => "drained",
            Self::Interrupted => "interrupted",
            Self::OutOfRoom => "out-of-room",
            Self::OutOfMemory => "out-of-memory",
            Self::Migrated => "migrated",
            Self::ScaledDown => "scaled-down",
        }
    }

    /// Whether the metrics count a preemption.
    pub(crate) const fn is_preemption(self) -> bool {
        matches!(self, Self::Preempted | Self::Evicted)
    }

    pub(crate) const fn is_loss_of_machine(self) -> bool {
        matches!(self, Self::MachineFailed | Self::Drained | Self::Interrupted)
    }

    /// Whether the task has to wait again, and may lose work.
    pub(crate) const fn is_eviction(self) -> bool {
        self.is_preemption()
            || self.is_loss_of_machine()
            || matches!(self, Self::OutOfRoom | Self::OutOfMemory)
    }

    /// Whether the metrics count a kill.
    pub(crate) const fn is_kill(self) -> bool {
        matches!(self, Self::Killed | Self::Timeout | Self::ScaledDown)
    }

    /// Whether the task has done all work of its current segment.
    pub(crate) const fn ends_segment(self) -> bool {
        matches!(self, Self::Finished | Self::Failed | Self::Restarted | Self::Lost)
    }
}

impl From<ActEnd> for EndCause {
    fn from(end: ActEnd) -> Self {
        match end {
            ActEnd::Finish => Self::Finished,
            ActEnd::Fail => Self::Failed,
            ActEnd::Restart => Self::Restarted,
            ActEnd::Lost => Self::Lost,
        }
    }
}

/// Why a rental ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReturnCause {
    /// The machine had no task.
    Empty,
    /// The tasks of the machine fitted on other machines.
    Underused,
    /// A cheaper machine took its place.
    Replaced,
    /// The machine reached its maximum age.
    Expired,
    /// The spot market took the machine away.
    Interrupted,
    /// The hook `provision` returned the machine.
    Hook,
    /// The machine or its rack failed.
    Failed,
}

impl ReturnCause {
    /// Returns why the attempts on the machine end.
    pub(crate) const fn for_tasks(self) -> EndCause {
        match self {
            Self::Interrupted => EndCause::Interrupted,
            Self::Failed => EndCause::MachineFailed,
            Self::Empty | Self::Underused | Self::Replaced | Self::Expired | Self::Hook => {
                EndCause::Drained
            }
        }
    }

    /// Returns the name in the table of rentals.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Empty => "empty",
            Self::Underused => "underused",
            Self::Replaced => "replaced",
            Self::Expired => "expired",
            Self::Interrupted => "interrupted",
            Self::Hook => "hook",
            Self::Failed => "failed",
        }
    }
}

/// The life of a job.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct JobRecord {
    /// The trace's id; `ID+1` for a copy.
    pub job_id: String,
    /// The trace.
    pub workload_name: String,
    /// Arrival of the first task.
    pub submission_time: f64,
    /// Number of tasks, which in a job log are processors.
    pub requested_number_of_resources: u32,
    /// The user's estimate of the run time, if the trace has it.
    pub requested_time: Option<f64>,
    /// 1 if the job finished, else 0.
    pub success: u8,
    /// First start of any task.
    pub starting_time: Option<f64>,
    /// Finish minus start.
    pub execution_time: Option<f64>,
    /// End of the last task.
    pub finish_time: Option<f64>,
    /// Start minus submission.
    pub waiting_time: Option<f64>,
    /// Finish minus submission: the job completion time.
    pub turnaround_time: Option<f64>,
    /// Turnaround over execution time.
    pub stretch: Option<f64>,
    /// Positions in the cell of the machines that it ran on, as an interval set: `0-3 7`.
    pub allocated_resources: String,
    /// What became of it.
    pub final_state: FinalState,
    /// Its user.
    pub user: String,
    /// The band of its first task.
    pub band: Band,
    /// Whether it was there at the beginning, so that its real submission is unknown.
    pub initial: bool,
    /// Cores of all tasks.
    pub requested_cpu: f64,
    /// Bytes of all tasks.
    pub requested_memory: u64,
    /// GPUs of all tasks.
    pub requested_gpus: f64,
    /// Preemptions of its tasks.
    pub preemptions: u32,
    /// Evictions for any cause, preemptions included.
    pub evictions: u32,
    /// Task-seconds of work that evictions threw away.
    pub lost_work: f64,
    /// Bounded slowdown, if the job completed.
    pub bounded_slowdown: Option<f64>,
    /// Most tasks on one machine over most tasks running at once, if that is at least two.
    pub spread: Option<f64>,
    /// The job's id in the history.
    #[serde(skip)]
    pub job_key: u64,
}

/// The life of a task.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct TaskRecord {
    /// As in [`JobRecord`].
    pub job_id: String,
    /// Index in the job. A task that is killed and submitted anew has a row for each life.
    pub task_index: u32,
    /// First arrival.
    pub submission_time: f64,
    /// First start.
    pub starting_time: Option<f64>,
    /// Last end.
    pub finish_time: Option<f64>,
    /// Start minus submission.
    pub waiting_time: Option<f64>,
    /// All time in the queue, after evictions and failures too.
    pub queued_time: f64,
    /// All running time, lost work included.
    pub execution_time: f64,
    /// What became of it.
    pub final_state: FinalState,
    /// The trace's name of its last machine.
    pub machine: Option<String>,
    /// Its user.
    pub user: String,
    /// Its last band.
    pub band: Band,
    /// Whether it was there at the beginning.
    pub initial: bool,
    /// Cores.
    pub requested_cpu: f64,
    /// Bytes.
    pub requested_memory: u64,
    /// GPUs.
    pub requested_gpus: f64,
    /// Preemptions.
    pub preemptions: u32,
    /// Evictions for any cause, preemptions included.
    pub evictions: u32,
    /// Seconds of work that evictions threw away.
    pub lost_work: f64,
    /// The job's id in the history.
    #[serde(skip)]
    pub job_key: u64,
}

/// One run of a task on one machine.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AttemptRecord {
    /// The name of the job.
    pub job_id: String,
    /// The index of the task in its job.
    pub task_index: u32,
    /// `None` if a recorded schedule does not name it.
    pub machine: Option<String>,
    /// When the task began to wait for this attempt.
    pub queued: f64,
    /// When the task got the machine.
    pub placed: f64,
    /// When the task began to run.
    pub start: f64,
    /// `None` if the attempt outlasts the replay.
    pub end: Option<f64>,
    /// Why the attempt ended, or `running`.
    pub cause: &'static str,
    /// The work of the attempt in seconds at speed 1, whether or not it was kept.
    pub work_done: f64,
    /// The running time that the attempt's end threw away, and the pauses that its end and its resizes added.
    pub lost_work: f64,
    /// The requested cores.
    pub requested_cpu: f64,
    /// The requested bytes of memory.
    pub requested_memory: u64,
    /// The requested GPUs.
    pub requested_gpus: f64,
    /// The job's priority band.
    pub band: Band,
    /// The task that got the room, if the attempt was preempted for one.
    pub preemptor_job_id: Option<String>,
    /// The index of that task in its job.
    pub preemptor_task_index: Option<u32>,
}

impl AttemptRecord {
    /// The header of the table.
    pub const COLUMNS: &[&str] = &[
        "job_id",
        "task_index",
        "machine",
        "queued",
        "placed",
        "start",
        "end",
        "cause",
        "work_done",
        "lost_work",
        "requested_cpu",
        "requested_memory",
        "requested_gpus",
        "band",
        "preemptor_job_id",
        "preemptor_task_index",
    ];
}

/// One rental of a machine.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct RentalRecord {
    /// The name of the machine.
    pub machine: String,
    /// Its type in the catalogue.
    #[serde(rename = "type")]
    pub machine_type: String,
    /// When it was ordered.
    pub requested: f64,
    /// `None` if the machine was returned, or the replay ended, during the boot.
    pub ready: Option<f64>,
    /// `None` if the rental outlasts the replay.
    pub returned: Option<f64>,
    /// Why the machine was returned, or `rented`.
    pub cause: &'static str,
    /// The price per hour.
    pub price: Option<f64>,
    /// Whether it is a spot machine.
    pub spot: bool,
}

impl RentalRecord {
    /// The header of the table.
    pub const COLUMNS: &[&str] =
        &["machine", "type", "requested", "ready", "returned", "cause", "price", "spot"];
}

/// Converts microseconds.
pub(crate) fn seconds(us: u64) -> f64 {
    us as f64 / 1e6
}

/// Writes ascending numbers as an interval set.
pub(crate) fn interval_set(numbers: &[u32]) -> String {
    let intervals = numbers.chunk_by(|a, b| a + 1 == *b).map(|run| match run {
        [first, .., last] => format!("{first}-{last}"),
        _ => run[0].to_string(),
    });
    intervals.collect::<Vec<_>>().join(" ")
}
