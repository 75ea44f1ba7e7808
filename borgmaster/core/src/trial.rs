//! Ends the trial of an update: once all its tasks run well, or when it has made no progress for too long.
//!
//! Progress is noted by the leader alone, so its successor gives each update the full time again.

use std::collections::BTreeMap;

use cell::JobId;
use cell::live::{DeathCause, Op, Phase, ReleaseStep, State, Timestamp};

use crate::{Core, Output};

/// Progress of the updates on trial, by the job's number and the start of the trial.
pub(crate) type Trials = BTreeMap<(u64, Timestamp), Progress>;

/// The most new tasks that have run well together, and when the update last moved on.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Progress {
    well_count: u32,
    at: Timestamp,
}

impl Core {
    pub(crate) fn trial_round(&mut self, now: Timestamp, out: &mut Vec<Output>) {
        let Some(leader) = &mut self.leader else { return };
        let before = std::mem::take(&mut leader.trials);
        let mut ops = Vec::new();
        for (slot, trial) in self.state.trials() {
            let job = self.state.job_at(slot);
            let key = (job.uid, trial.since);
            let mut progress =
                before.get(&key).copied().unwrap_or(Progress { well_count: 0, at: now });
            let step = progress.judge(&self.state, slot, now);
            ops.extend(step.map(|step| Op::Release { job: job.name().to_owned(), step }));
            leader.trials.insert(key, progress);
        }
        ops.into_iter().for_each(|op| self.propose(now, op, out));
    }
}

impl Progress {
    /// Returns the end of the trial, if it has come.
    fn judge(&mut self, state: &State, slot: JobId, now: Timestamp) -> Option<ReleaseStep> {
        let job = state.job_at(slot);
        let (mut has_old, mut has_ill, mut well_count) = (false, false, 0);
        for task in job.tasks.iter().take(job.spec.count as usize) {
            if let Phase::Dead { cause, .. } = &task.phase {
                has_ill |= matches!(cause, DeathCause::Failed(_)) && !job.is_outdated(task);
            } else if job.is_outdated(task) {
                has_old = true;
            } else if job.does_well(task, now) {
                well_count += 1;
            } else {
                has_ill = true;
            }
        }
        if !has_old && !has_ill {
            return Some(ReleaseStep::Pass(job.version));
        }
        let waits_for_user = !has_ill && state.canaries_left(slot) == Some(0);
        if waits_for_user || well_count > self.well_count {
            *self = Self { well_count, at: now };
        }
        (now.since_ms(self.at) >= u64::from(job.spec.run.give_up_seconds?) * 1000).then(|| {
            // If the old spec is refused, say for lack of quota, the next attempt comes after as long again.
            self.at = now;
            ReleaseStep::GiveUp(job.version)
        })
    }
}
