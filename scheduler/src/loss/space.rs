//! Room on one host, with each GPU device counted separately.

use cell::{GPU_DEVICE_COUNT_MAX, GpuRequest, TaskId};

use crate::state::snapshot::{Amounts, Demand, Snapshot};

/// Room on one host: what is free, or what some tasks would free.
#[derive(Clone, Copy, Debug, Default)]
pub struct Space {
    pub(super) amounts: Amounts,
    /// The milli-GPU on each device.
    pub(super) devices: [u16; GPU_DEVICE_COUNT_MAX],
}

impl Space {
    /// Returns the free room of a host.
    #[must_use]
    pub fn free_on(snapshot: &Snapshot<'_>, row: usize) -> Self {
        let host = &snapshot.hosts[row];
        Self { amounts: host.free, devices: host.gpus.free }
    }

    /// Returns the room of a placed task.
    ///
    /// # Panics
    /// If the task has no place.
    #[must_use]
    pub fn held_by(snapshot: &Snapshot<'_>, task: TaskId) -> Self {
        let placed = snapshot.placed(task).expect("the task has a place");
        Self::on_devices(&placed.demand, placed.at().gpu_devices)
    }

    /// Returns the room that a task takes on some GPU devices, which are given as one bit each.
    #[must_use]
    pub fn on_devices(demand: &Demand, bits: u16) -> Self {
        let milli = share(demand.gpu);
        Self {
            amounts: demand.charge,
            devices: std::array::from_fn(|device| if bits >> device & 1 == 1 { milli } else { 0 }),
        }
    }

    /// Adds other room.
    #[must_use]
    #[inline]
    pub fn plus(mut self, other: &Self) -> Self {
        self.amounts.add(other.amounts);
        for (own, more) in self.devices.iter_mut().zip(other.devices) {
            *own = own.saturating_add(more);
        }
        self
    }

    /// Subtracts other room.
    #[must_use]
    #[inline]
    pub fn minus(mut self, other: &Self) -> Self {
        self.amounts.subtract(other.amounts);
        for (own, less) in self.devices.iter_mut().zip(other.devices) {
            *own = own.saturating_sub(less);
        }
        self
    }

    /// Returns the smaller amount of each resource and device.
    #[must_use]
    #[inline]
    pub fn least(self, other: &Self) -> Self {
        let (own, others) = (self.amounts, other.amounts);
        Self {
            amounts: Amounts {
                cpu: own.cpu.min(others.cpu),
                ram: own.ram.min(others.ram),
                disk: own.disk.min(others.disk),
            },
            devices: std::array::from_fn(|device| self.devices[device].min(other.devices[device])),
        }
    }

    /// Whether some room fits into this room, on the same devices.
    #[must_use]
    pub fn contains(&self, other: &Self) -> bool {
        let has = |(own, asked): (i64, i64)| asked <= 0 || asked <= own;
        self.totals().into_iter().zip(other.totals()).all(has)
            && self.devices.iter().zip(&other.devices).all(|(own, asked)| asked <= own)
    }

    /// Whether a task fits into this room, on any devices.
    #[must_use]
    pub fn holds(&self, demand: &Demand) -> bool {
        self.lack(demand) == [0; 4]
    }

    /// Takes the room of a task that fits.
    pub fn take(&mut self, demand: &Demand) {
        *self = self.minus(&Self::on_devices(demand, self.devices_for(demand)));
    }

    /// Returns the fullest GPU devices that have room for a task, as one bit each.
    #[must_use]
    pub fn devices_for(&self, demand: &Demand) -> u16 {
        let milli = share(demand.gpu);
        let mut bits = 0;
        for _ in 0..demand.gpu.count {
            let usable = (0..GPU_DEVICE_COUNT_MAX)
                .filter(|&device| bits >> device & 1 == 0 && self.devices[device] >= milli);
            bits |=
                usable.min_by_key(|&device| self.devices[device]).map_or(0, |device| 1 << device);
        }
        bits
    }

    /// Returns the milli-GPU on each device.
    #[must_use]
    pub const fn devices(&self) -> &[u16; GPU_DEVICE_COUNT_MAX] {
        &self.devices
    }

    fn ascending_devices(&self) -> [u16; GPU_DEVICE_COUNT_MAX] {
        let mut devices = self.devices;
        devices.sort_unstable();
        devices
    }

    /// Returns the CPU, RAM, disk and milli-GPU that are missing for a task. Of the GPUs, the emptiest devices count.
    pub(crate) fn lack(&self, demand: &Demand) -> [i64; 4] {
        let missing = |need: i64, free: i64| if need > 0 { (need - free).max(0) } else { 0 };
        let milli = share(demand.gpu);
        let gpu = match demand.gpu.count {
            0 => 0,
            1 => milli.saturating_sub(self.devices.iter().copied().max().unwrap_or(0)).into(),
            count => {
                let emptiest = self.ascending_devices().into_iter().rev().take(count as usize);
                emptiest.map(|free| i64::from(milli.saturating_sub(free))).sum()
            }
        };
        let (need, free) = (demand.charge, self.amounts);
        [
            missing(need.cpu, free.cpu),
            missing(need.ram, free.ram),
            missing(need.disk, free.disk),
            gpu,
        ]
    }

    /// Returns the CPU, RAM, disk and milli-GPU.
    #[must_use]
    pub fn totals(&self) -> [i64; 4] {
        let gpu = self.devices.iter().copied().map(i64::from).sum();
        [self.amounts.cpu, self.amounts.ram, self.amounts.disk, gpu]
    }
}

/// Returns what a task without a place needs.
#[must_use]
pub fn demand_of(snapshot: &Snapshot<'_>, task: TaskId) -> Demand {
    snapshot.demand(task)
}

fn share(request: GpuRequest) -> u16 {
    u16::try_from(request.milli_each.0).unwrap_or(u16::MAX)
}
