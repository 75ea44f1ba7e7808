//! The numbers of a study: by run, as statistics over seeds, and as CSV.

use std::collections::BTreeMap;

use fauxmaster::skewed_interval::{Sampling, skewed_interval};
use warnings::Warning;

use super::design::TALLY_COLUMNS;
use super::file::{Compare, Error, Statistic};
use super::plan::Planned;
use super::store::Record;
use crate::chart::table::text;
use crate::number::significant;

/// The runs that are done, by their names.
pub(super) type Records = BTreeMap<String, Record>;

/// The values of a run, by the position of their metric, each with whether it is a lower bound.
type Values = Vec<Option<(f64, bool)>>;

/// The results of a study.
#[derive(Debug)]
pub(super) struct Results<'a> {
    pub study: &'a Planned,
    /// All metrics, in the order in which they first occur.
    metrics: Vec<&'a str>,
    /// By configuration and seed; `None` for a run that is missing.
    runs: Vec<Vec<Option<(&'a Record, Values)>>>,
}

/// The values of a metric over the seeds.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    /// Those of the seeds that have one.
    pub values: Vec<f64>,
    /// Number of the other seeds.
    pub absent_count: usize,
    /// For a comparison of quantiles: that of the two quantiles, which is not a quantile of the paired values.
    pub compared: Option<f64>,
    pub is_censored: bool,
    pub is_bootstrap: bool,
}

/// How a configuration fares against its baseline, over the seeds in which both have a value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Tally {
    /// The ratio of the two means; `None` unless that of the baseline is positive and no value is negative.
    pub ratio: Option<f64>,
    pub pair_count: usize,
    /// The numbers of seeds in which the value is below and above that of the baseline.
    pub lower_count: usize,
    pub higher_count: usize,
}

impl Compare {
    /// Returns the change from a baseline; `None` for a percentage of nothing.
    pub(super) fn of(self, own: f64, base: f64) -> Option<f64> {
        let value = match self {
            Self::Percent if own != base => 100.0 * (own - base) / base,
            Self::Percent | Self::Difference => own - base,
        };
        value.is_finite().then_some(value)
    }
}

impl Sample {
    /// Makes an empty sample of a configuration.
    pub(super) fn of(study: &Planned, configuration: usize) -> Self {
        Self {
            is_bootstrap: study.sampling(configuration) == Sampling::Bootstrap,
            ..Self::default()
        }
    }

    /// Whether the confidence interval excludes 0.
    pub(super) fn excludes_zero(&self) -> bool {
        self.error(Error::Ci).is_some_and(|[low, high]| low > 0.0 || high < 0.0)
    }

    pub(super) fn statistic(&self, statistic: Statistic) -> Option<f64> {
        let first = *self.values.first()?;
        let percent = match statistic {
            // Equal values have exactly their own mean.
            Statistic::Mean => {
                return Some(
                    first
                        + self.values.iter().map(|it| it - first).sum::<f64>()
                            / self.values.len() as f64,
                );
            }
            Statistic::Median => 50,
            Statistic::P90 => 90,
        };
        if self.compared.is_some() {
            return self.compared;
        }
        let mut sorted = self.values.clone();
        sorted.sort_by(f64::total_cmp);
        Some(sorted[fauxmaster::nearest_rank(&Vec::from_iter(0..sorted.len()), percent)])
    }

    /// Returns the ends of an interval; `None` below two values. The spread of bootstrap resamples is the
    /// standard error itself, so more of them do not narrow the confidence interval.
    pub(super) fn error(&self, error: Error) -> Option<[f64; 2]> {
        let (values, count) = (&self.values, self.values.len());
        let mean = self.statistic(Statistic::Mean).filter(|_| count > 1)?;
        match error {
            Error::None => None,
            Error::Range => {
                Some(values.iter().fold([mean; 2], |[low, high], &it| [low.min(it), high.max(it)]))
            }
            Error::Ci => {
                let sampling =
                    if self.is_bootstrap { Sampling::Bootstrap } else { Sampling::Independent };
                skewed_interval(values, sampling).map(|interval| [interval.low, interval.high])
            }
        }
    }
}

