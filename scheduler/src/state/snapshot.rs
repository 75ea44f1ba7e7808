//! A cell as a scheduling pass sees it: hosts with their free resources, and the tasks placed on
//! them.
//!
//! A *host* is a machine, or an alloc that has a place. Tasks of a job in an alloc set are placed
//! on the allocs of that set and use the alloc's resources instead of the machine's. Each host is a
//! row: first the machines in the given order, then the allocs in the order in which they were
//! placed.
//!
//! A snapshot is made from a [`Cell`], an [`Accounting`] and the machines to use (any subset, in
//! any order, with copies if needed); or from the [`Occupancy`] of an earlier snapshot that was
//! kept current while the cell changed.

use std::collections::BTreeMap;
use std::ops::Deref;
use std::sync::{Arc, RwLock};

use cell::{
    Bytes, Capacity, Cell, Host, JobKind, MachineId, MilliCpu, Resources, TaskId, TaskState,
};

use crate::state::accounting::Accounting;
pub(crate) use crate::state::amounts::{Amounts, DISK_UNSTATED, exact};
use crate::state::cluster_rules::ClusterRules;
pub use crate::state::gpus::{GpuTally, Gpus};
pub use crate::state::host::Demand;
pub(crate) use crate::state::host::HostInfo;
pub(crate) use crate::state::hosts::Hosts;
use crate::state::occupancy::Occupancy;
use crate::state::services::{Services, UsageHistory};
use crate::state::stakes::Stakes;
use crate::state::view::Timeline;

/// A machine of a snapshot. Cell compaction also packs onto copies of a cell's machines.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    /// The machine.
    pub machine: MachineId,
    /// Number of the copy, 0 for the machine itself. Copies share no failure domain but a Kubernetes zone.
    pub clone: u32,
}

impl Slot {
    /// Returns all machines of a cell, in the cell's order.
    #[must_use]
    pub fn all(cell: &Cell) -> Vec<Self> {
        (0..cell.machines.len())
            .map(|index| Self { machine: MachineId::from_index(index), clone: 0 })
            .collect()
    }
}

/// The host of a task, and its GPU devices there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Placement {
    /// Row of the host.
    pub row: usize,
    /// GPU devices, one bit each.
    pub gpu_devices: u16,
}

/// A cell with its [`Occupancy`]. Dereferences to the occupancy for reading.
#[derive(Clone, Debug)]
pub struct Snapshot<'c> {
    pub(crate) cell: &'c Cell,
    occupancy: Occupancy,
    pub(crate) timeline: Option<Arc<RwLock<Timeline>>>,
}

impl Deref for Snapshot<'_> {
    type Target = Occupancy;

    fn deref(&self) -> &Occupancy {
        &self.occupancy
    }
}

impl<'c> Snapshot<'c> {
    /// Makes a snapshot of the machines in `slots`, in that order, with nothing placed.
    #[must_use]
    pub fn empty(cell: &'c Cell, slots: &[Slot], accounting: Accounting) -> Self {
        Self::new(cell, slots, accounting, false, &[])
    }

    /// Makes a [recorded](Snapshot::recorded) or an [empty](Snapshot::empty) snapshot of all machines. The `absent` machines take
    /// little memory until they get a task.
    #[must_use]
    pub fn with_absent(
        cell: &'c Cell,
        accounting: Accounting,
        is_recorded: bool,
        absent: &[MachineId],
    ) -> Self {
        let mut snapshot = Self::new(cell, &Slot::all(cell), accounting, is_recorded, absent);
        if is_recorded {
            snapshot.place_running_tasks(&|machine| machine.index());
        }
        snapshot
    }

