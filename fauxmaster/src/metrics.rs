//! The [list of metrics](replay::metrics::METRICS) as text, tables and rows of CSV.

use replay::Report;
use replay::metrics::{Row, Unit};
use serde::Serialize;
use terminal::table;
use terminal::table::defuse;

use crate::units::ColumnFormat;

/// A row of a long table of metrics.
#[derive(Debug, Serialize)]
pub struct CsvRow {
    metric: &'static str,
    statistic: &'static str,
    by: &'static str,
    group: String,
    value: f64,
    lower_bound: bool,
}

impl From<Row<'_>> for CsvRow {
    fn from(row: Row<'_>) -> Self {
        let Row { metric, statistic, by, value, is_lower_bound: lower_bound, .. } = row;
        let mut group = row.group.to_owned();
        defuse(&mut group);
        Self { metric: metric.key, statistic, by, group, value, lower_bound }
    }
}

/// Formats a value with about three digits.
#[must_use]
pub fn amount(value: f64, unit: Unit) -> String {
    ColumnFormat::default().amount(value, unit)
}

/// Formats all metrics for the cell and each band, and those of jobs by size and by width.
#[must_use]
pub fn tables(report: &Report) -> String {
    let rows = report.metrics.rows();
    let of = |title: &str, groupings: &[&str]| {
        let rows: Vec<&Row<'_>> = rows.iter().filter(|row| groupings.contains(&row.by)).collect();
        let groups = distinct(rows.iter().map(|row| row.group));
        // Readers compare along the rows too, so the columns share their unit.
        let format = ColumnFormat::of_rows(rows.iter().copied());
        let mut all = table([title].into_iter().chain(groups.iter().copied()));
        for label in distinct(rows.iter().map(|row| row.label())) {
            let find = |group| rows.iter().find(|row| row.group == group && row.label() == label);
            let values =
                groups.iter().map(|&it| find(it).map(|row| format.shown(row)).unwrap_or_default());
            all.add_row([label.clone()].into_iter().chain(values));
        }
        (groups.len() > 1 || groups.len() == 1 && groupings == ["class"]).then(|| all.to_string())
    };
    let tables = [
        of("metric (≥: censored)", &["all", "band"]),
        of("by tasks of the job", &["size"]),
        of("by processors or GPUs", &["width"]),
        of("by class of job", &["class"]),
    ];
    tables.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

/// Returns the first occurrence of each item.
pub fn distinct<T: PartialEq>(items: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut found = Vec::new();
    for item in items {
        if !found.contains(&item) {
            found.push(item);
        }
    }
    found
}

/// Describes what tasks were charged.
#[must_use]
pub fn accounting(report: &Report) -> String {
    match (report.accounting, report.usage_ratio) {
        ("usage", _) => "reservations that follow usage".to_owned(),
        (name, Some(ratio)) => format!("{name} (cpu={},ram={})", ratio.cpu, ratio.memory),
        (name, None) => name.to_owned(),
    }
}

/// States offered load, start, queue order and accounting.
#[must_use]
pub fn setting(report: &Report) -> String {
    let load = report
        .offered_load
        .map(|load| format!("{:.3} ({}), at its peak {:.2}", load.value, load.resource, load.peak));
    format!(
        "offered load {}, start {}, queue {}{}, accounting {}{}",
        load.as_deref().unwrap_or("not measured"),
        report.start,
        report.queue,
        if report.oracle { " (oracle)" } else { "" },
        accounting(report),
        if report.drain { ", drained" } else { "" }
    )
}
