//! Scheduled jobs: their tasks wait for a time, run, and wait for the next one.
//!
//! The state knows no calendar. A task waits for [`UNSET`], until the leader has worked out the next time and
//! sets it ([`Op::Schedule`]).
//!
//! [`Op::Schedule`]: super::Op::Schedule

use super::charge::UNADMITTED;
use super::op::Timestamp;
use super::record::Phase;
use super::{State, TaskRecord};
use crate::id::{JobId, TaskId};
use crate::spec::JobSpec;

/// Stands for a time that the leader has not set yet.
pub const UNSET: Timestamp = Timestamp(u64::MAX);

/// Returns whether a task waits for the leader to set its next time.
fn is_unset(task: &TaskRecord) -> bool {
    matches!(task.phase, Phase::Waiting { not_before: UNSET, .. })
}

impl State {
    /// Returns the earliest time at which a new task of a job may start.
    pub(super) fn first_time(&self, spec: &JobSpec) -> Timestamp {
        if spec.run.schedule.is_some() { UNSET } else { self.now }
    }

    /// Iterates over the jobs of which a task waits for its next time to be set.
    pub fn unscheduled(&self) -> impl Iterator<Item = JobId> {
        let is_wanted = |job: &super::JobRecord| {
            job.ended.is_none() && job.spec.run.schedule.is_some() && job.tasks.iter().any(is_unset)
        };
        self.jobs().filter(move |(_, job)| is_wanted(job)).map(|(slot, _)| slot)
    }

    /// Returns the tasks of a job that wait for their next time to be set.
    pub(super) fn unscheduled_tasks(&self, slot: JobId) -> Vec<TaskId> {
        let tasks = self.job_at(slot).tasks.iter().zip(0..).filter(|(task, _)| is_unset(task));
        tasks.map(|(_, position)| TaskId { job: slot, position }).collect()
    }

    /// Returns when the next task of a scheduled job runs; `None` if the job has no schedule, or if all its
    /// tasks are due or under way.
    #[must_use]
    pub fn next_run(&self, slot: JobId) -> Option<Timestamp> {
        let job = self.job_at(slot);
        let times = job.tasks.iter().filter_map(|task| match task.phase {
            Phase::Waiting { not_before, .. } => Some(not_before),
            Phase::Assigned(_)
            | Phase::Running { .. }
            | Phase::Stopping { .. }
            | Phase::Dead { .. } => None,
        });
        let later = times.filter(|at| *at > self.now && *at < UNADMITTED);
        job.spec.run.schedule.as_ref().and(later.min())
    }
}
