//! Figures of the replay experiment: waiting tasks and allocation over time, and how long tasks
//! wait. Each policy has a line, with the recorded arrivals.

use std::collections::BTreeMap;

use cell::Band;
use fauxmaster::focus::Focus;
use fauxmaster::measure::names::title;
use replay::metrics::{Unit, WIDTHS};
use replay::{Point as Moment, Report};

use super::{Charts, Figure};
use crate::chart::{Axis, Chart, Mark, Panel, Series};
use crate::replay::results::ReplayResults;
use crate::replay::verdict::{decisive, row_of};
use crate::svg::Colour;

/// Bands whose waits are shown. Monitoring's tasks are tied to their machines.
const BANDS: [Band; 3] = [Band::Production, Band::Batch, Band::Free];

/// Figure of the experiment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayFigure {
    /// Number of waiting tasks over time.
    Waiting,
    /// CPU requests of running tasks over capacity, over time.
    Allocated,
    /// Distribution of waiting times, by band.
    Waits,
}

impl ReplayFigure {
    /// All figures.
    pub const ALL: [Self; 3] = [Self::Waiting, Self::Allocated, Self::Waits];

    /// Returns the name of the figure's file.
    #[must_use]
    pub const fn file_name(self) -> &'static str {
        match self {
            Self::Waiting => "replay-waiting.svg",
            Self::Allocated => "replay-allocated.svg",
            Self::Waits => "replay-waits.svg",
        }
    }

    /// Describes the figure for its caption.
    #[must_use]
    pub const fn caption(self) -> &'static str {
        match self {
            Self::Waiting => {
                "The number of tasks waiting to be placed, with the recorded arrivals. By default, \
                 tasks that never ran in the trace are neither scheduled nor counted."
            }
            Self::Allocated => {
                "CPU limits of the running tasks as a share of the capacity of the machines in the \
                 cell. The share can exceed 100 % if reservations are below limits."
            }
            Self::Waits => {
                "The share of submitted tasks that are placed within a given time (Kaplan–Meier \
                 estimate). A line may end below 100 %, because it includes tasks that were killed \
                 while waiting or were still waiting at the end. If the cell starts empty, the first \
                 placement of the initial tasks is excluded."
            }
        }
    }
}

const BY_LOAD: &str = "replay-load.svg";
const BY_WIDTH: &str = "replay-widths.svg";
const NODES: &str = "replay-nodes.svg";
const STRANDED: &str = "replay-stranded.svg";
const FRAGMENTATION: &str = "replay-fragmentation.svg";

/// Returns the caption of each figure by the name of its file.
pub(crate) fn captions() -> BTreeMap<&'static str, &'static str> {
    let more = [
        (
            BY_LOAD,
            "The metric on which the conclusion is based, at each offered load, with the recorded arrivals. “recorded” is the real scheduler at the trace’s own load.",
        ),
        (
            NODES,
            "The nodes that each policy needs. Without an autoscaler, these are the nodes with a pod other than a daemon.",
        ),
        (BY_WIDTH, "Mean wait by job size, which shows whether small or large jobs are favoured."),
        (
            STRANDED,
            "Stranded CPU is free, but hard to use because its machine has less of another resource left.",
        ),
        (
            FRAGMENTATION,
            "The share of the room for large tasks that is lost because the free resources are scattered over many machines.",
        ),
    ];
    ReplayFigure::ALL.map(|it| (it.file_name(), it.caption())).into_iter().chain(more).collect()
}

/// Draws all figures of the results; those over time at the highest offered load.
#[must_use]
pub fn figures(results: &ReplayResults) -> Vec<Figure> {
    charts(results).figures()
}

type Points = Vec<(f64, f64)>;

