//! The five-minute usage of one series over the past two days, for `least-loss`.
//!
//! A window's position is its number modulo the length of the history, so one position means the same time in every series.

use crate::score::shape_fit::safety::Load;
use crate::state::services::{HISTORY_HOURS, HISTORY_WINDOWS, HOUR_S, UsageHistory, Used};
use crate::state::view::WINDOW_S;

const HOUR_WINDOWS: u64 = HOUR_S / WINDOW_S;
const DAY_HOURS: u64 = 24;
const DAY_WINDOWS: usize = HISTORY_WINDOWS / 2;
const _: () = assert!(DAY_WINDOWS as u64 == DAY_HOURS * HOUR_WINDOWS);

/// Marks a time in which nothing was measured.
const UNKNOWN: f32 = -1.0;
const UNKNOWN_HOUR: Used = Used { milli_cpu: UNKNOWN, bytes: UNKNOWN };

/// The measurements of one series.
#[derive(Debug)]
pub(super) struct Windows {
    /// The number of the first window that has not been read.
    until: u64,
    milli_cpu: [f32; HISTORY_WINDOWS],
    /// The peaks of the past week, each at its hour's number modulo a week.
    hours: [Used; HISTORY_HOURS],
}

fn position(number: u64, length: usize) -> usize {
    usize::try_from(number % length as u64).expect("it is below the length")
}

impl Windows {
    pub(super) const NEW: Self = Self {
        until: 0,
        milli_cpu: [UNKNOWN; HISTORY_WINDOWS],
        hours: [UNKNOWN_HOUR; HISTORY_HOURS],
    };

    /// Reads the windows since the last call, and returns the second until which no further call is needed.
    pub(super) fn refresh(&mut self, history: &dyn UsageHistory, series: usize, now_s: u64) -> u64 {
        let present_hour = now_s / HOUR_S;
        // The present hour adds little to a whole day. To leave it out saves eleven of twelve refreshes in a replay.
        let day_ago = present_hour.checked_sub(DAY_HOURS);
        let is_old = day_ago.is_some_and(|hour| history.peak(series, hour).is_some());
        let until = if is_old { present_hour * HOUR_WINDOWS } else { now_s.div_ceil(WINDOW_S) };

        let first_window = self.until.max(until.saturating_sub(HISTORY_WINDOWS as u64));
        let end_hour = until.div_ceil(HOUR_WINDOWS);
        let first_hour =
            (self.until / HOUR_WINDOWS).max(end_hour.saturating_sub(HISTORY_HOURS as u64));
        for hour in first_hour..end_hour {
            let peak = history.peak(series, hour);
            self.hours[position(hour, HISTORY_HOURS)] = peak.unwrap_or(UNKNOWN_HOUR);
            for window in
                first_window.max(hour * HOUR_WINDOWS)..until.min((hour + 1) * HOUR_WINDOWS)
            {
                let milli_cpu = peak.and_then(|_| history.milli_cpu_in_window(series, window));
                self.milli_cpu[position(window, HISTORY_WINDOWS)] = milli_cpu.unwrap_or(UNKNOWN);
            }
        }
        self.until = until;
        if is_old { (present_hour + 1) * HOUR_S } else { now_s + 1 }
    }

    /// Returns the peaks of the past week, which are negative if nothing was measured.
    pub(super) fn peak_of_week(&self) -> Used {
        self.hours.iter().copied().fold(UNKNOWN_HOUR, larger)
    }

    /// Returns the CPU in every window and the past day's peak of memory; `None` if the two days have no measurement.
    ///
    /// An unknown window gets the usage at the same time of the other day, or else the mean.
    pub(super) fn load(&self) -> Option<Load> {
        let mut milli_cpu = self.milli_cpu.to_vec();
        if has_unknown(&milli_cpu) {
            let (first_day, second_day) = milli_cpu.split_at_mut(DAY_WINDOWS);
            for (first, second) in first_day.iter_mut().zip(second_day) {
                *first = if *first == UNKNOWN { *second } else { *first };
                *second = if *second == UNKNOWN { *first } else { *second };
            }
        }
        if has_unknown(&milli_cpu) {
            let known = || self.milli_cpu.iter().filter(|&&used| used != UNKNOWN);
            let known_count = Some(known().count()).filter(|&count| count > 0)?;
            let mean = known().sum::<f32>() / known_count as f32;
            for used in &mut milli_cpu {
                *used = if *used == UNKNOWN { mean } else { *used };
            }
        }

        let end_hour = self.until.div_ceil(HOUR_WINDOWS);
        let past_day = end_hour.saturating_sub(DAY_HOURS)..end_hour;
        let of_day = past_day
            .map(|hour| self.hours[position(hour, HISTORY_HOURS)])
            .fold(UNKNOWN_HOUR, larger);
        let bytes = if of_day.bytes == UNKNOWN { self.peak_of_week().bytes } else { of_day.bytes };
        Some(Load { milli_cpu, bytes })
    }
}

/// Looks at all values, which compiles to vector instructions.
fn has_unknown(milli_cpu: &[f32]) -> bool {
    milli_cpu.iter().fold(false, |any, &used| any | (used == UNKNOWN))
}

/// Is faster than [`Used::max`], because no value is NaN.
fn larger(a: Used, b: Used) -> Used {
    Used {
        milli_cpu: if a.milli_cpu > b.milli_cpu { a.milli_cpu } else { b.milli_cpu },
        bytes: if a.bytes > b.bytes { a.bytes } else { b.bytes },
    }
}
