//! The [list of metrics](replay::metrics::METRICS) as text, tables and rows of CSV.

use replay::Report;
use replay::metrics::{Row, Unit};
use serde::Serialize;
use terminal::table;

use crate::records::defuse;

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
#[expect(clippy::cast_possible_truncation, reason = "far below 2^63")]
pub fn amount(value: f64, unit: Unit) -> String {
    let (size, suffix) = match (unit, value.abs()) {
        (Unit::Share, size) => (size * 100.0, " %"),
        (Unit::Seconds, size @ ..1000.0) => (size, " s"),
        (Unit::Seconds, size @ ..6000.0) => (size / 60.0, " min"),
        (Unit::Seconds, size) => (size / 3600.0, " h"),
        (_, size) => (size, ""),
    };
    let digits = match size {
        _ if size.fract() == 0.0 || size >= 200.0 => terminal::grouped(size.round() as i64),
        10.0.. => format!("{size:.1}"),
        _ => format!("{size:.2}"),
    };
    format!("{}{digits}{suffix}", if value < 0.0 { "−" } else { "" })
}

/// Formats the value of a row, with `≥` before a lower bound.
#[must_use]
pub fn shown(row: &Row<'_>) -> String {
    format!("{}{}", if row.is_lower_bound { "≥ " } else { "" }, amount(row.value, row.metric.unit))
}

/// Formats all metrics for the cell and each band, and those of jobs by size and by width.
#[must_use]
pub fn tables(report: &Report) -> String {
    let rows = report.metrics.rows();
    let of = |title: &str, groupings: &[&str]| {
        let rows: Vec<&Row<'_>> = rows.iter().filter(|row| groupings.contains(&row.by)).collect();
        let groups = distinct(rows.iter().map(|row| row.group));
        let mut all = table([title].into_iter().chain(groups.iter().copied()));
        for label in distinct(rows.iter().map(|row| row.label())) {
            let find = |group| rows.iter().find(|row| row.group == group && row.label() == label);
            let values =
                groups.iter().map(|&it| find(it).map(|row| shown(row)).unwrap_or_default());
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
    let load = report.offered_load.map(|load| {
        let peak = load.peak.map(|it| format!(", at its peak {it:.2}")).unwrap_or_default();
        format!("{:.3} ({}){peak}", load.value, load.resource)
    });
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