pub(crate) fn charts(results: &ReplayResults) -> Charts {
    let rows = results.shown(results.highest());
    let series = |mark, data: &dyn Fn(usize, &Report) -> Points| -> Vec<Series> {
        let all = rows.iter().enumerate().map(|(index, row)| {
            Series::new(&row.policy, mark, data(index, row)).of_policy(&row.policy)
        });
        all.filter(|series| !series.data.is_empty()).collect()
    };
    let Report { begin_s, end_s, warm_up_s, .. } = *rows[0];
    let over_time = |label, of: fn(&Moment) -> Option<f64>| {
        let point = |moment: &Moment| Some((moment.sample.time_s / 3600.0, of(moment)?));
        let mut lines =
            series(Mark::Line, &|_, row| row.samples.iter().filter_map(point).collect());
        let rule = Series::new(
            "end of the warm-up",
            Mark::VerticalRule,
            [((begin_s + warm_up_s) / 3600.0, 0.0)],
        );
        lines.extend((warm_up_s > 0.0).then(|| rule.coloured(Colour::Muted)));
        Chart::single(Axis::linear("Time in the trace (h)"), Axis::linear(label), lines)
    };
    let window_s = (end_s - begin_s).max(10.0);
    let waits = BANDS.map(|band| {
        let x = Axis {
            range: [Some(0.1), Some(window_s)],
            ..Axis::log("Time from submission to placement (s)")
        };
        let steps = series(Mark::Steps, &|_, row| waits(row, band, window_s));
        Panel::new(band.name(), x, Axis::percent("Submissions placed (%)"), steps)
    });
    let focus = results.highest().focus;
    let is_shown = |it: &Panel| focus == Focus::Placement || !it.series.is_empty();
    let waits = Vec::from_iter(
        waits.iter().filter(|&it| is_shown(it) || !waits.iter().any(is_shown)).cloned(),
    );
    let mut all = vec![
        (
            ReplayFigure::Waiting.file_name(),
            over_time("Waiting tasks", |it| Some(it.sample.pending.all() as f64)),
        ),
        (
            ReplayFigure::Allocated.file_name(),
            over_time("CPU allocated (% of capacity)", |it| {
                Some(it.sample.requested_over_capacity.cpu * 100.0)
            }),
        ),
        (ReplayFigure::Waits.file_name(), Chart::new("Waiting times", waits)),
        (
            STRANDED,
            over_time("Stranded CPU (% of capacity)", |it| Some(it.packing?.stranded_cpu * 100.0)),
        ),
        (
            FRAGMENTATION,
            over_time("Fragmentation (%)", |it| Some(it.packing?.fragmentation * 100.0)),
        ),
    ];
    if focus == Focus::Nodes {
        let chart = if crate::replay::fewest_nodes::rents(rows[0]) {
            over_time("Nodes", |moment| Some(moment.sample.machines_up.count as f64))
        } else {
            over_time("Nodes in use", |moment| {
                Some(
                    (moment.sample.machines_up.count as f64
                        * (1.0 - moment.packing?.empty_machines))
                        .round(),
                )
            })
        };
        all.push((NODES, chart));
    }
    if focus.is_of_jobs() {
        let wait = |row: &Report, width: &str| {
            row.metrics
                .rows()
                .into_iter()
                .find(|it| it.id() == ["wait_s", "mean", "width", width])
                .map(|it| it.value)
        };
        let widths = Vec::from_iter(WIDTHS.into_iter().filter(|it| wait(rows[0], it).is_some()));
        let longest_s = rows
            .iter()
            .flat_map(|row| widths.iter().filter_map(|it| wait(row, it)))
            .fold(0.0, f64::max);
        let (unit, unit_s) = time_unit(longest_s);
        let bars = series(Mark::Bars, &|_, row| {
            (0..)
                .zip(&widths)
                .filter_map(|(at, it)| Some((f64::from(at), wait(row, it)? / unit_s)))
                .collect()
        });
        let label = if focus == Focus::Gpus { "GPUs per job" } else { "Processors per job" };
        let x = Axis::of(label, widths.iter().map(|it| it.replace('-', " to ")));
        all.push((
            BY_WIDTH,
            Chart::single(x, Axis::linear(format!("Mean job wait ({unit})")), bars),
        ));
    }
    let measure = decisive(focus, &results.loads);
    if let Some(first) = row_of(rows[0], measure).filter(|_| results.loads.len() > 1) {
        let (unit, factor) = match (first.metric.unit, time_unit(first.value)) {
            (Unit::Share, _) => ("%", 100.0),
            (_, (unit, unit_s)) => (unit, 1.0 / unit_s),
        };
        let lines = series(Mark::Line, &|index, _| {
            let points = results.loads.iter().filter_map(|load| {
                Some((
                    load.offered_load * 100.0,
                    row_of(results.shown(load)[index], measure)?.value * factor,
                ))
            });
            points.collect()
        });
        let y = Axis::linear(format!("{} ({unit})", title(first.metric.label, first.statistic)));
        all.push((BY_LOAD, Chart::single(Axis::linear("Offered load (%)"), y, lines)));
    }
    let oracles = results.oracles().unwrap_or_default();
    let noted = |chart| Chart { note: oracles.clone(), warning: oracles.clone(), ..chart };
    Charts(all.into_iter().map(|(name, chart)| (name.to_owned(), noted(chart))).collect())
}

/// Returns the unit for times up to this one, and its seconds.
fn time_unit(seconds: f64) -> (&'static str, f64) {
    match seconds {
        ..600.0 => ("s", 1.0),
        ..18_000.0 => ("min", 60.0),
        _ => ("h", 3600.0),
    }
}

/// Returns the CDF of a band's waits up to the end of the window; nothing if it has none.
fn waits(row: &Report, band: Band, window_s: f64) -> Vec<(f64, f64)> {
    let found = row.bands.iter().find(|found| found.band == band && found.wait_s.count > 0);
    let Some(found) = found else { return Vec::new() };
    let last = (window_s, found.wait_curve.last().map_or(0.0, |it| it.1));
    let all = [(0.0, 0.0)].into_iter().chain(found.wait_curve.iter().copied()).chain([last]);
    all.map(|(seconds, share)| (seconds, share * 100.0)).collect()
}
