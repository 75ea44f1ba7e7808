//! Work and speed. The rest of the kernel counts running time, so a speed is kept as the time that it saves in a task's
//! [`Progress`](crate::progress::Progress): what it has saved so far, and what it will if it stays.
//!
//! - `rates`: the speed of each task, whenever its place or its neighbours change. `resize`: elastic jobs.
#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "times are positive and below 2^53"
)]

mod rates;
mod resize;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cell::{JobId, MachineId};
use serde::{Deserialize, Serialize};
use traces::history::TaskNumber;

use super::Kernel;
use super::tasks::Phase;
use crate::metrics::event::{TaskEvent, Worked};
use crate::options::AfterEviction;
use crate::records::EndCause;
use crate::scenario::Scenario;
use crate::speeds::classes::Classes;

/// Longest that the rest of an act may take, however slow its task is: a century.
const LEFT_US_MAX: f64 = 3.2e15;

/// The state of a replay that has speeds, contention or checkpoints.
#[derive(Debug)]
pub(super) struct Pacing {
    pub classes: Arc<Classes>,
    pub paces: Vec<Pace>,
    /// Whether a task's speed depends on the others on its machine.
    is_coupled: bool,
    /// Machines and gangs whose speeds are out of date.
    machines: BTreeSet<MachineId>,
    gangs: BTreeSet<JobId>,
    pair_factors: BTreeMap<rates::Pair, f64>,
}

/// The speed of a task, and its work up to the last change. Floats are kept as bits, so that a checkpoint has them exactly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Pace {
    /// Work in a unit of time, and the same at best.
    rates: [u64; 2],
    /// The submitted number of tasks of an elastic job, and the present one.
    task_counts: [u32; 2],
    at_us: u64,
    saved_us: i64,
    /// The part of the act's added time that has passed. It comes first, and no speed shortens it.
    paused_us: u64,
    /// Running time and work since the last checkpoint, and the two as the metrics count them for this task of an elastic job.
    unsaved_us: [u64; 4],
}

impl Pacing {
    pub(super) fn of(setup: &super::Setup<'_>) -> Option<Box<Self>> {
        let Scenario { speeds, has_cpu_contention, .. } = &setup.scenario;
        setup.speed_classes.clone().map(|classes| {
            Box::new(Self {
                classes,
                paces: vec![Pace::default(); setup.history.lives.len()],
                is_coupled: *has_cpu_contention
                    || speeds.as_ref().is_some_and(|it| it.has_neighbours()),
                machines: BTreeSet::new(),
                gangs: BTreeSet::new(),
                pair_factors: BTreeMap::new(),
            })
        })
    }
}

impl Pace {
    const fn rate(&self) -> f64 {
        f64::from_bits(self.rates[0])
    }
}

fn times(us: u64, factor: f64) -> u64 {
    (us as f64 * factor + 0.5) as u64
}

impl Kernel<'_, '_> {
    /// Returns the speed of a running task in the units of the table.
    pub(super) fn speed(&self, number: TaskNumber) -> Option<f64> {
        let pacing = self.pacing.as_ref().filter(|_| self.tasks[number].is_running())?;
        Some(
            pacing.paces[number as usize].rate()
                * pacing.classes.unit_speed(self.tasks.id(number).job),
        )
    }

    /// Gives a task that starts the speed that it would have alone.
    pub(super) fn begin_pace(&mut self, number: TaskNumber, on: MachineId) {
        let id = self.tasks.id(number);
        let Some(pacing) = &mut self.pacing else { return };
        let (pace, classes) = (&mut pacing.paces[number as usize], &pacing.classes);
        let class = classes.of(id, None);
        pace.rates = rates::of(
            class.speeds[classes.type_of[on.index()]][0],
            class,
            classes.unit_speed(id.job),
        );
        (pace.at_us, pace.task_counts) = (self.now_us, [1; 2]);
        pace.saved_us = self.tasks[number].progress.saved_us;
        pacing.machines.extend(pacing.is_coupled.then_some(on));
        pacing.gangs.extend(self.setup.history.is_gang(id.job).then_some(id.job));
        self.project(number);
    }

