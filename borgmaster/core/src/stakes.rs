//! What each task of a live cell stands to lose, from version 6 of the rules on.
//!
//! All times come from the replicated state, so a new leader knows them too.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::sync::{Arc, Mutex, PoisonError};

use cell::live::{JobRecords, Phase, State, Timestamp};
use cell::spec::RestartPolicy;
use cell::{JobId, TaskId};
use scheduler::state::stakes::{Activity, Alternatives, Outcome, Setback, Stake, Stakes};
use scheduler::{Occupancy, Policy};

use crate::backlog::AGAIN_MS;

/// The stakes in one state.
#[derive(Debug)]
pub(crate) struct LiveStakes {
    jobs: JobRecords,
    now: Timestamp,
    interest: Interest,
    /// The latest decision about each task that is of interest. A gang has that of its first task.
    heard: Mutex<BTreeMap<TaskId, Alternatives>>,
}

/// The decisions whose alternatives are kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Interest {
    Nothing,
    Evictions,
    Job(JobId),
}

impl LiveStakes {
    /// Returns `None` if the policy reads no stakes under the state's rules.
    pub(crate) fn new(
        state: &State,
        now: Timestamp,
        policy: &Policy,
        interest: Interest,
    ) -> Option<Arc<Self>> {
        (state.rules() >= 6 || policy.abilities().weighs_losses).then(|| {
            Arc::new(Self {
                jobs: state.job_records(),
                now: now.max(state.now()),
                interest,
                heard: Mutex::default(),
            })
        })
    }

    pub(crate) fn take_heard(&self) -> BTreeMap<TaskId, Alternatives> {
        std::mem::take(&mut self.heard.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Lets the passes on an occupancy read the stakes of a state, as the leader's passes do.
#[must_use]
pub fn with_stakes(
    mut occupancy: Occupancy,
    state: &State,
    now: Timestamp,
    policy: &Policy,
) -> Occupancy {
    occupancy.set_stakes(
        LiveStakes::new(state, now, policy, Interest::Nothing).map(|stakes| stakes as _),
    );
    occupancy
}

/// Returns the occupancy for a trial in which no task chooses to wait; `None` if none does anyway.
///
/// Disruption budgets and fixed ports yield only to a task that has no other way, and not to one that has chosen to wait.
pub(crate) fn without_patience(occupancy: &Occupancy, policy: &Policy) -> Option<Occupancy> {
    let mut occupancy = policy.abilities().weighs_losses.then(|| occupancy.clone())?;
    occupancy.set_stakes(None);
    Some(occupancy)
}

fn activity(phase: &Phase) -> Activity {
    match *phase {
        Phase::Waiting { since, not_before, .. } => {
            Activity::Waiting { since_ms: since.max(not_before).0 }
        }
        Phase::Running { started_at: Some(at), .. } => {
            Activity::Working { started_ms: at.0, since_ms: at.0, unsaved_ms: 0 }
        }
        Phase::Running { started_at: None, .. }
        | Phase::Assigned(_)
        | Phase::Stopping { .. }
        | Phase::Dead { .. } => Activity::Idle,
    }
}

impl Stakes for LiveStakes {
    fn now_ms(&self) -> u64 {
        self.now.0
    }

    fn activity(&self, task: TaskId) -> Activity {
        let record = self.jobs.get(task.job).and_then(|job| job.tasks.get(task.position as usize));
        record.map_or(Activity::Idle, |record| activity(&record.phase))
    }

    fn of(&self, task: TaskId) -> Stake {
        let Some(job) = self.jobs.get(task.job) else { return Stake::default() };
        let run = &job.spec.run;
        let interval_ms =
            run.extended().checkpoint_seconds.map(|seconds| u64::from(seconds) * 1000);
        // A service has no progress to lose.
        let discards_work = run.restart != RestartPolicy::Always;
        Stake {
            activity: self.activity(task),
            checkpoint_every_ms: interval_ms.and_then(NonZeroU64::new),
            eviction: Setback { discards_work, pause_ms: 0 },
            // The master moves a task by stopping it and starting it again. Its own limits say whether it may.
            migration: (!run.gang).then_some(Setback {
                discards_work,
                pause_ms: u64::from(run.grace_seconds) * 1000,
            }),
            gang_min: match run.gang_min {
                _ if !run.gang => 0,
                Some(_) => job.gang_min_left(),
                None => u32::MAX,
            },
        }
    }

    fn review_every_ms(&self) -> u64 {
        AGAIN_MS
    }

    fn wants_alternatives(&self, task: TaskId, outcome: Outcome) -> bool {
        match self.interest {
            Interest::Nothing => false,
            Interest::Evictions => outcome == Outcome::MakesRoom,
            Interest::Job(job) => job == task.job,
        }
    }

    fn hear(&self, alternatives: Alternatives) {
        self.heard
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(alternatives.task, alternatives);
    }
}
