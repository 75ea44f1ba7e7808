//! The tables of replays.

use replay::metrics::Unit;
use replay::{BandReport, Point, Quantiles, Report};
use terminal::{grouped, percent, table};
use traces::sample::Sample;

use crate::autoscaling::of_autoscaled;
use crate::metrics::amount;
use crate::units::ColumnFormat;

/// Formats a moment of a replay as a line.
#[must_use]
pub fn of_point(point: &Point) -> String {
    let sample = &point.sample;
    format!(
        "{:>9}  {:>9} running  {:>8} waiting",
        sample.at,
        grouped(sample.running.all()),
        grouped(sample.pending.all())
    )
}

/// Formats the figures of a replay.
#[must_use]
pub fn of_replay(report: &Report) -> String {
    let quantiles = |band: &BandReport| [band.wait_s.p50, band.wait_s.p90, band.wait_s.p99];
    let format = ColumnFormat::of_durations(report.bands.iter().flat_map(quantiles).flatten());
    let mut waits = table([
        "band",
        "queued",
        "placed",
        "wait p50",
        "p90",
        "p99",
        "task-hours waited",
        "placed by policy",
    ]);
    let mut ends = table([
        "band",
        "finished",
        "failed",
        "killed",
        "preempted",
        "machine left",
        "no room",
        "evictions per task-week",
        "core-hours lost",
    ]);
    for band in report.bands.iter().rev() {
        let BandReport { wait_s, .. } = band;
        let metric = |key| report.metrics.of_band(key, band.band).unwrap_or(0.0);
        waits.add_row([
            band.band.name().to_owned(),
            grouped(band.submitted),
            grouped(band.placed),
            seconds(wait_s, wait_s.p50, format),
            seconds(wait_s, wait_s.p90, format),
            seconds(wait_s, wait_s.p99, format),
            format!("{:.1}", band.task_hours_pending),
            percent(band.placed_by_policy),
        ]);
        ends.add_row([
            band.band.name().to_owned(),
            grouped(band.finished),
            grouped(band.failed),
            grouped(band.killed_running + band.killed_waiting + band.restarted),
            amount(metric("preemptions"), Unit::Number),
            grouped(band.machine_removed),
            grouped(band.out_of_room),
            format!("{:.3}", metric("evictions_per_task_week")),
            format!("{:.1}", metric("lost_work_core_hours")),
        ]);
    }
    let tasks = &report.tasks;
    format!(
        "{policy}, by {accounting}, seed {seed}: {begin:.2} h to {end:.2} h of {trace}, \
         the first {warm:.2} h left out of the metrics\n\
         {setting}\n{waits}\n{ends}\n{metrics}\n\
         allocation (limits of running tasks over capacity): CPU {cpu}, memory {memory}; the policy placed {placed} of \
         the running CPU\n\
         {begun} tasks submitted: {ended} ended, {running} run, {waiting} wait, {held} are held back or wait \
         for a machine of their own{autoscaled}",
        autoscaled =
            report.autoscaling.map_or(String::new(), |both| format!("\n{}", of_autoscaled(&both))),
        setting = crate::metrics::setting(report),
        metrics = crate::metrics::tables(report),
        policy = report.policy,
        accounting = match report.accounting {
            "usage" => "reservations that follow usage",
            name => name,
        },
        seed = report.seed,
        begin = report.begin_s / 3600.0,
        end = report.end_s / 3600.0,
        trace = report.trace,
        warm = report.warm_up_s / 3600.0,
        cpu = percent(report.allocation.cpu),
        memory = percent(report.allocation.memory),
        placed = percent(report.placed_by_policy),
        begun = grouped(tasks.begun),
        ended = grouped(tasks.ended),
        running = grouped(tasks.running),
        waiting = grouped(tasks.waiting),
        held = grouped(tasks.held),
    )
}

/// Formats the state of a recorded cell over time.
#[must_use]
pub fn of_recorded(samples: &[Sample]) -> String {
    let mut hours =
        table(["at", "running", "waiting", "machines", "CPU requested", "memory requested"]);
    for sample in samples {
        hours.add_row([
            sample.at.clone(),
            grouped(sample.running.all()),
            grouped(sample.pending.all()),
            grouped(sample.machines_up.count),
            percent(sample.requested_over_capacity.cpu),
            percent(sample.requested_over_capacity.memory),
        ]);
    }
    hours.to_string()
}

/// Formats a quantile of waiting times.
fn seconds(of: &Quantiles, value: Option<f64>, format: ColumnFormat) -> String {
    match value {
        None if of.count == 0 => "-".to_owned(),
        None => "not reached".to_owned(),
        Some(value) => format.quantile(value),
    }
}
