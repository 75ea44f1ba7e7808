//! Stops tasks that have run for as long as their jobs allow, from version 5 of the rules on.
//!
//! Each borglet measures the run times of its tasks with a monotonic clock, and reports them at every poll. So neither a
//! clock that is set, nor a new leader, nor a time without any master changes when a limit is reached.

use std::collections::BTreeMap;

use cell::borglet::{Incarnation, TaskKey};
use cell::live::{ExtendedOp, Phase, State, Timestamp};

use crate::{Core, Output, UsageSample};

/// Time between two rounds, in milliseconds.
const EVERY_MS: u64 = 500;

/// Maximum number of tasks that are stopped in one round.
const TASK_COUNT_MAX: usize = 4_096;

/// The tasks that will reach their time limit before their machines are polled again.
#[derive(Debug, Default)]
pub(crate) struct RunTimes {
    near_limit: BTreeMap<Incarnation, RunTime>,
    /// Steady time of the last round.
    round_ms: u64,
}

/// A task's run time in a report.
#[derive(Clone, Copy, Debug)]
struct RunTime {
    task: TaskKey,
    age_ms: u64,
    /// Steady time of the report.
    heard_ms: u64,
}

impl RunTime {
    /// Returns the steady time at which the task reaches its limit, if the task still runs and that time comes before the
    /// next poll. A longer extrapolation could blame a task that has finished on a silent machine.
    fn due_ms(&self, state: &State, incarnation: Incarnation) -> Option<u64> {
        let id = state.task_id(self.task)?;
        let limit_ms = u64::from(state.job_at(id.job).spec.run.time_limit_seconds?) * 1000;
        let left_ms = limit_ms.saturating_sub(self.age_ms);
        let runs = matches!(state.record(id).phase, Phase::Running { place, .. } if place.incarnation == incarnation);
        (runs && left_ms <= state.settings().poll_interval_ms).then_some(self.heard_ms + left_ms)
    }
}

impl RunTimes {
    /// Takes in the run times of a machine's report.
    pub(crate) fn sample(&mut self, state: &State, steady_ms: u64, samples: &[UsageSample]) {
        if state.rules() < 5 {
            return;
        }
        for &(task, incarnation, _, age_ms, _) in samples {
            let run_time = RunTime { task, age_ms, heard_ms: steady_ms };
            if run_time.due_ms(state, incarnation).is_some() {
                self.near_limit.insert(incarnation, run_time);
            }
        }
    }
}

impl Core {
    pub(crate) fn time_limit_round(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        let steady_ms = leader.clock.steady_ms();
        if steady_ms < leader.run_times.round_ms + EVERY_MS {
            return;
        }
        leader.run_times.round_ms = steady_ms;

        // If the proposal is lost, the next report brings the tasks up again.
        let mut overdue = BTreeMap::new();
        leader.run_times.near_limit.retain(|&incarnation, run_time| {
            let Some(due_ms) = run_time.due_ms(&self.state, incarnation) else { return false };
            // Wait until a returning machine is marked as up, or its gang would start again instead of failing.
            let is_put_off = || {
                let job = self.state.job_of(run_time.task.job);
                job.is_some_and(|job| {
                    leader.contacts.is_gang_returning(&self.state, job, steady_ms)
                })
            };
            let is_stopped = due_ms <= steady_ms && overdue.len() < TASK_COUNT_MAX && !is_put_off();
            if is_stopped {
                overdue.insert(incarnation, run_time.task);
            }
            !is_stopped
        });
        if !overdue.is_empty() {
            self.propose(now, ExtendedOp::TimeOut(overdue).into(), out);
        }
    }
}
