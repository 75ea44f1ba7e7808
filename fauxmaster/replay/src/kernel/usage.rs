//! What a task uses at a time of the replay: on the trace's clock, or on a clock that follows the task's progress.

use traces_model::history::TaskNumber;

use super::Kernel;
use super::tasks::Phase;
use crate::tally::CpuAndMemory;
use crate::usage::{self, WINDOW_US};
use crate::usage_clock::ProgressClock;
use crate::what_if::original;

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

    /// Returns the clock on which a policy reads the past of such a task. The past of a waiting task ends where its wait began.
    pub(super) fn clock_of_past_usage(&self, number: TaskNumber) -> Option<ProgressClock> {
        let clock = self.usage_clock(number)?;
        let (Phase::Waiting { since_us } | Phase::Starting { since_us, .. }) =
            self.tasks[number].phase()
        else {
            return Some(clock);
        };
        Some(ProgressClock { at_us: since_us, pause_us: u64::MAX, speed: 1.0, ..clock })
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
}
