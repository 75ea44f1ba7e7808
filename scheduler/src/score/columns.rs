//! Machines as columns of numbers, one value for each machine.

use std::collections::BTreeMap;

use cell::DomainKind;

use crate::score::HostView;
use crate::state::amounts::UNITS;
use crate::state::snapshot::Snapshot;

/// The machines of a pass, in the order of their rows. CPU is in cores, RAM and disk are in GiB, GPUs
/// in devices.
#[derive(Clone, Debug, Default)]
pub struct Machines {
    /// Free amounts for the task: by limits or by reservations, as the accounting says.
    pub free: [Vec<f64>; 4],
    /// Capacities in the same order: CPU, RAM, disk, GPU; 0 if a machine has none or does not say it.
    pub capacity: [Vec<f64>; 4],
    /// Free share of each GPU device, sixteen for each machine, 0 beyond the existing ones.
    pub device_free: Vec<f64>,
    /// Number of tasks on each machine.
    pub task_count: Vec<f64>,
    /// Number of the rack, -1 without one. Copies of a machine are in racks of their own.
    pub rack: Vec<i64>,
    /// Number of the power domain, in the same way.
    pub power: Vec<i64>,
}

/// Number of GPU devices for which each machine has a column.
pub(crate) const DEVICE_COUNT: usize = cell::GPU_DEVICE_COUNT_MAX;

impl Machines {
    /// Makes the columns of a snapshot, in which only the failure domains are filled in.
    pub(crate) fn of(snapshot: &Snapshot<'_>) -> Self {
        let count = snapshot.machine_count();
        let column = || vec![0.0; count];
        Self {
            free: std::array::from_fn(|_| column()),
            capacity: std::array::from_fn(|_| column()),
            device_free: vec![0.0; count * DEVICE_COUNT],
            task_count: column(),
            rack: domains(snapshot, DomainKind::Rack),
            power: domains(snapshot, DomainKind::Power),
        }
    }

    #[expect(clippy::cast_precision_loss, reason = "a count of tasks")]
    pub(crate) fn set(&mut self, row: usize, host: &HostView, task_count: usize) {
        for (resource, unit) in UNITS.iter().enumerate() {
            self.free[resource][row] = host.free[resource] / unit;
            self.capacity[resource][row] = host.capacity[resource] / unit;
        }
        let devices = &mut self.device_free[row * DEVICE_COUNT..][..DEVICE_COUNT];
        for (free, &milli) in devices.iter_mut().zip(&host.device_free) {
            *free = f64::from(milli) / 1000.0;
        }
        self.task_count[row] = task_count as f64;
    }
}

/// Numbers the failure domains of one kind in the order of the machines.
fn domains(snapshot: &Snapshot<'_>, kind: DomainKind) -> Vec<i64> {
    let mut numbers = BTreeMap::new();
    let number = |row| {
        let slot = snapshot.slot(row);
        let Some(name) = snapshot.cell.machine(slot.machine).domain(kind) else { return -1 };
        let next = i64::try_from(numbers.len()).unwrap_or(i64::MAX);
        *numbers.entry((name, slot.clone)).or_insert(next)
    };
    (0..snapshot.machine_count()).map(number).collect()
}
