//! Page of the replay experiment: one self-contained HTML file. The words are in
//! `templates/replay.html`.

use std::collections::BTreeMap;

use scheduler::policies;
use serde::Serialize;
use serde_json::Value;

use super::ReplayFlags;
use super::autoscaling::AutoscalingView;
use super::results::{Measure, ReplayResults};
use crate::manifest::Manifest;
use crate::number;
use crate::page::{STYLE, class, colour_variables, quoted, render};
use crate::plot::Figure;
use crate::plot::over_time::ReplayFigure;
use crate::svg::Colour;
use crate::trace_facts::short_source;

const TEMPLATE: &str = include_str!("../../templates/replay.html");

#[derive(Debug, Serialize)]
struct Context<'a> {
    style: String,
    results: &'a ReplayResults,
    policies: Vec<PolicyView<'a>>,
    autoscaling: Option<AutoscalingView>,
    bands: Vec<BandView<'a>>,
    differences: Vec<DifferenceView<'a>>,
    figures: BTreeMap<&'a str, &'a str>,
    captions: BTreeMap<&'static str, &'static str>,
    manifest: &'a Manifest<ReplayFlags>,
    trace_name: String,
    hours: String,
    is_steady: bool,
    warm_up: String,
    command: String,
    folder: String,
}

/// Policy as the page shows it.
#[derive(Debug, Serialize)]
struct PolicyView<'a> {
    name: &'a str,
    about: &'static str,
    colour: String,
    allocated_cpu: f64,
    allocated_memory: f64,
    placed: f64,
}

/// Band with a row for each policy.
#[derive(Debug, Serialize)]
struct BandView<'a> {
    name: &'static str,
    rows: Vec<BandRow<'a>>,
}

#[derive(Debug, Serialize)]
struct BandRow<'a> {
    policy: &'a str,
    colour: String,
    submitted: u64,
    p50: String,
    p90: String,
    p99: String,
    task_hours: f64,
    worth_hours: f64,
    moved: u64,
    preempted: u64,
    machine_removed: u64,
    per_task_week: f64,
    lost: f64,
    placed: f64,
}

#[derive(Debug, Serialize)]
struct DifferenceView<'a> {
    what: String,
    first: &'a str,
    second: &'a str,
    first_value: String,
    second_value: String,
    mean: String,
    interval: String,
    is_clear: bool,
}

