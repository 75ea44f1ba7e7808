//! A drain finishes every job that can run, and does not go on for the jobs that cannot.
//!
//! Whether a job can run is decided conservatively: the cell is empty at the end, and the limits of the job fit.

use std::collections::{BTreeMap, BTreeSet};

use cell::Machine;
use scheduler::ClusterAutoscaler;
use traces_model::history::TaskNumber;

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::Event;
use crate::records::seconds;
use crate::scenario::DecisionTime;

/// The longest time for which a drain may go on after the last event of a task and the end of the trace.
const IDLE_US_MAX: u64 = 7_200_000_000;

pub(super) struct Completion;

impl Invariant for Completion {
    fn name(&self) -> &'static str {
        "completion"
    }

    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict {
        let Event::Drained = event else { return Ok(()) };
        // Endless tasks keep their room, and a hook may keep a task waiting for its own reasons.
        let is_empty = cell.machines.iter().all(|machine| machine.tasks.is_empty());
        let may_refuse = cell.has_hook(&["admit", "schedule", "score", "plan", "provision"]);
        if !is_empty || may_refuse || cell.input.scenario.is_recorded {
            return Ok(());
        }

        let mut checked_jobs = BTreeSet::new();
        // A scheduler that takes time, or that is away, may need long to find out that a job does not fit.
        let mut has_reason_to_wait = cell.waiting.is_empty()
            || cell.input.scenario.decision_time != DecisionTime::default()
            || cell.input.scenario.schedulers.is_some()
            || cell.input.options.away.is_some();
        for &number in &cell.waiting {
            if !checked_jobs.insert(cell.task(number).id.job) {
                continue;
            }
            // Omega's schedulers abandon jobs, and a warning counts those.
            if cell.input.scenario.schedulers.is_none() && can_run(cell, number, Supply::Certain) {
                return Err(format!("task {} fits the cell, but never ends", cell.name(number)));
            }
            has_reason_to_wait |= can_run(cell, number, Supply::Possible);
        }

        let busy_until_us = cell.last_activity_us.max(cell.input.history.end_us);
        let idle_us = cell.now_us.saturating_sub(busy_until_us);
        let repair_us = cell.input.scenario.outages.map_or(0, |outages| outages.repair_us);
        if idle_us > IDLE_US_MAX + repair_us + cell.input.options.pass_every_us
            && !has_reason_to_wait
        {
            let idle_s = seconds(idle_us);
            return Err(format!("the drain has waited {idle_s} s for tasks that fit nowhere"));
        }
        Ok(())
    }
}

/// Which of the machines for rent count.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Supply {
    /// The machines that can be rented whatever the spot market does.
    Certain,
    /// All machines up to the `max` of each type.
    Possible,
}

/// Machines that a gang can use together.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MachineGroup<'a> {
    /// The rack, if the gang needs a single one.
    rack: Option<&'a str>,
    /// Whether each machine is rented for one task. A gang has only such machines, or none.
    is_dedicated: bool,
}

/// Whether the empty cell certainly holds a waiting task, together with the rest of its gang.
fn can_run(cell: &Observed<'_>, number: TaskNumber, supply: Supply) -> bool {
    let job = cell.task(number).id.job;
    let members: Vec<TaskNumber> = if cell.input.history.is_gang(job) {
        cell.tasks_of(job).filter(|&task| cell.task(task).is_waiting).collect()
    } else {
        vec![number]
    };
    let has_spread_limit =
        cell.job_of(number).spread.iter().any(|rule| rule.max_per_domain.is_some());
    if members.len() > 1 && has_spread_limit {
        return supply == Supply::Possible;
    }

    let dedicates = matches!(cell.input.scenario.autoscaler, Some(ClusterAutoscaler::Dedicated(_)));
    let mut room: BTreeMap<MachineGroup<'_>, u64> = BTreeMap::new();
    for (row, observed) in cell.machines.iter().enumerate() {
        let machine = cell.input.history.machine_model(cell::MachineId::from_index(row));
        let rack = machine.rack.as_deref().filter(|_| cell.needs_one_rack(job));
        let is_available = observed.is_up || can_be_rented(cell, machine, supply);
        if !is_available || rack.is_none() && cell.needs_one_rack(job) {
            continue;
        }
        let is_dedicated = dedicates && (!observed.is_up || observed.is_dedicated);
        let copies = members.iter().map(|&task| cell.copies_on(task, machine)).min().unwrap_or(0);
        *room.entry(MachineGroup { rack, is_dedicated }).or_default() +=
            if is_dedicated { copies.min(1) } else { copies };
    }
    room.values().any(|&count| count >= members.len() as u64)
}

fn can_be_rented(cell: &Observed<'_>, machine: &Machine, supply: Supply) -> bool {
    let scenario = &cell.input.scenario;
    scenario.autoscaler.is_some()
        && machine.terms().is_for_rent
        && (supply == Supply::Possible
            || !scenario.spot_supply.contains_key(machine.machine_type()))
}
