//! No placement overfills a machine.
//!
//! The trace itself may overfill a machine, and so may reservations that rise. Therefore only the placements of the replay are
//! checked, and only for the resources that the new task asks for.

use cell::{Bytes, MilliCpu, Resources};
use traces_model::history::TaskNumber;

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::{Event, TaskEvent};

pub(super) struct Capacity;

impl Invariant for Capacity {
    fn name(&self) -> &'static str {
        "capacity"
    }

    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict {
        let Event::Task { number, what, .. } = *event else { return Ok(()) };
        let TaskEvent::Assigned { machine, is_given: false } = what else { return Ok(()) };

        let check = |unit: &str, capacity: u64, amount: &dyn Fn(TaskNumber) -> u64| {
            let tasks = &cell.machines[machine.index()].tasks;
            let total: u64 = tasks.iter().map(|&task| amount(task)).sum();
            if amount(number) == 0 || total <= capacity {
                return Ok(());
            }
            Err(format!(
                "with task {}, machine {} is charged {total} {unit} of {capacity}",
                cell.name(number),
                cell.machine(machine).name
            ))
        };

        let capacity = &cell.machine(machine).capacity;
        let milli_gpus = u64::from(capacity.gpu_count) * 1000;
        check("milli-cores", capacity.cpu.0, &|task| charge(cell, task).cpu.0)?;
        check("bytes of memory", capacity.ram.0, &|task| charge(cell, task).ram.0)?;
        check("milli-GPUs", milli_gpus, &|task| charge(cell, task).gpu.total().0)?;
        if let Some(disk) = capacity.disk {
            check("bytes of disk", disk.0, &|task| charge(cell, task).disk.0)?;
        }
        check("production milli-cores", capacity.cpu.0, &|task| promise(cell, task).cpu.0)?;
        check("production bytes", capacity.ram.0, &|task| promise(cell, task).ram.0)
    }
}

/// Returns what a task is charged in the account that all tasks share.
fn charge(cell: &Observed<'_>, number: TaskNumber) -> Resources {
    let task = cell.task(number);
    let mut charge = cell.input.options.accounting.charge(cell.input.history.cell.task(task.id));
    if let Some(reservation) = task.reservation {
        charge.cpu = MilliCpu(reservation.milli_cpu);
        charge.ram = Bytes(reservation.bytes);
    }
    charge
}

/// Returns what a task is charged in the separate account for the limits of production tasks.
fn promise(cell: &Observed<'_>, number: TaskNumber) -> Resources {
    let is_production = cell.job_of(number).priority.band().is_prod();
    if is_production && cell.input.options.accounting.keeps_limits_apart() {
        cell.limit(number)
    } else {
        Resources::default()
    }
}
