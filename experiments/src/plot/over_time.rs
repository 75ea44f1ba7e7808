//! Figures of the replay experiment: waiting tasks and allocation over time, and how long tasks
//! wait. Each policy has a line, with the recorded arrivals.

use std::collections::BTreeMap;

use cell::Band;
use replay::{Point as Moment, Report, Scenario};

use super::lines::{Lines, Series};
use super::{Figure, Palette, WIDTH};
use crate::replay::effects::PRIMARY;
use crate::replay::results::ReplayResults;
use crate::svg::{Anchor, Colour, Dash, Svg, TextStyle, text_width};

const LEFT: f64 = 72.0;
const FOOT: f64 = 64.0;

/// Bands whose waits are shown. Monitoring's tasks are tied to their machines.
const BANDS: [Band; 3] = [Band::Production, Band::Batch, Band::Free];
const PANEL_WIDTH: f64 = 262.0;
const PANEL_HEIGHT: f64 = 240.0;
const BETWEEN: f64 = 36.0;
const LEGEND_HEIGHT: f64 = 26.0;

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
                "Tasks that wait for a place, with the recorded arrivals. Tasks that never ran in the \
                 recording are not offered to the policies and not counted."
            }
            Self::Allocated => {
                "CPU limits of the running tasks as a share of the capacity of the machines in the \
                 cell. It exceeds 100 % where reservations are below limits."
            }
            Self::Waits => {
                "Share of submissions that get a place within a time. Tasks that still wait at the end, \
                 or are killed while they wait, are not left out (Kaplan–Meier): so a line may end below \
                 100 %. The first waits of an empty start are not included."
            }
        }
    }
}

const BY_LOAD: &str = "replay-load.svg";
const STRANDED: &str = "replay-stranded.svg";
const FRAGMENTATION: &str = "replay-fragmentation.svg";

/// Returns the caption of each figure by the name of its file.
pub(crate) fn captions() -> BTreeMap<&'static str, &'static str> {
    let more = [
        (
            BY_LOAD,
            "Share of the CPU demand that waits, with the recorded arrivals. A dashed line is the real scheduler at the trace’s own load.",
        ),
        (STRANDED, "CPU that is free on machines where another resource is scarcer."),
        (
            FRAGMENTATION,
            "Share of the room for large tasks that is lost because it is split among machines.",
        ),
    ];
    ReplayFigure::ALL.map(|it| (it.file_name(), it.caption())).into_iter().chain(more).collect()
}

/// Draws all figures of the results; those over time at the highest offered load.
#[must_use]
pub fn figures(results: &ReplayResults) -> Vec<Figure> {
    let rows = results.shown(results.highest());
    let palette = Palette::by_name(rows.iter().map(|row| row.policy.as_str()));
    let over_time = |y_label, of: fn(&Moment) -> Option<f64>| {
        let point = |moment: &Moment| Some((moment.sample.time_s / 3600.0, of(moment)?));
        let series = rows
            .iter()
            .map(|row| line(row, &palette, row.samples.iter().filter_map(point).collect()));
        let Report { begin_s, warm_up_s, .. } = *rows[0];
        let rule =
            (warm_up_s > 0.0).then_some(((begin_s + warm_up_s) / 3600.0, "end of the warm-up"));
        Lines {
            x_label: "hours on the trace’s clock",
            y_label,
            series: series.collect(),
            rule,
            ..Lines::default()
        }
        .draw()
    };
    let all = [
        (
            ReplayFigure::Waiting.file_name(),
            over_time("waiting tasks", |it| Some(it.sample.pending.all() as f64)),
        ),
        (
            ReplayFigure::Allocated.file_name(),
            over_time("CPU allocated, % of capacity", |it| {
                Some(it.sample.requested_over_capacity.cpu * 100.0)
            }),
        ),
        (ReplayFigure::Waits.file_name(), waits(&rows, &palette)),
        (
            STRANDED,
            over_time("stranded CPU, % of capacity", |it| Some(it.packing?.stranded_cpu * 100.0)),
        ),
        (
            FRAGMENTATION,
            over_time("fragmentation, %", |it| Some(it.packing?.fragmentation * 100.0)),
        ),
    ];
    let by_load = (results.loads.len() > 1).then(|| (BY_LOAD, by_load(results, &palette)));
    all.into_iter()
        .chain(by_load)
        .map(|(name, svg)| Figure { name: name.to_owned(), svg })
        .collect()
}

