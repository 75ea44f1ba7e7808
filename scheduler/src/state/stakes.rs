//! What each task stands to lose, as far as the owner of the cell knows it. Nothing here depends on the future.

use std::fmt::Debug;
use std::num::NonZeroU64;
use std::panic::RefUnwindSafe;

use cell::{MachineId, TaskId};

/// The owner's record of waiting and running tasks. If a snapshot has one, Borg's rule breaks ties between victims by run time.
pub trait Stakes: Debug + Send + Sync + RefUnwindSafe {
    /// Returns the time on the owner's clock.
    fn now_ms(&self) -> u64;

    /// Returns the stake of a task as it was when the pass began.
    fn of(&self, task: TaskId) -> Stake;

    /// Returns one field of [`Stakes::of`], which may be faster.
    fn activity(&self, task: TaskId) -> Activity {
        self.of(task).activity
    }

    /// Returns the time after which a task that has chosen to wait decides again. Meanwhile it takes only free room.
    fn review_every_ms(&self) -> u64;

    /// Returns how many victims of this pass the owner would move instead of evicting them, if they get another place.
    fn victim_moves_left(&self) -> usize {
        0
    }

    /// Whether the owner wants to [hear](Stakes::hear) of a decision, which takes a second search.
    fn wants_alternatives(&self, _task: TaskId, _outcome: Outcome) -> bool {
        false
    }

    /// Is told of a decision, which may be a trial that the scheduler takes back.
    fn hear(&self, _alternatives: Alternatives) {}
}

/// What a task that fits nowhere has decided.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It waits, although it could make room.
    Waits,
    /// It evicts or moves other tasks.
    MakesRoom,
}

/// The alternatives of a task or a gang that fits nowhere. Losses are in weighted seconds of the mean machine.
#[derive(Clone, Debug)]
pub struct Alternatives {
    /// The task, or the first task of the gang.
    pub task: TaskId,
    /// The loss if it goes on waiting.
    pub waiting_loss: f64,
    /// Whether it may wait in order to spare lower priorities.
    pub patience: Patience,
    /// The cheapest way to make room, and the cheapest other way if one was found.
    pub ways: Vec<Way>,
}

/// Whether a task may wait in order to spare lower priorities.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// It may.
    Patient,
    /// Production never does.
    Production,
    /// It has waited long enough.
    UsedUp,
}

/// One way to make room.
#[derive(Clone, Debug)]
pub struct Way {
    /// Whether the tasks are moved, and not evicted.
    pub is_move: bool,
    /// The tasks that leave.
    pub tasks: Vec<TaskId>,
    /// The machines that the waiting tasks get.
    pub machines: Vec<MachineId>,
    /// The loss of the tasks that leave, and of their gangs.
    pub loss: f64,
}

/// The state of one task, and what an interruption would do to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stake {
    /// What the task is doing.
    pub activity: Activity,
    /// The running time between two of its checkpoints, if it saves any.
    pub checkpoint_every_ms: Option<NonZeroU64>,
    /// What an eviction does to it.
    pub eviction: Setback,
    /// What a move does to it; `None` if it may not be moved.
    pub migration: Option<Setback>,
    /// The minimum number of running tasks below which its gang stops; 0 if it is in no gang.
    pub gang_min: u32,
}

/// What a task is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Activity {
    /// It has a place and has not started, or it neither waits nor runs.
    #[default]
    Idle,
    /// It waits for a place.
    Waiting {
        /// The start of this wait.
        since_ms: u64,
    },
    /// It runs.
    Working {
        /// The start of this run.
        started_ms: u64,
        /// The time from which it works without a pause, which may be ahead.
        since_ms: u64,
        /// Its unsaved work at that time.
        unsaved_ms: u64,
    },
}

/// What an eviction or a move costs a task.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Setback {
    /// Whether the task loses its work since the last checkpoint.
    pub discards_work: bool,
    /// The time for which the task then holds its new room without working.
    pub pause_ms: u64,
}

impl Stake {
    /// Returns the running time since the last checkpoint, or without checkpoints since the start.
    #[must_use]
    pub fn unsaved_ms(&self, now_ms: u64) -> u64 {
        let Activity::Working { since_ms, unsaved_ms, .. } = self.activity else { return 0 };
        let worked_ms = unsaved_ms + now_ms.saturating_sub(since_ms);
        self.checkpoint_every_ms.map_or(worked_ms, |interval_ms| worked_ms % interval_ms)
    }

    /// Returns the length of the present wait.
    #[must_use]
    pub const fn waited_ms(&self, now_ms: u64) -> u64 {
        match self.activity {
            Activity::Waiting { since_ms } => now_ms.saturating_sub(since_ms),
            Activity::Idle | Activity::Working { .. } => 0,
        }
    }
}
