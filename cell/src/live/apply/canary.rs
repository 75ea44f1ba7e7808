//! Keeps the tasks beyond an update's canaries at the last good version, also when they start anew.

use std::sync::Arc;

use super::Context;
use crate::id::{JobId, TaskId};
use crate::job::TaskState;
use crate::live::charge::band_of;
use crate::live::{AfterStop, Amounts, Change, EvictCause, Phase, State};
use crate::resources::Resources;
use crate::spec::{JobSpec, task_limit};

impl State {
    /// Returns the spec whose program a task starts: that of its own version while an update is on trial, and
    /// otherwise the newest one.
    ///
    /// # Panics
    /// If there is no such task.
    #[must_use]
    pub fn spec_to_start(&self, id: TaskId) -> Arc<JobSpec> {
        let (job, task) = (self.job_at(id.job), self.record(id));
        let own = || {
            let history = self.histories.get(&id.job).filter(|it| it.trial.is_some())?;
            history.releases.iter().rfind(|it| it.version <= task.version)?.spec()
        };
        job.is_outdated(task).then(own).flatten().map_or_else(|| Arc::clone(&job.spec), Arc::new)
    }

    /// Returns whether a task that leaves its place will come back with another version.
    pub(super) fn gets_new_version(&self, id: TaskId) -> bool {
        let task = self.record(id);
        let is_updated = matches!(
            task.phase,
            Phase::Stopping { then: AfterStop::Requeue(EvictCause::Updated), .. }
        );
        self.has_rules_2()
            && self.job_at(id.job).is_outdated(task)
            && (is_updated
                || self.canaries_left(id.job) != Some(0)
                || self.good_version(id.job).is_none())
    }

    /// Returns the version for the tasks beyond the canaries, with its spec. `None` if no canaries wait, or if that
    /// version needs other machines: schedulers know the rules of the newest one alone.
    fn good_version(&self, slot: JobId) -> Option<(u32, JobSpec)> {
        let history = self.histories.get(&slot)?;
        let version = history.trial.filter(|trial| !trial.is_promoted)?.fallback;
        let good = history.releases.iter().find(|it| it.version == version)?.spec()?;
        let needs = |spec: &JobSpec| {
            let container = spec.container.as_deref().cloned().unwrap_or_default();
            (
                spec.constraints.clone(),
                container.new_field().is_some(),
                container.ports,
                container.kept,
            )
        };
        (needs(&good) == needs(&self.job_at(slot).spec))
            .then(|| (version, self.in_effect(&good).into_owned()))
    }

    /// Gives the last of these waiting tasks the good version, as far as the job has too many of the new one. Each may
    /// have a limit of `paid` without asking for quota.
    pub(super) fn hold_back(&mut self, slot: JobId, tasks: &[TaskId], paid: Amounts) {
        let Some((version, good)) = self.good_version(slot) else { return };
        let canary = self.job_at(slot).spec.run.canary;
        let allowed = if self.update_waits(slot) { 0 } else { canary.unwrap_or(u32::MAX) };
        let too_many = self.canary_count(slot).saturating_sub(allowed);
        // Quota is charged by the newest spec, so a task that never ran must not get more than that.
        let is_paid = |id: &TaskId| {
            let (task, amounts) = (self.record(*id), |it: Resources| {
                [it.cpu.0, it.ram.0, it.disk.0, it.gpu.total().0]
            });
            let is_within = |old| {
                amounts(old).into_iter().zip(amounts(task.limit)).all(|(old, new)| old <= new)
            };
            task.placed_count > 0 || task_limit(&good, id.position).is_ok_and(is_within)
        };
        let is_regular = |id: &TaskId| id.position < self.job_at(slot).spec.count;
        let tasks = tasks.iter().copied().filter(|id| !self.has_rules_3() || is_regular(id));
        let tasks: Vec<TaskId> = tasks.filter(is_paid).collect();
        for &id in tasks.iter().rev().take(too_many as usize) {
            let (spec, wanted) = (&self.job_at(slot).spec, task_limit(&good, id.position));
            let wanted = wanted.map_or(paid, |it| Amounts::of(&it));
            let more = wanted.minus(self.charge_of_task(id));
            if !self.has_rules_4()
                || wanted.exceeds(&paid).is_none()
                || self.is_within_quota(&spec.user, band_of(spec), more).is_ok()
            {
                self.give_version(id, version, &good);
            }
        }
    }

    /// Does the same as [`State::hold_back`] for all waiting tasks of the new version.
    pub(super) fn hold_back_waiting(&mut self, slot: JobId) {
        if self.canaries_left(slot).is_some() {
            let mut tasks = self.waiting_tasks(slot, false);
            // A canary that fails stays one, or the next task would fail in its place.
            tasks.retain(|&id| self.record(id).failures == 0);
            self.hold_back(slot, &tasks, Amounts::default());
        }
    }

    /// Gives the newest version to the tasks that were held back and still wait.
    pub(super) fn catch_up(&mut self, context: &mut Context, slot: JobId) {
        let (version, spec) = (self.job_at(slot).version, Arc::clone(&self.job_at(slot).spec));
        for id in self.waiting_tasks(slot, true) {
            self.give_version(id, version, &spec);
            self.begin_anew(id, self.now);
            context.change(Change::Waits(id));
        }
    }

    fn waiting_tasks(&self, slot: JobId, are_outdated: bool) -> Vec<TaskId> {
        let ids = self.waiting_of(slot).map(|it| TaskId { job: slot, position: it.task.index });
        ids.filter(|&id| self.job_at(slot).is_outdated(self.record(id)) == are_outdated).collect()
    }

    fn give_version(&mut self, id: TaskId, version: u32, spec: &JobSpec) {
        if let Ok(limit) = task_limit(spec, id.position) {
            self.change_task(id, |record| (record.version, record.limit) = (version, limit));
            self.update_view(id, TaskState::Pending);
        }
    }
}
