//! Files of the replay experiment that are the same, byte for byte, on every run with the same
//! flags.

use fauxmaster::metrics;
use fauxmaster::units::Units;
use replay::Report;
use serde::Serialize;
use traces::Doctor;

use super::ReplayRun;
use super::results::ReplayResults;
use crate::number::rounded;
use crate::output::{Output, RESULTS_CSV, RESULTS_JSON, csv, json, svgs};
use crate::plot::{Figure, over_time};
use crate::report::{Contents, NamedTable, with_note_codes};

/// Row of `results.csv`: one band under one policy with one draw of the arrivals.
#[derive(Debug, Serialize)]
struct CsvRow<'a> {
    policy: &'a str,
    /// 0: the recorded arrivals.
    draw: usize,
    band: &'static str,
    submitted: u64,
    placed: u64,
    wait_p50_s: Option<f64>,
    wait_p90_s: Option<f64>,
    wait_p99_s: Option<f64>,
    task_hours_waited: f64,
    task_weeks: f64,
    preempted: u64,
    machine_removed: u64,
    out_of_room: u64,
    finished: u64,
    failed: u64,
    restarted: u64,
    lost: u64,
    killed_running: u64,
    killed_waiting: u64,
    work_lost_cpu_hours: f64,
    placed_by_policy: f64,
    worth_hours_waited: f64,
    moved: u64,
    offered_load: Option<f64>,
}

/// Name of the long table of all metrics.
pub(crate) const METRICS_CSV: &str = "metrics.csv";

/// The columns of `metrics.csv` that say which run a row is of.
#[derive(Clone, Copy, Debug, Serialize)]
struct Run<'a> {
    policy: &'a str,
    offered_load: Option<f64>,
    draw: usize,
}

/// Lists the runs of all policies.
fn runs(run: &ReplayRun) -> impl Iterator<Item = (Run<'_>, &Report)> {
    let rows = run.loads.iter().flat_map(|(load, rows)| rows.iter().map(|row| (*load, row)));
    rows.flat_map(|(offered_load, row)| {
        row.reports
            .iter()
            .enumerate()
            .map(move |(draw, report)| (Run { policy: &row.policy, offered_load, draw }, report))
    })
}

fn recorded(run: &ReplayRun) -> Option<(Run<'_>, &Report)> {
    run.recorded.as_ref().map(|it| (Run { policy: &it.policy, offered_load: None, draw: 0 }, it))
}

/// Lists all metrics; those by user only with the recorded arrivals.
fn metric_rows(run: &ReplayRun) -> Vec<(Run<'_>, metrics::CsvRow)> {
    let rows = runs(run).chain(recorded(run)).flat_map(|(run, report)| {
        let rows =
            report.metrics.rows().into_iter().filter(move |row| run.draw == 0 || row.by != "user");
        rows.map(move |row| (run, row.into()))
    });
    rows.collect()
}

/// Makes the results as JSON and CSV, and the figures.
#[must_use]
pub fn deterministic(run: &ReplayRun, results: &ReplayResults, figures: &[Figure]) -> Vec<Output> {
    data(run, results, None).into_iter().chain(svgs(figures)).collect()
}

/// Returns the data, charts and table of the experiment. `explorer` is the page that `--explore` asks for.
pub(crate) fn contents(
    run: &ReplayRun,
    results: &ReplayResults,
    doctor: Option<&Doctor>,
    explorer: Option<Output>,
) -> Contents {
    let table = super::table::main(results, Units::PerColumn);
    Contents {
        data: data(run, results, doctor),
        charts: over_time::charts(results),
        tables: vec![NamedTable { name: "replay".to_owned(), table }],
        attachments: explorer.into_iter().collect(),
    }
}

fn data(run: &ReplayRun, results: &ReplayResults, doctor: Option<&Doctor>) -> Vec<Output> {
    vec![
        Output::fixed(RESULTS_JSON, json(&with_note_codes(results.for_json(), doctor))),
        Output::fixed(RESULTS_CSV, csv(&csv_rows(run))),
        Output::fixed(METRICS_CSV, csv(&metric_rows(run))),
    ]
}

fn csv_rows(run: &ReplayRun) -> Vec<CsvRow<'_>> {
    let mut rows = Vec::new();
    let named = recorded(run).filter(|it| run.flags.policies.contains(&it.1.policy));
    for (Run { policy, offered_load, draw }, report) in runs(run).chain(named) {
        rows.extend(report.bands.iter().map(|band| CsvRow {
            policy,
            draw,
            band: band.band.name(),
            submitted: band.submitted,
            placed: band.placed,
            wait_p50_s: band.wait_s.p50,
            wait_p90_s: band.wait_s.p90,
            wait_p99_s: band.wait_s.p99,
            task_hours_waited: rounded(band.task_hours_pending, 6),
            task_weeks: rounded(band.task_weeks, 6),
            preempted: band.preempted,
            machine_removed: band.machine_removed,
            out_of_room: band.out_of_room,
            finished: band.finished,
            failed: band.failed,
            restarted: band.restarted,
            lost: band.lost,
            killed_running: band.killed_running,
            killed_waiting: band.killed_waiting,
            work_lost_cpu_hours: rounded(band.work_lost_cpu_hours, 6),
            placed_by_policy: rounded(band.placed_by_policy, 6),
            worth_hours_waited: rounded(band.worth_hours_pending, 6),
            moved: band.moved,
            offered_load,
        }));
    }
    rows
}
