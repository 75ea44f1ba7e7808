//! A part of a batch for a solver: a few tasks that compete with each other, and their candidate machines.

use std::collections::BTreeMap;

use cell::{JobId, TaskId};

use crate::room::Signed;

/// Solves each part: to a proposal, to `None` if it finds none within the limit, or to an error message.
pub type Solver = fn(&[Part], SolveLimit) -> Vec<Result<Option<Proposal>, String>>;

/// A task to place.
#[derive(Clone, Debug)]
pub struct Item {
    /// The task.
    pub task: TaskId,
    /// Charge of the task.
    pub charge: Signed,
    /// Position of its band; 0 is the highest.
    pub level: usize,
    /// Worth of the task.
    pub worth: u64,
    /// Priority of the task.
    pub priority: u16,
    /// Machines that the task may go to, with its preference for each: 0..=3.
    pub candidates: Vec<(usize, f64)>,
    /// The task's current machine, if it has one.
    pub now: Option<usize>,
    /// The task's job, if its tasks must be on different machines.
    pub apart: Option<JobId>,
}

/// A task on a candidate machine that may be evicted.
#[derive(Clone, Debug)]
pub struct Evictable {
    /// The task.
    pub task: TaskId,
    /// Machine of the task.
    pub row: usize,
    /// Charge of the task.
    pub charge: Signed,
    /// Position of its band; 0 is the highest.
    pub level: usize,
    /// Worth of the task.
    pub worth: u64,
    /// Work that its eviction loses.
    pub lost: u64,
    /// Priority of the task.
    pub priority: u16,
    /// Positions of the limits on disruption that its eviction counts for.
    pub limits: Vec<usize>,
}

/// Limit on a job's tasks in a failure domain.
#[derive(Clone, Debug)]
pub struct DomainLimit {
    /// Number of further tasks that the domain may take.
    pub left: u32,
    /// Positions of the job's items.
    pub items: Vec<usize>,
    /// Machines of the domain.
    pub rows: Vec<usize>,
}

/// A few tasks with their candidate machines.
#[derive(Clone, Debug, Default)]
pub struct Part {
    /// Tasks to place.
    pub items: Vec<Item>,
    /// Tasks that may be evicted.
    pub evictable: Vec<Evictable>,
    /// Free room on each candidate machine, with the items taken off.
    pub room: BTreeMap<usize, Signed>,
    /// Limits on spread.
    pub domains: Vec<DomainLimit>,
    /// Remaining disruptions under each limit, by its position.
    pub disruptions: BTreeMap<usize, u64>,
    /// Maximum number of further evictions.
    pub evictions_left: Option<u64>,
}

/// Solution of a part.
#[derive(Clone, Debug, Default)]
pub struct Proposal {
    /// Machine of each item, parallel to the part's items; `None` if the item waits.
    pub rows: Vec<Option<usize>>,
    /// Tasks that leave.
    pub evicted: Vec<TaskId>,
}

/// Limits of a solve.
#[derive(Clone, Copy, Debug)]
pub struct SolveLimit {
    /// Maximum number of branch-and-bound nodes, which gives the same result everywhere.
    pub nodes: i32,
    /// Maximum wall time in seconds; `None` is no limit.
    pub seconds: Option<f64>,
}
