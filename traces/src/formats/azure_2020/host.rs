//! The machine type of a replay, and what each VM type requests of it.

use std::collections::BTreeMap;

use cell::{Capacity, Machine};
use traces_tables::rows::rounded;
use warnings::{Problem, problem};

use super::vm_types::{Demand, VmTypes};

/// The share of its CPU demand that a VM may lose to rounding without a note. Our own choice.
const ROUNDING_SHARE_MAX: f64 = 0.01;

/// What all machines of a replay are.
pub(super) struct Host {
    /// A `machineId` of the table `vmType`.
    pub(super) machine_type: i64,
    capacity: Capacity,
}

/// What a VM requests of the host.
pub(super) struct Request {
    pub(super) milli_cpu: u64,
    pub(super) ram: u64,
    pub(super) disk: u64,
    /// Whether the host has so few cores that thousandths of a core are too coarse for the demand.
    pub(super) is_coarse: bool,
}

/// The request of each `vmTypeId`; `None` for a VM type that runs only on other machine types.
pub(super) type Requests = BTreeMap<i64, Option<Request>>;

impl Host {
    /// Returns what the machines have in common; `None` if there are none, or their type is no number.
    pub(super) fn of(machines: &[Machine]) -> Result<Option<Self>, Problem> {
        let Some(first) = machines.first() else { return Ok(None) };
        let is_alike = |machine: &Machine| {
            machine.capacity == first.capacity && machine.machine_type() == first.machine_type()
        };
        if !machines.iter().all(is_alike) {
            return Err(
                "a VM has another demand on each machine type, so all machines need the same type and size".into(),
            );
        }
        if first.capacity.cpu.0 == 0 || first.capacity.ram.0 == 0 {
            return Err(problem!(
                BadValue,
                "its demands are fractions of a machine, so {--cluster} needs cpu= and ram="
            ));
        }
        let machine_type = first.machine_type().parse().ok();
        Ok(machine_type.map(|machine_type| Self { machine_type, capacity: first.capacity.clone() }))
    }

    pub(super) fn has_disk(&self) -> bool {
        self.capacity.disk.is_some()
    }

    pub(super) fn requests(&self, vm_types: &VmTypes) -> Requests {
        let own = vm_types.demands.get(&self.machine_type);
        let request = |vm_type| Some(self.request(own?.get(vm_type)?));
        let all = vm_types.demands.values().flat_map(BTreeMap::keys);
        all.map(|vm_type| (*vm_type, request(vm_type))).collect()
    }

    fn request(&self, demand: &Demand) -> Request {
        let milli_cpu = part_of(self.capacity.cpu.0, demand.core);
        let exact_milli_cpu = self.capacity.cpu.0 as f64 * demand.core;
        Request {
            milli_cpu,
            ram: part_of(self.capacity.ram.0, demand.memory),
            disk: self.capacity.disk.map_or(0, |disk| part_of(disk.0, demand.ssd)),
            is_coarse: (milli_cpu as f64) < exact_milli_cpu * (1.0 - ROUNDING_SHARE_MAX),
        }
    }
}

/// Returns a fraction of an amount. It is rounded down, so that VMs whose fractions add up to 1 fit one machine.
fn part_of(amount: u64, fraction: f64) -> u64 {
    // A product such as 0.29 × 100 is a little below the whole number that it stands for.
    const FLOAT_ERROR_MAX: f64 = 1e-3;
    rounded((amount as f64 * fraction + FLOAT_ERROR_MAX).floor()).unsigned_abs().min(amount)
}