    /// Counts the work of a running task up to now.
    pub(super) fn count_work(&mut self, number: TaskNumber) {
        let (warm_us, is_running) =
            (self.now_us.saturating_sub(self.warm_us()), self.tasks[number].is_running());
        let Some(pacing) = self.pacing.as_mut().filter(|_| is_running) else { return };
        let pace = &mut pacing.paces[number as usize];
        let held_us = self.now_us - std::mem::replace(&mut pace.at_us, self.now_us);
        let added_us = self.tasks[number].progress.added_us;
        let ran_us = held_us.saturating_sub(added_us.saturating_sub(pace.paused_us));
        let (rate, [submitted, present]) = (pace.rate(), pace.task_counts.map(f64::from));
        let amounts =
            |us: u64| [us, times(us, rate), us, times(us.min(warm_us), rate * submitted / present)];
        let done = amounts(ran_us);
        pace.paused_us += held_us - ran_us;
        pace.saved_us += done[1].cast_signed() - ran_us.cast_signed();
        pace.unsaved_us =
            match (self.setup.scenario.checkpoint_every_us, pace.unsaved_us[0] + ran_us) {
                (Some(every_us), us) if us >= every_us.get() => amounts(us % every_us),
                _ => [0, 1, 2, 3].map(|at| pace.unsaved_us[at] + done[at]),
            };
        let [held_us, ran_us] = [held_us, ran_us].map(|it| it.min(warm_us));
        let best_us = times(ran_us, rate / f64::from_bits(pace.rates[1]));
        self.emit_task(
            number,
            TaskEvent::Worked(Worked { held_us, ran_us, best_us, work_us: done[3] }),
        );
    }

    /// Lets a task whose work is counted end when its present speed has done the rest.
    fn project(&mut self, number: TaskNumber) {
        let (task, life) = (&mut self.tasks[number], &self.setup.history.lives[number as usize]);
        let (Some(pacing), Phase::Running { since, .. }) = (&self.pacing, task.phase()) else {
            return;
        };
        let pace = &pacing.paces[number as usize];
        let ran_us = (task.progress.ran_us + self.now_us - since).saturating_sub(pace.paused_us);
        let work_us = task.progress.work_us(life, &self.setup.history.acts).unwrap_or(0);
        let left_us = work_us.saturating_sub(ran_us.saturating_add_signed(pace.saved_us));
        let takes_us = (left_us as f64 / pace.rate() + 0.5).min(LEFT_US_MAX) as u64;
        task.progress.saved_us = work_us.cast_signed() - (ran_us + takes_us).cast_signed();
        let speed = pace.rate();
        self.emit_task(number, TaskEvent::SpeedSet(speed));
    }

    fn set_rates(&mut self, number: TaskNumber, rates: [u64; 2], task_counts: [u32; 2]) {
        let old = self.pacing.as_ref().map(|it| &it.paces[number as usize]);
        if old.is_none_or(|it| (it.rates, it.task_counts) == (rates, task_counts)) {
            return;
        }
        self.count_work(number);
        let Some(pacing) = &mut self.pacing else { return };
        let pace = &mut pacing.paces[number as usize];
        (pace.rates, pace.task_counts) = (rates, task_counts);
        self.tasks[number].generation += 1;
        self.project(number);
        self.expect_events_of_attempt(number);
    }

    /// Ends a run whose time is in the task's progress already. Returns the running time that an eviction throws away.
    pub(super) fn end_pace(&mut self, number: TaskNumber, on: MachineId, why: EndCause) -> u64 {
        let loses = why.is_eviction()
            && self.setup.options.after_eviction == AfterEviction::Restart
            && !self.setup.scenario.is_recorded;
        if self.pacing.is_some() {
            self.count_work(number);
        }
        let (job, progress) = (self.tasks.id(number).job, &mut self.tasks[number].progress);
        let Some(pacing) = &mut self.pacing else { return if loses { progress.lose() } else { 0 } };
        pacing.machines.extend(pacing.is_coupled.then_some(on));
        pacing.gangs.extend(self.setup.history.is_gang(job).then_some(job));
        let pace = &mut pacing.paces[number as usize];
        progress.saved_us = pace.saved_us;
        if why.ends_segment() {
            *pace = Pace::default();
        }
        if !loses {
            return 0;
        }
        let [ran_us, work_us, mut lost_us, counted_us] = std::mem::take(&mut pace.unsaved_us);
        if self.setup.scenario.checkpoint_every_us.is_some() {
            progress.ran_us = progress.ran_us.saturating_sub(ran_us);
            progress.pause_ends_us = progress.pause_ends_us.saturating_sub(ran_us);
            progress.saved_us -= work_us.cast_signed() - ran_us.cast_signed();
        } else if self.setup.is_elastic(job) {
            progress.lose();
            pace.paused_us = 0;
        } else {
            (lost_us, pace.paused_us) = (progress.lose(), 0);
        }
        self.emit_task(number, TaskEvent::Undone(counted_us));
        lost_us
    }
}
