//! The stage that takes arriving jobs one at a time, and needs simulated time for each.
//!
//! - `serial`: one server in front of the policy's queue.
//! - `shared_state`: Omega's schedulers, which place the jobs themselves.

mod serial;
mod shared_state;

use std::fmt::Debug;

use cell::queue::Rack;
use cell::{Job, JobId, TaskId};
use serde::{Deserialize, Serialize};

pub use self::serial::SavedSerial;
pub(crate) use self::serial::Serial;
pub(crate) use self::shared_state::SharedState;
pub use self::shared_state::{SavedShared, Schedulers};
use crate::stage::{Assignment, Renamed, TaskNumber};
use crate::state::snapshot::{Placement, Snapshot};

/// Returns the present id of a task that still waits for its decision. The owner need not withdraw the others.
pub type Undecided<'u> = &'u dyn Fn(TaskNumber) -> Option<TaskId>;

/// The state of this stage. It is part of the checkpoints of replays.
pub type SavedDispatch = (SavedSerial, SavedShared);

/// Simulated time for a job and for each of its tasks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DecisionTime {
    /// Time for each job.
    pub job_us: u64,
    /// Time for each task.
    pub task_us: u64,
}

impl DecisionTime {
    fn of(self, task_count: usize) -> u64 {
        self.job_us + self.task_us * task_count as u64
    }
}

/// A task that begins to wait.
#[derive(Clone, Copy, Debug)]
pub struct Arrival {
    /// The owner's number of it.
    pub number: TaskNumber,
    /// Its id.
    pub task: TaskId,
    /// The owner's id of its job, which may be several jobs of the cell.
    pub job: u64,
    /// Whether it has never run, and was not there at the beginning.
    pub is_new: bool,
}

/// Omega's two kinds of jobs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum JobClass {
    /// Below production.
    Batch,
    /// Production and monitoring.
    Service,
}

/// What this stage has done.
#[derive(Clone, Copy, Debug)]
pub enum Dispatched {
    /// The owner has to submit this task to the policy's queue.
    Released(TaskNumber),
    /// This task has got a place on this row.
    Placed(TaskNumber, usize),
    /// No scheduler tries to place this task any more.
    Abandoned(TaskNumber),
    /// A scheduler has done some work.
    Worked(JobClass, Work),
}

/// A part of the work on a job.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "the variants describe their fields")]
pub enum Work {
    /// The wait for the first attempt is over, with or without one.
    Waited { arrived_us: u64, is_attempted: bool },
    /// A scheduler was busy.
    Busy { from_us: u64, until_us: u64 },
    /// A transaction has ended. It may have claimed nothing, and may be the job's last although tasks are left.
    Committed { has_claims: bool, has_conflict: bool, is_abandoned: bool },
}

/// The other stages, as this one sees them.
pub(crate) trait Planner<'c> {
    fn snapshot(&self) -> &Snapshot<'c>;

    /// Returns places for tasks, without preemption. The cell stays as it is.
    fn plan(&mut self, tasks: &[TaskId], rack: Option<Rack>) -> Vec<Assignment>;

    /// Places a task if room and all hard rules allow that.
    fn claim(&mut self, task: TaskId, at: Placement, now_ms: u64) -> bool;

    fn give_up(&mut self, task: TaskId);
}

/// The stage. At the time of [`Dispatch::wakes_at_us`] the owner lets it conclude, follows that up, and lets it commence.
pub(crate) trait Dispatch: Debug {
    /// Takes a task, or returns false if it goes straight to the policy's queue.
    fn offer(&mut self, arrival: Arrival, job: &Job, now_us: u64) -> bool;

    fn wakes_at_us(&self) -> Option<u64>;

    /// Ends the decisions whose time is over.
    fn conclude(&mut self, cell: &mut dyn Planner<'_>, at: Moment<'_>) -> Vec<Dispatched>;

    /// Begins the next decisions.
    fn commence(&mut self, cell: &mut dyn Planner<'_>, at: Moment<'_>) -> Vec<Dispatched>;

    /// Returns the work that is cut off if the run ends now.
    fn unfinished(&self, _now_us: u64) -> Vec<Dispatched> {
        Vec::new()
    }

    /// Is told of every start of a task.
    fn started(&mut self, _row: usize) {}

    /// Is told that a rented machine will be ready at a time.
    fn expect_machine(&mut self, _ready_us: u64) {}

    /// Is told of a gang that wants one rack.
    fn set_rack(&mut self, _job: JobId, _rack: Rack) {}

    /// Returns the number of tasks that the stage `Admit` holds back here.
    fn unadmitted_count(&self) -> usize {
        0
    }

    fn save(&self) -> SavedDispatch;

    fn restore(&mut self, saved: SavedDispatch, renamed: Renamed<'_>, undecided: Undecided<'_>);
}

/// The time of a call, and the tasks that wait then.
#[derive(Clone, Copy)]
pub(crate) struct Moment<'u> {
    pub now_us: u64,
    pub undecided: Undecided<'u>,
}
