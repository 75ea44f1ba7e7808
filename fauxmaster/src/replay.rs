//! The tables of replays, and the values of their options.

use replay::{BandReport, Point, Quantiles, Report};
use terminal::{grouped, percent, table};
use traces::sample::Sample;

use crate::autoscaling::of_autoscaled;
pub use crate::compat::ReplayArgs;
pub use crate::run::choices::{AfterEvictionName, ChildrenName, NeverRanName, ReclaimName};
pub use crate::run::values::{AwayArg, FactorArg, ShareArg, TimeArg};
use crate::units::{ColumnFormat, Units};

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
    of_replay_in(report, Units::PerValue)
}

/// Formats the figures of a replay with a choice of units.
pub(crate) fn of_replay_in(report: &Report, units: Units) -> String {
    let quantiles = |band: &BandReport| [band.wait_s.p50, band.wait_s.p90, band.wait_s.p99];
    let format = units.column(report.bands.iter().flat_map(quantiles).flatten());
    let mut waits = table([
        "band",
        "submitted",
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
    let rows = report.metrics.rows();
    let lost_core_hours = |band: &BandReport| {
        let id = ["lost_work_core_hours", "value", "band", band.band.name()];
        rows.iter().find(|row| row.id() == id).map_or(0.0, |row| row.value)
    };
    for band in report.bands.iter().rev() {
        let BandReport { wait_s, .. } = band;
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
            grouped(band.preempted),
            grouped(band.machine_removed),
            grouped(band.out_of_room),
            format!("{:.3}", band.evictions_per_task_week),
            format!("{:.1}", lost_core_hours(band)),
        ]);
    }
    let tasks = &report.tasks;
    format!(
        "{policy}, by {accounting}, seed {seed}: {begin:.2} h to {end:.2} h of {trace}, \
         the first {warm:.2} h left out of the metrics\n\
         {setting}\n{waits}\n{ends}\n{metrics}\n\
         allocation (limits of running tasks over capacity): CPU {cpu}, memory {memory}; the policy placed {placed} of \
         the running CPU\n\
         {begun} submissions: {ended} ended, {running} run, {waiting} wait, {held} are held back or wait \
         for a machine of their own{autoscaled}",
        autoscaled = report
            .autoscaling
            .map_or(String::new(), |both| format!("\n{}", of_autoscaled("metric", &both))),
        setting = crate::metrics::setting(report),
        metrics = crate::metrics::tables_in(report, units),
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
