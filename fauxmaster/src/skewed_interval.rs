//! The 95 % confidence interval of a mean that respects skew. Studies and the benchmark use it, and
//! call a difference significant if its interval excludes 0.
//!
//! Waits have long tails. A sample that contains an outlier makes Student's interval include 0, although all differences
//! have one sign. A sample that lacks the outliers makes that interval end far too early. So the two ends are found in
//! different ways:
//!
//! - The end towards 0 inverts a test that outliers cannot blunt. For independent values it is the sign-flip test, whose
//!   interval consists of quantiles of the means of all subsets (Hartigan, "Using subsample values as typical values",
//!   1969). That test is exact for two identical policies. For bootstrap resamples it is a percentile.
//! - The end away from 0 is Student's, stretched by the relative error and by the skewness of the sample. The stretch is
//!   our choice: `docs/reference/validation.md` has the coverage that it achieves.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use statrs::distribution::{ContinuousCDF, StudentsT};

use crate::stats::{CONFIDENCE, Interval};

/// With five values, the most extreme outcome of the sign-flip test has a chance of 1 in 16. Fewer cannot decide.
const SIGN_FLIP_COUNT_MIN: usize = 5;

/// The range of 39 resamples covers 95 % of their distribution. Fewer have no such percentiles.
pub const PERCENTILE_COUNT_MIN: usize = 39;

/// All subsets of up to this many values are taken. Of more values, equally many subsets are drawn.
const ENUMERATED_COUNT_MAX: usize = 10;

/// How much the far end of independent values is stretched for each unit of relative error.
const STRETCH: f64 = 4.0;

/// How the values of a sample came about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sampling {
    /// Each value is an independent run.
    Independent,
    /// Each value comes from a bootstrap resample of one trace, so their spread is the standard error itself.
    Bootstrap,
}

/// Returns the confidence interval of the mean of some values; `None` below two values.
#[must_use]
pub fn skewed_interval(values: &[f64], sampling: Sampling) -> Option<Interval> {
    let (&first, others) = values.split_first().filter(|(_, others)| !others.is_empty())?;
    if others.iter().all(|&value| value == first) {
        return Some(Interval { low: first, high: first });
    }
    if values.iter().sum::<f64>() < 0.0 {
        let mirrored: Vec<f64> = values.iter().map(|value| -value).collect();
        let Interval { low, high } = of_positive_mean(&mirrored, sampling);
        return Some(Interval { low: 0.0 - high, high: 0.0 - low });
    }
    Some(of_positive_mean(values, sampling))
}

fn of_positive_mean(values: &[f64], sampling: Sampling) -> Interval {
    let count = values.len() as f64;
    let mean_of =
        |term: &dyn Fn(f64) -> f64| values.iter().map(|&value| term(value)).sum::<f64>() / count;
    let mean = mean_of(&|value| value);
    let variance = mean_of(&|value| (value - mean).powi(2));
    let skewness = mean_of(&|value| (value - mean).powi(3)) / variance.powf(1.5);
    let deviation = (variance * count / (count - 1.0)).sqrt();

    let (independent_count, quantiles) = match sampling {
        Sampling::Independent => {
            (count, (values.len() >= SIGN_FLIP_COUNT_MIN).then(|| subset_means(values)))
        }
        Sampling::Bootstrap => {
            (1.0, (values.len() >= PERCENTILE_COUNT_MIN).then(|| values.to_vec()))
        }
    };
    let half_width = student(values.len()) * deviation / independent_count.sqrt();
    let has_quantiles = quantiles.is_some();
    let inner =
        quantiles.map_or(Interval { low: mean - half_width, high: mean + half_width }, middle_of);

    // Values of both signs have a mean far below their size, and show no direction in which a tail could lie.
    let size = mean_of(&f64::abs);
    let relative_error = (half_width / size * mean / size).min(1.0);
    let stretch = match sampling {
        Sampling::Independent => 1.0 + STRETCH * relative_error + skewness.max(0.0) / count.sqrt(),
        // Enough resamples show the tail themselves.
        Sampling::Bootstrap if has_quantiles => 1.0,
        Sampling::Bootstrap => 1.0 + relative_error,
    };
    Interval { low: inner.low.min(mean), high: inner.high.max(mean + half_width * stretch) }
}

/// Returns the means of the non-empty subsets of some values, or of a fixed random choice of them.
fn subset_means(values: &[f64]) -> Vec<f64> {
    let subset_count = 1_u64 << values.len().min(ENUMERATED_COUNT_MAX);
    let mean_of = |subset: u64| {
        let (mut sum, mut count) = (0.0, 0_u32);
        for (word, chunk) in (0_u64..).zip(values.chunks(64)) {
            let is_drawn = values.len() > ENUMERATED_COUNT_MAX;
            let members =
                if is_drawn { scheduler::mix(scheduler::mix(subset) ^ word) } else { subset };
            for (position, value) in chunk.iter().enumerate() {
                if members >> position & 1 == 1 {
                    sum += value;
                    count += 1;
                }
            }
        }
        (count > 0).then(|| sum / f64::from(count))
    };
    (1..subset_count).filter_map(mean_of).collect()
}

/// Returns the interval that leaves out 2.5 % of the gaps between the values at each end, and at least the outermost gap.
fn middle_of(mut values: Vec<f64>) -> Interval {
    values.sort_by(f64::total_cmp);
    let rank = ((values.len() + 1) / 40).max(1);
    Interval { low: values[rank - 1], high: values[values.len() - rank] }
}

