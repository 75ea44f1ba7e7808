//! A fault of the cell never ends a job, and never starts a task with `at_most_once` twice.
//!
//! The checks look at the probes: jobs whose programs behave in a known way. That every probe does end once the faults have
//! stopped is checked at the end of a run.

use std::collections::BTreeMap;

use cell::borglet::{ExitCause, Incarnation, TaskKey, WantedTask};
use cell::live::{DeathCause, TaskStep, What};

use super::{Invariant, Step};
use crate::probes::{CARELESS_USER, Probe};

/// Checks how the tasks of probes end.
#[derive(Debug)]
pub struct Survival;

impl Invariant for Survival {
    fn name(&self) -> &'static str {
        "a fault of the cell ends no job"
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        for event in &step.applied.events {
            let What::Task { job, task, step: TaskStep::Died(cause), .. } = &event.what else {
                continue;
            };
            let is_right = match Probe::of(job) {
                Some(Probe::Succeeds) => *cause == DeathCause::Finished,
                Some(Probe::RunsOnce) => *cause != DeathCause::Failed(ExitCause::Stopped),
                // The first task that fails takes the rest of a gang with it.
                Some(Probe::Overruns) => {
                    matches!(cause, DeathCause::Failed(ExitCause::Stopped) | DeathCause::Killed)
                }
                Some(Probe::HasWrongPath) | None => true,
            };
            if !is_right {
                return Err(format!("{job}/{} has ended as {cause:?}", task.index));
            }
        }
        match step.state.closures().find(|(_, closure)| closure.users.contains(CARELESS_USER)) {
            Some((machine, _)) => Err(format!("a wrong path has closed machine {}", machine.0)),
            None => Ok(()),
        }
    }
}

/// The programs with `at_most_once` that machines have started.
#[derive(Debug, Default)]
pub(crate) struct Starts {
    placements: BTreeMap<TaskKey, Incarnation>,
    /// First placement after the latest restore. A restore is the order to repeat what has happened since the saved state.
    pub counted_from: u64,
}

impl Starts {
    pub(crate) fn note(&mut self, task: &WantedTask) -> Result<(), String> {
        if Probe::of(&task.name) != Some(Probe::RunsOnce) || task.incarnation.0 < self.counted_from
        {
            return Ok(());
        }
        match self.placements.insert(task.key, task.incarnation) {
            Some(first) if first.0 >= self.counted_from => Err(format!(
                "{} may run at most once, but was started as {} and as {}",
                task.name, first.0, task.incarnation.0
            )),
            Some(_) | None => Ok(()),
        }
    }
}
