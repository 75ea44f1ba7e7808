//! Free resources and placed tasks of each host, without a reference to the cell. This is the part
//! of a [`Snapshot`](crate::Snapshot) that the owner of a changing cell keeps from pass to pass.
//!
//! The owner reports placements, removals, changed charges, and machines that close or open. Each
//! report costs time in proportion to what it changes; other tasks are not visited. Each placement
//! stores what its task was charged, so a task can be removed even after the cell changed or
//! dropped it. All sums are integers and never drift.
//!
//! The set of machines is fixed when the occupancy is made. After a machine is added, or changes
//! its capacity or failure domain, make a new [`Snapshot::recorded`](crate::Snapshot::recorded).
//! Jobs may come and go in any slot of the cell, but all tasks of the old job have to be removed
//! before its slot is used for another job.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::{Bytes, Cell, CowVec, GPU_DEVICE, JobId, JobKind, MilliCpu, TaskId};

use crate::state::accounting::Accounting;
use crate::state::amounts::{Amounts, DISK_UNSTATED, exact};
use crate::state::arrivals::{Arrivals, Recent, Shape};
use crate::state::cluster_rules::ClusterRules;
use crate::state::gpus::Gpus;
use crate::state::host::{Demand, HostInfo};
use crate::state::hosts::Hosts;
use crate::state::job_state::Domains;
use crate::state::ports::Ports;
use crate::state::services::{Services, UsageHistory};
use crate::state::snapshot::{Placement, Slot};
use crate::state::stakes::Stakes;

/// Hosts with their free resources and their tasks.
#[derive(Clone, Debug)]
pub struct Occupancy {
    pub(crate) accounting: Accounting,
    pub(crate) hosts: Hosts,
    /// Number of rows that are machines. Rows of allocs follow them.
    pub(crate) machine_count: usize,
    /// Distinct capacities (CPU, RAM), by shape.
    pub(crate) shapes: Vec<(i64, i64)>,
    /// Whether scores have to look at more than CPU and RAM, because some machine states a disk,
    /// has GPUs, or has no CPU or no RAM.
    pub(crate) is_wide: bool,
    pub(crate) domains: Domains,
    /// Placements by slot of the job in the cell. Jobs beyond the end have no placed task.
    jobs: Vec<JobPlacements>,
    /// What all jobs without placements share.
    unplaced: JobPlacements,
    /// Rows of the placed allocs of each alloc set, ascending.
    alloc_rows: BTreeMap<JobId, Vec<usize>>,
    alloc_row_of: BTreeMap<TaskId, usize>,
    dead_row_count: usize,
    pub(crate) ports: Ports,
    /// Kubernetes' hard rules, if the cell is a cluster. Its tasks then change only through `describe_pod`.
    pub(crate) cluster: Option<ClusterRules>,
    /// Whether this began as the recorded state, in which pods have their start times, deletions and nominations.
    pub(crate) is_recorded: bool,
    /// The tasks that the owner has told of. Without them, a policy that learns begins with the placed ones.
    pub(crate) arrivals: Option<Arc<Arrivals>>,
    pub(crate) recent: Arc<Recent>,
    /// The services, if the owner has named them.
    pub(crate) services: Option<Arc<Services>>,
    usage_history: Option<Arc<dyn UsageHistory>>,
    stakes: Option<Arc<dyn Stakes>>,
}

/// The placed tasks of a job.
#[derive(Clone, Debug, Default)]
struct JobPlacements {
    /// Placements by position of the task. Tasks beyond the end are not placed.
    placed: CowVec<Option<Placed>>,
    /// The demand of the task that was placed last. The next task most likely has the same one and
    /// then shares it.
    last: Option<Arc<Demand>>,
}

/// Most tasks of a job that gives its memory back when none of them is placed. Our choice: few enough to look at all.
const SMALL_JOB_MAX: usize = 8;

/// The placement of a task, and its demand there.
#[derive(Clone, Debug)]
pub(crate) struct Placed {
    row: u32,
    gpu_devices: u16,
    /// The demand by which the task is charged. Tasks with equal demands share it.
    pub demand: Arc<Demand>,
}

