//! Stranded resources, fragmentation and empty machines, kept current machine by machine, so that
//! their means over time are exact and do not depend on the samples.

use cell::{Bytes, MilliCpu, Resources, Task};
use scheduler::{Accounting, Snapshot};
use serde::{Deserialize, Serialize};
use traces_model::history::pieces::LargeRequest;

use super::sparse_rows::SparseRows;

/// Columns of CPU, memory and GPU in a snapshot's amounts.
const RESOURCES: [usize; 3] = [0, 1, 3];

/// Returns a value for each position in [`RESOURCES`]. Unlike `array::map`, it is inlined without link-time optimisation.
#[inline(always)]
fn each_resource<T>(value: impl Fn(usize) -> T) -> [T; 3] {
    [value(0), value(1), value(2)]
}

/// How well a cell is packed, as shares from 0 to 1; `docs/reference/metrics.md` has the formulas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Packing {
    /// Stranded CPU over capacity.
    pub stranded_cpu: f64,
    /// Stranded memory over capacity.
    pub stranded_memory: f64,
    /// Stranded GPUs over capacity.
    pub stranded_gpu: f64,
    /// Share of the room for large tasks that is lost because it is split among machines.
    pub fragmentation: f64,
    /// Machines without a task, pinned ones aside.
    pub empty_machines: f64,
}

/// The fields of [`Packing`] in millionths, or their integrals over time.
///
/// Checkpoints of earlier versions have an array instead. JSON reads both, as long as the fields keep their order.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Millionths<T = u64> {
    pub stranded_cpu: T,
    pub stranded_memory: T,
    pub stranded_gpu: T,
    pub fragmentation: T,
    pub empty_machines: T,
}

impl<T> Millionths<T> {
    /// Converts the fields to shares. `millionths` gives a field as a number of millionths.
    pub(crate) fn into_packing(self, millionths: impl Fn(T) -> f64) -> Packing {
        let share = |field| millionths(field) / 1e6;
        Packing {
            stranded_cpu: share(self.stranded_cpu),
            stranded_memory: share(self.stranded_memory),
            stranded_gpu: share(self.stranded_gpu),
            fragmentation: share(self.fragmentation),
            empty_machines: share(self.empty_machines),
        }
    }
}

impl Millionths<u128> {
    /// Adds a packing that has lasted for a time.
    pub(crate) fn add(&mut self, packing: Millionths, duration_us: u64) {
        let integral = |millionths: u64| u128::from(millionths) * u128::from(duration_us);
        self.stranded_cpu += integral(packing.stranded_cpu);
        self.stranded_memory += integral(packing.stranded_memory);
        self.stranded_gpu += integral(packing.stranded_gpu);
        self.fragmentation += integral(packing.fragmentation);
        self.empty_machines += integral(packing.empty_machines);
    }
}

/// The reference task of fragmentation.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct LargeTask {
    milli_cpu: i64,
    bytes: i64,
    milli_gpu: i64,
}

impl LargeTask {
    /// Returns what a large request is charged.
    pub(crate) fn of(request: LargeRequest, accounting: Accounting) -> Self {
        let amounts = |milli_cpu, bytes| Resources {
            cpu: MilliCpu(milli_cpu),
            ram: Bytes(bytes),
            ..Resources::default()
        };
        let reservation = Some(amounts(request.reserved_milli_cpu, request.reserved_bytes));
        let charge = accounting.charge(&Task {
            reservation,
            ..Task::new(0, amounts(request.milli_cpu, request.bytes))
        });
        let [milli_cpu, bytes, milli_gpu] =
            [charge.cpu.0, charge.ram.0, request.milli_gpu].map(u64::cast_signed);
        Self { milli_cpu, bytes, milli_gpu }
    }
}

/// Amounts of one machine, or their sums.
#[derive(Clone, Copy, Debug, Default)]
struct Terms {
    capacity: [i64; 3],
    free: [i64; 3],
    stranded: [i64; 3],
    /// Machines, empty machines, and large tasks that fit.
    counts: [i64; 3],
}

impl Terms {
    fn add(&mut self, other: &Self, sign: i64) {
        for at in 0..3 {
            self.capacity[at] += sign * other.capacity[at];
            self.free[at] += sign * other.free[at];
            self.stranded[at] += sign * other.stranded[at];
            self.counts[at] += sign * other.counts[at];
        }
    }
}

/// How well a cell is packed at one moment, outside a replay.
#[derive(Clone, Debug)]
pub struct PackedCell {
    /// The shares of the whole cell.
    pub packing: Packing,
    /// Stranded milli-cores, bytes and milli-GPUs of each machine.
    pub stranded: Vec<[i64; 3]>,
}

