//! Scores: how well a task fits on a host, 0..=1, larger is better.
//!
//! A score is a type with three steps. [`RowScore::columns`] extracts the values that the score
//! reads of a host, and is called again when the host changes. [`RowScore::class`] extracts the
//! values of an equivalence class of tasks, once. [`RowScore::score`] combines the two; it runs for
//! every class and host, so it takes most of the time. A score may depend on one host only.
//!
//! To add a score, write a file here and add a line to [`crate::policies`].

pub mod alphaevolve;
pub mod best_fit;
pub(crate) mod columns;
pub mod e_pvm;
pub mod hybrid;
pub(crate) mod judge;
pub mod shape_fit;
pub mod terms;

use std::sync::Arc;

use cell::{GPU_DEVICE_COUNT_MAX, GpuRequest, MachineId};

use self::judge::Judge;
pub use crate::state::snapshot::GpuTally;
use crate::state::snapshot::{Demand, Hosts, exact};

/// A task's charge in the form that scores read. The floats are exact.
#[derive(Clone, Copy, Debug, Default)]
pub struct Ask {
    /// CPU in milli-cores.
    pub cpu: f64,
    /// RAM in bytes.
    pub ram: f64,
    /// Disk in bytes.
    pub disk: f64,
    /// GPU in milli-GPU over all devices.
    pub gpu: f64,
    /// The GPU request: number of devices, and the share of each.
    pub gpu_request: GpuRequest,
}

impl Ask {
    #[expect(clippy::cast_precision_loss, reason = "at most 16 devices of 1000")]
    pub(crate) fn of(demand: &Demand) -> Self {
        // Under Borg's rule, production tasks are scored by their limits in the account of limits.
        let scored = demand.prod_limit.unwrap_or(demand.charge);
        Self {
            cpu: exact(scored.cpu),
            ram: exact(scored.ram),
            disk: exact(demand.charge.disk),
            gpu: demand.gpu.total().0 as f64,
            gpu_request: demand.gpu,
        }
    }
}

/// A host in the form that scores read.
#[derive(Clone, Copy, Debug)]
pub struct HostView {
    /// Free CPU, RAM, disk and GPU: milli-cores, bytes, bytes, milli-GPU.
    pub free: [f64; 4],
    /// Capacities in the same order and units. A capacity is 0 if the host has none of the resource
    /// or does not state it; scores ignore such a resource.
    pub capacity: [f64; 4],
    /// Index of the host's capacity (CPU, RAM) among the distinct capacities.
    pub shape: u32,
    /// The machine; for an alloc, the machine that it is on.
    pub machine: MachineId,
    /// Free share of each GPU device in milli-GPU; 0 beyond the existing devices.
    pub device_free: [u16; GPU_DEVICE_COUNT_MAX],
    /// Number of tasks with GPUs on the host, by kind.
    pub gpu_tasks: GpuTally,
}

impl Default for HostView {
    fn default() -> Self {
        Self {
            free: [0.0; 4],
            capacity: [0.0; 4],
            shape: 0,
            machine: MachineId(0),
            device_free: [0; GPU_DEVICE_COUNT_MAX],
            gpu_tasks: GpuTally::default(),
        }
    }
}

impl HostView {
    #[inline(always)]
    pub(crate) fn of(hosts: &Hosts, row: usize) -> Self {
        let host = &hosts[row];
        let disk_stated = host.capacity.disk != crate::state::snapshot::DISK_UNSTATED;
        let disk = |amount: i64| if disk_stated { exact(amount) } else { 0.0 };
        Self {
            free: [
                exact(host.free.cpu),
                exact(host.free.ram),
                disk(host.free.disk),
                f64::from(host.gpus.free_total()),
            ],
            capacity: [
                exact(host.capacity.cpu),
                exact(host.capacity.ram),
                disk(host.capacity.disk),
                f64::from(host.gpus.count * 1000),
            ],
            shape: host.shape,
            machine: hosts.slot(row).machine,
            device_free: host.gpus.free,
            gpu_tasks: host.gpus.tally,
        }
    }

