//! Finds the resource and the unit of values that have no column of their own resource.

use std::collections::BTreeSet;

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_tables::mapped::{listed, pasteable};
use warnings::problem;

use super::{Inspection, position_of};
use crate::usage::layout::{MetricColumn, field_of};
use crate::usage::metrics::{
    self, is_no_usage, refuse_counter, resource_in, resource_of_file, used_resource,
};
use crate::usage::prometheus::VALUE;
use crate::usage::samples::Resource;

/// The columns that say which metric a row has.
const METRIC_COLUMNS: [&str; 2] = ["__name__", "metric"];

/// The column that says in which unit a row's value is.
const UNIT: &str = "unit";

/// The most names of metrics that are collected. A file with more is no export of usage.
const METRIC_COUNT_MAX: usize = 10_000;

/// Selects the rows that have a text in a column.
#[derive(Clone, Copy)]
struct RowsWith<'a> {
    column: &'a str,
    text: &'a str,
}

impl Inspection<'_, '_> {
    /// Maps the column `value` to the resources that it holds. `is_fully_mapped`: whether this is the only file, and
    /// has a column or a choice for each field.
    pub(super) fn map_value(&mut self, is_fully_mapped: bool) -> Result<(), TraceError> {
        let is_metric =
            |name: &&String| METRIC_COLUMNS.iter().any(|known| name.eq_ignore_ascii_case(known));
        let metric_column = self.names().iter().find(is_metric).cloned();
        // With a choice for each field, the user has said all, unless only the metric tells two choices apart.
        if is_fully_mapped && (metric_column.is_none() || self.chosen_resource().is_some()) {
            return Ok(());
        }

        let all = metric_column
            .as_deref()
            .map(|column| self.texts_in(column, None))
            .transpose()?
            .unwrap_or_default();
        let mut metrics = Vec::new();
        if let Some(name) = metric_column {
            metrics = self.metrics_of_usage(&name, &all)?;
            self.layout.metric_column =
                (!metrics.is_empty()).then(|| MetricColumn { name, metrics: metrics.clone() });
        }
        if metrics.is_empty() {
            if !all.is_empty() && all.iter().all(|metric| is_no_usage(metric)) {
                self.refuse_other_metrics(&all)?;
            }
            let resource = self.resource_of_values("").ok_or_else(|| self.ask_for_resource())?;
            metrics.push((resource, all.first().cloned().unwrap_or_default()));
            self.layout.reads_file_name = true;
        }

        for resource in Resource::ALL {
            let field = field_of(resource);
            let is_of_value = self.layout.choice_of_value(resource).is_some();
            match metrics.iter().find(|(own, _)| *own == resource) {
                Some((_, metric)) if is_of_value || self.layout.choice(field).is_none() => {
                    let unit = self.unit_of_values(resource, metric)?;
                    self.layout.replace(field, VALUE, unit.as_deref());
                }
                None if is_of_value => self.layout.replace(field, "-", None),
                Some(_) | None => {}
            }
        }
        Ok(())
    }

    /// Returns the different values of a column, in the rows that are kept.
    fn texts_in(
        &self,
        name: &str,
        only: Option<RowsWith<'_>>,
    ) -> Result<BTreeSet<String>, TraceError> {
        let mut table = self.table.reopen()?;
        let column = table.records.required_column(name)?;
        let selector = only.map(|only| table.records.required_column(only.column)).transpose()?;
        let mut all = BTreeSet::new();
        table.for_each(&mut Examiner::new(ReadOptions { lenient: true }), |records, _, _| {
            if only.is_some_and(|only| records.value(selector).text().as_deref() != Some(only.text))
            {
                return Ok(());
            }
            let is_new = |text: &str| all.len() < METRIC_COUNT_MAX && !all.contains(text);
            let new = records.rows.get(column).text().filter(|text| is_new(text));
            all.extend(new.map(String::from));
            Ok(())
        })?;
        Ok(all)
    }

