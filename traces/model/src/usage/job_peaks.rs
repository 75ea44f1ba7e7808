//! The peak usage of a job's mean task in a span of time.
//!
//! No answer depends on anything that was measured after the span. [`Usage::curve`] does not promise that, because it fills
//! the gaps of a trace's own table with each task's mean over the whole trace.

use std::ops::Range;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::keys::TaskKey;
use crate::usage::Usage;
use crate::usage::curves::UsageStep;

/// If the tasks of a job have curves of their own, the curves that began last count, up to this number.
const CURVES_MAX: usize = 16;

/// Where a [`Usage`] has the measurements of one job.
#[derive(Debug)]
pub struct JobPeaks {
    job: u64,
    curves: Vec<usize>,
    /// Where the last span ended in its curve. The next span usually begins there, which saves a search.
    cursor: AtomicUsize,
}

impl JobPeaks {
    /// Looks a job up by its id in the trace.
    #[must_use]
    pub fn new(usage: &Usage, job: u64) -> Self {
        Self { job, curves: usage.curves.of_job(job), cursor: AtomicUsize::new(0) }
    }

    /// Whether the job's tasks have curves of their own.
    #[must_use]
    pub fn has_several_curves(&self) -> bool {
        self.curves.len() > 1
    }

    /// Looks up some tasks of a job that has several curves.
    #[must_use]
    pub fn of_tasks(usage: &Usage, job: u64, indexes: impl Iterator<Item = u32>) -> Self {
        let numbers = indexes.filter_map(|index| usage.curves.number_of(TaskKey { job, index }));
        Self {
            job,
            curves: usage.curves.by_beginning(numbers.collect()),
            cursor: AtomicUsize::new(0),
        }
    }

    /// Returns the peak within a span that is not empty; `None` if nothing was measured then.
    #[must_use]
    #[inline]
    pub fn within(&self, usage: &Usage, span_us: &Range<u64>) -> Option<UsageStep> {
        if !usage.has_curves() {
            return usage.windows_of_job(self.job, span_us).filter_map(mean).reduce(maximum);
        }

        let peak_of = |&curve: &usize| {
            peak_of_curve(&usage.curves.numbered(curve).around(span_us), span_us, &self.cursor)
        };
        if let [only] = &self.curves[..] {
            return peak_of(only);
        }
        let begun = self
            .curves
            .partition_point(|&curve| usage.curves.numbered(curve).begin_us() < Some(span_us.end));
        let peaks = self.curves[..begun].iter().rev().take(8 * CURVES_MAX).filter_map(peak_of);
        // A replica that uses nothing at all has ended.
        mean(peaks.filter(|peak| peak.milli_cpu > 0 || peak.bytes > 0).take(CURVES_MAX))
    }
}

#[inline]
fn peak_of_curve(
    steps: &[UsageStep],
    span_us: &Range<u64>,
    cursor: &AtomicUsize,
) -> Option<UsageStep> {
    let has_begun = |step: &UsageStep| step.time_us <= span_us.start;
    let mut position = cursor.load(Ordering::Relaxed);
    position += usize::from(steps.get(position + 1).is_some_and(has_begun));
    if !steps.get(position).is_some_and(has_begun) || steps.get(position + 1).is_some_and(has_begun)
    {
        position = steps.partition_point(has_begun).saturating_sub(1);
    }

    let mut peak = *steps.get(position).filter(|step| step.time_us < span_us.end)?;
    while let Some(&next) = steps.get(position + 1).filter(|step| step.time_us < span_us.end) {
        peak = maximum(peak, next);
        position += 1;
    }
    cursor.store(position, Ordering::Relaxed);
    Some(peak)
}

#[inline]
fn maximum(a: UsageStep, b: UsageStep) -> UsageStep {
    UsageStep { milli_cpu: a.milli_cpu.max(b.milli_cpu), bytes: a.bytes.max(b.bytes), ..a }
}

fn mean(mut steps: impl Iterator<Item = UsageStep>) -> Option<UsageStep> {
    let mut sum = steps.next()?;
    let mut count = 1;
    for step in steps {
        sum.milli_cpu += step.milli_cpu;
        sum.bytes = sum.bytes.saturating_add(step.bytes);
        count += 1;
    }
    Some(UsageStep { milli_cpu: sum.milli_cpu / count, bytes: sum.bytes / count, ..sum })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::usage::WINDOW_US as USAGE_WINDOW_US;

    #[test]
    fn a_gap_in_a_table_is_not_filled_from_later_windows() {
        let row = |window, index, milli_cpu| (window, TaskKey { job: 7, index }, [milli_cpu, 0]);
        let usage =
            Usage::of_windows([row(1, 0, 1000), row(1, 1, 3000), row(5, 0, 16_000)].into_iter());
        let peaks = JobPeaks::new(&usage, 7);
        let peak = |windows: Range<u64>| {
            let span_us = windows.start * USAGE_WINDOW_US..windows.end * USAGE_WINDOW_US;
            peaks.within(&usage, &span_us).map(|peak| peak.milli_cpu)
        };
        assert_eq!([0..1, 0..5, 2..5, 0..6].map(peak), [None, Some(2000), None, Some(16_000)]);
    }

    #[test]
    fn the_peak_of_a_curve_does_not_depend_on_the_cursor() {
        let steps = [(10, 5), (20, 9), (30, 1), (40, 7)].map(|(time_us, milli_cpu)| UsageStep {
            time_us,
            milli_cpu,
            bytes: 0,
        });
        for cursor in 0..6 {
            let peak = |span_us| {
                peak_of_curve(&steps, &span_us, &cursor.into()).map(|peak| peak.milli_cpu)
            };
            assert_eq!(
                [0..10, 0..20, 29..31, 30..40, 90..99].map(peak),
                [None, Some(5), Some(9), Some(1), Some(7)]
            );
        }
    }
}