impl PackedCell {
    /// Measures a cell by the formulas of a replay.
    #[must_use]
    pub fn of(snapshot: &Snapshot<'_>) -> Self {
        let large_task = LargeTask::of(LargeRequest::of(snapshot.cell()), snapshot.accounting());
        let mut gauge = Gauge::new(snapshot.machine_count(), large_task);
        let packing = gauge.read(snapshot).into_packing(|millionths| millionths as f64);
        Self { packing, stranded: gauge.stranded() }
    }
}

/// The packing of a changing cell.
#[derive(Debug)]
pub(crate) struct Gauge {
    large_task: [i64; 3],
    of_row: SparseRows<Terms>,
    sums: Terms,
    changed: Vec<usize>,
}

#[expect(clippy::cast_possible_truncation, reason = "shares of amounts below 2^53")]
impl Gauge {
    pub(crate) fn new(machine_count: usize, large_task: LargeTask) -> Self {
        let large_task = [large_task.milli_cpu, large_task.bytes, large_task.milli_gpu];
        let of_row = SparseRows::new(machine_count);
        Self { large_task, of_row, sums: Terms::default(), changed: (0..machine_count).collect() }
    }

    /// Has to be called for each machine whose tasks, charges or availability change.
    pub(crate) fn changed(&mut self, row: usize) {
        self.changed.push(row);
    }

    /// Returns the machines that have changed since the last reading.
    pub(crate) fn changes(&self) -> &[usize] {
        &self.changed
    }

    /// Returns the fields of [`Packing`] in millionths.
    pub(crate) fn read(&mut self, snapshot: &Snapshot<'_>) -> Millionths {
        while let Some(row) = self.changed.pop() {
            if !self.of_row.is_written(row) && snapshot.is_closed(row) {
                continue;
            }
            let terms = self.terms(snapshot, row);
            self.sums.add(&std::mem::replace(self.of_row.get_mut(row), terms), -1);
            self.sums.add(&terms, 1);
        }
        let Terms { capacity, free, stranded, counts: [machines, empty, fitting] } = self.sums;
        let share = |part: i64, whole: i64| {
            ((part as f64 * 1e6 / whole.max(1) as f64 + 0.5) as i64).unsigned_abs()
        };
        let [stranded_cpu, stranded_memory, stranded_gpu] =
            each_resource(|at| share(stranded[at], capacity[at]));
        let pooled = self.fitting(free);
        Millionths {
            stranded_cpu,
            stranded_memory,
            stranded_gpu,
            fragmentation: share(pooled - fitting, pooled),
            empty_machines: share(empty, machines),
        }
    }

    /// Returns the number of empty machines at the last reading.
    pub(crate) fn empty_count(&self) -> u64 {
        let [_, empty, _] = self.sums.counts;
        empty.unsigned_abs()
    }

    /// Returns what was stranded on each machine at the last reading.
    pub(crate) fn stranded(&self) -> Vec<[i64; 3]> {
        self.of_row.iter().map(|it| it.stranded).collect()
    }

    fn terms(&self, snapshot: &Snapshot<'_>, row: usize) -> Terms {
        if snapshot.is_closed(row) {
            return Terms::default();
        }
        let (capacity, free) = (snapshot.capacities(row), snapshot.free(row));
        // Nobody misses a resource that the large task does not ask for, such as memory in a job log.
        let counts =
            |at: &usize| capacity[RESOURCES[*at]] > 0.0 && (*at == 2 || self.large_task[*at] > 0);
        let (capacity, free) = (
            each_resource(|at| capacity[RESOURCES[at]]),
            each_resource(|at| free[RESOURCES[at]].max(0)),
        );
        let least =
            (0..3).filter(counts).map(|at| free[at] as f64 / capacity[at]).fold(1.0, f64::min);
        let stranded = |at: usize| (free[at] as f64 - least * capacity[at]) as i64;
        let is_pinned = |task: &cell::TaskId| snapshot.cell().job(task.job).tied_to_machines;
        Terms {
            capacity: each_resource(|at| capacity[at] as i64),
            free,
            stranded: each_resource(|at| if counts(&at) { stranded(at) } else { 0 }),
            counts: [1, snapshot.tasks_on(row).iter().all(is_pinned).into(), self.fitting(free)],
        }
    }

    fn fitting(&self, free: [i64; 3]) -> i64 {
        (0..3).filter_map(|at| free[at].checked_div(self.large_task[at])).min().unwrap_or(0)
    }
}
