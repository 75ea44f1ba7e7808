//! The past and the present of the cell as the hooks of a policy see them.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError, RwLock, RwLockWriteGuard};

use cell::TaskId;
use scheduler::own::EventKind;
use scheduler::own::view::{FinishedJob, MachineState, Past, Timeline};
use scheduler::{Snapshot, mix};
use traces_model::events::TaskEventKind;
use traces_model::history::{History, TaskNumber};
use traces_model::keys::TaskKey;

use super::Setup;
use super::machines::Machines;
use super::tasks::{Phase, Task, Tasks};
use super::work::WorkCounter;
use crate::records::{JobRecord, seconds};
use crate::speeds::classes::Classes;
use crate::usage::{self, WINDOW_US};
use crate::usage_clock::ProgressClock;
use crate::what_if::original_job;

/// The writing end of the timeline that the scheduler's snapshot shares with hooks.
pub(super) struct HookTimeline {
    shared: Arc<RwLock<Timeline>>,
    /// The clocks of the tasks whose usage follows their progress, in a replay that has any.
    usage_clocks: Option<Arc<RwLock<BTreeMap<TaskKey, ProgressClock>>>>,
    /// From when on the states of the machines are out of date.
    machines_outdated_us: u64,
}

impl HookTimeline {
    pub(super) fn new(
        setup: &Setup<'_>,
        finished: Vec<FinishedJob>,
        snapshot: &mut Snapshot<'_>,
    ) -> Self {
        let history = setup.history;
        let mut timeline = Timeline::default();
        timeline.finished = finished;
        timeline.carbon.clone_from(&setup.scenario.carbon);

        let without_table =
            || (!history.log.profiles.is_empty()).then(|| Arc::new(Classes::new(history, None)));
        timeline.profiles =
            setup.speed_classes.clone().or_else(without_table).map(|classes| classes as _);

        let measured = history.usage.clone();
        let seed = setup.options.seed;
        let usage_clocks: Option<Arc<RwLock<BTreeMap<TaskKey, ProgressClock>>>> =
            setup.scenario.usage_follows_progress.then(Arc::default);
        let clocks = usage_clocks.clone();
        timeline.usage = Some(Box::new(move |(job, index), limit, window| {
            let (key, at_us) = (TaskKey { job, index }, window * WINDOW_US);
            let clock = clocks.as_ref().and_then(|clocks| {
                clocks.read().unwrap_or_else(PoisonError::into_inner).get(&key).copied()
            });
            measured
                .as_deref()
                .and_then(|table| usage::measured(table, key, clock, at_us))
                .unwrap_or_else(|| usage::of(seed, key, limit, at_us))
        }));

        let shared = Arc::new(RwLock::new(timeline));
        snapshot.set_timeline(Arc::clone(&shared));
        Self { shared, usage_clocks, machines_outdated_us: 0 }
    }

    fn write(&self) -> RwLockWriteGuard<'_, Timeline> {
        self.shared.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn set_time(&self, now_us: u64) {
        self.write().now = seconds(now_us);
    }

    pub(super) fn show_task(
        &self,
        setup: &Setup<'_>,
        tasks: &Tasks<'_>,
        number: TaskNumber,
        work: Option<&WorkCounter>,
    ) {
        let task = &tasks[number];
        // With a single scheduler, hooks see a task only when its decision time is over.
        if task.is_undecided && setup.scenario.schedulers.is_none() {
            return;
        }

        let id = tasks.id(number);
        let key = setup.life(number).key;
        let mut past = Past::default();
        past.key = (key.job, key.index);
        past.logical_name = setup.history.kinship.name_of(original_job(key.job));
        past.submitted = seconds(task.arrived_us);
        past.submitted_limit = setup.options.autoscaling.map(|_| setup.submitted_limit(id).into());
        past.has_run = task.log.started_us.is_some();
        past.is_initial = task.log.is_initial;
        past.progress = seconds(task.progress.ran_us);
        past.requested = setup.requested_us(number).map(seconds);
        past.run_time = predicted_run_time(setup, number, task)
            .map(|prediction| prediction.left_us.map_or(f64::INFINITY, seconds));
        if let Phase::Running { since_us, machine }
        | Phase::Starting { placed_us: since_us, machine, .. } = task.phase()
        {
            past.start = Some((seconds(since_us), machine.index()));
        }
        if let Some(classes) = setup.speed_classes.as_ref().filter(|_| task.is_running()) {
            past.speed = work.map(|work| work.speed.current() * classes.unit_speed(id.job));
        }
        self.write().tasks.insert(id, past);
    }

