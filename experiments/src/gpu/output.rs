//! Files of the GPU experiment that are the same, byte for byte, on every run with the same flags.

use serde::Serialize;
use traces::Doctor;

use super::GpuRun;
use super::results::{GpuResults, Over};
use crate::chart::table::Table;
use crate::number::{percent, rounded};
use crate::output::{Output, RESULTS_CSV, RESULTS_JSON, csv, json, svgs};
use crate::plot::{Figure, arrivals};
use crate::report::{Contents, NamedTable, with_note_codes};

/// Row of `results.csv`: the state at one percent, under one policy with one seed.
#[derive(Debug, Serialize)]
struct CsvRow<'a> {
    policy: &'a str,
    seed: u64,
    arrived_percent: usize,
    arrived_count: usize,
    placed_count: usize,
    allocated: f64,
    fragments: f64,
    fragment_rate: f64,
}

/// Makes the results as JSON and CSV, and the figures.
#[must_use]
pub fn deterministic(run: &GpuRun, results: &GpuResults, figures: &[Figure]) -> Vec<Output> {
    data(run, results, None).into_iter().chain(svgs(figures)).collect()
}

/// Returns the data, charts and table of the experiment.
pub(crate) fn contents(run: &GpuRun, results: &GpuResults, doctor: Option<&Doctor>) -> Contents {
    Contents {
        data: data(run, results, doctor),
        charts: arrivals::charts(results),
        tables: vec![NamedTable { name: "gpu".to_owned(), table: allocation_table(results) }],
        attachments: Vec::new(),
    }
}

fn data(run: &GpuRun, results: &GpuResults, doctor: Option<&Doctor>) -> Vec<Output> {
    vec![
        Output::fixed(RESULTS_JSON, json(&with_note_codes(results, doctor))),
        Output::fixed(RESULTS_CSV, csv(&csv_rows(run))),
    ]
}

fn allocation_table(results: &GpuResults) -> Table {
    let mut table = Table::new(1, ["Policy", "GPUs allocated", "Lowest", "Highest"]);
    table.rows.extend(results.rows.iter().map(|row| {
        let Over { mean, min, max } = row.at(100).allocated;
        [row.policy.clone()].into_iter().chain([mean, min, max].map(|it| percent(it, 1))).collect()
    }));
    table.note = "Mean and range of the seeds, once tasks have asked for all GPUs.".to_owned();
    table
}

fn csv_rows(run: &GpuRun) -> Vec<CsvRow<'_>> {
    let mut rows = Vec::new();
    for row in &run.rows {
        for (index, points) in row.by_seed.iter().enumerate() {
            rows.extend(points.iter().enumerate().map(|(percent, point)| CsvRow {
                policy: &row.policy,
                seed: run.flags.seed.wrapping_add(index as u64),
                arrived_percent: percent,
                arrived_count: point.arrived_count,
                placed_count: point.placed_count,
                allocated: rounded(point.allocated, 6),
                fragments: rounded(point.fragments, 6),
                fragment_rate: rounded(point.fragment_rate, 6),
            }));
        }
    }
    rows
}
