//! The past of the batch tasks whose usage follows their progress, as a policy sees it.
//!
//! Each task has a series of its own, which is its curve from the start up to the work that it has done. The series follows
//! from the task's present clock alone, so a pause of the replay changes nothing, and lost work is forgotten.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use cell::TaskId;
use traces_model::keys::TaskKey;
use traces_model::usage::Usage;
use traces_model::usage::curves::UsageStep;
use traces_model::usage::job_peaks::JobPeaks;

use crate::usage_clock::ProgressClock;
use crate::what_if::original;

#[derive(Debug)]
pub(super) struct ProgressUsage {
    usage: Arc<Usage>,
    shown: RwLock<Shown>,
}

/// The tasks that have waited or run in this stretch.
#[derive(Debug, Default)]
struct Shown {
    series_of_task: BTreeMap<TaskId, usize>,
    series: Vec<Series>,
    revision: u64,
}

#[derive(Debug)]
struct Series {
    peaks: JobPeaks,
    /// The reading before any work is done.
    start_us: u64,
    clock: ProgressClock,
    revision: u64,
}

impl ProgressUsage {
    pub(super) fn new(usage: Arc<Usage>) -> Self {
        Self { usage, shown: RwLock::default() }
    }

    fn read(&self) -> RwLockReadGuard<'_, Shown> {
        self.shown.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// Has to be called whenever a task begins to wait or to run, pauses, or changes its speed.
    pub(super) fn show(&self, task: TaskId, key: TaskKey, clock: ProgressClock) {
        let mut shown = self.shown.write().unwrap_or_else(PoisonError::into_inner);
        let Shown { series_of_task, series, revision } = &mut *shown;
        let Some(&number) = series_of_task.get(&task) else {
            let key = original(key);
            let Some(start_us) = self.usage.recorded_start_us(key) else { return };
            let peaks = JobPeaks::of_tasks(&self.usage, key.job, std::iter::once(key.index));
            series_of_task.insert(task, series.len());
            return series.push(Series { peaks, start_us, clock, revision: 0 });
        };

        let own = &mut series[number];
        let earlier = std::mem::replace(&mut own.clock, clock);
        let has_past = earlier.reading_at(clock.at_us).max(clock.reading_us) > own.start_us;
        if has_past && earlier != clock {
            *revision += 1;
            own.revision = *revision;
        }
    }

    pub(super) fn series_of(&self, task: TaskId) -> Option<usize> {
        self.read().series_of_task.get(&task).copied()
    }

    pub(super) fn revision(&self) -> u64 {
        self.read().revision
    }

    pub(super) fn revision_of(&self, series: usize) -> u64 {
        self.read().series[series].revision
    }

    /// Returns the peak within a past span of the replay; `None` if the task did no work then.
    pub(super) fn peak_within(&self, series: usize, span_us: &Range<u64>) -> Option<UsageStep> {
        let shown = self.read();
        let Series { peaks, start_us, clock, .. } = &shown.series[series];
        let readings_us =
            clock.reading_at(span_us.start).max(*start_us)..clock.reading_at(span_us.end);
        if readings_us.is_empty() { None } else { peaks.within(&self.usage, &readings_us) }
    }
}
