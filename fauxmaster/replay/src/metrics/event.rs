//! What the engine tells the collectors and the invariants.

use std::collections::BTreeMap;

use cell::{Band, Cell, MachineId, Resources};
use scheduler::dispatch::{JobClass, Work};
use scheduler::maintain::{JobKey, JobUse};
use serde::{Deserialize, Serialize};
use traces_model::history::{ActEnd, TaskNumber};

use crate::harm::Harm;
use crate::kernel::books::job_log::JobLog;
use crate::metrics::packing::Millionths;
use crate::records::{EndCause, FinalState};
use crate::tally::{Bands, CpuAndMemory, Load, Tally};

/// The time of an event.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    pub now_us: u64,
    /// The end of the warm-up.
    pub warm_us: u64,
}

impl Clock {
    pub(crate) const fn is_warm(self) -> bool {
        self.now_us >= self.warm_us
    }
}

/// Something that has happened in a replay.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Event<'a> {
    /// So much time after the warm-up has passed with the cell in this state.
    Elapsed(u64, &'a State<'a>),
    /// Something has happened to a task of this band and size. In a pool it stands for [`Load::count`] processors.
    Task { number: TaskNumber, band: Band, load: Load, what: TaskEvent },
    /// A machine has come up. A dedicated one was rented for a single task.
    MachineUp { machine: MachineId, is_dedicated: bool },
    /// A machine has gone down, and its tasks have been evicted.
    MachineDown(MachineId),
    /// Nothing more happens before `next_us`.
    InstantEnds { next_us: u64 },
    /// The drain is over, because no finite task runs or can start.
    Drained,
    /// The replay has ended with these metrics.
    Reported(&'a super::Metrics),
    /// The job with this id in the trace has ended or was censored.
    JobClosed { key: u64, job: &'a JobLog, starts_empty: bool },
    /// The usage of machines has been added up.
    Harmed(&'a Harm),
    /// So much time after the warm-up has passed with the services placed like this.
    Exposed(u64, Exposure),
    /// A machine or a whole rack has failed at random.
    Failed { is_rack: bool },
    /// The wait of a task whose machine failed has ended, by a start or censored.
    Recovered { waited_us: u64, is_over: bool, is_replica: bool },
    /// A window of autoscaling has ended within the trace.
    Window { jobs: &'a BTreeMap<JobKey, JobUse>, cell: &'a Cell, capacity: Load },
    /// One of Omega's schedulers has worked on a job.
    Scheduler(JobClass, Work),
    /// So much time after the warm-up has passed at these rates, and at so many milligrams of CO₂ for a kilowatt-hour.
    Metered(u64, &'a Rates, u64),
    /// A task with this charge has run for so long in vain: the time was lost work, a pause, or due to a slow machine.
    Wasted { us: u64, charge: Resources },
    /// A machine was asked for.
    Rented,
    /// A machine on which so many tasks ran was returned, or taken away.
    Returned { task_count: u64, is_interrupted: bool },
}

/// Sums over the services that run two or more replicas.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Exposure {
    pub service_count: u64,
    /// The largest share of a service's running replicas on one machine, and in one rack.
    pub machine_billionths: u64,
    pub rack_billionths: u64,
}

/// What machines cost and hold at one time. They are integers, so that sums do not depend on pauses.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Rates {
    /// Billionths of the price of an hour.
    pub price: i128,
    pub microwatts: i128,
    /// The milli-cores, bytes and milli-GPUs that are charged to tasks, less all that machines without a price have.
    pub paid_for: Billable,
}

impl Rates {
    /// Adds `factor` times other rates.
    pub(crate) fn add(&mut self, other: &Self, factor: i128) {
        self.price += factor * other.price;
        self.microwatts += factor * other.microwatts;
        self.paid_for.add(&other.paid_for, factor);
    }
}

/// Amounts of the resources that a price buys, or their integrals over time.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Billable {
    pub milli_cpu: i128,
    pub bytes: i128,
    pub milli_gpu: i128,
}

