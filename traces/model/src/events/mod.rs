//! What happens to machines and tasks, in the form of the rows of Google's trace of 2011.
//!
//! Readers make these events of rows, and `happened` makes them of a replay. `stored` is their form in the trace cache.

mod happened;
pub mod stored;

use cell::Priority;
use serde::{Deserialize, Serialize};

pub use self::happened::{Happened, RunEnd, machine_event, machine_events, number_of};
use crate::keys::{TaskKey, TimeUs};
use crate::place::Place;
use crate::scale::{self, Amounts};

/// Time at which the trace begins; time 0 stands for "before".
pub const BEGIN_US: TimeUs = 600_000_000;

/// Attribute that contains a machine's platform.
pub const PLATFORM: &str = "platform";

/// An event of a machine or a task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A row of `machine_events`.
    Machine(MachineEvent),
    /// A row of `task_events`.
    Task(TaskEvent),
}

impl Event {
    /// Returns the time.
    #[must_use]
    pub fn time(&self) -> TimeUs {
        match self {
            Self::Machine(event) => event.time,
            Self::Task(event) => event.time,
        }
    }
}

/// The kind of a machine event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineEventKind {
    /// The machine joins the cell.
    Add,
    /// The machine leaves the cell.
    Remove,
    /// The machine's capacity changes.
    Update,
}

/// A row of `machine_events`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineEvent {
    /// The row in its file.
    pub place: Place,
    /// The time.
    pub time: TimeUs,
    /// The machine's id.
    pub machine: u64,
    /// The kind of event.
    pub kind: MachineEventKind,
    /// Hash of the microarchitecture and chipset; empty if missing.
    pub platform: String,
    /// The capacity, as far as the row states it.
    pub capacity: Amounts,
}

impl MachineEvent {
    /// Makes an event that is no row of a file.
    pub fn new(
        time: TimeUs,
        machine: u64,
        kind: MachineEventKind,
        platform: String,
        capacity: Amounts,
    ) -> Self {
        Self { place: Place::default(), time, machine, kind, platform, capacity }
    }
}

/// The kind of a task event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskEventKind {
    /// The task begins to wait.
    Submit,
    /// The task gets a machine.
    Schedule,
    /// The task loses its machine.
    Evict,
    /// The task ends with an error of its own.
    Fail,
    /// The task ends by itself.
    Finish,
    /// The task is ended by its user, or because another one ended.
    Kill,
    /// The task ended at an unknown time.
    Lost,
    /// The task's request or priority changes while it waits.
    UpdatePending,
    /// The task's request or priority changes while it runs.
    UpdateRunning,
}

/// A row of `task_events`. The scheduling class is checked but not kept: it tells how
/// latency-sensitive a task is on its machine, which nothing here uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskEvent {
    /// The row in its file.
    pub place: Place,
    /// The time.
    pub time: TimeUs,
    /// Whether Google inserted the row in place of a lost one.
    pub is_imputed: bool,
    /// The task.
    pub task: TaskKey,
    /// The machine's id.
    pub machine: Option<u64>,
    /// The kind of event.
    pub kind: TaskEventKind,
    /// Hash of the user's name; Google's schema allows it to be missing.
    pub user: Option<String>,
    /// Priority in the trace's own numbers, 0..=11.
    pub priority: u8,
    /// The request, as far as the row states it.
    pub request: Amounts,
    /// Whether the tasks of the job have to be on different machines.
    pub different_machines: Option<bool>,
    /// The priority of a later trace, which has our scale.
    exact_priority: Option<Priority>,
}

impl TaskEvent {
    /// Makes an event of the lowest priority, without a machine, a user or a request.
    #[inline]
    pub fn new(place: Place, time: TimeUs, task: TaskKey, kind: TaskEventKind) -> Self {
        Self {
            place,
            time,
            is_imputed: false,
            task,
            machine: None,
            kind,
            user: None,
            priority: 0,
            request: Amounts::default(),
            different_machines: None,
            exact_priority: None,
        }
    }

    /// Makes an event of the trace of 2019, whose priorities have our scale.
    pub fn of_2019(
        time: TimeUs,
        task: TaskKey,
        machine: Option<u64>,
        kind: TaskEventKind,
        user: Option<String>,
        priority: Priority,
        request: Amounts,
    ) -> Self {
        Self {
            place: Place::default(),
            time,
            is_imputed: false,
            task,
            machine,
            kind,
            user,
            priority: scale::priority_in_trace(priority),
            request,
            different_machines: None,
            exact_priority: Some(priority),
        }
    }

    /// Returns the priority on our scale.
    pub fn our_priority(&self) -> Priority {
        self.exact_priority.unwrap_or_else(|| scale::priority(self.priority))
    }
}
