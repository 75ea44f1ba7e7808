//! The last specs of a job, and how far its newest one is rolled out.
//!
//! Most jobs are never updated, so a history is not part of the job's record, and begins with the first update.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::hash::of_history;
use super::{AfterStop, EvictCause, JobRecord, Phase, State, TaskRecord, Timestamp};
use crate::id::JobId;
use crate::spec::JobSpec;

/// Maximum number of specs in a history, as in a deployment of Kubernetes.
const COUNT_MAX: usize = 10;

/// Size of all specs of a history above which the oldest go, in bytes; two always stay. Our own limit.
const BYTES_MAX: usize = 256 << 10;

/// A spec that a job has or had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Release {
    /// First version of the job with this spec.
    pub version: u32,
    /// User who asked for it, or the owner for the first one; `None`: the cell took an update back.
    pub by: Option<String>,
    /// Time at which the job got it.
    pub at: Timestamp,
    /// The spec as JSON, which is quick to hash and to save.
    spec: Arc<str>,
}

impl Release {
    pub(super) fn new(version: u32, by: Option<&str>, at: Timestamp, spec: &JobSpec) -> Self {
        let spec = serde_json::to_string(spec).expect("a spec can be written").into();
        Self { version, by: by.map(str::to_owned), at, spec }
    }

    /// Returns the spec; `None` only if a saved state was tampered with.
    #[must_use]
    pub fn spec(&self) -> Option<JobSpec> {
        serde_json::from_str(&self.spec).ok()
    }
}

/// An update that has canaries or a progress deadline, or waits for other jobs, until all tasks run well.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    /// Whether the update may go beyond its canaries.
    pub is_promoted: bool,
    /// Time of the update, or of its promotion.
    pub since: Timestamp,
    /// Last version that was not on trial, to which the job returns if the cell gives up.
    pub fallback: u32,
}

/// The history of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Specs, oldest first.
    pub releases: Vec<Release>,
    /// The update that is on trial.
    pub trial: Option<Trial>,
}

impl History {
    pub(super) fn push(&mut self, release: Release) {
        self.releases.push(release);
        let bytes = |all: &[Release]| all.iter().map(|it| it.spec.len()).sum::<usize>();
        while self.releases.len() > COUNT_MAX
            || (self.releases.len() > 2 && bytes(&self.releases) > BYTES_MAX)
        {
            let is_needed = self.trial.is_some_and(|it| it.fallback == self.releases[0].version);
            self.releases.remove(usize::from(is_needed));
        }
    }
}

impl JobRecord {
    /// Returns whether a task is healthy, and has run for as long as an update waits for it.
    #[must_use]
    pub fn does_well(&self, task: &TaskRecord, now: Timestamp) -> bool {
        matches!(task.phase, Phase::Running { started_at: Some(at), is_healthy: true, .. }
            if now.since_ms(at) >= u64::from(self.spec.run.healthy_seconds) * 1000)
    }
}

impl State {
    /// Returns the history of a job.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn history(&self, slot: JobId) -> History {
        let job = self.job_at(slot);
        let first = || Release::new(job.version, Some(&job.spec.user), job.submitted_at, &job.spec);
        match self.histories.get(&slot) {
            Some(history) => (**history).clone(),
            None => History { releases: vec![first()], trial: None },
        }
    }

    /// Iterates over the updates that are on trial.
    pub fn trials(&self) -> impl Iterator<Item = (JobId, Trial)> {
        let trials = self.histories.iter().filter_map(|(&slot, it)| Some((slot, it.trial?)));
        trials
            .filter(|&(slot, _)| self.job_at(slot).ended.is_none() && !self.job_at(slot).is_killed)
    }

    /// Returns how many more tasks an update may restart before it is promoted; `None`: it waits for nobody.
    #[must_use]
    pub fn canaries_left(&self, slot: JobId) -> Option<u32> {
        self.histories.get(&slot)?.trial.filter(|trial| !trial.is_promoted)?;
        if self.update_waits(slot) {
            return Some(0);
        }
        Some(self.job_at(slot).spec.run.canary?.saturating_sub(self.canary_count(slot)))
    }

    /// Counts the tasks of a job that have its newest version, or stop to get it.
    pub(super) fn canary_count(&self, slot: JobId) -> u32 {
        let job = self.job_at(slot);
        let is_canary = |task: &TaskRecord| match task.phase {
            Phase::Dead { .. } => false,
            Phase::Stopping { then: AfterStop::Requeue(EvictCause::Updated), .. } => true,
            Phase::Waiting { .. }
            | Phase::Assigned(_)
            | Phase::Running { .. }
            | Phase::Stopping { .. } => !job.is_outdated(task),
        };
        (0..job.spec.count).zip(&job.tasks).map(|(_, it)| u32::from(is_canary(it))).sum()
    }

    /// Replaces the history of a job, and the hash with it.
    pub(super) fn put_history(&mut self, slot: JobId, history: Option<Arc<History>>) {
        if let Some(before) = self.histories.remove(&slot) {
            self.sum.remove(of_history(slot, &before));
        }
        if let Some(history) = history {
            self.sum.add(of_history(slot, &history));
            self.histories.insert(slot, history);
        }
    }
}
