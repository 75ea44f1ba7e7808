//! Mean, median, 99th percentile and maximum of values of which some are right-censored.

use serde::Serialize;

/// Statistics of a distribution over jobs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, serde::Deserialize)]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct Summary {
    /// Number of jobs. Among waits, each independent task counts as one.
    pub count: u64,
    /// Number of them whose value is only known to be at least what was observed.
    pub censored: u64,
    /// The mean, with censored values as observed; `None` without jobs.
    pub mean: Option<f64>,
    /// The Kaplan–Meier median, or the largest observation if the curve does not reach it.
    pub median: Option<f64>,
    /// The same for the 99th percentile.
    pub p99: Option<f64>,
    /// The largest observation.
    pub max: Option<f64>,
    /// Names of the statistics that censoring leaves as lower bounds.
    pub lower_bounds: Vec<&'static str>,
}

/// A value that was observed once or several times.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Observed {
    pub value: f64,
    pub is_censored: bool,
    pub count: u32,
}

impl Observed {
    pub(crate) const fn once(value: f64, is_censored: bool) -> Self {
        Self { value, is_censored, count: 1 }
    }
}

impl Summary {
    pub(crate) fn of(mut values: Vec<Observed>) -> Self {
        values.sort_unstable_by(|a, b| {
            a.value.total_cmp(&b.value).then(a.is_censored.cmp(&b.is_censored))
        });
        let Some(&Observed { value: max, .. }) = values.last() else { return Self::default() };
        let count = values.iter().map(|it| u64::from(it.count)).sum();
        let censored =
            values.iter().filter(|it| it.is_censored).map(|it| u64::from(it.count)).sum();
        let sum: f64 = values.iter().map(|it| it.value * f64::from(it.count)).sum();
        let [median, p99] = [0.5, 0.99].map(|share| quantile(&values, count, share));
        let bounds = [
            ("mean", censored > 0),
            ("median", median.is_none()),
            ("p99", p99.is_none()),
            ("max", censored > 0),
        ];
        Self {
            count,
            censored,
            mean: Some(sum / count as f64),
            median: median.or(Some(max)),
            p99: p99.or(Some(max)),
            max: Some(max),
            lower_bounds: bounds.into_iter().filter(|it| it.1).map(|it| it.0).collect(),
        }
    }

    pub(super) fn statistics(&self) -> [(&'static str, Option<f64>); 4] {
        [("mean", self.mean), ("median", self.median), ("p99", self.p99), ("max", self.max)]
    }
}

fn quantile(sorted: &[Observed], total_count: u64, share: f64) -> Option<f64> {
    let (mut survival, mut left_count) = (1.0, total_count);
    sorted.iter().find_map(|&Observed { value, is_censored, count }| {
        if !is_censored {
            survival *= 1.0 - f64::from(count) / left_count as f64;
        }
        left_count -= u64::from(count);
        // The product is rounded at each step.
        (1.0 - survival >= share - 1e-9).then_some(value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn censored_values_raise_quantiles_and_make_lower_bounds() {
        let exact =
            Summary::of([4.0, 1.0, 3.0, 2.0].map(|value| Observed::once(value, false)).into());
        assert_eq!(exact.statistics().map(|it| it.1.unwrap()), [2.5, 2.0, 4.0, 4.0]);
        assert!(exact.lower_bounds.is_empty());
        // Survival is 3/4 after 1, and 3/4 × 1/2 after 3.
        let some = [(1.0, false), (2.0, true), (3.0, false), (4.0, true)];
        let some = Summary::of(some.map(|it| Observed::once(it.0, it.1)).into());
        assert_eq!((some.median, some.censored), (Some(3.0), 2));
        assert_eq!(some.lower_bounds, ["mean", "p99", "max"]);
    }

    #[test]
    fn a_count_is_the_same_as_repeated_values() {
        let counted = [(1.0, false, 3), (2.0, true, 4), (3.0, false, 2), (4.0, false, 5)]
            .map(|(value, is_censored, count)| Observed { value, is_censored, count });
        let repeated =
            counted.iter().flat_map(|&it| vec![Observed { count: 1, ..it }; it.count as usize]);
        assert_eq!(Summary::of(repeated.collect()), Summary::of(counted.into()));
    }
}
