//! Tasks of lost machines are evicted at a limited rate, and not at all while too many machines are
//! down.

use std::collections::VecDeque;

use cell::live::{EvictCause, TaskStep, Timestamp, What};

use super::{Invariant, Step};

/// Times of the evictions from lost machines within the last second.
#[derive(Debug, Default)]
pub struct EvictionRate {
    recent: VecDeque<Timestamp>,
}

impl Invariant for EvictionRate {
    fn name(&self) -> &'static str {
        "lost machines lose their tasks at the limited rate"
    }

    fn check(&mut self, step: &Step<'_>) -> Result<(), String> {
        let rate = step.state.settings().lost_evictions_per_second as usize;
        for event in &step.applied.events {
            let What::Task { job, step: TaskStep::Evicted(EvictCause::MachineLost), .. } =
                &event.what
            else {
                continue;
            };
            // A machine that reports a reboot is not lost, and its tasks are gone in any case.
            if step.state.fault_behind(event).is_some() {
                continue;
            }
            if step.before.is_mass_loss {
                return Err(format!(
                    "{job} was evicted from a lost machine during a mass loss; machines and lost \
                     machines: {:?}",
                    step.before.machines
                ));
            }
            self.recent.push_back(event.at);
            while self.recent.front().is_some_and(|first| event.at.since_ms(*first) >= 1000) {
                self.recent.pop_front();
            }
            // Unused evictions of the second before may be saved up, and an alloc's tasks are
            // evicted with it.
            if self.recent.len() > 2 * rate + 8 {
                return Err(format!(
                    "{} tasks of lost machines were evicted within a second",
                    self.recent.len()
                ));
            }
        }
        Ok(())
    }
}
