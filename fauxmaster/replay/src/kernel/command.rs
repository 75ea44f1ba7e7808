//! The commands that controllers give the kernel, and the reasons for which the kernel refuses them.

use std::fmt;

use cell::MachineId;
use scheduler::Placement;
use traces_model::history::TaskNumber;

use super::work::{JobSize, Speed};
use crate::records::{EndCause, ReturnCause};
use crate::tally::CpuAndMemory;

/// A change of the cell. [`Kernel::apply`](super::Kernel::apply) carries it out whole, or refuses it and changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Command {
    /// Migrate running tasks, each with a pause, and start waiting tasks in the room that they leave.
    Rearrange { moves: Vec<Place>, starts: Vec<Place>, pause_us: u64 },
    /// Migrate a task to free room on another machine, where it pauses.
    Move { task: TaskNumber, to: MachineId, pause_us: u64 },
    /// Take a task off its machine, and let it wait again.
    Evict { task: TaskNumber, cause: EndCause },
    /// Let a running task keep its room and do no work for a time.
    Pause { task: TaskNumber, pause_us: u64 },
    /// Give the elastic job of a task another number of tasks. The policy places new tasks, and the whole job pauses.
    ResizeJob { task: TaskNumber, task_count: u32, pause_us: u64 },
    /// Let a running task work at another speed, in a job of this size.
    SetSpeed { task: TaskNumber, speed: Speed, size: JobSize },
    /// Charge a running task this reservation in the place of its limit.
    Reserve { task: TaskNumber, reservation: CpuAndMemory },
    /// Give tasks other limits. A task stays on its machine, so a limit that would rise beyond the free room stays as it is.
    SetLimits(Vec<NewLimit>),
    /// Take a running or waiting task away until its job needs it again.
    ScaleDown(TaskNumber),
    /// Submit a task again that was scaled down.
    ScaleUp(TaskNumber),
    /// Count work for a task that is scaled down, which the other tasks of its job have done.
    CreditWork { task: TaskNumber, work_us: u64 },

    /// Rent a machine that will be open to the policy.
    Rent(MachineId),
    /// Rent a machine for each task, and take the tasks out of the queue until the slowest machine is ready.
    RentDedicated(Vec<BoundTask>),
    /// Bring up a rented machine whose boot is over.
    FinishBoot(MachineId),
    /// Start a task, or a whole gang, on the machines that were rented for it.
    StartBound(Vec<BoundTask>),
    /// Send a task back to the queue for which a machine was rented.
    Unbind(TaskNumber),
    /// Close a rented machine to new tasks, or open it again.
    Cordon { machine: MachineId, is_cordoned: bool },
    /// Evict the tasks of a rented machine, and stop paying for it.
    Return { machine: MachineId, cause: ReturnCause },
    /// Let a machine fail that is up. It can be repaired after this time, unless it is rented.
    Fail { machine: MachineId, repair_us: u64 },
    /// Bring up a failed machine whose repair time is over.
    Repair(MachineId),

    /// Have a scheduling pass after this instant, at the first opportunity from this time on.
    RequestPass { from_us: u64 },
    /// Have a scheduling pass soon if any task waits.
    RetryWaiting,
    /// Tell the policy and the other controllers that all reservations have been reviewed.
    EndReview,
}

/// A task with the machine and the GPU devices that it is to get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Place {
    pub task: TaskNumber,
    pub at: Placement,
}

/// A task with the machine that is rented for it alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BoundTask {
    pub task: TaskNumber,
    pub machine: MachineId,
}

/// A task with the limits that it is to get.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct NewLimit {
    pub task: TaskNumber,
    pub limit: CpuAndMemory,
}

/// Why the kernel refuses a command. The text completes a sentence that names the task or the machine and says "because".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    WrongPhase,
    WrongMachineState,
    DoesNotFit,
    SplitsGang,
    Pinned,
    BudgetOfTask,
    Production,
    NotElastic,
    NoSpeedAtSize,
    NotAllRunning,
    NewTasksDoNotFit,
    NewTasksTakeReservedRoom,
    OutOfRange,
    NoSupply,
    HasUnmovableTask,
    HasProtectedPod,
    BudgetOnMachine,
    DisruptionsAreOff,
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::WrongPhase => "the task is not in a phase that allows it",
            Self::WrongMachineState => "the machine is not in a state that allows it",
            Self::DoesNotFit => "it does not fit there",
            Self::SplitsGang => "its gang would start in part, or in several racks",
            Self::Pinned => "it is pinned",
            Self::BudgetOfTask => "its disruption budget is used up",
            Self::Production => "production is never evicted",
            Self::NotElastic => "its job cannot have that size",
            Self::NoSpeedAtSize => "at that size it has no speed in some place that it may get",
            Self::NotAllRunning => "not all its tasks run",
            Self::NewTasksDoNotFit => "its new tasks do not all fit",
            Self::NewTasksTakeReservedRoom => {
                "its new tasks would take reserved room, or it is bound to a rack"
            }
            Self::OutOfRange => "the value is out of range",
            Self::NoSupply => "the spot market has no more",
            Self::HasUnmovableTask => {
                "a task there is pinned, of a gang, or has a rule about racks"
            }
            Self::HasProtectedPod => "a pod there must not be evicted",
            Self::BudgetOnMachine => "a disruption budget is used up",
            Self::DisruptionsAreOff => "the last tasks did not end",
        })
    }
}

impl Refusal {
    /// Returns this refusal as an error unless a condition holds.
    pub(super) const fn unless(self, condition: bool) -> Result<(), Self> {
        if condition { Ok(()) } else { Err(self) }
    }
}
