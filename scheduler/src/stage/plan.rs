//! The decisions of a pass, and when it gives up.

use cell::{Cell, Job, TaskId};

use crate::state::snapshot::Snapshot;

/// The condition under which a pass gives up. Cell compaction sets it, because it only asks
/// whether a workload fits.
#[derive(Clone, Copy, Debug)]
pub struct PendingLimit<'a> {
    /// Maximum number of pending tasks; the pass ends when there are more.
    pub max: usize,
    /// Flags for picky tasks, which few machines could run even when empty: one flag for each task
    /// of the cell, in the order of [`cell::Cell::tasks`]. If given, the pass also ends when a task
    /// that is not picky stays pending.
    pub picky: Option<&'a [bool]>,
}

/// The picky tasks of a cell, see [`PendingLimit::picky`].
#[derive(Debug)]
pub(crate) struct Picky<'a> {
    flags: &'a [bool],
    /// Index of the first flag of each job.
    offsets: Vec<usize>,
}

impl<'a> Picky<'a> {
    /// Returns `None` if the limit does not distinguish picky tasks.
    pub(crate) fn of(cell: &Cell, limit: Option<PendingLimit<'a>>) -> Option<Self> {
        let flags = limit?.picky?;
        let mut task_count = 0;
        let start = |job: &Job| {
            task_count += job.tasks.len();
            task_count - job.tasks.len()
        };
        Some(Self { flags, offsets: cell.jobs.iter().map(start).collect() })
    }

    pub(crate) fn is_picky(&self, task: TaskId) -> bool {
        self.flags[self.offsets[task.job.index()] + task.position as usize]
    }
}

/// A task and the host that was chosen for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Assignment {
    /// The task.
    pub task: TaskId,
    /// The row of its host in [`Plan::end`].
    pub row: usize,
    /// The GPU devices that the task gets there, one bit each.
    pub gpu_devices: u16,
    /// Tasks that are preempted to make room, lowest priority first.
    pub victims: Vec<TaskId>,
}

/// The decisions of a pass.
#[derive(Clone, Debug)]
pub struct Plan<'c> {
    /// Assignments in the order in which they were decided. A task that is preempted later in the
    /// pass stays in the list; [`Plan::end`] has the outcome.
    pub assignments: Vec<Assignment>,
    /// Tasks that found no place, in the order of the queue.
    pub pending: Vec<TaskId>,
    /// Whether the pass went through the whole queue; false if [`PendingLimit`] ended it.
    pub is_complete: bool,
    /// The snapshot with the plan carried out.
    pub end: Snapshot<'c>,
}

/// A step of a pass. Steps are in the order in which they happen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// A task lost its place to another one. It is in the queue again.
    Evicted {
        /// The task.
        task: TaskId,
        /// The task that needs the room; the task itself if its discipline preempts it, or its gang is broken.
        by: TaskId,
    },
    /// A task got a place.
    Placed {
        /// The task.
        task: TaskId,
        /// The row of its host in [`Session::snapshot`](crate::Session::snapshot).
        row: usize,
    },
}