impl JobPlacements {
    fn share(&mut self, demand: Demand) -> Arc<Demand> {
        match &self.last {
            Some(last) if **last == demand => Arc::clone(last),
            _ => Arc::clone(self.last.insert(Arc::new(demand))),
        }
    }
}

impl Placed {
    pub(crate) fn at(&self) -> Placement {
        Placement { row: self.row as usize, gpu_devices: self.gpu_devices }
    }
}

impl Occupancy {
    pub(crate) fn new(accounting: Accounting, machine_count: usize, is_wide: bool) -> Self {
        Self {
            accounting,
            hosts: Hosts::with_capacity(machine_count),
            machine_count,
            shapes: Vec::new(),
            is_wide,
            domains: Domains::default(),
            jobs: Vec::new(),
            unplaced: JobPlacements::default(),
            alloc_rows: BTreeMap::new(),
            alloc_row_of: BTreeMap::new(),
            dead_row_count: 0,
            ports: Ports::default(),
            cluster: None,
            is_recorded: false,
            arrivals: None,
            recent: Arc::default(),
            services: None,
            usage_history: None,
            stakes: None,
        }
    }

    /// Begins to keep a memory of tasks for a policy that learns, or drops it.
    pub fn set_learning(&mut self, cell: &Cell, learns: bool) {
        self.arrivals = learns.then(|| Arc::new(Arrivals::of_placed(cell, self)));
        self.recent = Arc::default();
        self.services = None;
    }

    /// Whether there is such a memory.
    #[must_use]
    pub fn is_learning(&self) -> bool {
        self.arrivals.is_some()
    }

    /// Adds a task to that memory, if there is one.
    pub fn learn(&mut self, cell: &Cell, task: TaskId) {
        let shape = self.is_learning().then(|| Shape::of(cell, self, task)).flatten();
        if let Some((arrivals, shape)) = self.arrivals.as_mut().zip(shape) {
            Arc::make_mut(arrivals).add(shape);
            Arc::make_mut(&mut self.recent).add(shape, self.machine_count);
        }
    }

    /// Takes that memory over from the occupancy that this one replaces.
    pub fn learn_from(&mut self, earlier: &Self) {
        self.arrivals.clone_from(&earlier.arrivals);
        self.recent.clone_from(&earlier.recent);
        self.services.clone_from(&earlier.services);
    }

    /// Names the services of the cell, for the passes that begin from now on.
    pub fn set_services(&mut self, services: Arc<Services>) {
        self.services = Some(services);
    }

    /// Lets the passes that begin from now on read the past usage of jobs.
    pub fn set_usage_history(&mut self, history: Option<Arc<dyn UsageHistory>>) {
        self.usage_history = history;
    }

    pub(crate) fn usage_history(&self) -> Option<&Arc<dyn UsageHistory>> {
        self.usage_history.as_ref()
    }

    /// Lets the passes that begin from now on read what each task stands to lose.
    pub fn set_stakes(&mut self, stakes: Option<Arc<dyn Stakes>>) {
        self.stakes = stakes;
    }

    pub(crate) fn stakes(&self) -> Option<&dyn Stakes> {
        self.stakes.as_deref()
    }

    pub(crate) fn push_host(
        &mut self,
        machine_row: usize,
        slot: Slot,
        alloc: Option<TaskId>,
        capacity: Amounts,
        gpu_count: u32,
        shape: usize,
    ) {
        if shape == self.shapes.len() {
            self.shapes.push((capacity.cpu, capacity.ram));
        }
        let info = HostInfo {
            alloc,
            capacity,
            free: capacity,
            prod_capacity: capacity,
            prod_free: capacity,
            charged_prod: Amounts::default(),
            charged_other: Amounts::default(),
            gpus: Gpus::new(gpu_count),
            shape: u32::try_from(shape).expect("fewer shapes than rows"),
            tasks: Vec::new(),
        };
        self.hosts.push(slot, machine_row, info);
    }

