//! The observer of a replay.

use std::ops::ControlFlow;

use cell::{MachineId, TaskId};
use traces_model::events::{Happened, RunEnd};
use traces_model::history::History;
use traces_model::keys::TaskKey;

use crate::Paused;
use crate::records::{AttemptRecord, JobRecord, RentalRecord, TaskRecord};
use crate::report::{Point, Report};
use crate::tally::Load;

/// An observer of a replay.
pub trait Watch {
    /// Is called at the beginning of each stretch of the history.
    fn begins(&mut self, _history: &History) {}

    /// Is called at the end of each stretch of the history but the last.
    fn paused(&mut self, _paused: &Paused) {}

    /// Is called for everything that happens to a task that is offered to the policy. The time is 0
    /// for the state at the beginning.
    fn happened(&mut self, _event: Happened, _history: &History) {}

    /// Is called before the event that ends a run, if there is more to say about it.
    fn run_ends(&mut self, _task: TaskKey, _end: RunEnd) {}

    /// Is called when a rented machine comes up, or goes.
    fn rental(&mut self, _time_us: u64, _machine: MachineId, _is_up: bool, _history: &History) {}

    /// Says whether [`Watch::task_ended`] and [`Watch::job_ended`] are to be called.
    fn wants_records(&self) -> bool {
        false
    }

    /// Says whether the job of a [pool](History::nodes) is to be told as a task for each of its processors, on their nodes,
    /// by [`Watch::task_ended`] and [`Watch::task_event`].
    fn wants_processors(&self) -> bool {
        false
    }

    /// Is called after [`Watch::happened`] if records are wanted, with the task's index and the name of its machine.
    fn task_event(&mut self, _event: Happened, _at: (u32, Option<&str>), _history: &History) {}

    /// Is called once for each task that arrived: when it ends for good, or with the replay.
    fn task_ended(&mut self, _record: TaskRecord) {}

    /// Is called once for each job that arrived, after its last task.
    fn job_ended(&mut self, _record: JobRecord) {}

    /// Says whether [`Watch::attempt_ended`] and [`Watch::rental_ended`] are to be called.
    fn wants_attempts_and_rentals(&self) -> bool {
        false
    }

    /// Is called once for each attempt of a task: when it ends, or with the replay.
    fn attempt_ended(&mut self, _record: AttemptRecord) {}

    /// Is called once for each rental of a machine: when it ends, or with the replay.
    fn rental_ended(&mut self, _record: RentalRecord) {}

    /// Is called before each scheduling pass, with its time.
    fn passes(&mut self, _time_us: u64) {}

    /// Is asked after each scheduling pass. True ends the replay there.
    fn is_over(&mut self) -> bool {
        false
    }

    /// Is called when a pass takes a task off a machine for another one, or for its discipline or gang.
    fn preempted(&mut self, _task: TaskId, _by: TaskId, _on: MachineId, _history: &History) {}

    /// Says whether [`Watch::cell_sampled`] is to be called.
    fn wants_cell(&self) -> bool {
        false
    }

    /// Is called for each sample, with every machine and task.
    fn cell_sampled(&mut self, _cell: &SampledCell<'_>) {}

    /// Says whether the observer turns the clock of a policy that serves one replay at a time. Then the baseline of
    /// autoscaling comes after the autoscaled replay, and the observer is told of its passes and events too.
    fn follows_baseline(&self) -> bool {
        false
    }

    /// Is called before that.
    fn baseline_begins(&mut self) {}

    /// Is called with the report of a replay in a study.
    fn reported(&mut self, _report: &Report) {}

    /// Says whether [`Watch::wait_ended`] is to be called.
    fn wants_waits(&self) -> bool {
        false
    }

    /// Is called when a wait ends, or the replay ends during it. The part within the warm-up is left out.
    fn wait_ended(&mut self, _wait: Wait) {}

    /// Is called when time passes after the warm-up, with all that waits meanwhile.
    fn time_passes(&mut self, _duration_us: u64, _waiting: Demand) {}

    /// Returns the next time at which [`Watch::cell_sampled`] is to be called, beside the samples. Such a look does not
    /// change the replay or its report. After each look, the answer has to be a later time or `None`.
    fn next_look_us(&self) -> Option<u64> {
        None
    }

    /// Is called for each sample. To break ends the replay there.
    fn sampled(&mut self, _point: &Point) -> ControlFlow<()> {
        ControlFlow::Continue(())
    }
}

impl Watch for () {}

/// A number of tasks, with the sums of their limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Demand {
    /// The number of tasks.
    pub task_count: u64,
    /// Their CPU in thousandths of a core.
    pub milli_cpu: u64,
    /// Their memory.
    pub bytes: u64,
    /// Their GPUs in thousandths of a device.
    pub milli_gpu: u64,
}

impl Demand {
    pub(crate) const fn of(Load { count, milli_cpu, bytes, milli_gpu, .. }: Load) -> Self {
        Self { task_count: count, milli_cpu, bytes, milli_gpu }
    }
}

/// A period in which a task has waited for a machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wait {
    /// What has waited: one task, or all processors of a job in a [pool](History::nodes).
    pub demand: Demand,
    /// The number of tasks that have to start together; 1 without gangs.
    pub gang_size: u64,
    /// Whether this is also a job wait: that of an arriving gang or independent task until its first start.
    pub is_of_job: bool,
    /// Whether it is the first wait of a task that is there at an empty start.
    pub is_initial: bool,
    /// The beginning, on the trace's clock.
    pub from_us: u64,
    /// The end, which is after the beginning.
    pub until_us: u64,
}

/// The cell at a sample.
#[derive(Debug)]
pub struct SampledCell<'a> {
    /// The sample.
    pub point: &'a Point,
    /// The machines, and the tasks on them.
    pub snapshot: &'a scheduler::Snapshot<'a>,
    /// The waiting tasks, each with the time at which it began to wait.
    pub waiting: Vec<(TaskId, u64)>,
    /// Stranded milli-cores, bytes and milli-GPUs of each machine.
    pub stranded: Vec<[i64; 3]>,
}
