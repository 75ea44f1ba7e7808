//! Statistics of a comparison of two policies: differences paired by trial.
//!
//! In: what two policies give, trial by trial. Out: the mean difference with its confidence interval. This module draws no
//! random numbers and rounds nothing.
//!
//! Trial `t` of both policies removes machines in the same order, so most of the variation between trials affects both alike
//! and cancels in the difference. The interval is Student's, for the mean of the differences.

use serde::Serialize;
use statrs::distribution::{ContinuousCDF, StudentsT};

/// The confidence level of every interval.
pub const CONFIDENCE: f64 = 0.95;

/// The confidence interval of a mean difference.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub struct Interval {
    /// The lower end.
    pub low: f64,
    /// The upper end.
    pub high: f64,
}

impl Interval {
    /// Returns whether the interval contains zero, ends included.
    #[must_use]
    pub fn spans_zero(self) -> bool {
        self.low <= 0.0 && 0.0 <= self.high
    }
}

/// A paired difference of two rows, first minus second, in machines or in per cent.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Difference {
    /// Number of trials.
    pub trials: usize,
    /// The mean over trials.
    pub mean: f64,
    /// The confidence interval of the mean; `None` below two trials, which have no spread.
    pub interval: Option<Interval>,
}

/// Returns by how many per cent fewer machines the first row needs than the second, paired by
/// trial. Each trial's difference is relative to the second row's machines in that trial. Negative
/// if the first row needs more.
///
/// # Panics
/// If the rows have no trials or different numbers of them, or if the second row needs no machine in some trial.
#[must_use]
pub fn fewer_percent(first: &[usize], second: &[usize]) -> Difference {
    assert_eq!(first.len(), second.len(), "trials are paired");
    assert!(second.iter().all(|&machines| machines > 0), "a workload needs machines");
    let share = |(&a, &b): (&usize, &usize)| 100.0 * (b as f64 - a as f64) / b as f64;
    let differences: Vec<f64> = first.iter().zip(second).map(share).collect();
    difference_of(&differences)
}

/// Computes the statistics from one difference per trial. If all are the same number, the interval is that number.
///
/// # Panics
/// If there are no differences.
#[must_use]
pub fn difference_of(differences: &[f64]) -> Difference {
    assert!(!differences.is_empty(), "a row has at least one trial");
    let trials = differences.len();
    let count = trials as f64;
    let mean = differences.iter().sum::<f64>() / count;
    if trials < 2 {
        return Difference { trials, mean, interval: None };
    }
    if differences.iter().all(|&difference| difference == differences[0]) {
        let interval = Some(Interval { low: differences[0], high: differences[0] });
        return Difference { trials, mean: differences[0], interval };
    }
    let squares: f64 = differences.iter().map(|difference| (difference - mean).powi(2)).sum();
    let standard_error = (squares / (count - 1.0) / count).sqrt();
    let student =
        StudentsT::new(0.0, 1.0, count - 1.0).expect("at least one degree of freedom, see above");
    let half_width = student.inverse_cdf(0.5 + CONFIDENCE / 2.0) * standard_error;
    Difference {
        trials,
        mean,
        interval: Some(Interval { low: mean - half_width, high: mean + half_width }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn close(a: f64, b: f64, tolerance: f64) {
        assert!((a - b).abs() <= tolerance, "{a} is not {b}");
    }

    #[test]
    fn interval_of_a_paired_difference_is_students() {
        // Differences −2, −4, −6, −4, −4: mean −4, sum of squares 8, variance 8/4 = 2,
        // standard error √(2/5) = 0.632456, t(4; 0.975) = 2.776445, half width 1.755976.
        let difference = difference_of(&[-2.0, -4.0, -6.0, -4.0, -4.0]);
        close(difference.mean, -4.0, 1e-12);
        let interval = difference.interval.unwrap();
        close(interval.low, -5.755_976, 1e-5);
        close(interval.high, -2.244_024, 1e-5);
    }

    #[test]
    fn two_trials_have_one_degree_of_freedom() {
        // Differences 1, 3: mean 2, variance 2, standard error 1, t(1; 0.975) = 12.7062.
        let difference = difference_of(&[1.0, 3.0]);
        close(difference.interval.unwrap().high, 14.7062, 1e-3);
    }

    #[test]
    fn percentages_are_of_each_trials_own_machines() {
        // 10 of 100, 30 of 150, 24 of 160 fewer: 10, 20, 15 %; mean 15, variance 25, standard error
        // 5/√3 = 2.886751, t(2; 0.975) = 4.302653, half width 12.420690.
        let fewer = fewer_percent(&[90, 120, 136], &[100, 150, 160]);
        close(fewer.mean, 15.0, 1e-12);
        let interval = fewer.interval.unwrap();
        close(interval.low, 15.0 - 12.420_690, 1e-5);
        close(interval.high, 15.0 + 12.420_690, 1e-5);
        close(fewer_percent(&[110], &[100]).mean, -10.0, 1e-12);
        assert_eq!(fewer_percent(&[90], &[100]).interval, None);
    }

    #[test]
    fn equal_differences_have_an_interval_without_width() {
        let difference = difference_of(&[10.0, 10.0]);
        assert_eq!(difference.interval, Some(Interval { low: 10.0, high: 10.0 }));
    }
}
