//! The log of each open job.

use std::collections::BTreeMap;

use cell::{Band, UserId};
use serde::{Deserialize, Serialize};
use traces_model::history::History;

use super::unplaceable::Unplaceable;
use crate::metrics::collectors::jobs::{EqualWaits, Outcome};
use crate::metrics::event::Clock;
use crate::records::{FinalState, JobRecord, interval_set, seconds};
use crate::tally::Load;
use crate::what_if::original_job;

/// The open jobs of a replay.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Jobs {
    /// By the trace's ids. Boxed, because the map moves its values.
    pub open: BTreeMap<u64, Box<JobLog>>,
    pub unplaceable: Unplaceable,
}

/// A job of which some tasks have arrived.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct JobLog {
    pub id: String,
    pub user: u32,
    /// Position in [`Band::ALL`].
    pub band: usize,
    pub is_initial: bool,
    pub submitted_us: u64,
    pub started_us: Option<u64>,
    /// When the last closed task ended or was censored, and when it would have without waits.
    pub last_us: u64,
    pub ideal_end_us: u64,
    /// The state of the last closed task that was offered to the policy.
    pub state: Option<FinalState>,
    pub has_failed: bool,
    /// Sums over the closed tasks.
    pub requested: Load,
    pub preemptions: u32,
    pub evictions: u32,
    pub lost_us: u64,
    pub running_count: u32,
    pub running_max: u32,
    pub on_one_machine_max: u32,
    /// Ascending, and kept only for an observer who wants records.
    pub machines: Vec<u32>,
    /// The first waits of the closed tasks that start independently of each other.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub task_waits: Vec<EqualWaits>,
}

impl JobLog {
    /// Whether it arrived after the warm-up.
    pub(crate) fn counts(&self, clock: Clock) -> bool {
        !self.is_initial && self.submitted_us >= clock.warm_us
    }

    pub(super) fn add_task_wait(&mut self, us: u64, is_over: bool) {
        match self.task_waits.last_mut() {
            Some(last) if (last.us, last.is_over) == (us, is_over) => last.count += 1,
            Some(_) | None => self.task_waits.push(EqualWaits { us, is_over, count: 1 }),
        }
    }

    pub(crate) fn outcome(&self, key: u64) -> Outcome {
        let since = |time_us: u64| time_us.saturating_sub(self.submitted_us);
        Outcome {
            user: self.user,
            band: Band::ALL[self.band],
            task_count: u32::try_from(self.requested.count).unwrap_or(u32::MAX),
            has_started: self.started_us.is_some(),
            is_complete: self.state.is_some_and(FinalState::is_complete),
            wait_us: since(self.started_us.unwrap_or(self.last_us)),
            completion_us: since(self.last_us),
            ideal_us: since(self.ideal_end_us),
            submitted: (self.submitted_us, key),
            width: Some(
                [self.requested.milli_cpu, self.requested.milli_gpu]
                    .map(|milli| u16::try_from(milli.div_ceil(1000)).unwrap_or(u16::MAX)),
            ),
        }
    }

    /// Returns the spread in millionths.
    pub(crate) fn spread(&self) -> Option<u64> {
        (self.running_max >= 2 && self.on_one_machine_max > 0)
            .then(|| u64::from(self.on_one_machine_max) * 1_000_000 / u64::from(self.running_max))
    }

    pub(crate) fn record(self, key: u64, history: &History) -> JobRecord {
        let outcome = self.outcome(key);
        let final_state = match self.state {
            Some(FinalState::Finished) if self.has_failed => FinalState::Failed,
            state => state.unwrap_or(FinalState::Held),
        };
        let end_us = final_state.has_ended().then_some(self.last_us);
        let execution_time = end_us.zip(self.started_us).map(|(end, start)| seconds(end - start));
        let turnaround = seconds(outcome.completion_us);
        JobRecord {
            workload_name: history.source.clone(),
            submission_time: seconds(self.submitted_us),
            requested_number_of_resources: outcome.task_count,
            requested_time: history.requested_us.get(&original_job(key)).copied().map(seconds),
            success: u8::from(final_state == FinalState::Finished),
            starting_time: self.started_us.map(seconds),
            execution_time,
            finish_time: end_us.map(seconds),
            waiting_time: outcome.has_started.then(|| seconds(outcome.wait_us)),
            turnaround_time: end_us.map(|_| turnaround),
            stretch: execution_time.filter(|&time| time > 0.0).map(|time| turnaround / time),
            allocated_resources: interval_set(&self.machines),
            final_state,
            user: history.cell.users[UserId(self.user).index()].clone(),
            band: outcome.band,
            initial: self.is_initial,
            requested_cpu: self.requested.milli_cpu as f64 / 1e3,
            requested_memory: self.requested.bytes,
            requested_gpus: self.requested.milli_gpu as f64 / 1e3,
            preemptions: self.preemptions,
            evictions: self.evictions,
            lost_work: seconds(self.lost_us),
            bounded_slowdown: outcome.is_complete.then(|| outcome.slowdown()),
            spread: self.spread().map(|millionths| millionths as f64 / 1e6),
            job_id: self.id,
            job_key: key,
        }
    }
}