impl<'a> Results<'a> {
    pub(super) fn new(study: &'a Planned, records: &'a Records) -> Self {
        let mut metrics: Vec<&str> = Vec::new();
        let mut layouts: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let mut read = |record: &'a Record| {
            let position = |name| {
                metrics.iter().position(|known| *known == name).unwrap_or_else(|| {
                    metrics.push(name);
                    metrics.len() - 1
                })
            };
            let layout = layouts
                .entry(record.names())
                .or_insert_with(|| record.names().split(' ').map(position).collect());
            let mut values = vec![None; metrics.len()];
            for (&metric, (value, is_bound)) in layout.iter().zip(record.values()) {
                values[metric] = value.parse().ok().map(|value| (value, is_bound));
            }
            (record, values)
        };
        let mut runs = Vec::new();
        for configuration in 0..study.requests.len() {
            runs.push(
                study
                    .design
                    .seeds
                    .iter()
                    .map(|&seed| records.get(&study.id(configuration, seed)).map(&mut read))
                    .collect(),
            );
        }
        Self { study, metrics, runs }
    }

    /// Whether a configuration has all its runs.
    pub(super) fn is_whole(&self, configuration: usize) -> bool {
        self.runs[configuration].iter().all(Option::is_some)
    }

    pub(super) fn records(&self, configuration: usize) -> impl Iterator<Item = &'a Record> {
        self.runs[configuration].iter().flatten().map(|run| run.0)
    }

    /// Whether a run of a configuration saw true run times.
    pub(super) fn is_oracle(&self, configuration: usize) -> bool {
        self.records(configuration)
            .any(|record| record.header().warnings().iter().any(Warning::is_oracle))
    }

    /// Returns the value of each seed, or its paired difference to the baseline.
    fn by_seed(
        &self,
        configuration: usize,
        metric: usize,
        compare: Option<Compare>,
    ) -> impl Iterator<Item = Option<(f64, bool)>> {
        let baseline = compare.and_then(|_| self.study.design.baseline(configuration));
        (0..self.study.design.seeds.len()).map(move |seed| {
            let of =
                |configuration: usize| *self.runs[configuration][seed].as_ref()?.1.get(metric)?;
            let (own, is_bound) = of(configuration)?;
            let Some(compare) = compare else { return Some((own, is_bound)) };
            let (base, is_base_bound) = of(baseline?)?;
            Some((compare.of(own, base)?, is_bound || is_base_bound))
        })
    }

    /// Whether any run has a metric.
    pub(super) fn has(&self, metric: &str) -> bool {
        self.metrics.contains(&metric)
    }

    /// Returns the metrics of the runs that a name stands for: itself, or else the results of the function of that name.
    pub(super) fn metrics_of(&self, name: &str) -> Vec<String> {
        if self.has(name) {
            return vec![name.to_owned()];
        }
        let is_result = |metric: &&&str| {
            self.study.function_of(metric).is_some_and(|function| function == name)
        };
        self.metrics.iter().filter(is_result).map(|&metric| metric.to_owned()).collect()
    }

    fn position(&self, metric: &str) -> usize {
        self.metrics.iter().position(|it| *it == metric).unwrap_or(usize::MAX)
    }

    pub(super) fn values(
        &self,
        configuration: usize,
        metric: &str,
        compare: Option<Compare>,
    ) -> Vec<Option<(f64, bool)>> {
        self.by_seed(configuration, self.position(metric), compare).collect()
    }

    pub(super) fn sample(
        &self,
        configuration: usize,
        metric: &str,
        compare: Option<Compare>,
    ) -> Sample {
        self.sample_at(configuration, self.position(metric), compare)
    }

    fn sample_at(&self, configuration: usize, metric: usize, compare: Option<Compare>) -> Sample {
        let mut sample = Sample::of(self.study, configuration);
        for (value, is_bound) in self.by_seed(configuration, metric, compare).flatten() {
            sample.values.push(value);
            sample.is_censored |= is_bound;
        }
        // The seeds with a baseline of 0 have the largest changes, so the others would mislead.
        let pairs = || self.by_seed(configuration, metric, Some(Compare::Difference)).flatten();
        if compare == Some(Compare::Percent) && sample.values.len() < pairs().count() {
            sample.values.clear();
        }
        sample.absent_count = self.study.design.seeds.len() - sample.values.len();
        sample
    }

    pub(super) fn tally(&self, configuration: usize, metric: &str) -> Tally {
        self.tally_at(configuration, self.position(metric))
    }

    fn tally_at(&self, configuration: usize, metric: usize) -> Tally {
        let of_baseline = self.study.design.baseline(configuration).into_iter();
        let of_baseline = of_baseline.flat_map(|baseline| self.by_seed(baseline, metric, None));
        let pairs = self.by_seed(configuration, metric, None).zip(of_baseline);
        let (own, base): (Vec<f64>, Vec<f64>) =
            pairs.filter_map(|(own, base)| Some((own?.0, base?.0))).unzip();

        let [own_sum, base_sum] = [&own, &base].map(|values| values.iter().sum::<f64>());
        let has_ratio = base_sum > 0.0 && own.iter().chain(&base).all(|&value| value >= 0.0);
        Tally {
            ratio: has_ratio.then(|| own_sum / base_sum),
            pair_count: own.len(),
            lower_count: own.iter().zip(&base).filter(|(own, base)| own < base).count(),
            higher_count: own.iter().zip(&base).filter(|(own, base)| own > base).count(),
        }
    }

    /// Whether the interval of some differences excludes 0. As in a benchmark, a side whose values are only lower bounds
    /// cannot be the significantly lower one.
    fn is_significant(&self, configuration: usize, metric: usize, differences: &Sample) -> bool {
        let is_lower = differences.statistic(Statistic::Mean) < Some(0.0);
        let lower =
            if is_lower { Some(configuration) } else { self.study.design.baseline(configuration) };
        differences.excludes_zero()
            && lower.is_some_and(|lower| !self.sample_at(lower, metric, None).is_censored)
    }

    /// Returns the metrics of the CSV files.
    fn listed(&self) -> Vec<usize> {
        (0..self.metrics.len()).filter(|&at| self.study.lists(self.metrics[at])).collect()
    }

    fn head(&self, columns: &str) -> String {
        format!(
            "{}{columns}\n",
            fields(self.study.design.factors.iter().map(|it| it.name.as_str()))
        )
    }

    /// Makes `results.csv`. A run that is missing has one row, with the metric `failed`.
    pub(super) fn csv(&self) -> Vec<u8> {
        let mut csv = self.head("seed,metric,value");
        for (configuration, runs) in self.runs.iter().enumerate() {
            for (&seed, run) in self.study.design.seeds.iter().zip(runs) {
                rows(&mut csv, self.study, configuration, seed, run.as_ref().map(|run| run.0));
            }
        }
        csv.into_bytes()
    }

    /// Makes `summary.csv`, or with `compare` `differences.csv`, of the configurations that have all their runs.
    pub(super) fn statistics(&self, compare: Option<Compare>) -> Vec<u8> {
        let (design, listed) = (&self.study.design, self.listed());
        let (column, baseline) = match compare {
            Some(_) => ("baseline,", fields([design.baseline_name().as_str()])),
            None => ("", String::new()),
        };
        // A stored plan may have a factor with the name of such a column.
        let has_tally = compare.is_some()
            && design.factors.iter().all(|factor| !TALLY_COLUMNS.contains(&&*factor.name));
        let of_tally =
            if has_tally { format!(",{}", TALLY_COLUMNS.join(",")) } else { String::new() };
        let mut csv =
            self.head(&format!("{column}metric,seeds,mean,low,high,censored,covers{of_tally}"));
        for configuration in (0..self.runs.len()).filter(|&it| self.is_whole(it)) {
            let is_paired = || {
                design
                    .baseline(configuration)
                    .is_some_and(|it| it != configuration && self.is_whole(it))
            };
            if compare.is_some() && !is_paired() {
                continue;
            }
            let (levels, covers) =
                (levels(self.study, configuration), self.study.covers(configuration, compare));
            for &metric in &listed {
                let sample = self.sample_at(configuration, metric, compare);
                let Some(mean) = sample.statistic(Statistic::Mean).map(significant) else {
                    continue;
                };
                let [low, high] =
                    sample.error(Error::Ci).map(|it| it.map(significant)).unwrap_or_default();
                let tally = has_tally.then(|| {
                    let Tally { ratio, lower_count, higher_count, .. } =
                        self.tally_at(configuration, metric);
                    let ratio = ratio.map(significant).unwrap_or_default();
                    format!(
                        ",{ratio},{lower_count},{higher_count},{}",
                        self.is_significant(configuration, metric, &sample)
                    )
                });
                let tally = tally.unwrap_or_default();
                let (metric, count, is_censored) =
                    (self.metrics[metric], sample.values.len(), sample.is_censored);
                csv += &format!(
                    "{levels}{baseline}{metric},{count},{mean},{low},{high},{is_censored},\"{covers}\"{tally}\n"
                );
            }
        }
        csv.into_bytes()
    }
}

