//! The metrics of a study: the built-in ones, and those of the user's metric functions.
//!
//! A function `late` yields the metric `late` if it returns a number, and `late.KEY` for each key if it returns several.
//! It takes the place of a built-in metric of its name, so a new metric breaks no study.

use std::collections::BTreeSet;

use fauxmaster::focus::ASKED_FOR;
use fauxmaster::measure::names::{Better, better, custom_quantity};
use fauxmaster::measure::{Quantity, quantity};
use fauxmaster::metrics::distinct;

use super::file::{Mistake, Panels, Run, mistake};
use super::plan::Planned;
use super::results::Records;
use super::view::{Metric, TAKEN};

impl Planned {
    /// Returns the function that computes a metric, unless the metric is built in.
    pub(super) fn function_of(&self, metric: &str) -> Option<&String> {
        self.metric_functions.iter().find(|&function| metric.split('.').next() == Some(function))
    }

    /// Returns what the name of a metric stands for, or a message with the known names.
    pub(super) fn quantity(&self, metric: &str) -> Result<Quantity, String> {
        let is_plain =
            metric.chars().all(|sign| sign.is_ascii_alphanumeric() || "._-".contains(sign));
        match self.function_of(metric) {
            Some(_) if is_plain => Ok(custom_quantity(metric)),
            _ => quantity(self.study.run.command(), metric),
        }
    }

    /// Returns the direction in which a metric improves, if that is known.
    pub(super) fn better(&self, metric: &str) -> Option<Better> {
        better(self.study.run.command(), metric).filter(|_| self.function_of(metric).is_none())
    }

    /// Returns the metrics that the study names: in `metrics`, in its figures, and in its tables.
    pub(super) fn named_metrics(&self) -> Vec<String> {
        let mut shown = Vec::new();
        for figure in self.study.figures.iter().flatten() {
            shown.extend(&figure.metric);
            if let Some(Panels::List(panels)) = &figure.panels {
                shown.extend(panels.iter().flat_map(|panel| &panel.metric));
            }
        }
        shown.extend(self.study.tables.iter().flatten().flat_map(|table| &table.metric));
        let shown = shown
            .into_iter()
            .flat_map(|metrics| Metric::all(self, metrics, "").unwrap_or_default());
        distinct(self.study.metrics.iter().cloned().chain(shown.map(|metric| metric.name)))
    }

    /// Whether the CSV files have a metric.
    pub(super) fn lists(&self, metric: &str) -> bool {
        let wanted = &self.study.metrics;
        wanted.is_empty()
            || wanted.iter().any(|name| name == metric)
            || self.function_of(metric).is_some_and(|function| wanted.contains(function))
    }

    pub(super) fn check_metric_functions(&self) -> Result<(), Mistake> {
        for name in &self.metric_functions {
            if self.study.run != Run::Replay {
                return mistake(
                    "metrics",
                    format!("the function `{name}` takes a replay, which needs `run: replay`"),
                );
            }
            if TAKEN.contains(&name.as_str()) || name == "failed" {
                return mistake(
                    "metrics",
                    format!("`{name}` has a meaning in the study's files: rename the function"),
                );
            }
        }
        Ok(())
    }

    /// Returns the names of all metrics that some run has.
    fn measured_metrics<'r>(&self, records: &'r Records) -> Vec<&'r str> {
        let ids = (0..self.requests.len()).flat_map(|configuration| {
            self.design.seeds.iter().map(move |&seed| self.id(configuration, seed))
        });
        let layouts = distinct(ids.filter_map(|id| Some(records.get(&id)?.names())));
        let mut seen = BTreeSet::new();
        layouts
            .iter()
            .flat_map(|names| names.split(' '))
            .filter(|&name| seen.insert(name))
            .collect()
    }

    /// Warns of each result of a function that a figure or table names, and that no run has.
    pub(super) fn metrics_without_values(&self, records: &Records) -> Vec<String> {
        let of_figures =
            self.study.figures.iter().flatten().filter_map(|figure| figure.metric.as_ref());
        let of_tables =
            self.study.tables.iter().flatten().filter_map(|table| table.metric.as_ref());
        let named = of_figures
            .chain(of_tables)
            .flat_map(|metrics| Metric::all(self, metrics, "").unwrap_or_default());
        let measured = self.measured_metrics(records);

        let warning = |name: String| {
            let function = self
                .function_of(&name)
                .filter(|_| !measured.is_empty() && !measured.contains(&&*name))?;
            let known = measured
                .iter()
                .copied()
                .filter(|metric| self.function_of(metric) == Some(function));
            let known = known.collect::<Vec<_>>().join(", ");
            let known = if known.is_empty() { "no value" } else { &known };
            Some(format!("no run has the metric `{name}`; the function has returned {known}"))
        };
        distinct(named.map(|metric| metric.name)).into_iter().filter_map(warning).collect()
    }

    /// Returns the study with the metrics that only its runs can tell: the results of its functions, and by default also
    /// what its options have asked to measure, such as carbon.
    pub(super) fn with_measured_metrics(&self, records: &Records) -> Self {
        let measured = self.measured_metrics(records);
        let expanded = |name: &String| {
            let results = measured.iter().filter(|metric| self.function_of(metric) == Some(name));
            let results: Vec<String> = results.map(|&metric| metric.to_owned()).collect();
            if results.is_empty() { vec![name.clone()] } else { results }
        };
        let asked_for = ASKED_FOR
            .iter()
            .flat_map(|&key| [key.to_owned(), format!("{key}.mean")])
            .filter(|name| {
                self.study.run == Run::Replay
                    && measured.contains(&name.as_str())
                    && !self.suited.contains(name)
            });

        let mut study = self.clone();
        study.study.metrics = self.study.metrics.iter().flat_map(expanded).collect();
        study.suited = self
            .metric_functions
            .iter()
            .flat_map(expanded)
            .chain(asked_for)
            .chain(study.suited)
            .collect();
        study
    }
}
