//! No gang is ever placed in part: while one of its tasks waits or is being evicted, none has a place, unless these
//! and the finished ones reach the gang's minimum.

use cell::live::{AfterStop, DeathCause, Phase};

use super::{Invariant, Step};

/// The invariant of this module.
#[derive(Debug)]
pub struct WholeGangs;

impl Invariant for WholeGangs {
    fn name(&self) -> &'static str {
        "no gang is placed in part"
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        for (_, job) in step.state.jobs().filter(|(_, job)| job.spec.run.gang) {
            let count =
                |is: fn(&Phase) -> bool| job.tasks.iter().filter(|task| is(&task.phase)).count();
            let placed = count(|it| matches!(it, Phase::Assigned(_) | Phase::Running { .. }));
            let missing = count(|it| {
                matches!(
                    it,
                    Phase::Waiting { .. } | Phase::Stopping { then: AfterStop::Requeue(_), .. }
                )
            });
            let finished =
                count(|it| matches!(it, Phase::Dead { cause: DeathCause::Finished, .. }));
            if placed > 0
                && missing > 0
                && job.spec.run.gang_min.is_none_or(|min| placed + finished < min as usize)
            {
                return Err(format!(
                    "{} has {placed} tasks with places and {missing} without",
                    job.name()
                ));
            }
        }
        Ok(())
    }
}