/// Returns texts as the first fields of a row.
pub(super) fn fields<'t>(texts: impl IntoIterator<Item = &'t str>) -> String {
    let field = |name| match text(name) {
        text if text.contains([',', '"', '\n', '\r']) => {
            format!("\"{}\",", text.replace('"', "\"\""))
        }
        text => text + ",",
    };
    texts.into_iter().map(field).collect()
}

fn levels(study: &Planned, configuration: usize) -> String {
    fields((0..study.design.factors.len()).map(|factor| study.design.level(configuration, factor)))
}

/// Returns how each row of a run begins in `results.csv`.
pub(super) fn row_start(study: &Planned, configuration: usize, seed: u64) -> String {
    format!("{}{seed},", levels(study, configuration))
}

/// Adds the rows of a run.
pub(super) fn rows(
    csv: &mut String,
    study: &Planned,
    configuration: usize,
    seed: u64,
    record: Option<&Record>,
) {
    let start = row_start(study, configuration, seed);
    let mut add = |metric: &str, value: &str| {
        // Millions of rows pass through here, in a crate that is built without optimisation.
        csv.push_str(&start);
        csv.push_str(metric);
        csv.push(',');
        csv.push_str(value);
        csv.push('\n');
    };
    let Some(record) = record else { return add("failed", "1") };
    for (metric, (value, _)) in record.names().split(' ').zip(record.values()) {
        if study.lists(metric) {
            add(metric, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn intervals_build_on_students_and_more_resamples_do_not_narrow_them() {
        // The mean is 2 and the standard deviation 1; Student's quantile for 2 degrees of freedom is 4.3027.
        let sample = Sample { values: vec![1.0, 3.0, 2.0], ..Sample::default() };
        let half = |sample: &Sample| 2.0 - sample.error(Error::Ci).unwrap()[0];
        assert!((half(&sample) - 4.3027 / 3_f64.sqrt()).abs() < 1e-4);
        assert_eq!(sample.error(Error::Range), Some([1.0, 3.0]));
        assert_eq!(
            [Statistic::Median, Statistic::P90].map(|it| sample.statistic(it)),
            [Some(2.0), Some(3.0)]
        );
        let many =
            Sample { values: [1.0, 3.0].repeat(500), is_bootstrap: true, ..Sample::default() };
        assert_eq!(half(&many), 1.0, "the near end is a percentile of the resamples");
        assert_eq!(Sample { values: vec![1.0], ..sample }.error(Error::Ci), None);
    }
}
