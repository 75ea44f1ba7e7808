//! The tables of metrics on the page and in the terminal: a row for each policy.

use fauxmaster::focus::{AGAINST_RECORD, Measure};
use fauxmaster::measure::names::title;
use fauxmaster::metrics::distinct;
use fauxmaster::units::{ColumnFormat, Units};
use replay::Report;
use replay::metrics::Row;
use serde::Serialize;

use super::effects::Effect;
use super::results::ReplayResults;
use crate::chart::table::Table;

/// Some metrics of all policies at one offered load.
#[derive(Debug, Serialize)]
pub(crate) struct MetricTable {
    pub columns: Vec<String>,
    /// Each policy with its name in the table.
    pub rows: Vec<(String, Vec<Entry>, String)>,
}

/// A value, and its difference to the first policy's.
#[derive(Debug, Serialize)]
pub(crate) struct Entry {
    pub value: String,
    difference: Option<String>,
    matters: bool,
}

/// Number of metrics that fit beside each other.
const COLUMN_COUNT: usize = 4;

/// Makes one table of these metrics at all offered loads.
pub(crate) fn main(results: &ReplayResults, units: Units) -> Table {
    main_with(results, units, &[])
}

/// Makes the table of [`main`] with columns for more metrics.
pub(crate) fn main_with(results: &ReplayResults, units: Units, extra: &[Measure]) -> Table {
    let is_extra =
        |row: &Row<'_>| row.by == "all" && extra.contains(&[row.metric.key, row.statistic]);
    let reports = results.loads.iter().flat_map(|load| results.shown(load));
    let format_of = column_formats(reports, |row| row.by == "all", units);
    let mut all =
        Table::new(2, ["Offered load".to_owned(), title(results.highest().heading(), "")]);
    for load in &results.loads {
        let parts = tables_in(
            &results.shown(load),
            &load.effects,
            |row| load.is_main(row) || is_extra(row),
            &format_of,
        );
        all.columns =
            distinct(all.columns.iter().chain(parts.iter().flat_map(|it| &it.columns)).cloned());
        for (at, report) in results.shown(load).into_iter().enumerate() {
            let entries = || parts.iter().flat_map(|it| it.columns.iter().zip(&it.rows[at].1));
            let value = |name| entries().find(|it| it.0 == name).map(|it| it.1.value.clone());
            let values = all.columns[2..].iter().map(|name| value(name).unwrap_or_default());
            // The record of a log keeps its own arrivals.
            let is_apart = at == load.rows.len()
                && load.trust.is_some()
                && load.rows[0].metrics.value("recorded_wait_s").is_none();
            let name = if is_apart { "its own".to_owned() } else { load.name() };
            all.rows.push([name, name_of(report)].into_iter().chain(values).collect());
        }
    }
    all.note = match (results.is_generated, results.highest().rows.len()) {
        (false, _) => "With the recorded arrivals.",
        (true, 1) => "The first replication.",
        (true, _) => "Means of the replications.",
    }
    .to_owned();
    all
}

fn name_of(report: &Report) -> String {
    format!("{}{}", report.policy, if report.oracle { " (oracle)" } else { "" })
}

fn title_of(row: &Row<'_>) -> String {
    title(row.metric.label, row.statistic)
}

/// Makes tables of the wanted numbers.
pub(crate) fn tables(
    reports: &[&Report],
    effects: &[Effect],
    is_wanted: impl Fn(&Row<'_>) -> bool,
) -> Vec<MetricTable> {
    let format_of = column_formats(reports.iter().copied(), &is_wanted, Units::PerColumn);
    tables_in(reports, effects, &is_wanted, format_of)
}

/// Returns a function from the title of a column to its format.
fn column_formats<'r>(
    reports: impl Iterator<Item = &'r Report>,
    is_wanted: impl Fn(&Row<'_>) -> bool,
    units: Units,
) -> impl Fn(&str) -> ColumnFormat {
    let rows: Vec<Row<'r>> =
        reports.flat_map(|report| report.metrics.rows()).filter(is_wanted).collect();
    move |title| units.column_of(rows.iter().filter(|row| title_of(row) == title))
}

fn tables_in(
    reports: &[&Report],
    effects: &[Effect],
    is_wanted: impl Fn(&Row<'_>) -> bool,
    format_of: impl Fn(&str) -> ColumnFormat,
) -> Vec<MetricTable> {
    let wanted =
        reports.iter().map(|it| it.metrics.rows().into_iter().filter(&is_wanted).collect());
    let wanted: Vec<Vec<Row<'_>>> = wanted.collect();
    let labels = distinct(wanted.iter().flatten().map(title_of));
    let table = |columns: &[String]| {
        let rows = reports.iter().zip(&wanted).map(|(report, rows)| {
            let entry = |label: &String| {
                let row = rows.iter().find(|row| title_of(row) == *label);
                // The recorded schedule has no resamples to compare with.
                let compared =
                    row.filter(|it| !AGAINST_RECORD.iter().any(|of| of[0] == it.metric.key));
                let id = compared.map(|row| [row.metric.key, row.statistic, row.group]);
                let effect = id.and_then(|id| effects.iter().find(|it| it.is(&report.policy, id)));
                // Of a generated workload, a difference is that of the means, so these stand beside it.
                let is_first = report.policy == reports[0].policy;
                let of_first =
                    id.and_then(|id| effects.iter().find(|it| is_first && it.is(&it.policy, id)));
                let value = effect.map(|it| it.values[1]).or(of_first.map(|it| it.values[0]));
                let row = row.cloned().map(|mut row| {
                    row.value = value.unwrap_or(row.value);
                    row
                });
                let format = format_of(label);
                Entry {
                    value: row.as_ref().map_or("–".to_owned(), |row| format.shown(row)),
                    difference: effect.map(|effect| effect.shown_in(format)),
                    matters: effect.is_some_and(|effect| effect.matters),
                }
            };
            (report.policy.clone(), columns.iter().map(entry).collect(), name_of(report))
        });
        MetricTable { columns: columns.to_vec(), rows: rows.collect() }
    };
    labels.chunks(COLUMN_COUNT).map(table).collect()
}