    /// Makes the view in the account of production's limits.
    #[inline]
    pub(crate) fn promised(hosts: &Hosts, row: usize) -> Self {
        let host = &hosts[row];
        let mut view = Self::of(hosts, row);
        view.free[0] = exact(host.prod_free.cpu);
        view.free[1] = exact(host.prod_free.ram);
        view.capacity[0] = exact(host.prod_capacity.cpu);
        view.capacity[1] = exact(host.prod_capacity.ram);
        view
    }

    /// Returns the free fractions after placing a task, for each resource that the host has.
    pub(crate) fn free_after(&self, ask: &Ask) -> impl Iterator<Item = f64> {
        let asked = [ask.cpu, ask.ram, ask.disk, ask.gpu];
        let (free, capacity) = (self.free, self.capacity);
        (0..4)
            .filter(move |&r| capacity[r] > 0.0)
            .map(move |r| ((free[r] - asked[r]) / capacity[r]).clamp(0.0, 1.0))
    }
}

/// Returns 1 / `amount`, or 0 if `amount` is 0.
#[inline]
pub(crate) fn inverse(amount: f64) -> f64 {
    if amount > 0.0 { 1.0 / amount } else { 0.0 }
}

/// Hosts that resemble one another, as a class of tasks would leave them.
#[derive(Clone, Copy, Debug)]
pub struct Alike {
    /// Range of the free fraction of CPU after placing, smallest value first.
    pub cpu: [f64; 2],
    /// The same of RAM.
    pub ram: [f64; 2],
    /// Capacity (CPU, RAM) in milli-cores and bytes, if all hosts have the same.
    pub capacity: Option<[f64; 2]>,
}

/// A score of a task on a host that depends on nothing but that task and that host.
pub trait RowScore: Sync {
    /// The values that the score reads of a host.
    type Columns: Copy + Send + Sync + std::fmt::Debug;
    /// The values that the score reads of an equivalence class.
    type Class: Clone + Send + Sync + std::fmt::Debug;
    /// Whether ties between machines go to the first name in alphabetical order. Otherwise
    /// a hash breaks ties.
    const LEAST_NAME_WINS_TIES: bool = false;

    /// Changes the class of a task that has fewer GPUs than the first of its job, if the score tells these apart.
    const FOR_REMAINDERS: Option<fn(Self::Class) -> Self::Class> = None;

    /// Extracts the values that the score reads of a host. Called whenever the host changes.
    fn columns(&self, host: &HostView) -> Self::Columns;

    /// Extracts the values that the score reads of a class. `shapes` are the distinct capacities
    /// (CPU, RAM) of the machines.
    fn class(&self, ask: &Ask, shapes: &[(f64, f64)]) -> Self::Class;

    /// Returns the score, 0..=1, by CPU and RAM, on a host where the task fits.
    fn score(&self, class: &Self::Class, columns: &Self::Columns) -> f64;

    /// Returns the score, 0..=1, by all resources that the host has. Used if some machine
    /// states disk or GPUs.
    fn score_wide(&self, class: &Self::Class, ask: &Ask, host: &HostView) -> f64;

    /// Whether [`RowScore::upper`] returns a useful bound and not always 1.
    const HAS_UPPER: bool = false;

    /// Returns an upper bound of [`RowScore::score`] for hosts whose free fractions of CPU and RAM
    /// after placing are in these ranges, smallest value first.
    fn upper(&self, _cpu: [f64; 2], _ram: [f64; 2]) -> f64 {
        1.0
    }

    /// Returns the same bound for tasks of a class, for scores that need to know more.
    fn upper_for(&self, _class: &Self::Class, hosts: &Alike) -> f64 {
        self.upper(hosts.cpu, hosts.ram)
    }

    /// Chooses the GPU devices for a task of the class on a host where it fits, one bit each.
    /// `None` means that the score has no preference, and the default choice is taken. `draw` is a
    /// random number for this decision.
    fn devices(&self, _class: &Self::Class, _host: &HostView, _draw: u64) -> Option<u16> {
        None
    }

    /// Whether [`RowScore::judge`] returns a judge.
    const IS_JUDGED: bool = false;

    /// Returns the judge that chooses instead of this score.
    fn judge(&self) -> Option<Arc<dyn Judge>> {
        None
    }
}
