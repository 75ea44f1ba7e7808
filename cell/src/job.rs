//! Jobs and their tasks; alloc sets and their allocs.
//!
//! An alloc set is submitted, queued and placed like a job, and its allocs like tasks. Both are
//! therefore a [`Job`], distinguished by [`JobKind`]; the 2019 trace calls them *collections*. An
//! alloc reserves resources on a machine: a task placed in the alloc uses these, and not the
//! machine's own (Borg §2.4).

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::band::Priority;
use crate::constraint::Constraint;
use crate::cow::CowVec;
use crate::id::{JobId, MachineId, TaskId, UserId};
use crate::machine::DomainKind;
use crate::resources::Resources;

/// Kind of a [`Job`]: a job proper, or an alloc set.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum JobKind {
    /// A job: its tasks run processes.
    Job,
    /// An alloc set: its "tasks" are allocs, reservations in which tasks of jobs are placed.
    AllocSet,
}

/// A job or an alloc set.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Job {
    /// Name, unique in the cell.
    pub name: String,
    /// Job or alloc set.
    pub kind: JobKind,
    /// Owner.
    pub user: UserId,
    /// Priority of all its tasks.
    pub priority: Priority,
    /// Constraints on the machine's attributes.
    pub constraints: Vec<Constraint>,
    /// Whether each machine may run at most one of the job's tasks.
    pub different_machines: bool,
    /// Limits and preferences for spreading the tasks over failure domains, at most one for each
    /// kind of domain.
    pub spread: Vec<Spread>,
    /// Packages that the tasks need on their machine.
    pub packages: BTreeSet<String>,
    /// Ports of the machine that each task needs for itself, ascending.
    pub ports: Vec<u16>,
    /// Alloc set that the tasks are placed in; `None`: they are placed on machines.
    pub alloc_set: Option<JobId>,
    /// Whether each task belongs to its machine (a storage or monitoring daemon) and comes and goes
    /// with it. Packing from scratch and cell compaction leave such jobs out, except where a cell
    /// read from Kubernetes objects is packed onto all its machines.
    pub tied_to_machines: bool,
    /// Maximum number of tasks that may be disrupted at once (Borg §4: "the number of tasks from a
    /// job that can be simultaneously down"); `None`: no limit.
    pub max_disrupted: Option<u32>,
    /// Whether the tasks are replicas of a service, if the cell is a moment of a trace that says so. No stored layout has it.
    #[serde(skip)]
    pub service: Option<bool>,
    /// Tasks, by ascending index.
    pub tasks: CowVec<Task>,
}

impl Job {
    /// Whether the job is a service. Where nothing says so, the production jobs are.
    #[must_use]
    pub fn is_service(&self) -> bool {
        self.service.unwrap_or(self.priority.band().is_prod())
    }
}

/// Rule for spreading a job's tasks over the failure domains of one kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Spread {
    /// Kind of domain.
    pub domain: DomainKind,
    /// Maximum number of the job's tasks in one domain; `None`: no limit, only a preference for
    /// few. Machines outside any domain of this kind are not limited.
    pub max_per_domain: Option<u32>,
}

/// A task, or an alloc.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Task {
    /// Index within the job, as users and traces know it; unique in the job.
    pub index: u32,
    /// Maximum resources that the task may use.
    pub limit: Resources,
    /// State in the task's life cycle.
    pub state: TaskState,
    /// Seconds that the task has run; `None` if unknown or if the task is pending.
    pub ran_seconds: Option<u64>,
    /// Expected usage, never above the limit; `None`: equal to the limit (Borg §5.5).
    pub reservation: Option<Resources>,
    /// Machines that the task may not be placed on because it crashed there, ascending (Borg §4:
    /// "avoids repeating task::machine pairings that cause task or machine crashes").
    pub avoid: Vec<MachineId>,
    /// The only machine that the task may be placed on, because its data is there or because each machine has
    /// one of the job's tasks; `None`: any.
    pub only_on: Option<MachineId>,
}

impl Task {
    /// Creates a pending task that was never placed.
    #[must_use]
    pub fn new(index: u32, limit: Resources) -> Self {
        Self {
            index,
            limit,
            reservation: None,
            avoid: Vec::new(),
            only_on: None,
            state: TaskState::Pending,
            ran_seconds: None,
        }
    }
}

/// State of a task in its life cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskState {
    /// Waiting for a place.
    Pending,
    /// Running.
    Running {
        /// Host; `None` if the trace names a machine that it does not describe.
        on: Option<Host>,
    },
}

/// Host of a task: a machine or an alloc.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Host {
    /// A machine.
    Machine(MachineId),
    /// An alloc, on whichever machine it is.
    Alloc(TaskId),
}
