//! The waiting tasks of a gang start in the same instant, and a gang that needs one rack runs in one rack.

use std::collections::BTreeSet;

use cell::JobId;
use traces_model::history::TaskNumber;

use super::{Invariant, Observed, Verdict};
use crate::metrics::event::{Event, TaskEvent};

#[derive(Default)]
pub(super) struct Gangs {
    /// The gangs of which a waiting task has started in this instant.
    started: BTreeSet<JobId>,
    /// The gangs of which a task has been placed in this instant.
    placed: BTreeSet<JobId>,
    /// The tasks of gangs that have stopped in this instant. They may wait again although they started with their gang.
    stopped: BTreeSet<TaskNumber>,
}

impl Invariant for Gangs {
    fn name(&self) -> &'static str {
        "gangs"
    }

    fn check(&mut self, event: &Event<'_>, cell: &Observed<'_>) -> Verdict {
        match *event {
            Event::Task { number, what, .. } if !cell.input.scenario.is_recorded => {
                let job = cell.task(number).id.job;
                match what {
                    _ if !cell.input.history.is_gang(job) => false,
                    TaskEvent::StoppedWaiting => self.started.insert(job),
                    TaskEvent::Assigned { is_given: false, .. } => self.placed.insert(job),
                    TaskEvent::Stopped { .. } => self.stopped.insert(number),
                    _ => false,
                };
                Ok(())
            }
            Event::InstantEnds { .. } => {
                let Self { started, placed, stopped } = std::mem::take(self);
                started.into_iter().try_for_each(|job| check_whole(cell, job, &stopped))?;
                placed.into_iter().try_for_each(|job| check_rack(cell, job))
            }
            _ => Ok(()),
        }
    }
}

fn check_whole(cell: &Observed<'_>, job: JobId, stopped: &BTreeSet<TaskNumber>) -> Verdict {
    let is_left_out = |task: &TaskNumber| cell.task(*task).is_waiting && !stopped.contains(task);
    let Some(left_out) = cell.tasks_of(job).find(is_left_out) else { return Ok(()) };

    let started_count = cell.tasks_of(job).filter(|task| !is_left_out(task)).count();
    let minimum = cell.input.history.terms(job).and_then(|terms| terms.gang_min);
    if minimum.is_some_and(|minimum| started_count >= minimum as usize) {
        return Ok(());
    }
    Err(format!("a gang starts without its task {}", cell.name(left_out)))
}

fn check_rack(cell: &Observed<'_>, job: JobId) -> Verdict {
    let machines = cell.tasks_of(job).filter_map(|task| cell.task(task).machine);
    let racks: BTreeSet<_> = machines.map(|machine| &cell.machine(machine).rack).collect();
    if racks.len() > 1 && cell.needs_one_rack(job) {
        let name = &cell.input.history.cell.job(job).name;
        return Err(format!("gang {name} needs one rack, and is placed in {}", racks.len()));
    }
    Ok(())
}
