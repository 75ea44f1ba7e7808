//! The clock on which a batch task reads its usage under `--usage-clock progress`.
//!
//! A *reading* is the time on the trace's clock at which the recorded task had done as much work as the replayed one has.
#![expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "times are positive, and the casts saturate"
)]

use std::ops::Range;

use traces_model::usage::curves::{Curve, UsageStep};

use crate::usage::WINDOW_US;

/// Maps the times of a replay to readings, for as long as a task neither stops nor changes its speed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ProgressClock {
    /// A time of the replay, and the reading at that time.
    pub at_us: u64,
    pub reading_us: u64,
    /// The time after `at_us` in which the task does no work.
    pub pause_us: u64,
    /// 0 for a task that does not run.
    pub speed: f64,
    /// The reading at the beginning of the window that has `at_us`. The speed may have changed since.
    pub window_reading_us: u64,
}

impl ProgressClock {
    pub(crate) fn reading_at(&self, time_us: u64) -> u64 {
        // This rounds as the counter of work does, so that a change of speed leaves the reading as it is.
        let scaled = |duration_us: u64| (duration_us as f64 * self.speed + 0.5) as u64;
        match time_us.checked_sub(self.at_us) {
            Some(since_us) => {
                self.reading_us.saturating_add(scaled(since_us.saturating_sub(self.pause_us)))
            }
            None => self.reading_us.saturating_sub(scaled(self.at_us - time_us)),
        }
    }

    /// Returns the first time at which a running task's clock has reached a later reading.
    pub(crate) fn time_of(&self, reading_us: u64) -> u64 {
        if reading_us == u64::MAX {
            return u64::MAX;
        }
        let working_us = (reading_us.saturating_sub(self.reading_us) as f64 - 0.5) / self.speed;
        let estimate_us = (self.at_us + self.pause_us) as f64 + working_us;
        if estimate_us >= (1_u64 << 53) as f64 {
            return u64::MAX;
        }
        // The estimate is rounded differently from a reading, by a microsecond or two.
        let first_us = (estimate_us as u64).saturating_sub(2);
        (first_us..first_us + 4)
            .find(|&time_us| self.reading_at(time_us) >= reading_us)
            .unwrap_or(first_us + 4)
    }

    /// Returns the reading at the beginning of the window that has a time.
    pub(crate) fn reading_of_window(&self, time_us: u64) -> u64 {
        if time_us / WINDOW_US == self.at_us / WINDOW_US {
            self.window_reading_us
        } else {
            self.reading_at(time_us - time_us % WINDOW_US)
        }
    }

    /// Returns the steps of a curve that hold within a span of the replay, with their times in the replay.
    pub(crate) fn steps_within(&self, curve: Curve<'_>, span_us: &Range<u64>) -> Vec<UsageStep> {
        let readings_us = self.reading_at(span_us.start)..self.reading_at(span_us.end);
        let steps = curve.around(&readings_us);
        let begun_count = steps.partition_point(|step| step.time_us <= readings_us.start);
        let (begun, later) = steps.split_at(begun_count);

        let first = begun.last().map(|&step| UsageStep { time_us: span_us.start, ..step });
        let later = later.iter().take_while(|step| step.time_us <= readings_us.end);
        let later = later.map(|&step| UsageStep { time_us: self.time_of(step.time_us), ..step });
        first.into_iter().chain(later).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reading_is_reached_at_its_time_and_not_before() {
        for speed in [1.0, 0.5, 1.0 / 3.0, 0.007, 2.9] {
            let clock = ProgressClock {
                at_us: 86_400_000_123,
                reading_us: 5_000,
                pause_us: 77,
                speed,
                window_reading_us: 0,
            };
            for reading_us in (1..2000).map(|step| 5_000 + step * step * 999_983) {
                let time_us = clock.time_of(reading_us);
                assert!(clock.reading_at(time_us) >= reading_us, "{speed} {reading_us}");
                assert!(clock.reading_at(time_us - 1) < reading_us, "{speed} {reading_us}");
            }
        }
    }
}
