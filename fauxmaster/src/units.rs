//! The units in which tables show durations.

use replay::metrics::{Row, Unit};

/// A unit of time.
#[derive(Clone, Copy, Debug, PartialEq)]
struct TimeUnit {
    seconds: f64,
    suffix: &'static str,
}

const SECONDS: TimeUnit = TimeUnit { seconds: 1.0, suffix: " s" };
const MINUTES: TimeUnit = TimeUnit { seconds: 60.0, suffix: " min" };
const HOURS: TimeUnit = TimeUnit { seconds: 3600.0, suffix: " h" };

/// A duration that is this many times shorter than the longest one in its column may lose digits. Our choice.
const SPAN_MAX: f64 = 1000.0;

impl TimeUnit {
    /// Returns the unit for a duration that stands alone.
    fn of(seconds: f64) -> Self {
        match seconds.abs() {
            ..1000.0 => SECONDS,
            1000.0..6000.0 => MINUTES,
            _ => HOURS,
        }
    }
}

/// Formats the values of one column. By default, each duration has its own unit.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct ColumnFormat {
    time_unit: Option<TimeUnit>,
}

impl ColumnFormat {
    /// Returns the format of a column with these durations, which are in seconds.
    ///
    /// They share a unit, so that a reader can compare them. It is small enough that the shortest duration keeps three digits, unless that duration is
    /// negligible compared with the longest one.
    pub fn of_durations(durations: impl IntoIterator<Item = f64>) -> Self {
        let sizes: Vec<f64> =
            durations.into_iter().map(f64::abs).filter(|&size| size > 0.0).collect();
        let shortest = sizes.iter().copied().fold(f64::INFINITY, f64::min);
        let longest = sizes.iter().copied().fold(0.0, f64::max);
        let largest_unit_s = shortest.max(longest / SPAN_MAX).min(TimeUnit::of(longest).seconds);
        let unit = [HOURS, MINUTES].into_iter().find(|unit| unit.seconds <= largest_unit_s);
        Self { time_unit: Some(unit.unwrap_or(SECONDS)) }
    }

    /// Returns the format of a column that shows these metrics.
    pub fn of_rows<'r, 'm: 'r>(rows: impl IntoIterator<Item = &'r Row<'m>>) -> Self {
        let durations = rows.into_iter().filter(|row| row.metric.unit == Unit::Seconds);
        Self::of_durations(durations.map(|row| row.value))
    }

    /// Formats a value with about three digits.
    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "far below 2^63")]
    pub fn amount(self, value: f64, unit: Unit) -> String {
        let time_unit = self.time_unit.unwrap_or(TimeUnit::of(value));
        let (size, suffix) = match (unit, value.abs()) {
            (Unit::Share, size) => (size * 100.0, " %"),
            (Unit::Seconds, size) => (size / time_unit.seconds, time_unit.suffix),
            (_, size) => (size, ""),
        };
        let digits = match size {
            _ if size.fract() == 0.0 || size >= 200.0 => terminal::grouped(size.round() as i64),
            10.0.. => format!("{size:.1}"),
            _ => format!("{size:.2}"),
        };
        format!("{}{digits}{suffix}", if value < 0.0 { "−" } else { "" })
    }

    /// Formats the value of a metric, with `≥` before a lower bound.
    #[must_use]
    pub fn shown(self, row: &Row<'_>) -> String {
        let bound = if row.is_lower_bound { "≥ " } else { "" };
        format!("{bound}{}", self.amount(row.value, row.metric.unit))
    }

    /// Formats a duration with one decimal, as tables of quantiles show it.
    pub(crate) fn quantile(self, seconds: f64) -> String {
        let own_unit =
            if (100.0..1000.0).contains(&seconds) { MINUTES } else { TimeUnit::of(seconds) };
        let unit = self.time_unit.unwrap_or(own_unit);
        format!("{:.1}{}", seconds / unit.seconds, unit.suffix)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(durations: [f64; 2]) -> [String; 2] {
        durations
            .map(|seconds| ColumnFormat::of_durations(durations).amount(seconds, Unit::Seconds))
    }

    #[test]
    fn a_column_has_one_unit_in_which_its_shortest_duration_keeps_its_digits() {
        assert_eq!(column([1788.0, 895.0]), ["29.8 min", "14.9 min"]);
        assert_eq!(column([0.5, 8280.0]), ["0.50 s", "8,280 s"]);
        assert_eq!(column([6.0, 172_800.0]), ["0.10 min", "2,880 min"]);
        assert_eq!(column([0.0, 8280.0]), ["0 h", "2.30 h"]);
        assert_eq!(column([411.0, -500.0]), ["411 s", "−500 s"]);
        assert_eq!(column([0.0, 0.0]), ["0 s", "0 s"]);
    }
}
