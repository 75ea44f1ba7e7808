//! What a task uses at a time of the replay: on the trace's clock, or on a clock that follows the task's progress.

use serde::{Deserialize, Serialize};
use traces_model::history::TaskNumber;

use super::Kernel;
use super::tasks::Phase;
use crate::tally::CpuAndMemory;
use crate::usage::{self, WINDOW_US};
use crate::usage_clock::ProgressClock;
use crate::what_if::original;

/// A task runs as recorded if its times differ by at most this share of its work, and by at most a window. Our choice.
const SHIFT_PERCENT_MAX: u64 = 1;

/// The batch tasks that have read their usage on the trace's clock although they ran at other times than recorded.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct ShiftedTasks {
    pub count: u64,
    /// The name of the first one.
    pub first: String,
}

impl Kernel<'_, '_> {
    /// Returns the measured or modelled usage, in the window that has a time, of a task that was submitted with these limits.
    pub(crate) fn usage(
        &self,
        number: TaskNumber,
        limit: CpuAndMemory,
        at_us: u64,
    ) -> CpuAndMemory {
        self.measured_usage(number, at_us).unwrap_or_else(|| {
            let key = self.setup.life(number).key;
            usage::of(self.setup.options.seed, key, limit.into(), at_us).into()
        })
    }

    /// Returns the measured usage of a task in the window that has a time.
    pub(crate) fn measured_usage(&self, number: TaskNumber, at_us: u64) -> Option<CpuAndMemory> {
        let (table, key) = (self.setup.history.usage.as_deref()?, self.setup.life(number).key);
        usage::measured(table, key, self.usage_clock(number), at_us).map(CpuAndMemory::from)
    }

    /// Returns the clock of a task's usage; `None` if that is the trace's clock.
    #[inline]
    pub(super) fn usage_clock(&self, number: TaskNumber) -> Option<ProgressClock> {
        self.setup.scenario.usage_follows_progress.then(|| self.progress_clock(number))?
    }

    /// Returns when a task's present segment began in the trace; `None` unless it is a batch task with measured usage.
    fn segment_us(&self, number: TaskNumber) -> Option<u64> {
        let (history, life) = (self.setup.history, self.setup.life(number));
        let start_us = history.usage.as_ref()?.recorded_start_us(original(life.key))?;
        Some(start_us + self.tasks[number].progress.earlier_acts_us(life, &history.acts)?)
    }

    /// Returns the clock that follows the progress of such a task.
    fn progress_clock(&self, number: TaskNumber) -> Option<ProgressClock> {
        let (task, segment_us) = (&self.tasks[number], self.segment_us(number)?);
        let Phase::Running { since_us, .. } = task.phase() else {
            let reading_us = segment_us + task.progress.work_done_us();
            return Some(ProgressClock {
                at_us: self.now_us,
                reading_us,
                pause_us: 0,
                speed: 0.0,
                window_reading_us: reading_us,
            });
        };
        let Some(counter) = self.work_of(number) else {
            let reading_us = segment_us + task.progress.work_done_us();
            return Some(ProgressClock {
                at_us: since_us,
                reading_us,
                pause_us: task.progress.pause_left_us(),
                speed: 1.0,
                window_reading_us: reading_us.saturating_sub(since_us % WINDOW_US),
            });
        };
        Some(counter.clock(&task.progress, since_us, segment_us))
    }

    /// Has to be called before a running task pauses or changes its speed.
    #[inline]
    pub(super) fn end_usage_clock(&mut self, number: TaskNumber) {
        let Some(clock) = self.usage_clock(number) else { return };
        let Phase::Running { machine, .. } = self.tasks[number].phase() else { return };
        self.end_stay(number, true);
        self.books.machine_changed(machine);
        if let Some(counter) = self.work.get_mut(number as usize) {
            counter.work_in_window_us =
                clock.reading_at(self.now_us).saturating_sub(clock.reading_of_window(self.now_us));
        }
    }

    /// Has to be called when a task has begun an attempt, before anybody reads its usage.
    #[inline]
    pub(super) fn begin_usage_clock(&mut self, number: TaskNumber) {
        if self.setup.scenario.usage_follows_progress
            && let Some(counter) = self.work.get_mut(number as usize)
        {
            counter.work_in_window_us = self.now_us % WINDOW_US;
        }
    }

    /// Has to be called before a running task stops.
    #[inline]
    pub(super) fn note_if_shifted(&mut self, number: TaskNumber) {
        if self.is_newly_shifted(number) {
            let earlier = self.record.shifted_tasks.take();
            self.record.shifted_tasks = Some(self.add_shifted(earlier, number));
            self.tasks[number].log.is_shifted = true;
        }
    }

    /// Returns the shifted tasks, including those that still run.
    pub(super) fn shifted_tasks(&self) -> Option<ShiftedTasks> {
        let running = self.tasks.numbers().filter(|&number| self.is_newly_shifted(number));
        running.fold(self.record.shifted_tasks.clone(), |earlier, number| {
            Some(self.add_shifted(earlier, number))
        })
    }

    fn add_shifted(&self, earlier: Option<ShiftedTasks>, number: TaskNumber) -> ShiftedTasks {
        let mut shifted =
            earlier.unwrap_or_else(|| ShiftedTasks { count: 0, first: self.tasks.name(number) });
        shifted.count += self.tasks[number].load.count;
        shifted
    }

    /// Whether the present attempt is a task's first that does its work at other times than recorded, while its usage
    /// changes in those times.
    fn is_newly_shifted(&self, number: TaskNumber) -> bool {
        let (history, task) = (self.setup.history, &self.tasks[number]);
        let Some(usage) = &history.usage else { return false };
        let Phase::Running { since_us, .. } = task.phase() else { return false };
        if self.setup.scenario.usage_follows_progress || task.log.is_shifted {
            return false;
        }
        let Some((segment_us, clock)) = self.segment_us(number).zip(self.progress_clock(number))
        else {
            return false;
        };

        let life = self.setup.life(number);
        let recorded_us =
            segment_us + task.log.attempt.work_before_us..clock.reading_at(self.now_us);
        let shift_us =
            recorded_us.start.abs_diff(since_us).max(recorded_us.end.abs_diff(self.now_us));
        let work_us = task.progress.work_us(life, &history.acts).unwrap_or(0);
        let both_us = recorded_us.start.min(since_us)..recorded_us.end.max(self.now_us);
        shift_us > (work_us / 100 * SHIFT_PERCENT_MAX).min(WINDOW_US)
            && usage.curve(original(life.key)).changes_within(&both_us)
    }
}
