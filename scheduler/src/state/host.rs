//! A row of a snapshot: a host's capacity and free resources, and the demand of a task on them.

use cell::{Cell, GpuRequest, TaskId, Unstated};

use crate::state::accounting::Accounting;
use crate::state::amounts::Amounts;
use crate::state::gpus::Gpus;

/// A machine or an alloc, with its capacity, its free resources and its tasks.
#[derive(Clone, Debug)]
pub(crate) struct HostInfo {
    /// The alloc that this host is; `None` for a machine.
    pub alloc: Option<TaskId>,
    pub capacity: Amounts,
    pub free: Amounts,
    /// Maximum sum of production tasks' limits, and how much of that is left. In an alloc of
    /// production this is the alloc's limit, which is more than the alloc is charged.
    pub prod_capacity: Amounts,
    pub prod_free: Amounts,
    /// Sums charged to production tasks and to all other tasks, in the account that all tasks
    /// share.
    pub charged_prod: Amounts,
    pub charged_other: Amounts,
    pub gpus: Gpus,
    /// Index of the host's capacity among the distinct capacities.
    pub shape: u32,
    /// Tasks and allocs placed on this host.
    pub tasks: Vec<TaskId>,
}

/// Resources that a task needs under an [`Accounting`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Demand {
    /// The charge in the account that all tasks share.
    pub(crate) charge: Amounts,
    /// For production under Borg's rule: the limit, which must fit beside production's other limits.
    pub(crate) prod_limit: Option<Amounts>,
    pub(crate) gpu: GpuRequest,
    pub(crate) is_prod: bool,
    /// Resources that the task does not state. Kubernetes' scores distinguish them
    /// from requests of 0.
    pub(crate) unstated: Unstated,
}

impl HostInfo {
    /// Subtracts a task's charge from the free resources.
    pub(crate) fn take(&mut self, demand: &Demand) {
        self.free.subtract(demand.charge);
        self.prod_free.subtract(demand.prod_limit.unwrap_or_default());
        self.charged(demand).add(demand.charge);
    }

    /// Adds a task's charge back to the free resources.
    pub(crate) fn give_back(&mut self, demand: &Demand) {
        self.free.add(demand.charge);
        self.prod_free.add(demand.prod_limit.unwrap_or_default());
        self.charged(demand).subtract(demand.charge);
    }

    fn charged(&mut self, demand: &Demand) -> &mut Amounts {
        if demand.is_prod { &mut self.charged_prod } else { &mut self.charged_other }
    }
}

impl Demand {
    /// Returns the number of GPU devices that the task needs.
    #[must_use]
    pub const fn gpu_count(&self) -> u32 {
        self.gpu.count
    }

    /// Returns the amounts in the order and units of [`Occupancy::free`](crate::Occupancy::free).
    pub(crate) fn amounts(&self) -> [i64; 6] {
        let (charge, prod) = (self.charge, self.prod_limit.unwrap_or_default());
        let gpu = i64::try_from(self.gpu.total().0).unwrap_or(i64::MAX);
        [charge.cpu, charge.ram, charge.disk, gpu, prod.cpu, prod.ram]
    }

    /// Computes the demand of a task.
    pub(crate) fn of(cell: &Cell, accounting: Accounting, id: TaskId) -> Self {
        let task = cell.task(id);
        let is_prod = cell.job(id.job).priority.band().is_prod();
        let is_promised = is_prod && accounting.keeps_limits_apart();
        Self {
            charge: Amounts::of(&accounting.charge(task)),
            prod_limit: is_promised.then(|| Amounts::of(&task.limit)),
            gpu: task.limit.gpu,
            is_prod,
            unstated: task.limit.unstated,
        }
    }
}
