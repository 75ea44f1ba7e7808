//! Every placement of the replay obeys the hard rules, and no task stays on a machine that is down.
//!
//! Partitions, features and machine types without a speed are all constraints.

use cell::kube::PODS_DEFAULT;
use cell::{DomainKind, MachineId};
use traces_model::history::TaskNumber;

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::{Event, TaskEvent};

pub(super) struct HardRules;

impl Invariant for HardRules {
    fn name(&self) -> &'static str {
        "hard rules"
    }

    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict {
        match *event {
            Event::Task {
                number, what: TaskEvent::Assigned { machine, is_given: false }, ..
            } => check_placement(cell, number, machine).map_err(|problem| {
                let machine = &cell.machine(machine).name;
                format!("task {} is placed on machine {machine}, {problem}", cell.name(number))
            }),
            // A recorded schedule evicts a little after the machine has left.
            Event::MachineDown(machine) if !cell.input.scenario.is_recorded => {
                match cell.machines[machine.index()].tasks.first() {
                    Some(&task) => Err(format!(
                        "task {} stays on machine {}, which is down",
                        cell.name(task),
                        cell.machine(machine).name
                    )),
                    None => Ok(()),
                }
            }
            _ => Ok(()),
        }
    }
}

fn check_placement(cell: &Observed<'_>, number: TaskNumber, id: MachineId) -> Verdict {
    let job = cell.job_of(number);
    let machine = &cell.machines[id.index()];
    if !machine.is_up {
        return Err("which is down".to_owned());
    }
    if !job.constraints.iter().all(|constraint| constraint.allows(&cell.machine(id).attributes)) {
        return Err("which its constraints forbid".to_owned());
    }

    let counts_pods = cell.input.options.policy.abilities().reads_pods
        && cell.input.history.cell.kube.is_none()
        && !cell.input.has_processor_tasks;
    if counts_pods && machine.tasks.len() as u64 > PODS_DEFAULT.unsigned_abs() {
        return Err(format!("which already has {PODS_DEFAULT} pods"));
    }

    if job.different_machines {
        check_spread(cell, number, id, DomainKind::Machine, 1)?;
    }
    for spread in &job.spread {
        if let Some(limit) = spread.max_per_domain {
            check_spread(cell, number, id, spread.domain, limit)?;
        }
    }
    Ok(())
}

/// Checks that a task's job has at most `limit` tasks in the failure domain of a machine.
fn check_spread(
    cell: &Observed<'_>,
    number: TaskNumber,
    machine: MachineId,
    kind: DomainKind,
    limit: u32,
) -> Verdict {
    let job = cell.task(number).id.job;
    let Some(domain) = cell.machine(machine).domain(kind) else { return Ok(()) };
    let count = if kind == DomainKind::Machine {
        let neighbours = cell.machines[machine.index()].tasks.iter();
        neighbours.filter(|&&task| cell.task(task).id.job == job).count()
    } else {
        let machines = cell.tasks_of(job).filter_map(|task| cell.task(task).machine);
        machines.filter(|&other| cell.machine(other).domain(kind) == Some(domain)).count()
    };

    if count > limit as usize {
        return Err(format!("so its job has {count} tasks in one {}, not {limit}", kind.name()));
    }
    Ok(())
}
