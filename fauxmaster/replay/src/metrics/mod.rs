//! The metrics of a replay: one list, from which JSON, CSV, tables, pages and the manual are made.
//!
//! In: the events of the engine. Out: [`Metrics`], and the other views of the collectors.
//!
//! - `event`: what the collectors hear.
//! - `collectors`: one file each, with its state and the formulas of its metrics.
//! - `source`: what they compute these from. `summary`: statistics of censored values.
//! - `packing`: measures how well the cell is packed, for them and for the samples.
//! - `sparse_rows`: a value per machine, which takes little memory for the machines that are never used.

pub(crate) mod collectors;
pub(crate) mod event;
pub mod packing;
mod source;
pub(crate) mod sparse_rows;
mod summary;

use std::collections::BTreeMap;

use cell::Band;
use serde::{Serialize, Serializer};

pub use self::collectors::METRICS;
use self::collectors::jobs::Observe;
pub use self::collectors::jobs::{SIZES, WIDTHS};
pub use self::packing::Packing;
pub(crate) use self::source::{HOUR_US, Source};
pub use self::summary::Summary;

/// The definition of a metric.
#[derive(Debug)]
pub struct Metric {
    /// Its name in JSON and CSV.
    pub key: &'static str,
    /// Its name for people.
    pub label: &'static str,
    /// Its unit.
    pub unit: Unit,
    /// The smallest difference between two policies that matters, in the unit. Our choice.
    pub negligible: f64,
    /// Its formula.
    pub definition: &'static str,
    scope: Scope,
    compute: fn(&Source<'_>) -> Value,
}

/// The variant of [`Value`] that a metric has where it applies.
#[derive(Clone, Copy, Debug)]
enum Scope {
    Cell,
    Bands,
    /// The same as `Bands`, with a function that says whether a band's value is only a lower bound.
    CensoredBands(fn(&Source<'_>, Band) -> bool),
    Classes,
    Jobs(Observe),
}

impl Metric {
    /// Whether an idle cell moves the metric, so that it depends on when the replay ends.
    #[must_use]
    pub fn is_average_over_time(&self) -> bool {
        collectors::AVERAGES_OVER_TIME.iter().any(|keys| keys.contains(&self.key))
    }

    /// Returns the statistics of a metric that is a distribution, and the bands, classes or sizes that have values
    /// of their own.
    #[must_use]
    pub fn parts(&self) -> (Vec<&'static str>, Vec<&'static str>) {
        let bands: Vec<_> = Band::ALL.map(Band::name).into();
        match self.scope {
            Scope::Cell => (Vec::new(), Vec::new()),
            Scope::Bands | Scope::CensoredBands(_) => (Vec::new(), bands),
            Scope::Classes => (Vec::new(), vec!["batch", "service"]),
            Scope::Jobs(_) => (
                Summary::default().statistics().map(|it| it.0).into(),
                [bands, SIZES.into()].concat(),
            ),
        }
    }
}

/// The unit of a metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// Seconds.
    Seconds,
    /// A share of a whole, shown in percent.
    Share,
    /// A count, a ratio, or what the label says.
    Number,
}

/// The value of a metric in one replay. `None` stands for "does not apply".
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Value {
    /// One number for the cell.
    Cell {
        /// The number.
        value: Option<f64>,
        /// Whether unfinished work leaves it a lower bound.
        lower_bound: bool,
    },
    /// A number for the cell, and one for each band that has tasks.
    Bands {
        /// Of all bands together.
        value: Option<f64>,
        /// Of each.
        by_band: BTreeMap<Band, Option<f64>>,
    },
    /// A number for all jobs, and one for each class of [`Schedulers`](crate::Schedulers).
    Classes {
        /// Of both classes together.
        value: Option<f64>,
        /// Of `batch` and of `service`.
        by_class: BTreeMap<&'static str, Option<f64>>,
        /// Those of `all`, `batch` and `service` that censoring leaves as lower bounds.
        lower_bounds: Vec<&'static str>,
    },
    /// A distribution over jobs.
    Jobs {
        /// Of all jobs.
        #[serde(flatten)]
        all: Summary,
        /// By priority band.
        by_band: BTreeMap<Band, Summary>,
        /// By the number of tasks: `1`, `2-9`, `10-99`, `100-999` and `1000+`.
        by_size: BTreeMap<&'static str, Summary>,
        /// By user.
        by_user: BTreeMap<String, Summary>,
    },
}

/// The values of [`METRICS`], in their order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Metrics(Vec<Option<Whole>>);

/// A value, with what follows from its metric's [`Scope`].
#[derive(Clone, Debug, PartialEq, Serialize)]
struct Whole {
    #[serde(flatten)]
    value: Value,
    /// Of a distribution over jobs, by [`WIDTHS`].
    #[serde(skip_serializing_if = "Option::is_none")]
    by_width: Option<BTreeMap<&'static str, Summary>>,
    /// The bands whose values are only lower bounds. If there are any, so is the value of all bands.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    censored_bands: Vec<Band>,
}

/// One number of [`Metrics`]: a row of a long table.
#[derive(Clone, Copy, Debug)]
pub struct Row<'a> {
    /// The metric.
    pub metric: &'static Metric,
    /// `mean`, `median`, `p99` or `max` of a distribution; else `value`.
    pub statistic: &'static str,
    /// `all`, `band`, `class`, `size`, `width` or `user`.
    pub by: &'static str,
    /// The band, class, size, width or user; else `all`.
    pub group: &'a str,
    /// The number.
    pub value: f64,
    /// Whether censoring leaves it a lower bound.
    pub is_lower_bound: bool,
}

impl Row<'_> {
    /// Returns the label of the metric with the statistic.
    #[must_use]
    pub fn label(&self) -> String {
        match self.statistic {
            "value" => self.metric.label.to_owned(),
            statistic => format!("{}, {statistic}", self.metric.label),
        }
    }