    /// Returns for each resource the one metric that is its usage, if there is any.
    fn metrics_of_usage(
        &self,
        column: &str,
        all: &BTreeSet<String>,
    ) -> Result<Vec<(Resource, String)>, TraceError> {
        let mut metrics = Vec::new();
        for resource in Resource::ALL {
            let own: Vec<&String> =
                all.iter().filter(|metric| used_resource(metric) == Some(resource)).collect();
            let Some(&first) = own.first() else { continue };
            if own.len() > 1 {
                let problem = problem!(
                    UnclearColumn,
                    "the column {column:?} has several metrics of {resource}, {metrics}: to read only one, add {--columns=usage.where=<pasteable>:<first_metric>}",
                    column,
                    resource = resource.name(),
                    metrics = listed(own),
                    pasteable = pasteable(column),
                    first_metric = pasteable(first)
                );
                return Err(TraceError::Unreadable { file: self.file.label.to_string(), problem });
            }
            refuse_counter(first, self.file)?;
            metrics.push((resource, first.clone()));
        }
        Ok(metrics)
    }

    /// Returns the one resource for which the user has chosen the column `value`.
    fn chosen_resource(&self) -> Option<Resource> {
        let mut chosen = Resource::ALL
            .into_iter()
            .filter(|&resource| self.layout.choice_of_value(resource).is_some());
        chosen.next().filter(|_| chosen.next().is_none())
    }

    /// Returns the resource of values whose metric may have a name. Among several files, a choice may be meant for another.
    pub(super) fn resource_of_values(&self, metric: &str) -> Option<Resource> {
        let chosen = self.chosen_resource();
        let named = || resource_in(metric).or_else(|| resource_of_file(self.file));
        chosen.filter(|_| !self.is_one_of_several).or_else(named).or(chosen)
    }

    /// Returns the unit of a metric's values. Prometheus has memory in bytes.
    pub(super) fn unit_of_values(
        &self,
        resource: Resource,
        metric: &str,
    ) -> Result<Option<String>, TraceError> {
        if let Some(unit) =
            self.layout.choice_of_value(resource).and_then(|choice| choice.unit.clone())
        {
            return Ok(Some(unit));
        }
        let mut unit = self.unit_in_column(resource, metric)?;
        if unit.is_none() {
            unit = metrics::unit_of(metric, resource, self.file)?;
        }
        if unit.is_none() && resource_in(metric).is_none() {
            unit = metrics::unit_of_file(resource, self.file)?;
        }
        let usual = (resource == Resource::Memory && self.layout.is_prometheus).then_some("B");
        Ok(unit.or(usual).map(str::to_owned))
    }

    /// Returns the unit that a column `unit` states for the column `value` in the rows of a metric.
    fn unit_in_column(
        &self,
        resource: Resource,
        metric: &str,
    ) -> Result<Option<&'static str>, TraceError> {
        let has = |name| position_of(self.names(), name).is_some();
        if !has(UNIT) || !has(VALUE) {
            return Ok(None);
        }
        let of_metric = self
            .layout
            .metric_column
            .as_ref()
            .map(|column| RowsWith { column: &column.name, text: metric });
        let mut units = BTreeSet::new();
        for unit in self.texts_in(UNIT, of_metric)? {
            units.insert(metrics::stated_unit(&unit, "the column of units", resource, self.file)?);
        }
        if units.len() > 1 {
            let problem = format!(
                "the rows of {} have different units: write each unit into its value",
                resource.name()
            );
            return Err(TraceError::Unreadable {
                file: self.file.label.to_string(),
                problem: problem.into(),
            });
        }
        Ok(units.pop_first())
    }

    /// Refuses a file that has only these metrics, none of which is a usage, unless the user insists on this one file.
    pub(super) fn refuse_other_metrics(
        &self,
        metrics: &BTreeSet<String>,
    ) -> Result<(), TraceError> {
        if self.chosen_resource().is_some() && !self.is_one_of_several {
            return Ok(());
        }
        let problem = format!("the file has no usage, but only {}", listed(metrics));
        Err(TraceError::Unreadable { file: self.file.label.to_string(), problem: problem.into() })
    }

    pub(super) fn ask_for_resource(&self) -> TraceError {
        let units: String =
            self.table.missing_units().iter().flat_map(|part| [",", part]).collect();
        let problem = problem!(
            UnclearColumn,
            "nothing says whether its values are CPU or memory: put `cpu` or `memory` in the file's name, or add \
             {--columns=usage.cpu=value<units>} for CPU, and usage.ram=value{units} for memory",
            units
        );
        TraceError::Unreadable { file: self.file.label.to_string(), problem }
    }
}