    /// Returns the number of machines.
    #[must_use]
    pub fn machine_count(&self) -> usize {
        self.machine_count
    }

    /// Returns the number of rows: machines, and allocs that have or had a place.
    #[must_use]
    pub fn row_count(&self) -> usize {
        self.hosts.len()
    }

    /// Returns the accounting by which tasks are charged.
    #[must_use]
    pub fn accounting(&self) -> Accounting {
        self.accounting
    }

    /// Returns the machine of a row; for an alloc, the machine that it is on.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    pub fn slot(&self, row: usize) -> Slot {
        self.hosts.slot(row)
    }

    /// Returns the alloc of a row, or `None` if the row is a machine.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    pub fn alloc(&self, row: usize) -> Option<TaskId> {
        self.hosts[row].alloc
    }

    /// Returns the tasks and allocs placed on a row.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    pub fn tasks_on(&self, row: usize) -> &[TaskId] {
        &self.hosts[row].tasks
    }

    /// Returns the free fractions of CPU, RAM, disk and GPU, in the account that all tasks share. A
    /// fraction is below 0 where the host is over-committed, and `None` where the host has none of
    /// the resource or does not state it.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    pub fn free_fractions(&self, row: usize) -> [Option<f64>; 4] {
        let host = &self.hosts[row];
        let fraction =
            |free: i64, capacity: i64| (capacity > 0).then(|| exact(free) / exact(capacity));
        let disk = (host.capacity.disk != DISK_UNSTATED)
            .then(|| fraction(host.free.disk, host.capacity.disk))
            .flatten();
        let gpu = (host.gpus.count > 0)
            .then(|| f64::from(host.gpus.free_total()) / f64::from(host.gpus.count * 1000));
        [
            fraction(host.free.cpu, host.capacity.cpu),
            fraction(host.free.ram, host.capacity.ram),
            disk,
            gpu,
        ]
    }

    /// Returns the capacities: CPU in milli-cores, RAM and disk in bytes, GPU in milli-GPU. A
    /// capacity is 0 where the host has none of the resource or does not state it.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    #[inline]
    pub fn capacities(&self, row: usize) -> [f64; 4] {
        let host = &self.hosts[row];
        let disk = if host.capacity.disk == DISK_UNSTATED { 0 } else { host.capacity.disk };
        [
            exact(host.capacity.cpu),
            exact(host.capacity.ram),
            exact(disk),
            f64::from(host.gpus.count * 1000),
        ]
    }

    /// Returns the mean of the machines' [capacities](Occupancy::capacities).
    pub(crate) fn mean_capacity(&self) -> [f64; 4] {
        let add = |sum: [f64; 4], own: [f64; 4]| std::array::from_fn(|at| sum[at] + own[at]);
        let sums = (0..self.machine_count).map(|row| self.capacities(row)).fold([0.0; 4], add);
        sums.map(|sum| sum / self.machine_count.max(1) as f64)
    }

    /// Returns the free resources of a host: CPU in milli-cores, RAM and disk in bytes, GPU in
    /// milli-GPU over all devices; then the CPU and RAM that the limits of production tasks leave
    /// free. Amounts are below 0 where the host is over-committed. The disk is [`i64::MAX`] where
    /// the machine does not state it.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    pub fn free(&self, row: usize) -> [i64; 6] {
        let HostInfo { free, prod_free, gpus, .. } = &self.hosts[row];
        let disk = if free.disk > DISK_UNSTATED / 2 { i64::MAX } else { free.disk };
        [free.cpu, free.ram, disk, i64::from(gpus.free_total()), prod_free.cpu, prod_free.ram]
    }

    /// Returns the GPU devices of a host.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    pub fn gpus(&self, row: usize) -> Gpus {
        self.hosts[row].gpus
    }

    /// Returns the row of an alloc, on which tasks inside the alloc are placed; `None` while the
    /// alloc has no place.
    #[must_use]
    pub fn row_of_alloc(&self, alloc: TaskId) -> Option<usize> {
        self.alloc_row_of.get(&alloc).copied()
    }

    /// Returns the place of a task; `None` while it has none.
    #[must_use]
    pub fn placement(&self, task: TaskId) -> Option<Placement> {
        self.placed(task).map(Placed::at)
    }

    pub(crate) fn placed(&self, task: TaskId) -> Option<&Placed> {
        self.jobs.get(task.job.index())?.placed.get(task.position as usize)?.as_ref()
    }

    /// Returns the number of rows of allocs that lost their place. Such rows host nothing; they
    /// stay so that other rows keep their numbers. Once there are many, make a new
    /// [`Snapshot::recorded`](crate::Snapshot::recorded).
    #[must_use]
    pub fn dead_row_count(&self) -> usize {
        self.dead_row_count
    }

    /// Whether the machine of a row takes no new tasks.
    ///
    /// # Panics
    /// If there is no such row.
    #[must_use]
    pub fn is_closed(&self, row: usize) -> bool {
        self.hosts.is_closed(row)
    }

    /// Closes a machine to new tasks, even by preemption, because it is down or being
    /// drained. Tasks on the machine and in its allocs stay placed, and
    /// [`Occupancy::place_recorded`] still works.
    ///
    /// # Panics
    /// If there is no such row.
    pub fn close(&mut self, row: usize) {
        self.hosts.set_closed(row, true);
    }

    /// Opens a machine to new tasks again.
    ///
    /// # Panics
    /// If there is no such row.
    pub fn open(&mut self, row: usize) {
        self.hosts.set_closed(row, false);
    }

    /// Returns the rows of an alloc set's placed allocs, ascending.
    pub(crate) fn alloc_rows(&self, alloc_set: JobId) -> &[usize] {
        self.alloc_rows.get(&alloc_set).map_or(&[], Vec::as_slice)
    }

    /// Returns the tasks in an alloc; none if `alloc` is a task or has no place.
    pub(crate) fn tasks_in(&self, alloc: TaskId) -> &[TaskId] {
        self.alloc_row_of.get(&alloc).map_or(&[], |&row| &self.hosts[row].tasks)
    }

    /// Places a task where it is recorded to run, whether or not it fits. `devices` are its GPU
    /// devices, one bit each; with `None` the fullest devices that have room are chosen. If the
    /// request does not fit on the devices, the task is placed without GPUs.
    ///
    /// # Panics
    /// If the task has a place already, or the cell has no such task.
    pub fn place_recorded(&mut self, cell: &Cell, task: TaskId, row: usize, devices: Option<u16>) {
        let demand = Demand::of(cell, self.accounting, task);
        let gpus = &self.hosts[row].gpus;
        let gpu_devices = match devices {
            Some(devices) if gpus.fits_on(devices, demand.gpu) => devices,
            Some(_) => 0,
            None => gpus.choose(demand.gpu).unwrap_or_default(),
        };
        self.put(cell, task, demand, Placement { row, gpu_devices });
    }

    /// Places a task with the given demand. The caller has checked that its GPU devices fit.
    pub(crate) fn put(&mut self, cell: &Cell, task: TaskId, demand: Demand, at: Placement) {
        let Placement { row, gpu_devices } = at;
        let job = cell.job(task.job);
        if self.jobs.len() <= task.job.index() {
            self.jobs.resize(cell.jobs.len(), self.unplaced.clone());
        }
        let of_job = &mut self.jobs[task.job.index()];
        if of_job.placed.len() < job.tasks.len() {
            let more = job.tasks.len() - of_job.placed.len();
            let placed = &mut *of_job.placed;
            if placed.is_empty() {
                placed.reserve_exact(more);
            }
            placed.resize(job.tasks.len(), None);
        }
        let shared = of_job.share(demand);
        let placed = &mut of_job.placed[task.position as usize];
        assert!(placed.is_none(), "{} runs already", cell.task_name(task));
        let numbered = u32::try_from(row).expect("fewer than 2^32 hosts");
        *placed = Some(Placed { row: numbered, gpu_devices, demand: shared });
        let host = &mut self.hosts[row];
        host.gpus.take(gpu_devices, demand.gpu);
        host.take(&demand);
        host.tasks.push(task);
        self.ports.take(cell, task, self.hosts.slot(row));
        if let Some(cluster) = &mut self.cluster {
            cluster.count(task, row, 1);
        }
        if job.kind == JobKind::AllocSet {
            self.push_alloc(task, row, &demand);
        }
    }

    /// Adds a row for an alloc. The row's capacity is what the alloc was charged, because tasks
    /// inside are charged by the same accounting.
    fn push_alloc(&mut self, alloc: TaskId, host: usize, demand: &Demand) {
        let machine_row = self.hosts.machine_row(host);
        let slot = self.hosts.slot(host);
        // An alloc with whole devices offers these as its own; one with a share offers no GPU.
        let gpu_count = if demand.gpu.milli_each == GPU_DEVICE { demand.gpu.count } else { 0 };
        let row = self.hosts.len();
        let shape = self.shape_of(demand.charge);
        self.push_host(machine_row, slot, Some(alloc), demand.charge, gpu_count, shape);
        self.domains.push_alloc(row, machine_row);
        if let Some(limit) = demand.prod_limit {
            self.hosts[row].prod_capacity = limit;
            self.hosts[row].prod_free = limit;
        }
        self.alloc_rows.entry(alloc.job).or_default().push(row);
        self.alloc_row_of.insert(alloc, row);
    }

    /// Returns the index of a capacity in `shapes`, or the next free index if the capacity is new.
    fn shape_of(&self, capacity: Amounts) -> usize {
        let of = (capacity.cpu, capacity.ram);
        self.shapes.iter().position(|&known| known == of).unwrap_or(self.shapes.len())
    }

    /// Removes a task from its host; with an alloc, also all tasks inside it. Returns all removed
    /// tasks, the given one last.
    ///
    /// # Panics
    /// If the task has no place.
    pub fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        let mut removed = Vec::new();
        if let Some(alloc_row) = self.alloc_row_of.remove(&task) {
            for inner in self.hosts[alloc_row].tasks.clone() {
                removed.extend(self.remove(inner));
            }
            // The row stays so that other rows keep their numbers, but nothing fits on it any more.
            self.hosts[alloc_row].free = Amounts { cpu: -1, ram: -1, disk: -1 };
            self.hosts[alloc_row].gpus = Gpus::default();
            self.alloc_rows.entry(task.job).or_default().retain(|&row| row != alloc_row);
            self.dead_row_count += 1;
        }
        let of_job = self.jobs.get_mut(task.job.index());
        let placed = of_job.and_then(|of_job| of_job.placed.get_mut(task.position as usize));
        let placed = placed.and_then(Option::take).expect("the task has a place");
        let of_job = &mut self.jobs[task.job.index()];
        if of_job.placed.len() <= SMALL_JOB_MAX && of_job.placed.iter().all(Option::is_none) {
            of_job.clone_from(&self.unplaced);
        }
        self.ports.give_back(task);
        let (at, demand) = (placed.at(), placed.demand);
        let host = &mut self.hosts[at.row];
        host.gpus.give_back(at.gpu_devices, demand.gpu);
        host.give_back(&demand);
        host.tasks.retain(|&other| other != task);
        if let Some(cluster) = &mut self.cluster {
            cluster.count(task, at.row, -1);
        }
        removed.push(task);
        removed
    }

    /// Updates a task's charge after its reservation, limit or priority changed in the cell. The
    /// capacity of an alloc changes with its charge. GPU devices stay as they are.
    ///
    /// # Panics
    /// If the task has no place, or the cell has no such task.
    pub fn recharge(&mut self, cell: &Cell, task: TaskId) {
        let was = *self.placed(task).expect("the task has a place").demand;
        self.charge(task, Demand { gpu: was.gpu, ..Demand::of(cell, self.accounting, task) });
    }

    /// Charges a task as much CPU and RAM as it is expected to use. Its promised limit stays.
    ///
    /// # Panics
    /// If the task has no place.
    pub fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        let was = *self.placed(task).expect("the task has a place").demand;
        let amount = |amount: u64| i64::try_from(amount).expect("no more than the limit");
        let charge = Amounts { cpu: amount(cpu.0), ram: amount(ram.0), ..was.charge };
        self.charge(task, Demand { charge, ..was });
    }

    fn charge(&mut self, task: TaskId, demand: Demand) {
        let placed = self.placed(task).expect("the task has a place");
        let (row, was) = (placed.at().row, *placed.demand);
        let of_job = &mut self.jobs[task.job.index()];
        let shared = of_job.share(demand);
        if let Some(placed) = &mut of_job.placed[task.position as usize] {
            placed.demand = shared;
        }
        let host = &mut self.hosts[row];
        host.give_back(&was);
        host.take(&demand);
        if let Some(&row) = self.alloc_row_of.get(&task) {
            let shape = self.shape_of(demand.charge);
            if shape == self.shapes.len() {
                self.shapes.push((demand.charge.cpu, demand.charge.ram));
            }
            let prod_capacity = demand.prod_limit.unwrap_or(demand.charge);
            let envelope = &mut self.hosts[row];
            envelope.shape = u32::try_from(shape).expect("fewer shapes than rows");
            envelope.free.subtract(envelope.capacity);
            envelope.free.add(demand.charge);
            envelope.capacity = demand.charge;
            envelope.prod_free.subtract(envelope.prod_capacity);
            envelope.prod_free.add(prod_capacity);
            envelope.prod_capacity = prod_capacity;
        }
    }

    /// Recomputes all sums from the placements and returns a description of the first difference,
    /// or `None` if all agree.
    ///
    /// Meant for tests and for states from elsewhere: it visits every task.
    #[must_use]
    pub fn check_sums(&self) -> Option<String> {
        let mut on_row: Vec<BTreeSet<TaskId>> = vec![BTreeSet::new(); self.hosts.len()];
        for (job, of_job) in self.jobs.iter().enumerate() {
            for (placed, position) in of_job.placed.iter().zip(0..) {
                if let Some(placed) = placed {
                    on_row[placed.at().row]
                        .insert(TaskId { job: JobId::from_index(job), position });
                }
            }
        }
        let mut dead_row_count = 0;
        for (row, host) in self.hosts.iter().enumerate() {
            // An alloc that lost its place; it may have another row by now.
            if host.alloc.is_some_and(|alloc| self.alloc_row_of.get(&alloc) != Some(&row)) {
                dead_row_count += 1;
                continue;
            }
            let listed: BTreeSet<TaskId> = host.tasks.iter().copied().collect();
            if listed != on_row[row] || listed.len() != host.tasks.len() {
                return Some(format!("row {row}: the list of tasks differs from the placements"));
            }
            let mut expected = HostInfo {
                free: host.capacity,
                prod_free: host.prod_capacity,
                charged_prod: Amounts::default(),
                charged_other: Amounts::default(),
                gpus: Gpus::new(host.gpus.count),
                ..host.clone()
            };
            for placed in host.tasks.iter().filter_map(|&task| self.placed(task)) {
                expected.take(&placed.demand);
                expected.gpus.take(placed.gpu_devices, placed.demand.gpu);
            }
            let sums =
                |of: &HostInfo| (of.free, of.prod_free, of.charged_prod, of.charged_other, of.gpus);
            if sums(&expected) != sums(host) {
                return Some(format!("row {row}: sums differ from those of its tasks"));
            }
            let alloc = host.alloc.and_then(|alloc| self.placed(alloc));
            if alloc.is_some_and(|alloc| alloc.demand.charge != host.capacity) {
                return Some(format!("row {row}: the envelope differs from its alloc's charge"));
            }
        }
        (dead_row_count != self.dead_row_count).then(|| "dead rows are miscounted".to_owned())
    }
}
