//! Production tasks are never preempted, and no task is preempted for one of the same or a lower
//! priority.

use cell::live::{Assignment, EvictCause, ExtendedOp, Op, TaskStep, What};

use super::{Invariant, Step};

/// The invariant of this module.
#[derive(Debug)]
pub struct Preemption;

fn assignments(op: &Op) -> Vec<Assignment> {
    match op.extended() {
        Some(ExtendedOp::Reassign(tasks)) => tasks.into_iter().map(|it| it.1).collect(),
        Some(_) | None => op.assignments().cloned().collect(),
    }
}

impl Invariant for Preemption {
    fn name(&self) -> &'static str {
        "production is never preempted"
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        for event in &step.applied.events {
            let What::Task { job, step: TaskStep::Notified(EvictCause::Preempted), .. } =
                &event.what
            else {
                continue;
            };
            let Some(victim) = step.state.job(job) else { continue };
            if victim.spec.priority >= 120 {
                return Err(format!("{job} of priority {} was preempted", victim.spec.priority));
            }
            let placed = step.entry.into_iter().flat_map(|entry| &entry.commands);
            let highest = placed
                .flat_map(|command| assignments(&command.op))
                .filter_map(|assignment| step.state.job_of(assignment.task.job))
                .map(|job| job.spec.priority)
                .max();
            if highest.is_none_or(|highest| highest <= victim.spec.priority) {
                return Err(format!(
                    "{job} of priority {} was preempted for {highest:?}",
                    victim.spec.priority
                ));
            }
        }
        Ok(())
    }
}
