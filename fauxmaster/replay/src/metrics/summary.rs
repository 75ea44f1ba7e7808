//! Mean, median, 99th percentile and maximum of values of which some are right-censored.

use serde::Serialize;

/// Statistics of a distribution over jobs.
#[derive(Clone, Debug, Default, PartialEq, Serialize, serde::Deserialize)]
#[serde(bound(deserialize = "'de: 'static"))]
pub struct Summary {
    /// Number of jobs.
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

impl Summary {
    /// Summarises values, each with whether it is censored.
    pub(crate) fn of(mut values: Vec<(f64, bool)>) -> Self {
        values.sort_unstable_by(|a, b| a.0.total_cmp(&b.0).then(a.1.cmp(&b.1)));
        let Some(&(max, _)) = values.last() else { return Self::default() };
        let censored = values.iter().filter(|(_, is_censored)| *is_censored).count() as u64;
        let [median, p99] = [0.5, 0.99].map(|share| quantile(&values, share));
        let bounds = [
            ("mean", censored > 0),
            ("median", median.is_none()),
            ("p99", p99.is_none()),
            ("max", censored > 0),
        ];
        Self {
            count: values.len() as u64,
            censored,
            mean: Some(values.iter().map(|(value, _)| value).sum::<f64>() / values.len() as f64),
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

fn quantile(sorted: &[(f64, bool)], share: f64) -> Option<f64> {
    let mut survival = 1.0;
    sorted.iter().enumerate().filter(|(_, it)| !it.1).find_map(|(before, &(value, _))| {
        survival *= 1.0 - 1.0 / (sorted.len() - before) as f64;
        // The product is rounded at each step.
        (1.0 - survival >= share - 1e-9).then_some(value)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn censored_values_raise_quantiles_and_make_lower_bounds() {
        let exact = Summary::of([4.0, 1.0, 3.0, 2.0].map(|value| (value, false)).into());
        assert_eq!(exact.statistics().map(|it| it.1.unwrap()), [2.5, 2.0, 4.0, 4.0]);
        assert!(exact.lower_bounds.is_empty());
        // Survival is 3/4 after 1, and 3/4 × 1/2 after 3.
        let some = Summary::of(vec![(1.0, false), (2.0, true), (3.0, false), (4.0, true)]);
        assert_eq!((some.median, some.censored), (Some(3.0), 2));
        assert_eq!(some.lower_bounds, ["mean", "p99", "max"]);
    }
}
