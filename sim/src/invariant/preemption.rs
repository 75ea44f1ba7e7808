//! Production tasks are never preempted, and no task is preempted for one of the same or a lower
//! priority.

use cell::live::{EvictCause, TaskStep, What};

use super::{Invariant, Step};

/// The invariant of this module.
#[derive(Debug)]
pub struct Preemption;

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
            let highest = step
                .assignments()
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