impl Billable {
    /// Adds `factor` times other amounts.
    pub(crate) fn add(&mut self, other: &Self, factor: i128) {
        self.milli_cpu += factor * other.milli_cpu;
        self.bytes += factor * other.bytes;
        self.milli_gpu += factor * other.milli_gpu;
    }
}

impl From<Resources> for Billable {
    fn from(charge: Resources) -> Self {
        Self {
            milli_cpu: charge.cpu.0.into(),
            bytes: charge.ram.0.into(),
            milli_gpu: charge.gpu.total().0.into(),
        }
    }
}

/// The cell between two events.
#[derive(Debug)]
pub(crate) struct State<'a> {
    pub tasks: &'a Bands<Tally>,
    /// Of the machines that are up.
    pub capacity: Load,
    /// If there is always room: what the running tasks are charged, as in [`scheduler::Snapshot::charged`].
    pub charged: [i64; 6],
    /// The fields of [`Packing`](super::Packing) in millionths.
    pub packing: Millionths,
    /// The open machines that have no task, pinned ones aside.
    pub empty_machine_count: u64,
}

/// What has happened to a task.
#[derive(Clone, Copy, Debug)]
pub(crate) enum TaskEvent {
    /// It was offered to the policy, for the first time or again.
    Submitted,
    /// The task has got a machine, where it starts now or later. A given machine is that of the trace, or that from before a
    /// pause of the replay.
    Assigned {
        machine: MachineId,
        is_given: bool,
    },
    /// The task has lost its machine before it started.
    Unassigned,
    /// The wait of the task ends, because it starts.
    StoppedWaiting,
    /// An attempt begins, at speed 1 unless [`TaskEvent::SpeedSet`] follows.
    Started,
    /// The task does this much work per unit of time from now on.
    SpeedSet(f64),
    /// The running task does no work for this many more microseconds.
    Paused(u64),
    /// The running task is charged this reservation from now on.
    Reserved(CpuAndMemory),
    /// The task has the limits and the priority of another version from now on.
    Updated {
        version: TaskNumber,
    },
    /// The task was there before a pause of the replay, and has this version.
    Restored {
        version: TaskNumber,
    },
    /// The task is scaled down, and other tasks of its job have done some of its work.
    Credited,
    /// It was placed in the pass that had preempted it.
    Moved,
    /// A wait has ended, by a placement or censored. The first one of an empty start is initial.
    Waited {
        since_us: u64,
        is_over: bool,
        is_initial: bool,
    },
    KilledWaiting,
    /// An attempt has ended. The next one begins with a pause of `pause_us`, which is part of `lost_us`.
    Stopped {
        cause: EndCause,
        machine: MachineId,
        pause_us: u64,
        lost_us: u64,
    },
    /// That end was the task's eviction number `count` after the warm-up. In a cascade, the task made room for a victim.
    Evicted {
        count: u32,
        is_cascade: bool,
    },
    /// So much running time was thrown away or added.
    LostWork(u64),
    /// Under a model of speeds: it has held its room for a time.
    Worked(Worked),
    /// Under such a model: an eviction has thrown away so much of that work.
    Undone(u64),
    /// Its elastic job, whose first task it is, has got another size.
    Resized,
    /// A segment of the task's life has ended; `end` is `None` at its time limit. It had `work_us` of work at speed 1, for
    /// which the task ran `active_us`, without pauses and lost work.
    SegmentEnded {
        end: Option<ActEnd>,
        work_us: u64,
        active_us: u64,
    },
    /// It has ended for good or was censored, and was not held back.
    Closed(Closed),
}

/// A span of a run after the warm-up, at one speed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Worked {
    pub held_us: u64,
    /// The same without pauses.
    pub ran_us: u64,
    /// What that would have taken alone on the fastest type.
    pub best_us: u64,
    /// The work, as the time that the task's limits need for it at the job's submitted size and speed 1.
    pub work_us: u64,
}

/// The life of a task.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Closed {
    pub state: FinalState,
    pub arrived_us: u64,
    pub is_initial: bool,
    /// The time from its arrival to its end if it never waits; `None` if it is endless.
    pub needed_us: Option<u64>,
    /// Whether the trace has it finishing.
    pub finishes: bool,
}