    pub(super) fn show_usage_clock(&self, key: TaskKey, clock: ProgressClock) {
        if let Some(clocks) = &self.usage_clocks {
            clocks.write().unwrap_or_else(PoisonError::into_inner).insert(key, clock);
        }
    }

    pub(super) fn hide_task(&self, id: TaskId, key: TaskKey) {
        self.write().tasks.remove(&id);
        if let Some(clocks) = &self.usage_clocks {
            clocks.write().unwrap_or_else(PoisonError::into_inner).remove(&key);
        }
    }

    /// Adds a closed job to the finished ones, unless it was censored. `key` is its id in the trace.
    pub(super) fn show_closed_job(&self, key: u64, record: JobRecord, history: &History) {
        let Some(finish_time) = record.finish_time else { return };
        let mut job = FinishedJob::default();
        job.job = record.job_id;
        job.user = record.user;
        job.logical_name = history.kinship.name_of(original_job(key));
        job.submitted = record.submission_time;
        job.started = record.starting_time.filter(|_| !record.initial);
        job.finished = finish_time;
        job.requested = record.requested_time;
        job.success = record.success == 1;
        self.write().finished.push(job);
    }

    pub(super) fn take_finished_jobs(&self) -> Vec<FinishedJob> {
        std::mem::take(&mut self.write().finished)
    }

    pub(super) fn outdate_machines(&mut self) {
        self.machines_outdated_us = 0;
    }

    /// Brings the states of the machines for rent up to date, if a rental or the spot supply has changed.
    pub(super) fn show_machines(&mut self, machines: &Machines<'_>, now_us: u64) {
        if now_us < self.machines_outdated_us || !machines.has_market() {
            return;
        }
        let market = machines.market();
        self.machines_outdated_us = market.supply_changes_at_us(now_us).unwrap_or(u64::MAX);

        let states = &mut self.write().machines;
        states.resize(machines.row_count(), MachineState::Owned);
        for &row in market.types().iter().flat_map(|machine_type| &machine_type.rows) {
            states[row] = MachineState::Unavailable;
        }
        for row in market.available_rows(now_us) {
            states[row] = MachineState::Available;
        }
        for machine in machines.rented() {
            states[machine.index()] =
                if machines.is_up(machine) { MachineState::Rented } else { MachineState::Booting };
        }
    }
}

/// What a policy's oracle says about the rest of a task's segment.
pub(super) struct Prediction {
    /// `None` if the task is endless.
    pub left_us: Option<u64>,
}

/// Asks the policy's oracle, if it has one.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a positive factor")]
pub(super) fn predicted_run_time(
    setup: &Setup<'_>,
    number: TaskNumber,
    task: &Task,
) -> Option<Prediction> {
    let life = setup.life(number);
    // All tasks of a job have the same error, or else their mean would give the truth away.
    let factor = setup.hooks?.oracle_factor(mix(!setup.options.seed) ^ life.key.job)?;
    let true_us = task.progress.left_within(life, &setup.history.acts, setup.time_limit_us(number));
    Some(Prediction { left_us: true_us.map(|us| (us as f64 * factor) as u64) })
}

/// Returns the kind under which hooks hear an event of a task, if they do.
pub(super) const fn kind_for_hooks(kind: TaskEventKind) -> Option<EventKind> {
    Some(match kind {
        TaskEventKind::Submit => EventKind::Submit,
        TaskEventKind::Schedule => EventKind::Schedule,
        TaskEventKind::Evict => EventKind::Evict,
        TaskEventKind::Fail => EventKind::Fail,
        TaskEventKind::Finish => EventKind::Finish,
        TaskEventKind::Kill => EventKind::Kill,
        TaskEventKind::Lost => EventKind::Lost,
        TaskEventKind::UpdatePending | TaskEventKind::UpdateRunning => return None,
    })
}