    fn new(
        cell: &'c Cell,
        slots: &[Slot],
        accounting: Accounting,
        is_recorded: bool,
        absent: &[MachineId],
    ) -> Self {
        let mut is_absent = vec![false; cell.machines.len()];
        for machine in absent {
            is_absent[machine.index()] = true;
        }

        let is_wide = cell.machines.iter().any(|machine| {
            let Capacity { cpu, ram, disk, gpu_count } = &machine.capacity;
            disk.is_some() || *gpu_count > 0 || cpu.0 == 0 || ram.0 == 0
        });
        let mut occupancy = Occupancy::new(accounting, slots.len(), is_wide);
        occupancy.is_recorded = is_recorded;
        occupancy.cluster =
            cell.kube.as_ref().map(|kube| ClusterRules::new(cell, kube, slots, is_recorded));
        let mut shapes: BTreeMap<(i64, i64), usize> = BTreeMap::new();
        let mut last_capacity = None;
        for (row, &slot) in slots.iter().enumerate() {
            let capacity = &cell.machine(slot.machine).capacity;
            if is_absent[slot.machine.index()] && last_capacity == Some(capacity) {
                occupancy.hosts.repeat_last(slot);
                continue;
            }
            last_capacity = Some(capacity);

            let mut amounts = Amounts::of(&Resources {
                cpu: capacity.cpu,
                ram: capacity.ram,
                disk: capacity.disk.unwrap_or_default(),
                ..Resources::default()
            });
            if capacity.disk.is_none() {
                amounts.disk = DISK_UNSTATED;
            }
            let known = shapes.len();
            let shape = *shapes.entry((amounts.cpu, amounts.ram)).or_insert(known);
            occupancy.push_host(row, slot, None, amounts, capacity.gpu_count, shape);
        }
        let snapshot = Self { cell, occupancy, timeline: None };
        // Failure domains that jobs need are computed here, so that clones of the snapshot share
        // the work.
        for spread in cell.jobs.iter().flat_map(|job| &job.spread) {
            snapshot.domains.make(&snapshot, spread.domain);
        }
        snapshot
    }

    /// Makes a snapshot of the recorded state: every running task with a known host is placed
    /// there, whether or not it fits.
    ///
    /// # Panics
    /// If a machine that a task runs on is not in `slots`.
    #[must_use]
    pub fn recorded(cell: &'c Cell, slots: &[Slot], accounting: Accounting) -> Self {
        let mut snapshot = Self::new(cell, slots, accounting, true, &[]);
        let row_of: BTreeMap<MachineId, usize> =
            slots.iter().enumerate().map(|(row, slot)| (slot.machine, row)).collect();
        snapshot.place_running_tasks(&|machine| {
            *row_of.get(&machine).expect("the machine is in the snapshot")
        });
        snapshot
    }

    /// Places every running task that has a known host.
    fn place_running_tasks(&mut self, row_of: &dyn Fn(MachineId) -> usize) {
        let cell = self.cell;
        // Allocs come first, because they are the hosts of the tasks inside.
        for wanted in [JobKind::AllocSet, JobKind::Job] {
            for (id, job, task) in cell.tasks() {
                let TaskState::Running { on: Some(host) } = task.state else { continue };
                if job.kind != wanted {
                    continue;
                }
                let row = match host {
                    Host::Machine(machine) => Some(row_of(machine)),
                    // The alloc itself may have no place; then its tasks have none either.
                    Host::Alloc(alloc) => self.row_of_alloc(alloc),
                };
                if let Some(row) = row {
                    self.place_recorded(id, row, None);
                }
            }
        }
    }

    /// Combines a cell with an occupancy that was kept current while the cell changed. Copies
    /// nothing.
    #[must_use]
    pub fn resume(cell: &'c Cell, occupancy: Occupancy) -> Self {
        Self { cell, occupancy, timeline: None }
    }

    /// Lets hooks see the past of the cell.
    pub fn set_timeline(&mut self, timeline: Arc<RwLock<Timeline>>) {
        self.timeline = Some(timeline);
    }

    /// Names the services of the cell, for the passes that begin from now on.
    pub fn set_services(&mut self, services: Arc<Services>) {
        self.occupancy.set_services(services);
    }

    /// Lets the passes that begin from now on read the past usage of jobs.
    pub fn set_usage_history(&mut self, history: Option<Arc<dyn UsageHistory>>) {
        self.occupancy.set_usage_history(history);
    }

    /// Lets the passes that begin from now on read what each task stands to lose.
    pub fn set_stakes(&mut self, stakes: Option<Arc<dyn Stakes>>) {
        self.occupancy.set_stakes(stakes);
    }

    /// Returns the occupancy, to be kept while the cell changes. Copies nothing.
    #[must_use]
    pub fn into_rooms(self) -> Occupancy {
        self.occupancy
    }

