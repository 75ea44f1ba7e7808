//! The batch queue's part of the state: its settings, users' past usage, the jobs that wait for quota, and what a gang
//! is. The order of the queue and its reservations are the leader's alone, and a new leader works them out again.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{AfterStop, DeathCause, JobRecord, Phase, State, TaskRecord, Timestamp};
use crate::id::{JobId, TaskId};
use crate::job::JobKind;
use crate::queue::{PastUsage, QueueSettings};
use crate::spec::RestartPolicy;

/// What is saved of the batch queue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct QueueRecord {
    pub settings: QueueSettings,
    /// Usage of the runs that have ended, by user.
    pub usage: BTreeMap<String, PastUsage>,
    /// Numbers of the jobs that wait for quota. They use none.
    pub held: BTreeSet<u64>,
}

pub(super) fn has_finished(task: &TaskRecord) -> bool {
    matches!(task.phase, Phase::Dead { cause: DeathCause::Finished, .. })
}

impl JobRecord {
    /// Returns whether some tasks of a gang have places, but fewer than its minimum, or not the first.
    #[must_use]
    pub fn is_broken_gang(&self) -> bool {
        let (mut placed_count, mut out_count, mut lacks_first) = (0, 0, false);
        for (task, index) in self.tasks.iter().zip(0..).filter(|_| self.spec.run.gang) {
            match task.phase {
                Phase::Assigned(_) | Phase::Running { .. } => placed_count += 1,
                Phase::Waiting { .. } | Phase::Stopping { then: AfterStop::Requeue(_), .. } => {
                    out_count += 1;
                    // The others know its address.
                    lacks_first |= index == 0;
                }
                Phase::Stopping { then: AfterStop::Die, .. } | Phase::Dead { .. } => {}
            }
        }
        placed_count > 0 && out_count > 0 && (lacks_first || placed_count < self.gang_min_left())
    }

    /// Returns whether a gang has to start anew although some of its tasks have finished: the others would wait for
    /// these in vain.
    pub(super) fn misses_finished_tasks(&self) -> bool {
        let tasks = || self.tasks.iter().take(self.spec.count as usize);
        let is_out = |task: &TaskRecord| {
            matches!(
                task.phase,
                Phase::Waiting { .. } | Phase::Stopping { then: AfterStop::Requeue(_), .. }
            )
        };
        let is_in = |task: &&TaskRecord| {
            matches!(task.phase, Phase::Assigned(_) | Phase::Running { .. }) || has_finished(task)
        };
        tasks().any(has_finished)
            && tasks().any(is_out)
            && (tasks().take(1).any(is_out)
                || tasks().filter(is_in).count() < self.gang_min() as usize)
    }

    /// Returns the minimum of a gang without its tasks that have finished.
    #[must_use]
    pub fn gang_min_left(&self) -> u32 {
        let finished =
            self.tasks.iter().take(self.spec.count as usize).filter(|it| has_finished(it));
        finished.fold(self.gang_min(), |min, _| min.saturating_sub(1))
    }

    /// Returns whether a gang can never be whole again: its first task, or too many, have failed for good or were killed.
    pub(super) fn is_lost_gang(&self) -> bool {
        let is_lost = |task: &TaskRecord| match &task.phase {
            Phase::Dead { cause, .. } => *cause != DeathCause::Finished,
            Phase::Stopping { then, .. } => *then == AfterStop::Die,
            Phase::Waiting { .. } | Phase::Assigned(_) | Phase::Running { .. } => false,
        };
        let left = (0..self.spec.count).zip(&self.tasks).filter(|(_, task)| !is_lost(task)).count();
        left < self.gang_min() as usize
            || self.spec.count > 0 && self.tasks.first().is_some_and(is_lost)
    }

    fn gang_min(&self) -> u32 {
        self.spec.run.gang_min.unwrap_or(self.spec.count)
    }
}

impl State {
    /// Returns the settings of the batch queue.
    #[must_use]
    pub fn queue_settings(&self) -> &QueueSettings {
        &self.queue.settings
    }

