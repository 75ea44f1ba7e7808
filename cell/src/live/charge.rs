//! What tasks use of their owners' quota, and which of them wait for their turn or for their room.
//!
//! All of this follows from the records. [`State::change_task`] and [`State::change_job`] keep it current, so no
//! operation charges or frees quota by itself.

use std::collections::{BTreeMap, BTreeSet};

use super::{Amounts, DeathCause, JobRecord, Phase, State, TaskRecord, Timestamp};
use crate::band::{Band, Priority};
use crate::id::{JobId, TaskId};
use crate::resources::Resources;
use crate::spec::{JobSpec, task_limit};

/// Stands for the earliest start of a task that is not admitted yet.
pub(super) const UNADMITTED: Timestamp = Timestamp(u64::MAX - 1);

/// The phases of a task, as far as this module tells them apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    Unadmitted,
    Assigned,
    Living,
    Finished,
    Gone,
}

/// All of a task's record that this module reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Claim(Stage, Resources);

impl TaskRecord {
    /// Returns whether the task waits to be admitted by itself. It uses no quota until then.
    #[must_use]
    pub fn is_unadmitted(&self) -> bool {
        matches!(self.phase, Phase::Waiting { not_before: UNADMITTED, .. })
    }

    pub(super) fn claim(&self) -> Claim {
        let stage = match self.phase {
            Phase::Waiting { not_before: UNADMITTED, .. } => Stage::Unadmitted,
            Phase::Assigned(_) => Stage::Assigned,
            Phase::Waiting { .. } | Phase::Running { .. } | Phase::Stopping { .. } => Stage::Living,
            Phase::Dead { cause: DeathCause::Finished, .. } => Stage::Finished,
            Phase::Dead { .. } => Stage::Gone,
        };
        Claim(stage, self.limit)
    }
}

/// Returns the band of a spec that was admitted.
pub(super) fn band_of(spec: &JobSpec) -> Band {
    Priority::new(spec.priority).map_or(Band::Monitoring, Priority::band)
}

/// Returns the quota that one task of a spec needs; none if the spec has no such task.
pub(super) fn charge_of(spec: &JobSpec, index: u32) -> Amounts {
    if index >= spec.count {
        return Amounts::default();
    }
    task_limit(spec, index).map_or(Amounts::default(), |limit| Amounts::of(&limit))
}

impl State {
    /// Returns the quota that a task uses. Its next start is by the newest spec, so that is always paid for.
    fn charge(&self, job: &JobRecord, index: u32, Claim(stage, limit): Claim) -> Amounts {
        if job.ended.is_some() || self.waits_for_quota(job.uid) {
            return Amounts::default();
        }
        match stage {
            Stage::Assigned | Stage::Living if self.has_rules_4() => {
                charge_of(&job.spec, index).most(Amounts::of(&limit))
            }
            Stage::Assigned | Stage::Living => charge_of(&job.spec, index),
            // It runs again if another task of its gang has to.
            Stage::Finished if self.has_rules_4() && job.spec.run.gang => {
                charge_of(&job.spec, index)
            }
            Stage::Unadmitted | Stage::Finished | Stage::Gone => Amounts::default(),
        }
    }

    /// Returns the quota that a task uses.
    pub(super) fn charge_of_task(&self, id: TaskId) -> Amounts {
        self.charge(self.job_at(id.job), id.position, self.record(id).claim())
    }

    fn charge_afresh(&self, job: &JobRecord) -> Amounts {
        (0..).zip(&job.tasks).map(|(index, task)| self.charge(job, index, task.claim())).sum()
    }

    /// Follows a change of a task's record.
    pub(super) fn follow_task(&mut self, id: TaskId, before: Claim, after: Claim) {
        let job = self.job_at(id.job);
        let uid = job.uid;
        // Most changes are steps on the way to a start.
        let lives = |it: Claim| matches!(it.0, Stage::Assigned | Stage::Living);
        if before.1 != after.1 || !lives(before) || !lives(after) {
            let [less, more] = [before, after].map(|it| self.charge(job, id.position, it));
            self.set_charge(id.job, job.charge.1.minus(less).plus(more));
        }
        match before.0 {
            Stage::Assigned => _ = self.assigned.remove(&id),
            Stage::Unadmitted => {
                let tasks = self.unadmitted.entry(uid).or_default();
                if tasks.remove(&id.position) && tasks.is_empty() {
                    self.unadmitted.remove(&uid);
                }
            }
            Stage::Living | Stage::Finished | Stage::Gone => {}
        }
        match after.0 {
            Stage::Assigned => _ = self.assigned.insert(id),
            Stage::Unadmitted => _ = self.unadmitted.entry(uid).or_default().insert(id.position),
            Stage::Living | Stage::Finished | Stage::Gone => {}
        }
    }

    /// Follows a change of a job's spec, its number of tasks, its end or its wait for quota.
    pub(super) fn recharge(&mut self, slot: JobId) {
        self.set_charge(slot, self.charge_afresh(self.job_at(slot)));
    }

    fn set_charge(&mut self, slot: JobId, amounts: Amounts) {
        let job = self.jobs[slot.index()].as_mut().expect("a job has the slot");
        let now = (Some(band_of(&job.spec)), amounts);
        let before = std::mem::replace(&mut job.charge, now);
        if before == now {
            return;
        }
        for ((band, amounts), is_freed) in [(before, true), (now, false)] {
            let Some(band) = band.filter(|_| amounts != Amounts::default()) else { continue };
            let key = (job.spec.user.clone(), band);
            let used = self.quota_used.remove(&key).unwrap_or_default();
            let used = if is_freed { used.minus(amounts) } else { used.plus(amounts) };
            // Zero use is not listed.
            self.quota_used.extend((used != Amounts::default()).then_some((key, used)));
        }
    }

    /// Computes all of this from the records, which came whole or are under new rules.
    pub(super) fn recharge_all(&mut self) {
        for slot in self.jobs().map(|(slot, _)| slot).collect::<Vec<_>>() {
            self.recharge(slot);
        }
        (self.assigned, self.unadmitted) = self.waits_afresh();
    }

    fn waits_afresh(&self) -> (BTreeSet<TaskId>, BTreeMap<u64, BTreeSet<u32>>) {
        let (mut assigned, mut unadmitted) = (BTreeSet::new(), BTreeMap::<_, BTreeSet<_>>::new());
        for (slot, job) in self.jobs() {
            for (position, task) in (0..).zip(&job.tasks) {
                match task.claim().0 {
                    Stage::Assigned => _ = assigned.insert(TaskId { job: slot, position }),
                    Stage::Unadmitted => {
                        _ = unadmitted.entry(job.uid).or_default().insert(position)
                    }
                    Stage::Living | Stage::Finished | Stage::Gone => {}
                }
            }
        }
        (assigned, unadmitted)
    }

    /// Returns whether all of this is as the records say.
    pub(super) fn are_charges_right(&self) -> bool {
        let mut used: BTreeMap<(String, Band), Amounts> = BTreeMap::new();
        for (_, job) in self.jobs() {
            let sum = self.charge_afresh(job);
            if sum != job.charge.1 {
                return false;
            }
            if sum != Amounts::default() {
                let entry = used.entry((job.spec.user.clone(), band_of(&job.spec))).or_default();
                *entry = entry.plus(sum);
            }
        }
        let (assigned, unadmitted) = self.waits_afresh();
        used == self.quota_used && assigned == self.assigned && unadmitted == self.unadmitted
    }
}