fn dash(row: &Report) -> Dash {
    if row.policy == Scenario::RECORDED { Dash::Dashed } else { Dash::Solid }
}

fn line(row: &Report, palette: &Palette, points: Vec<(f64, f64)>) -> Series {
    Series {
        name: row.policy.clone(),
        colour: palette.colour(&row.policy),
        dash: dash(row),
        points,
    }
}

fn by_load(results: &ReplayResults, palette: &Palette) -> String {
    let series = results.shown(results.highest()).into_iter().enumerate().map(|(index, row)| {
        let points = results.loads.iter().filter_map(|load| {
            Some((
                load.offered_load * 100.0,
                results.shown(load)[index].metrics.value(PRIMARY)? * 100.0,
            ))
        });
        line(row, palette, points.collect())
    });
    Lines {
        x_label: "offered load, %",
        y_label: "CPU demand waiting, %",
        series: series.collect(),
        ..Lines::default()
    }
    .draw()
}

/// Times on the scale of waits, in seconds.
const TICKS: [(f64, &str); 7] = [
    (0.1, "0.1 s"),
    (1.0, "1 s"),
    (10.0, "10 s"),
    (60.0, "1 min"),
    (600.0, "10 min"),
    (3600.0, "1 h"),
    (36_000.0, "10 h"),
];

fn waits(rows: &[&Report], palette: &Palette) -> String {
    let bottom = LEGEND_HEIGHT + 48.0 + PANEL_HEIGHT;
    let top = bottom - PANEL_HEIGHT;
    let mut svg = Svg::new(
        WIDTH,
        bottom + FOOT,
        "Waiting times",
        "For each band and policy, the share of submissions that get a place within a time",
    );
    let mut legend = LEFT;
    for row in rows {
        svg.line(
            (legend, 14.0),
            (legend + 28.0, 14.0),
            palette.colour(&row.policy),
            2.5,
            dash(row),
        );
        svg.text((legend + 36.0, 18.5), &row.policy, TextStyle::PLAIN);
        legend += 36.0 + text_width(&row.policy, 13.0) + 24.0;
    }
    let window_s = rows.first().map_or(1.0, |row| row.end_s - row.begin_s).max(10.0);
    let first = TICKS[0].0;
    let share_of = |seconds: f64| (seconds.max(first) / first).ln() / (window_s / first).ln();
    for (panel, band) in BANDS.into_iter().enumerate() {
        let left = LEFT + panel as f64 * (PANEL_WIDTH + BETWEEN);
        let right = left + PANEL_WIDTH;
        for percent in [0, 25, 50, 75, 100] {
            let y = bottom - f64::from(percent) / 100.0 * PANEL_HEIGHT;
            svg.line((left, y), (right, y), Colour::Grid, 1.0, Dash::Solid);
            if panel == 0 {
                let style = TextStyle::NOTE.anchored(Anchor::End);
                svg.text((left - 8.0, y + 4.0), &percent.to_string(), style);
            }
        }
        for (seconds, label) in TICKS.into_iter().filter(|&(seconds, _)| seconds <= window_s) {
            let x = left + share_of(seconds) * PANEL_WIDTH;
            svg.line((x, top), (x, bottom), Colour::Grid, 1.0, Dash::Solid);
            svg.text((x, bottom + 18.0), label, TextStyle::NOTE.anchored(Anchor::Middle));
        }
        svg.text((left, top - 12.0), band.name(), TextStyle::PLAIN.bold());
        for row in rows {
            let Some(found) = row.bands.iter().find(|found| found.band == band) else { continue };
            let mut points = vec![(left, bottom)];
            for &(seconds, share) in &found.wait_curve {
                let x = left + share_of(seconds).min(1.0) * PANEL_WIDTH;
                let last = points.last().map_or(bottom, |&(_, y)| y);
                points.extend([(x, last), (x, bottom - share * PANEL_HEIGHT)]);
            }
            if found.wait_s.count > 0 {
                let last = points.last().map_or(bottom, |&(_, y)| y);
                points.push((right, last));
                svg.polyline(&points, palette.colour(&row.policy), 2.0, dash(row));
            }
        }
    }
    let style = TextStyle::PLAIN.anchored(Anchor::Middle);
    svg.text((WIDTH / 2.0, bottom + 46.0), "time from submission to placement", style);
    svg.text_turned((22.0, f64::midpoint(top, bottom)), "submissions placed, %", style, -90.0);
    svg.finish()
}