    /// Returns the cell.
    #[must_use]
    pub fn cell(&self) -> &'c Cell {
        self.cell
    }

    /// Returns what a task is charged, or would be if it were placed, in the order and units of [`Occupancy::free`].
    #[must_use]
    pub fn charged(&self, task: TaskId) -> [i64; 6] {
        self.placed(task).map_or_else(|| self.demand(task).amounts(), |it| it.demand.amounts())
    }

    /// Whether a task is a pod that is being deleted, and so needs no new place after an eviction.
    #[must_use]
    pub fn is_terminating(&self, task: TaskId) -> bool {
        self.is_recorded
            && self
                .cell
                .kube
                .as_ref()
                .and_then(|kube| kube.spec_of(task))
                .is_some_and(|it| it.is_terminating)
    }

    pub(crate) fn cluster_mut(&mut self) -> Option<&mut ClusterRules> {
        self.occupancy.cluster.as_mut()
    }

    /// Returns the demand of a task.
    pub(crate) fn demand(&self, task: TaskId) -> Demand {
        Demand::of(self.cell, self.occupancy.accounting, task)
    }

    /// Places a task on a row, on the GPU devices that [`Gpus::choose`] returns.
    ///
    /// # Panics
    /// If the task has a place already or does not fit.
    pub fn place(&mut self, task: TaskId, row: usize) {
        self.place_on(task, row, None);
    }

    /// Places a task on a row and on the given GPU devices, one bit each. With `None`,
    /// [`Gpus::choose`] chooses them.
    ///
    /// # Panics
    /// If the task has a place already or does not fit there.
    pub fn place_on(&mut self, task: TaskId, row: usize, devices: Option<u16>) {
        let demand = self.demand(task);
        assert!(
            crate::state::feasible::fits(self, &demand, row),
            "{} does not fit",
            self.cell.task_name(task)
        );
        let gpus = &self.hosts[row].gpus;
        if let Some(devices) = devices {
            assert!(
                gpus.fits_on(devices, demand.gpu),
                "{} does not fit on devices {devices:#b}",
                self.cell.task_name(task)
            );
        }
        let gpu_devices = devices.or_else(|| gpus.choose(demand.gpu)).unwrap_or_default();
        self.occupancy.put(self.cell, task, demand, Placement { row, gpu_devices });
    }

    /// Places a task as [`Occupancy::place_recorded`] does.
    ///
    /// # Panics
    /// As [`Occupancy::place_recorded`] does.
    pub fn place_recorded(&mut self, task: TaskId, row: usize, devices: Option<u16>) {
        self.occupancy.place_recorded(self.cell, task, row, devices);
    }

    /// Places a task where it was before, on the same GPU devices, whether or not it fits.
    pub(crate) fn restore(&mut self, task: TaskId, placement: Placement) {
        let demand = self.demand(task);
        self.occupancy.put(self.cell, task, demand, placement);
    }

    /// Removes a task as [`Occupancy::remove`] does.
    ///
    /// # Panics
    /// As [`Occupancy::remove`] does.
    pub fn remove(&mut self, task: TaskId) -> Vec<TaskId> {
        self.occupancy.remove(task)
    }

    /// Updates a task's charge as [`Occupancy::recharge`] does.
    ///
    /// # Panics
    /// As [`Occupancy::recharge`] does.
    pub fn recharge(&mut self, task: TaskId) {
        self.occupancy.recharge(self.cell, task);
    }

    /// Charges a task as [`Occupancy::reserve`] does.
    ///
    /// # Panics
    /// As [`Occupancy::reserve`] does.
    pub fn reserve(&mut self, task: TaskId, cpu: MilliCpu, ram: Bytes) {
        self.occupancy.reserve(task, cpu, ram);
    }

    /// Closes a machine as [`Occupancy::close`] does.
    ///
    /// # Panics
    /// As [`Occupancy::close`] does.
    pub fn close(&mut self, row: usize) {
        self.occupancy.close(row);
    }

    /// Opens a machine as [`Occupancy::open`] does.
    ///
    /// # Panics
    /// As [`Occupancy::open`] does.
    pub fn open(&mut self, row: usize) {
        self.occupancy.open(row);
    }
}
