//! Scales from values to shares of an axis, with ticks at round numbers.

use super::Axis;
use crate::number::decimal;

/// Share of the data's span that is left free at an end that the data decides.
const MARGIN: f64 = 0.04;

/// The ends of an axis.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Scale {
    low: f64,
    high: f64,
    is_log: bool,
    /// Whether all values are whole numbers, so that no tick is needed between two.
    is_whole: bool,
}

impl Scale {
    /// Makes a scale that holds the values. With `prefers_zero`, a linear one begins at 0 unless that
    /// would squeeze them into less than half of it.
    pub(super) fn of(axis: &Axis, values: &[f64], prefers_zero: bool) -> Self {
        let is_log = axis.is_log && axis.categories.is_empty();
        let mut scale =
            Self { low: -0.5, high: axis.categories.len() as f64 - 0.5, is_log, is_whole: true };
        if !axis.categories.is_empty() {
            return scale;
        }
        let shown = || values.iter().copied().filter(|&it| it.is_finite() && (!is_log || it > 0.0));
        scale.is_whole = shown().all(|value| value.fract() == 0.0);
        let ends = shown().map(|value| scale.straight(value)).map(|it| (it, it));
        let (mut low, high) =
            ends.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).unwrap_or((0.0, 1.0));
        if !is_log && prefers_zero && low >= 0.0 && low <= high / 2.0 {
            low = 0.0;
        }
        let margin = match high - low {
            span if span > high.abs() * 1e-9 => span * MARGIN,
            _ if is_log || high == 0.0 => 1.0,
            _ => high.abs() * 0.1,
        };
        let [from, to] = axis.range.map(|end| end.map(|end| scale.straight(end)));
        scale.low = from.unwrap_or(if !is_log && low == 0.0 { 0.0 } else { low - margin });
        scale.high = to.unwrap_or(high + margin);
        // One given end may lie beyond all values.
        match (scale.high > scale.low, to) {
            (true, _) => {}
            (false, None) => scale.high = scale.low + margin,
            (false, Some(_)) => scale.low = scale.high - margin,
        }
        scale
    }

    fn straight(&self, value: f64) -> f64 {
        if self.is_log { value.max(f64::MIN_POSITIVE).log10() } else { value }
    }

    /// Whether a value is on the axis.
    pub(super) fn has(&self, value: f64) -> bool {
        let slack = (self.high - self.low) * 1e-9;
        value.is_finite() && (self.low - slack..=self.high + slack).contains(&self.straight(value))
    }

    /// Returns the place of a value from 0 to 1; that of the nearer end if it is off the axis.
    pub(super) fn share(&self, value: f64) -> f64 {
        ((self.straight(value) - self.low) / (self.high - self.low)).clamp(0.0, 1.0)
    }

    /// Returns at most `most` ticks with their labels, and where possible at least two.
    pub(super) fn ticks(&self, most: usize) -> Vec<(f64, String)> {
        let most = most.max(2);
        if self.is_log {
            let decades = || (whole(self.low.floor())..=whole(self.high.ceil())).map(power);
            let on_axis = |factors: &[f64]| -> Vec<f64> {
                let all = decades().flat_map(|decade| factors.iter().map(move |it| it * decade));
                all.filter(|&value| self.has(value)).collect()
            };
            let (fine, coarse) = (on_axis(&[1.0, 2.0, 5.0]), on_axis(&[1.0]));
            let ticks = if coarse.len() < 2 || coarse.len() < 3 && fine.len() <= most {
                fine
            } else {
                coarse
            };
            if ticks.len() >= 2 {
                let step = ticks.len().div_ceil(most);
                let label = |tick: f64| label(tick, -whole((tick * 1.001).log10().floor()));
                return ticks.into_iter().step_by(step).map(|it| (it, label(it))).collect();
            }
        }
        let [low, high] =
            [self.low, self.high].map(|it| if self.is_log { 10_f64.powf(it) } else { it });
        let first = whole(((high - low) / most as f64).log10().floor());
        let steps =
            (first..first + 3).flat_map(|exponent| [1.0, 2.0, 5.0].map(|it| (it, exponent)));
        let mut finer = Vec::new();
        for (factor, exponent) in steps.filter(|it| it.1 >= 0 || !self.is_whole || high - low < 1.0)
        {
            let step = factor * power(exponent);
            let from = (low / step - 1e-9).ceil();
            let ticks = (0..=most * 10).map(|index| (from + index as f64) * step);
            let ticks = ticks.take_while(|&tick| tick <= high + step * 1e-9);
            let ticks: Vec<_> = ticks.map(|tick| (tick, label(tick, -exponent))).collect();
            if ticks.len() <= most {
                return if ticks.len() < 2 && !finer.is_empty() { finer } else { ticks };
            }
            finer = ticks;
        }
        finer
    }
}

#[expect(clippy::cast_possible_truncation, reason = "an exponent of ten")]
fn whole(exponent: f64) -> i32 {
    exponent as i32
}

fn power(exponent: i32) -> f64 {
    10_f64.powi(exponent)
}

fn label(value: f64, decimals: i32) -> String {
    if value != 0.0 && (value.abs() >= 1e7 && decimals < -4 || value.abs() < 1e-4) {
        return format!("{value:.3e}")
            .split('e')
            .map(trim)
            .collect::<Vec<_>>()
            .join("e")
            .replace('-', "−");
    }
    decimal(value, usize::try_from(decimals).unwrap_or(0))
}

fn trim(number: &str) -> &str {
    if number.contains('.') { number.trim_end_matches('0').trim_end_matches('.') } else { number }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_round_and_on_the_axis() {
        let check = |axis: Axis, values: &[f64], most, expected: &str| {
            let ticks = Scale::of(&axis, values, true).ticks(most);
            assert_eq!(ticks.into_iter().map(|it| it.1).collect::<Vec<_>>().join(" "), expected);
        };
        check(Axis::linear(""), &[20.0, 100.0], 6, "0 20 40 60 80 100");
        check(Axis::linear(""), &[13_314.0, 14_625.0], 4, "13,500 14,000 14,500");
        check(Axis::linear(""), &[0.9, 0.95], 4, "0.90 0.92 0.94");
        check(Axis::linear(""), &[-4.5, 9.0], 4, "−5 0 5");
        check(Axis::linear(""), &[0.0, 2.0], 9, "0 1 2");
        check(Axis::linear(""), &[0.0], 5, "0 1");
        check(Axis::linear(""), &[], 5, "0 1");
        check(Axis::log(""), &[0.0, 0.01, 100.0], 5, "0.01 0.1 1 10 100");
        check(Axis::log(""), &[0.01, 100.0], 3, "0.01 1 100");
        check(Axis::log(""), &[1.0, 8.0], 5, "1 2 5");
        check(Axis::log(""), &[3.0, 4.0], 3, "3 4");
        check(Axis::log(""), &[1e-6, 1e8], 3, "1e−6 0.1 10,000");
    }
}
