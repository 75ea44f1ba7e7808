//! Files of the replay experiment that are the same, byte for byte, on every run with the same
//! flags.

use serde::Serialize;

use super::ReplayRun;
use super::results::ReplayResults;
use crate::number::rounded;
use crate::output::{Output, RESULTS_CSV, RESULTS_JSON, csv, json};
use crate::plot::Figure;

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
}

/// Makes the results as JSON and CSV, and the figures.
#[must_use]
pub fn deterministic(run: &ReplayRun, results: &ReplayResults, figures: &[Figure]) -> Vec<Output> {
    let output = |name: &str, bytes| Output { name: name.to_owned(), bytes, deterministic: true };
    let mut outputs =
        vec![output(RESULTS_JSON, json(results)), output(RESULTS_CSV, csv(&csv_rows(run)))];
    outputs
        .extend(figures.iter().map(|figure| output(&figure.name, figure.svg.clone().into_bytes())));
    outputs
}

fn csv_rows(run: &ReplayRun) -> Vec<CsvRow<'_>> {
    let mut rows = Vec::new();
    for row in &run.rows {
        for (draw, report) in row.reports.iter().enumerate() {
            rows.extend(report.bands.iter().map(|band| CsvRow {
                policy: &row.policy,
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
            }));
        }
    }
    rows
}
