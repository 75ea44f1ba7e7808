//! The rows of a table of speeds, and what a trace says about its jobs for them.

use serde::{Deserialize, Serialize};

/// The kind, the bounds and the unit of work of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Profile {
    /// Position in [`BatchLog::kinds`](crate::history::BatchLog::kinds); 0 is none.
    pub kind: u32,
    /// The least, the submitted and the greatest number of tasks of an elastic job. The cell has the greatest, of which those
    /// beyond the submitted ones arrive only [by an update](crate::history::Arrival::ByUpdate).
    pub task_counts: Option<[u32; 3]>,
    /// What the work of its acts counts.
    pub unit: WorkUnit,
}

/// What the work of an act counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum WorkUnit {
    /// Microseconds at speed 1.
    #[default]
    Time,
    /// Steps. No replay can take these before a table of speeds has converted them.
    Steps,
    /// Microseconds at so many steps a second, as the bits of an `f64`.
    TimeAt(u64),
}

/// How far apart the tasks of a gang are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Span {
    /// They are on one machine.
    #[default]
    Machine,
    /// They are on several.
    Machines,
    /// They are in several racks.
    Racks,
}

/// What a job has in common with its neighbour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Shared {
    /// The machine.
    Machine,
    /// Also a GPU.
    Gpu,
}

/// The places for which a row holds. `None` is any.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// The job's kind.
    pub kind: Option<String>,
    /// The machine's type.
    pub machine_type: Option<String>,
    /// The job's GPUs, or its cores if it has none.
    pub size: Option<u32>,
    /// How far apart its tasks are.
    pub span: Option<Span>,
    /// The kind of a neighbour, if the row is about one.
    pub beside: Option<Option<String>>,
    /// What the two share; `None`: a GPU if the job has any, and else the machine.
    pub shared: Option<Shared>,
    /// Whether the number is a factor instead of a speed.
    pub is_factor: bool,
}

/// Checks a speed or a factor.
///
/// # Errors
/// If it is out of range. The text completes a sentence about it.
pub fn check(number: f64) -> Result<(), &'static str> {
    match number {
        0.0 | 1e-9..=1e12 => Ok(()),
        _ => Err("is neither 0 nor from 1e-9 to 1e12"),
    }
}
