//! Puts a series on the clock of a trace, and checks that the series covers the trace.

use std::ops::Range;
use std::sync::Arc;

use traces_model::error::TraceError;
use traces_model::history::History;
use traces_tables::input::InputFile;
use traces_tables::mapped::{look_like_day_numbers, units};
use warnings::{Problem, Warning, problem};

use super::{Samples, SeriesOptions};
use crate::jobs::DATE_US_MIN;

const DAY_US: u64 = 86_400_000_000;

/// A time without rows is a gap if it is more than so many of the series' usual steps.
pub(crate) const GAP_STEP_COUNT: u64 = 5;

/// The times of a series and of a trace, both on the series' own clock.
pub(super) struct Coverage {
    file: Arc<str>,
    /// Ascending, and at least one.
    times_us: Vec<u64>,
    trace_us: Range<u64>,
}

/// Writes a time as a date, or as seconds if it is too early for one.
pub(crate) fn shown(time_us: u64) -> String {
    let date =
        i64::try_from(time_us).ok().and_then(|us| jiff::Timestamp::from_microsecond(us).ok());
    match date.filter(|_| time_us >= DATE_US_MIN) {
        Some(date) => date.strftime("%Y-%m-%dT%H:%M:%S%.f").to_string(),
        None => format!("{} s", time_us / 1_000_000),
    }
}

/// Converts the times of the samples, which are sorted. Refuses a series that begins after the trace.
pub(super) fn set(
    Samples { rows: samples, day_number_advice }: &mut Samples,
    file: &InputFile,
    history: &History,
    options: &SeriesOptions,
    warnings: &mut Vec<Warning>,
) -> Result<Coverage, TraceError> {
    let wrong = |problem| TraceError::Unreadable { file: file.label.to_string(), problem };
    let first_us = samples[0].time_us;
    let start_us = options.start.as_ref().map(|text| {
        let date_us = units::instant(text, None).ok().and_then(|us| u64::try_from(us).ok());
        date_us.ok_or_else(|| {
            wrong(problem!(
                BadValue,
                "{--series-start} {value:?} is no date, such as 2024-06-03",
                value = text
            ))
        })
    });
    let origin_us = match (start_us.transpose()?, history.log.origin_us) {
        (start_us, _) if first_us < DATE_US_MIN => {
            warnings.extend(
                start_us.map(|_| Warning::SeriesWithoutDates { file: file.label.to_string() }),
            );
            0
        }
        (Some(start_us), _) => start_us,
        (None, 0) => {
            warnings.push(Warning::TraceWithoutDates { file: file.label.to_string() });
            first_us
        }
        (None, origin_us) => origin_us,
    };

    let coverage = Coverage {
        file: file.label.clone(),
        times_us: samples.iter().map(|sample| sample.time_us).collect(),
        trace_us: origin_us.saturating_add(history.begin_us)
            ..origin_us.saturating_add(history.end_us),
    };
    let doubt =
        day_number_advice.take().filter(|_| look_like_day_numbers(first_us, coverage.last_us()));
    if first_us > coverage.trace_us.start {
        return Err(wrong(problem!(
            UnfitTrace,
            "it begins after the trace: {advice}",
            advice = doubt.map_or_else(|| coverage.periods(), Problem::from)
        )));
    }
    warnings.extend(doubt.map(|note| Warning::TableDoubt { file: file.label.to_string(), note }));
    samples.iter_mut().for_each(|sample| sample.time_us = sample.time_us.saturating_sub(origin_us));
    Ok(coverage)
}

impl Coverage {
    fn last_us(&self) -> u64 {
        self.times_us[self.times_us.len() - 1]
    }

    /// Returns the median time between two rows; `None` for a constant, and for a table without dates, which was written for
    /// its trace.
    fn usual_step_us(&self) -> Option<u64> {
        let mut steps: Vec<u64> =
            self.times_us.array_windows().map(|[earlier, later]| later - earlier).collect();
        steps.sort_unstable();
        steps
            .get(steps.len().checked_sub(1)? / 2)
            .copied()
            .filter(|_| self.times_us[0] >= DATE_US_MIN)
    }

    /// Names both periods, and the option that moves the trace into the series. A midnight keeps the trace's times of day.
    fn periods(&self) -> Problem {
        let first_us = self.times_us[0];
        let [first, last, begin, end] =
            [first_us, self.last_us(), self.trace_us.start, self.trace_us.end].map(shown);
        let periods =
            format!("its rows are from {first} to {last}, and the trace is from {begin} to {end}");
        if first_us < DATE_US_MIN {
            return periods.into();
        }
        let midnight_us =
            Some(first_us.next_multiple_of(DAY_US)).filter(|&us| us <= self.last_us());
        let start = shown(midnight_us.unwrap_or(first_us));
        problem!(
            UnfitTrace,
            "{periods}; to move the trace into the series, add {--series-start=<start>}",
            start = start.trim_end_matches("T00:00:00"),
            periods
        )
    }

    pub(super) fn warn_of_early_end(&self, warnings: &mut Vec<Warning>) {
        if self
            .usual_step_us()
            .is_some_and(|step_us| self.last_us() + step_us <= self.trace_us.start)
        {
            let (file, periods) = (self.file.to_string(), self.periods().to_string());
            warnings.push(Warning::SeriesEndsEarly { file, periods });
        }
    }

    /// Warns of the longest gap that overlaps the trace.
    pub(super) fn warn_of_gap(&self, warnings: &mut Vec<Warning>) {
        let Some(step_us) = self.usual_step_us() else { return };
        let gaps = self.times_us.array_windows().filter(|&&[before, after]| {
            after - before > GAP_STEP_COUNT * step_us
                && before + step_us < self.trace_us.end
                && after > self.trace_us.start
        });
        if let Some([before, after]) =
            gaps.max_by_key(|[before, after]| after - before).map(|gap| gap.map(shown))
        {
            let (file, periods) = (self.file.to_string(), self.periods().to_string());
            warnings.push(Warning::SeriesGap { file, before, after, periods });
        }
    }
}