    pub(super) fn queue_record(&self) -> Option<&QueueRecord> {
        Some(&*self.queue).filter(|it| **it != QueueRecord::default())
    }

    /// Returns whether a job's tasks wait in the batch queue: those of a gang, and under a discipline those of every job
    /// that ends, has no fixed port, and is not bound to allocs or to every machine. With the setting `services_queue` all
    /// jobs below production do that are not in allocs.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn is_queued(&self, slot: JobId) -> bool {
        self.job_at(slot).spec.run.gang
            || self.queue.settings.discipline.is_some() && self.obeys_discipline(slot)
    }

    /// Returns whether a scheduler outside of the master may place a job's tasks.
    ///
    /// Such a scheduler knows neither the order of a discipline nor its reservations. From version 6 of the rules on, it
    /// may start a gang if the queue has no discipline. The state does not check a gang's rack or its growth, so gangs
    /// with `gang_rack` or `gang_min` stay with the master.
    #[must_use]
    pub fn takes_proposals_for(&self, slot: JobId) -> bool {
        let run = &self.job_at(slot).spec.run;
        let is_open_gang = self.rules() >= 6
            && self.queue.settings.discipline.is_none()
            && run.gang_rack.is_none()
            && run.gang_min.is_none();
        is_open_gang || !self.is_queued(slot)
    }

    /// Returns whether a job that is no gang waits there once the queue has a discipline.
    #[must_use]
    pub fn obeys_discipline(&self, slot: JobId) -> bool {
        let (record, job) = (self.job_at(slot), self.cell.job(slot));
        let is_service = || {
            record.spec.run.restart == RestartPolicy::Always
                || !job.ports.is_empty()
                || job.tied_to_machines
        };
        job.kind == JobKind::Job
            && job.alloc_set.is_none()
            && (!is_service()
                || (self.extended.settings.services_queue && !job.priority.band().is_prod()))
    }

    /// Returns whether the job with this number waits for quota.
    #[must_use]
    pub fn waits_for_quota(&self, uid: u64) -> bool {
        self.queue.held.contains(&uid)
    }

    /// Returns each user's past usage in the batch queue, with that of the tasks that still have places.
    #[must_use]
    pub fn past_usage(&self, now: Timestamp) -> BTreeMap<String, PastUsage> {
        let mut all = self.queue.usage.clone();
        for (slot, job) in
            self.jobs().filter(|(slot, job)| job.ended.is_none() && self.is_queued(*slot))
        {
            let tasks = (0..).take(job.tasks.len()).map(|position| TaskId { job: slot, position });
            tasks.for_each(|id| self.add_run(&mut all, id, now));
        }
        all
    }

    /// Returns whether the runs of a job count for its owner's past usage.
    pub(super) fn charges_runs_of(&self, slot: JobId) -> bool {
        self.queue.settings.discipline.is_some() && self.is_queued(slot)
    }

    /// Takes back the charge for a task's present run, which was believed to have ended at `ended_at`.
    pub(super) fn refund_run(&mut self, id: TaskId, ended_at: Timestamp) {
        let mut charged = BTreeMap::new();
        self.add_run(&mut charged, id, ended_at);
        let queue = std::sync::Arc::make_mut(&mut self.queue);
        for (user, run) in charged {
            let usage = queue.usage.entry(user).or_default();
            *usage = usage.minus(run, queue.settings.half_life_ms);
        }
    }

    /// Adds the usage of a task's present run, if it has one.
    pub(super) fn add_run(&self, to: &mut BTreeMap<String, PastUsage>, id: TaskId, now: Timestamp) {
        let (task, half_life_ms) = (self.record(id), self.queue.settings.half_life_ms);
        if let Phase::Running { place, .. } | Phase::Stopping { place, .. } = task.phase {
            let held = [task.limit.cpu.0, task.limit.ram.0, task.limit.gpu.total().0];
            let run = PastUsage::none_at(place.since.0).until(now.0, held, half_life_ms);
            let sum = to.entry(self.job_at(id.job).spec.user.clone()).or_default();
            *sum = sum.plus(run, half_life_ms);
        }
    }
}