/// Writes the page. `folder` is the report's folder as the user named it.
#[must_use]
pub fn page(
    results: &ReplayResults,
    figures: &[Figure],
    manifest: &Manifest<ReplayFlags>,
    folder: &str,
) -> String {
    let known = policies();
    let colour = |index| class(Colour::Policy(index));
    let names = &manifest.flags.policies;
    let rows = || names.iter().zip(&results.rows).enumerate();
    let policies = rows().map(|(index, (name, report))| PolicyView {
        name,
        about: known.iter().find(|policy| policy.name() == name).map_or(
            "the policy of that name, with each pass improved by the optimizer’s search",
            |policy| policy.about(),
        ),
        colour: colour(index),
        allocated_cpu: report.allocation.cpu,
        allocated_memory: report.allocation.memory,
        placed: report.placed_by_policy,
    });
    // Monitoring's tasks are tied to their machines, whatever the policy.
    let bands = cell::Band::ALL.into_iter().rev().filter(|&band| band != cell::Band::Monitoring);
    let bands = bands.map(|band| {
        let of_policy = |(index, (name, report)): (usize, (&'_ String, &'_ replay::Report))| {
            let found = report.bands.iter().find(|found| found.band == band)?;
            Some((index, name.clone(), found.clone()))
        };
        (band.name(), rows().filter_map(of_policy).collect::<Vec<_>>())
    });
    let bands: Vec<_> = bands.filter(|(_, rows)| !rows.is_empty()).collect();
    let bands = bands.iter().map(|(name, rows)| BandView {
        name,
        rows: rows
            .iter()
            .map(|(index, policy, band)| BandRow {
                policy,
                colour: colour(*index),
                submitted: band.submitted,
                p50: time(band.wait_s.count, band.wait_s.p50),
                p90: time(band.wait_s.count, band.wait_s.p90),
                p99: time(band.wait_s.count, band.wait_s.p99),
                task_hours: band.task_hours_pending,
                worth_hours: band.worth_hours_pending,
                moved: band.moved,
                preempted: band.preempted,
                machine_removed: band.machine_removed,
                per_task_week: band.evictions_per_task_week,
                lost: band.work_lost_cpu_hours,
                placed: band.placed_by_policy,
            })
            .collect(),
    });
    let differences = results.differences.iter().map(|difference| {
        let decimals = match difference.measure {
            Measure::WorthHoursWaited | Measure::TaskHoursWaited => 1,
            Measure::EvictionsPerTaskWeek | Measure::CpuAllocated => 2,
        };
        let what = match difference.measure {
            Measure::TaskHoursWaited => "task-hours waited",
            Measure::WorthHoursWaited => "weighted waiting time",
            Measure::EvictionsPerTaskWeek => "evictions per task-week",
            Measure::CpuAllocated => "CPU allocated, % of capacity",
        };
        let interval = difference.interval;
        DifferenceView {
            what: match difference.band {
                Some(band) => format!("{}: {what}", band.name()),
                None => what.to_owned(),
            },
            first: &difference.first,
            second: &difference.second,
            first_value: number::decimal(difference.first_value, decimals),
            second_value: number::decimal(difference.second_value, decimals),
            mean: difference.mean.map_or("–".to_owned(), |mean| number::signed(mean, decimals)),
            interval: interval.map_or("–".to_owned(), |interval| {
                let [low, high] =
                    [interval.low, interval.high].map(|end| number::signed(end, decimals));
                format!("{low} to {high}")
            }),
            is_clear: interval.is_some_and(|interval| !interval.spans_zero()),
        }
    });
    let window =
        results.rows.first().map_or((0.0, 0.0), |row| (row.end_s - row.begin_s, row.warm_up_s));
    let context = Context {
        style: format!("{}\n{STYLE}", colour_variables()),
        policies: policies.collect(),
        autoscaling: AutoscalingView::of(&manifest.flags.replay, &results.rows),
        bands: bands.collect(),
        differences: differences.collect(),
        figures: figures.iter().map(|figure| (figure.name.as_str(), figure.svg.as_str())).collect(),
        captions: ReplayFigure::ALL.map(|figure| (figure.file_name(), figure.caption())).into(),
        results,
        manifest,
        is_steady: manifest.flags.trace.starts_with(replay::steady::Steady::PREFIX),
        trace_name: short_source(&results.trace.source),
        hours: number::decimal(window.0 / 3600.0, 1),
        warm_up: number::decimal(window.1 / 3600.0, 1),
        command: command(&manifest.flags, folder),
        folder: quoted(folder),
    };
    render("replay.html", TEMPLATE, &context)
        .expect("the template fits its context, as every test of this page shows")
}

/// Formats a quantile of waiting times in seconds.
#[must_use]
pub fn time(count: u64, seconds: Option<f64>) -> String {
    match seconds {
        None if count == 0 => "–".to_owned(),
        None => "not reached".to_owned(),
        Some(seconds) if seconds < 100.0 => format!("{}\u{a0}s", number::decimal(seconds, 1)),
        Some(seconds) if seconds < 6000.0 => {
            format!("{}\u{a0}min", number::decimal(seconds / 60.0, 1))
        }
        Some(seconds) => format!("{}\u{a0}h", number::decimal(seconds / 3600.0, 1)),
    }
}

/// Returns the command that reproduces the report, with every flag that decides its results.
fn command(flags: &ReplayFlags, folder: &str) -> String {
    let mut command = "experiments replay".to_owned();
    let follows_use = flags.replay.reclaim.is_some();
    let Ok(Value::Object(mut flags)) = serde_json::to_value(flags) else { return command };
    // The command line refuses --accounting beside --reclaim.
    flags.retain(|name, _| !(follows_use && name == "accounting"));
    for (name, value) in flags {
        let text = match value {
            Value::Null | Value::Bool(false) => continue,
            Value::Bool(true) => String::new(),
            Value::Array(items) => {
                let items: Vec<&str> = items.iter().filter_map(Value::as_str).collect();
                format!(" {}", quoted(&items.join(",")))
            }
            Value::String(text) => format!(" {}", quoted(&text)),
            Value::Number(_) | Value::Object(_) => format!(" {value}"),
        };
        command.push_str(&format!(" --{}{text}", name.replace('_', "-")));
    }
    command.push_str(&format!(" --out {}", quoted(folder)));
    command
}
