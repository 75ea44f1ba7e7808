//! Surge updates (`run.max_surge`): extra tasks of the new version run before an old one stops.
//!
//! A task has one place at a time, so the extra tasks have indexes of their own, from the job's `count` on. They end
//! with the update. While they live, they count against the owner's quota.

use std::ops::Range;

use super::Context;
use crate::band::Band;
use crate::id::{JobId, TaskId};
use crate::job::Task;
use crate::live::charge::{band_of, charge_of};
use crate::live::{
    AfterStop, Amounts, Change, DeathCause, JobRecord, Phase, State, TaskRecord, Timestamp,
};
use crate::spec::{JobSpec, task_limit};

/// Returns whether a task has neither ended nor been told to.
fn lives(task: &TaskRecord) -> bool {
    !matches!(task.phase, Phase::Dead { .. } | Phase::Stopping { then: AfterStop::Die, .. })
}

/// Returns the quota that so many extra tasks of a job need.
pub(super) fn charge_of_surge(spec: &JobSpec, count: usize) -> Amounts {
    (0..count).fold(Amounts::default(), |sum, _| sum.plus(charge_of(spec, 0)))
}

impl JobRecord {
    /// Iterates over the extra tasks of an update, with their indexes.
    pub fn surge_tasks(&self) -> impl Iterator<Item = (u32, &TaskRecord)> {
        let most = self.spec.run.max_surge.unwrap_or(0) as usize;
        let beyond = (0..).zip(&self.tasks).skip(self.spec.count as usize).take(most);
        // One that has failed for good stays in view, because it has stopped the update.
        beyond.filter(|(_, task)| {
            let has_failed = matches!(task.phase, Phase::Dead { cause: DeathCause::Failed(_), .. });
            lives(task) || (has_failed && !self.is_outdated(task))
        })
    }

    /// Returns the quota of the extra tasks that have a place, and are still extra in a job of `count` tasks.
    pub(super) fn placed_surge_charge(&self, count: u32) -> Amounts {
        let placed =
            self.surge_tasks().filter(|(index, it)| *index >= count && it.phase.place().is_some());
        placed.map(|(_, task)| Amounts::of(&task.limit)).sum()
    }

    /// Returns the quota that the extra tasks of an update use.
    pub(super) fn surge_charge(&self) -> Amounts {
        charge_of_surge(&self.spec, self.surge_tasks().filter(|(_, task)| lives(task)).count())
    }
}

/// What a job's extra tasks are due for.
enum Step {
    Start(Range<u32>),
    End,
}

impl State {
    /// Iterates over the jobs that may have extra tasks: only those that were updated have a history.
    fn surging_jobs(&self) -> impl Iterator<Item = (JobId, &JobRecord)> {
        let updated = self.histories.keys().map(|&slot| (slot, self.job_at(slot)));
        updated.filter(|(_, job)| job.spec.run.max_surge.is_some() && job.ended.is_none())
    }

    /// Returns the quota that extra tasks of a user's jobs in a band use beside [`State::quota_used`], which has them from
    /// version 4 of the rules on.
    pub(in crate::live) fn surge_quota(&self, user: &str, band: Band) -> Amounts {
        if self.has_rules_4() {
            return Amounts::default();
        }
        let jobs = self.surging_jobs().map(|(_, job)| job);
        jobs.filter(|job| job.spec.user == user && band_of(&job.spec) == band)
            .fold(Amounts::default(), |sum, job| sum.plus(job.surge_charge()))
    }

    /// Returns whether all tasks of a job with surge updates run well. Only updates start extra tasks, so one task of
    /// such a job may stop first to move to where its new limits fit.
    pub(super) fn is_whole_without_surge(&self, slot: JobId) -> bool {
        let job = self.job_at(slot);
        let mut regular = job.tasks.iter().take(job.spec.count as usize);
        job.spec.run.max_surge.is_some() && regular.all(|task| job.does_well(task, self.now))
    }

    fn surge_step(&self, slot: JobId, now: Timestamp) -> Option<Step> {
        let job = self.job_at(slot);
        let spec = &job.spec;
        let regular = || job.tasks.iter().take(spec.count as usize).filter(|task| lives(task));
        let outdated = regular().filter(|task| job.is_outdated(task)).count();
        let outdated = u32::try_from(outdated).unwrap_or(u32::MAX);
        let wanted = self.canaries_left(slot).map_or(outdated, |left| left.min(outdated));
        if job.surge_tasks().next().is_some() {
            let is_replaced = |task: &TaskRecord| match task.phase {
                Phase::Running { .. } => !job.is_outdated(task) && !job.does_well(task, now),
                Phase::Waiting { .. } | Phase::Assigned(_) | Phase::Stopping { .. } => true,
                Phase::Dead { .. } => false,
            };
            let is_done = wanted == 0 && !regular().any(is_replaced);
            return (is_done && job.surge_tasks().any(|(_, it)| lives(it))).then_some(Step::End);
        }
        let indexes = spec.count..spec.count + wanted.min(spec.run.max_surge?);
        let is_free = |index: u32| {
            job.tasks.get(index as usize).is_none_or(|it| matches!(it.phase, Phase::Dead { .. }))
        };
        let charge = charge_of_surge(spec, indexes.len());
        let may_start = !indexes.is_empty()
            && job.waits_for.is_empty()
            && self.update_failure(slot).is_none()
            && indexes.clone().all(is_free)
            && self.is_within_quota(&spec.user, band_of(spec), charge).is_ok();
        may_start.then_some(Step::Start(indexes))
    }

    pub(super) fn is_surge_due(&self, now: Timestamp) -> bool {
        self.surging_jobs().any(|(slot, _)| self.surge_step(slot, now).is_some())
    }

    /// Starts the extra tasks that updates need, and ends those that they no longer do.
    pub(super) fn settle_surges(&mut self, context: &mut Context) {
        for slot in self.surging_jobs().map(|(slot, _)| slot).collect::<Vec<_>>() {
            let id = |position| TaskId { job: slot, position };
            match self.surge_step(slot, self.now) {
                None => continue,
                Some(Step::End) => {
                    let extra: Vec<u32> = self.job_at(slot).surge_tasks().map(|it| it.0).collect();
                    extra.into_iter().for_each(|it| self.stop(context, id(it), AfterStop::Die));
                }
                Some(Step::Start(indexes)) => {
                    for index in indexes {
                        let job = self.job_at(slot);
                        let version = job.version;
                        if index as usize == job.tasks.len() {
                            let limit = task_limit(&job.spec, index).expect("admitted");
                            self.cell.jobs[slot.index()].tasks.push(Task::new(index, limit));
                            self.add_tasks(slot, vec![self.vacant_task(limit, version)]);
                        }
                        self.renew(id(index), version);
                    }
                }
            }
            context.change(Change::Job(slot));
        }
    }
}
