//! The spot supply holds, a dedicated machine belongs to its task, and an autoscaler does not leave a task waiting for a
//! machine that it could rent.

use cell::{Machine, MachineId};
use scheduler::ClusterAutoscaler;

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::{Event, TaskEvent};
use crate::records::EndCause;

/// The time beyond a boot in which an autoscaler has to start some waiting task. It covers scans and back-off.
const PATIENCE_US: u64 = 900_000_000;

pub(super) struct Rentals;

impl Invariant for Rentals {
    fn name(&self) -> &'static str {
        "rentals"
    }

    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict {
        match *event {
            Event::InstantEnds { next_us } => {
                check_supply(cell)?;
                check_waiting_tasks(cell, next_us)
            }
            Event::Task { number, what: TaskEvent::Assigned { machine, .. }, .. } => {
                let machine = &cell.machines[machine.index()];
                if machine.is_dedicated && machine.tasks.len() > 1 {
                    let name = cell.name(number);
                    return Err(format!("task {name} is placed on another task's own machine"));
                }
                Ok(())
            }
            Event::Task {
                number,
                what: TaskEvent::Stopped { cause: EndCause::Preempted, machine, .. },
                ..
            } => {
                // A gang is preempted as a whole when it loses one of its machines.
                let is_gang = cell.input.history.is_gang(cell.task(number).id.job);
                if cell.machines[machine.index()].is_dedicated && !is_gang {
                    let name = cell.name(number);
                    return Err(format!("task {name} is preempted on its own machine, for nobody"));
                }
                Ok(())
            }
            _ => Ok(()),
        }
    }
}

/// Iterates over the machines that are up, or over those that are down.
fn machines(cell: &Observed<'_>, are_up: bool) -> impl Iterator<Item = MachineId> {
    let rows = (0..cell.machines.len()).filter(move |&row| cell.machines[row].is_up == are_up);
    rows.map(MachineId::from_index)
}

fn check_supply(cell: &Observed<'_>) -> Verdict {
    for (name, series) in cell.input.scenario.spot_supply.iter() {
        let (supply, _) = series.at(cell.now_us);
        let models = machines(cell, true).map(|machine| cell.input.history.machine_model(machine));
        let of_type = models.filter(|machine| machine.machine_type() == name);
        let count =
            of_type.map(Machine::terms).filter(|terms| terms.is_spot && terms.is_for_rent).count();
        if count as f64 > supply {
            return Err(format!("{count} spot machines of type {name} are up, of {supply}"));
        }
    }
    Ok(())
}

/// Checks a period up to `until_us` in which nothing happens to any task.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "readers limit a boot")]
fn check_waiting_tasks(cell: &Observed<'_>, until_us: u64) -> Verdict {
    let scenario = &cell.input.scenario;
    let options = cell.input.options;
    let rents_at_once = match scenario.autoscaler {
        Some(ClusterAutoscaler::Dedicated(waits_us)) => {
            waits_us.iter().all(|&wait_us| wait_us == 0)
        }
        other => other.is_some(),
    };
    let has_other_reasons_to_wait = scenario.queueing.settings.discipline.is_some()
        || scenario.schedulers.is_some()
        || scenario.decision_time != crate::DecisionTime::default()
        || options.away.is_some()
        || options.policy.is_own()
        || options.policy.hooks().is_some();
    let delays_us = PATIENCE_US + 2 * options.pass_every_us + scenario.grace_us;
    let idle_us = (until_us - cell.last_activity_us).saturating_sub(delays_us);
    if !rents_at_once || has_other_reasons_to_wait || idle_us == 0 {
        return Ok(());
    }

    let boots_s = cell.input.history.machine_models().map(|machine| machine.terms().boot_s);
    if idle_us < (boots_s.fold(0.0, f64::max) * 1e6) as u64 {
        return Ok(());
    }

    for &number in &cell.waiting {
        let task = cell.task(number);
        if task.machine.is_some() || cell.input.history.is_gang(task.id.job) {
            continue;
        }
        let is_remedy = |&machine: &MachineId| {
            let machine = cell.input.history.machine_model(machine);
            let terms = machine.terms();
            terms.is_for_rent && !terms.is_spot && cell.copies_on(number, machine) > 0
        };
        let minds_racks =
            cell.job_of(number).spread.iter().any(|rule| {
                rule.max_per_domain.is_some() && rule.domain != cell::DomainKind::Machine
            });
        if !minds_racks && let Some(machine) = machines(cell, false).find(is_remedy) {
            let name = cell.name(number);
            let machine = cell.input.history.cell.machine(machine);
            return Err(format!("task {name} waits, and machine {} is not rented", machine.name));
        }
    }
    Ok(())
}