    /// Returns what identifies the row among those of a replay.
    #[must_use]
    pub fn id(&self) -> [&str; 4] {
        [self.metric.key, self.statistic, self.by, self.group]
    }
}

impl Metrics {
    pub(crate) fn of(source: &Source<'_>) -> Self {
        let whole = |metric: &Metric| {
            let (value, mut by_width) = ((metric.compute)(source), None);
            if let (Scope::Jobs(observe), Value::Jobs { all, .. }) = (metric.scope, &value) {
                let groups = source.all.jobs.by_width(observe, all, source.is_gpu_cluster);
                by_width = Some(groups.into_iter().collect());
            }
            let mut censored_bands = Vec::new();
            if let Scope::CensoredBands(is_censored) = metric.scope {
                censored_bands
                    .extend(source.busy_bands().filter(|&band| is_censored(source, band)));
            }
            Some(Whole { value, by_width, censored_bands })
        };
        let mut all = Self(METRICS.iter().map(whole).collect());
        let absent = collectors::absent(source);
        for (metric, whole) in METRICS.iter().zip(&mut all.0) {
            whole.take_if(|_| absent.iter().any(|other| other.key == metric.key));
        }
        all
    }

    /// Returns metrics with these numbers for the whole cell.
    #[cfg(test)]
    pub(crate) fn of_cell(numbers: &[(&str, f64)]) -> Self {
        let whole = |metric: &Metric| {
            let &(_, number) = numbers.iter().find(|(key, _)| *key == metric.key)?;
            let value = Value::Cell { value: Some(number), lower_bound: false };
            Some(Whole { value, by_width: None, censored_bands: Vec::new() })
        };
        Self(METRICS.iter().map(whole).collect())
    }

    /// Replaces the averages over time with those of an earlier moment of the replay.
    pub(crate) fn take_averages_from(&mut self, earlier: &Source<'_>) {
        for (metric, whole) in METRICS.iter().zip(&mut self.0) {
            // Stored runs of 0.6 do not see the shortages after that moment.
            let ends_early = metric.is_average_over_time()
                || earlier.scenario.is_of_0_6 && metric.key == "memory_shortage_share";
            if let Some(whole) = whole.as_mut().filter(|_| ends_early) {
                whole.value = (metric.compute)(earlier);
            }
        }
    }

    fn iter(&self) -> impl Iterator<Item = (&'static Metric, &Whole)> {
        METRICS.iter().zip(&self.0).filter_map(|(metric, value)| Some((metric, value.as_ref()?)))
    }

    /// Returns the number of the whole cell, or the mean over all jobs.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<f64> {
        match &self.iter().find(|(metric, _)| metric.key == key)?.1.value {
            Value::Cell { value, .. }
            | Value::Bands { value, .. }
            | Value::Classes { value, .. } => *value,
            Value::Jobs { all, .. } => all.mean,
        }
    }

    /// Returns the number of one band, for a metric that has one number per band.
    #[must_use]
    pub fn of_band(&self, key: &str, band: Band) -> Option<f64> {
        match &self.iter().find(|(metric, _)| metric.key == key)?.1.value {
            Value::Bands { by_band, .. } => *by_band.get(&band)?,
            Value::Cell { .. } | Value::Classes { .. } | Value::Jobs { .. } => None,
        }
    }

    /// Returns all numbers that apply.
    #[must_use]
    pub fn rows(&self) -> Vec<Row<'_>> {
        let mut rows = Vec::new();
        for (metric, Whole { value, by_width, censored_bands }) in self.iter() {
            let mut add = |statistic, by, group, value: Option<f64>, is_lower_bound| {
                rows.extend(value.map(|value| Row {
                    metric,
                    statistic,
                    by,
                    group,
                    value,
                    is_lower_bound,
                }));
            };
            match value {
                Value::Cell { value, lower_bound } => {
                    add("value", "all", "all", *value, *lower_bound)
                }
                Value::Bands { value, by_band } => {
                    add("value", "all", "all", *value, !censored_bands.is_empty());
                    for (band, value) in by_band.iter().rev() {
                        add("value", "band", band.name(), *value, censored_bands.contains(band));
                    }
                }
                Value::Classes { value, by_class, lower_bounds } => {
                    add("value", "all", "all", *value, lower_bounds.contains(&"all"));
                    for (class, value) in by_class {
                        add("value", "class", class, *value, lower_bounds.contains(class));
                    }
                }
                Value::Jobs { all, by_band, by_size, by_user } => {
                    let sizes =
                        SIZES.into_iter().filter_map(|it| Some(("size", it, by_size.get(it)?)));
                    let widths = WIDTHS
                        .into_iter()
                        .filter_map(|it| Some(("width", it, by_width.as_ref()?.get(it)?)));
                    let groups = [("all", "all", all)]
                        .into_iter()
                        .chain(by_band.iter().rev().map(|(band, it)| ("band", band.name(), it)))
                        .chain(sizes)
                        .chain(widths)
                        .chain(by_user.iter().map(|(user, it)| ("user", user.as_str(), it)));
                    for (by, group, summary) in groups {
                        for (name, value) in summary.statistics() {
                            add(name, by, group, value, summary.lower_bounds.contains(&name));
                        }
                    }
                }
            }
        }
        rows
    }
}

impl Serialize for Metrics {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_map(self.iter().map(|(metric, value)| (metric.key, value)))
    }
}