/// Returns Student's quantile for a sample of this size. Finding it takes a search, so it is remembered.
fn student(count: usize) -> f64 {
    static KNOWN: Mutex<BTreeMap<usize, f64>> = Mutex::new(BTreeMap::new());
    *KNOWN.lock().unwrap_or_else(PoisonError::into_inner).entry(count).or_insert_with(|| {
        let student =
            StudentsT::new(0.0, 1.0, (count - 1) as f64).expect("a sample has at least two values");
        student.inverse_cdf(0.5 + CONFIDENCE / 2.0)
    })
}

#[cfg(test)]
mod tests {
    use rand::RngExt;

    use super::*;

    fn of(values: &[f64]) -> Interval {
        skewed_interval(values, Sampling::Independent).unwrap()
    }

    #[test]
    fn five_wins_are_significant_in_spite_of_an_outlier_and_four_are_not() {
        let sweep = of(&[20.0, 30.0, 30.0, 40.0, 1500.0]);
        assert_eq!(sweep.low, 20.0);
        assert!(sweep.high > 1500.0);
        assert_eq!(
            of(&[-20.0, -30.0, -30.0, -40.0, -1500.0]),
            Interval { low: -sweep.high, high: -20.0 }
        );
        assert!(of(&[1.0, 1.0, 1.0, 1.0, 0.0]).spans_zero());
        assert_eq!(of(&[3.0; 4]), Interval { low: 3.0, high: 3.0 });
        assert_eq!(skewed_interval(&[3.0], Sampling::Independent), None);
    }

    #[test]
    fn one_small_loss_among_many_skewed_wins_is_significant() {
        let mut values = vec![10.0; 30];
        values[..2].copy_from_slice(&[-5.0, 100_000.0]);
        assert!(crate::stats::difference_of(&values).interval.unwrap().spans_zero());
        assert!(of(&values).low > 0.0);
    }

    #[test]
    fn precise_values_have_nearly_students_interval() {
        let values: Vec<f64> = (0..30).map(|number| 1000.0 + f64::from(number % 5)).collect();
        let (own, usual) = (of(&values), crate::stats::difference_of(&values).interval.unwrap());
        assert!(
            ((own.high - own.low) / (usual.high - usual.low) - 1.0).abs() < 0.1,
            "{own:?} {usual:?}"
        );
    }

    #[test]
    fn resamples_need_to_be_many_before_a_sweep_counts() {
        let skewed =
            |count: u32| Vec::from_iter((1..=count).map(|number| f64::from(number).powi(4)));
        let of = |values: &[f64]| skewed_interval(values, Sampling::Bootstrap).unwrap();
        assert!(of(&skewed(38)).spans_zero());
        assert_eq!(of(&skewed(39)).low, 1.0);
        assert_eq!(of(&skewed(200)).low, 625.0);
    }

    /// Returns the mean wait in a single-server queue at a load of 0.6, minus that on a server twice as fast. Run times are
    /// log-normal with the mean 1.
    fn gain_of_a_faster_server(sigma: f64, generator: &mut impl RngExt) -> f64 {
        const JOB_COUNT: u32 = 500;
        let (mut waits, mut gain) = ([0.0_f64; 2], 0.0);
        for _ in 0..JOB_COUNT {
            let [gap, radius] = [(); 2].map(|()| -(1.0 - generator.random::<f64>()).ln());
            let normal =
                (2.0 * radius).sqrt() * (std::f64::consts::TAU * generator.random::<f64>()).cos();
            let run = (sigma * normal - sigma * sigma / 2.0).exp();
            waits = [waits[0] + run, waits[1] + run / 2.0].map(|wait| (wait - gap / 0.6).max(0.0));
            gain += waits[0] - waits[1];
        }
        gain / f64::from(JOB_COUNT)
    }

    #[test]
    fn nine_of_ten_intervals_contain_the_known_difference_of_two_queues() {
        let mut generator = crate::workload::generator(1, crate::workload::Purpose::Arrivals, 0);
        for sigma in [0.5_f64, 1.2] {
            // The formula of Pollaczek and Khinchine.
            let wait =
                |run: f64| 0.6 * run * run * (sigma * sigma).exp() / (2.0 * (1.0 - 0.6 * run));
            let truth = wait(1.0) - wait(0.5);
            let gains =
                Vec::from_iter((0..6000).map(|_| gain_of_a_faster_server(sigma, &mut generator)));
            for count in [5, 10, 30] {
                let intervals = gains.chunks(count).map(of);
                let covered_count = intervals
                    .filter(|interval| (interval.low..interval.high).contains(&truth))
                    .count();
                assert!(
                    covered_count * count >= 5400,
                    "σ = {sigma}: {covered_count} with {count} samples"
                );
            }
        }
    }

    /// For two identical policies, all patterns of signs are equally likely.
    #[test]
    fn at_most_one_in_16_patterns_of_signs_is_significant() {
        for count in 5..=11 {
            let is_significant = |signs: &u32| {
                let signed = |position: i32| if signs >> position & 1 == 1 { 1.0 } else { -1.0 } * 1.7_f64.powi(position);
                !of(&Vec::from_iter((0..count).map(signed))).spans_zero()
            };
            let significant_count = (0..1 << count).filter(is_significant).count();
            assert!(
                (1..=(1 << count) / 16).contains(&significant_count),
                "{count}: {significant_count}"
            );
        }
    }
}
