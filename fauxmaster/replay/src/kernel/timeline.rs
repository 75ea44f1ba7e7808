//! Keeps the past that the hooks of a policy see, and tells them of events. Without hooks there is none.

use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};

use cell::MachineId;
use scheduler::mix;
use scheduler::own::view::{FinishedJob, MachineState, Past, Timeline};
use scheduler::own::{Event, EventKind};
use traces::events::{TaskEventKind, TaskKey};
use traces::history::{History, TaskNumber};

use super::Kernel;
use super::job_log::JobLog;
use super::tasks::Phase;
use crate::records::seconds;
use crate::speeds::classes::Classes;
use crate::usage::{self, WINDOW_US};
use crate::what_if::original_job;

pub(super) fn begin(
    history: &History,
    seed: u64,
    finished: Vec<FinishedJob>,
    classes: Option<Arc<Classes>>,
) -> Arc<RwLock<Timeline>> {
    let (mut timeline, measured) = (Timeline::default(), history.usage.clone());
    timeline.finished = finished;
    let without_table =
        || (!history.log.profiles.is_empty()).then(|| Arc::new(Classes::new(history, None)));
    timeline.profiles = classes.or_else(without_table).map(|it| it as _);
    timeline.usage = Some(Box::new(move |(job, index), limit, window| {
        let (key, at_us) = (TaskKey { job, index }, window * WINDOW_US);
        usage::measured_or_modelled(measured.as_deref(), seed, key, limit, at_us)
    }));
    Arc::new(RwLock::new(timeline))
}

impl Kernel<'_, '_> {
    pub(super) fn timeline(&self) -> Option<RwLockWriteGuard<'_, Timeline>> {
        self.timeline.as_ref().map(|it| it.write().unwrap_or_else(PoisonError::into_inner))
    }

    pub(super) fn show_rentals(&mut self) {
        if self.timeline.is_none()
            || self.now_us < self.show_rentals_at_us
            || !self.machines.has_market()
        {
            return;
        }
        let market = self.machines.market();
        self.show_rentals_at_us = market.supply_changes_at_us(self.now_us).unwrap_or(u64::MAX);
        let Some(mut timeline) = self.timeline() else { return };
        timeline.machines.resize(self.machines.row_count(), MachineState::Owned);
        for &row in market.types().iter().flat_map(|of_type| &of_type.rows) {
            timeline.machines[row] = MachineState::Unavailable;
        }
        for row in market.available_rows(self.now_us) {
            timeline.machines[row] = MachineState::Available;
        }
        for machine in self.machines.rented() {
            timeline.machines[machine.index()] = if self.machines.is_up(machine) {
                MachineState::Rented
            } else {
                MachineState::Booting
            };
        }
    }

    pub(super) fn tell(&mut self, number: TaskNumber, kind: TaskEventKind, on: Option<MachineId>) {
        let kind = match kind {
            TaskEventKind::Submit => EventKind::Submit,
            TaskEventKind::Schedule => EventKind::Schedule,
            TaskEventKind::Evict => EventKind::Evict,
            TaskEventKind::Fail => EventKind::Fail,
            TaskEventKind::Finish => EventKind::Finish,
            TaskEventKind::Kill => EventKind::Kill,
            TaskEventKind::Lost => EventKind::Lost,
            TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning => return,
        };
        let TaskKey { job, index } = self.setup.history.lives[number as usize].key;
        let (time, row) = (seconds(self.now_us), on.map(MachineId::index));
        self.session.tell(Event::new(time, kind, self.tasks.id(number), (job, index), row));
    }

    /// Shows a task that has begun to wait or to run.
    pub(super) fn show(&self, number: TaskNumber) {
        let Some(mut timeline) = self.timeline() else { return };
        let (task, key) = (&self.tasks[number], self.setup.history.lives[number as usize].key);
        // Behind a single server, hooks see a task only when its decision time is over.
        if task.is_undecided && self.setup.scenario.schedulers.is_none() {
            return;
        }
        let mut past = Past::default();
        past.submitted = seconds(task.arrived_us);
        if let Phase::Running { since, on } | Phase::Starting { placed_us: since, on, .. } =
            task.phase()
        {
            past.start = Some((seconds(since), on.index()));
        }
        past.has_run = task.log.started_us.is_some();
        past.is_initial = task.log.is_initial;
        past.progress = seconds(task.progress.ran_us);
        past.requested = self.setup.requested_us(number).map(seconds);
        past.run_time = self.foreseen_us(number).map(|us| us.map_or(f64::INFINITY, seconds));
        past.logical_name = self.setup.history.kinship.name_of(original_job(key.job));
        past.speed =
            self.setup.speed_classes.as_ref().filter(|_| task.is_running()).map(|classes| {
                self.work[number as usize].speed.current()
                    * classes.unit_speed(self.tasks.id(number).job)
            });
        past.key = (key.job, key.index);
        past.submitted_limit = self
            .setup
            .options
            .autoscaling
            .map(|_| self.setup.submitted_limit(self.tasks.id(number)).into());
        timeline.tasks.insert(self.tasks.id(number), past);
    }

    /// Takes a task out that neither waits nor runs any more.
    pub(super) fn hide(&self, number: TaskNumber) {
        if let Some(mut timeline) = self.timeline() {
            timeline.tasks.remove(&self.tasks.id(number));
        }
    }

    /// Returns what the policy's oracle says about a task's run, if it has one: its length, unless it is endless.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a positive factor"
    )]
    pub(super) fn foreseen_us(&self, number: TaskNumber) -> Option<Option<u64>> {
        let life = &self.setup.history.lives[number as usize];
        // All tasks of a job err alike: else their mean would give the truth away.
        let factor =
            self.setup.hooks?.oracle_factor(mix(!self.setup.options.seed) ^ life.key.job)?;
        let left_us = self.tasks[number].progress.left_within(
            life,
            &self.setup.history.acts,
            self.setup.time_limit_us(number),
        );
        Some(left_us.map(|us| (us as f64 * factor) as u64))
    }

    pub(super) fn show_finished(&self, key: u64, log: &JobLog) {
        let Some(mut timeline) = self.timeline() else { return };
        let record = log.clone().record(key, self.setup.history);
        let Some(finished) = record.finish_time else { return };
        let mut job = FinishedJob::default();
        (job.job, job.user) = (record.job_id, record.user);
        job.logical_name = self.setup.history.kinship.name_of(original_job(key));
        (job.submitted, job.finished) = (record.submission_time, finished);
        job.started = record.starting_time.filter(|_| !record.initial);
        (job.requested, job.success) = (record.requested_time, record.success == 1);
        timeline.finished.push(job);
    }
}
