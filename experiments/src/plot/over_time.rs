//! Figures of the replay experiment: waiting tasks and allocation over time, and how long tasks
//! wait. Each policy has a line, with the recorded arrivals.

use cell::Band;
use replay::{Point as Moment, Report};

use super::axis::Axis;
use super::sweep::{HEIGHT, TOP, spread};
use super::{Figure, WIDTH};
use crate::number;
use crate::replay::results::ReplayResults;
use crate::svg::{Anchor, Colour, Dash, Point, Svg, TextStyle, text_width};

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
                "CPU requests of the running tasks as a share of the capacity of the machines in the \
                 cell. Borg promises more than it has, because tasks use less than they request."
            }
            Self::Waits => {
                "Share of submissions that get a place within a time. Tasks that still wait at the end, \
                 or are killed while they wait, are not left out (Kaplan–Meier): so a line may end below \
                 100 %."
            }
        }
    }
}

/// Draws all figures of the results. Policies have colours in the order of the rows.
#[must_use]
pub fn figures(results: &ReplayResults) -> Vec<Figure> {
    let draw = |figure: ReplayFigure| match figure {
        ReplayFigure::Waiting => {
            over_time(results, "waiting tasks", &|moment| moment.sample.pending.all() as f64)
        }
        ReplayFigure::Allocated => over_time(results, "CPU requested, % of capacity", &|moment| {
            moment.sample.requested_over_capacity.cpu * 100.0
        }),
        ReplayFigure::Waits => waits(results),
    };
    let figure =
        |figure: ReplayFigure| Figure { name: figure.file_name().to_owned(), svg: draw(figure) };
    ReplayFigure::ALL.into_iter().map(figure).collect()
}

fn over_time(results: &ReplayResults, name: &str, of: &dyn Fn(&Moment) -> f64) -> String {
    let rows = &results.rows;
    let names = rows.iter().map(|row| text_width(&row.policy, 13.0)).fold(0.0, f64::max);
    let (right, bottom) = (WIDTH - names - 30.0, TOP + HEIGHT);
    let moments = || rows.iter().flat_map(|row| &row.samples);
    let least = moments().map(of).fold(f64::INFINITY, f64::min);
    let most = moments().map(of).fold(0.0, f64::max);
    // Values that differ little would be one line on a scale from zero.
    let low = if least.is_finite() && least > most / 2.0 { least } else { 0.0 };
    let y = Axis::rounded(low, most.max(low + 1.0), 6, (bottom, TOP));
    let hours = moments().map(|moment| moment.sample.time_s / 3600.0);
    let (begin, end) = hours.fold((f64::INFINITY, 0.0_f64), |(a, b), at| (a.min(at), b.max(at)));
    let begin = if begin.is_finite() { begin } else { 0.0 };
    let x = Axis::rounded(begin, end, 8, (LEFT, right));
    let mut svg = Svg::new(
        WIDTH,
        bottom + FOOT,
        &format!("{name} over time"),
        "One line for each policy, with the recorded arrivals",
    );
    for tick in y.ticks() {
        svg.line((LEFT, y.px(tick)), (right, y.px(tick)), Colour::Grid, 1.0, Dash::Solid);
        let style = TextStyle::NOTE.anchored(Anchor::End);
        svg.text((LEFT - 8.0, y.px(tick) + 4.0), &number::decimal(tick, 0), style);
    }
    for tick in x.ticks() {
        let style = TextStyle::NOTE.anchored(Anchor::Middle);
        svg.text((x.px(tick), bottom + 18.0), &number::decimal(tick, 0), style);
    }
    if let Some(row) = rows.first().filter(|row| row.warm_up_s > 0.0) {
        let at = x.px((row.begin_s + row.warm_up_s) / 3600.0);
        svg.line((at, TOP), (at, bottom), Colour::Muted, 1.0, Dash::Dotted);
        svg.text((at + 6.0, TOP + 12.0), "figures count from here", TextStyle::NOTE);
    }
    for (index, row) in rows.iter().enumerate() {
        let at = |moment: &Moment| (x.px(moment.sample.time_s / 3600.0), y.px(of(moment)));
        let points: Vec<Point> = row.samples.iter().map(at).collect();
        svg.polyline(&points, Colour::Policy(index), 2.0, Dash::Solid);
    }
    name_ends(&mut svg, rows, &|row| Some((x.px(end), y.px(of(row.samples.last()?)))));
    let style = TextStyle::PLAIN.anchored(Anchor::Middle);
    svg.text((f64::midpoint(LEFT, right), bottom + 46.0), "hours on the trace’s clock", style);
    svg.text_turned((12.0, TOP + HEIGHT / 2.0), name, style, -90.0);
    svg.finish()
}

/// Writes the name of each policy beside the end of its line.
fn name_ends(svg: &mut Svg, rows: &[Report], end_of: &dyn Fn(&Report) -> Option<Point>) {
    let ends = rows.iter().enumerate().filter_map(|(index, row)| Some((end_of(row)?, index)));
    let mut ends: Vec<(Point, usize)> = ends.collect();
    ends.sort_by(|a, b| a.0.1.total_cmp(&b.0.1));
    let places = spread(&ends.iter().map(|&((_, y), _)| y).collect::<Vec<_>>());
    for (((x, y), index), place) in ends.into_iter().zip(places) {
        let colour = Colour::Policy(index);
        svg.line((x, y), (x + 12.0, place), colour, 1.0, Dash::Solid);
        let style = TextStyle { colour, ..TextStyle::PLAIN };
        svg.text((x + 16.0, place + 4.5), &rows[index].policy, style);
    }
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

fn waits(results: &ReplayResults) -> String {
    let rows = &results.rows;
    let bottom = LEGEND_HEIGHT + 48.0 + PANEL_HEIGHT;
    let top = bottom - PANEL_HEIGHT;
    let mut svg = Svg::new(
        WIDTH,
        bottom + FOOT,
        "Waiting times",
        "For each band and policy, the share of submissions that get a place within a time",
    );
    let mut legend = LEFT;
    for (index, row) in rows.iter().enumerate() {
        svg.line((legend, 14.0), (legend + 28.0, 14.0), Colour::Policy(index), 2.5, Dash::Solid);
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
        for (index, row) in rows.iter().enumerate() {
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
                svg.polyline(&points, Colour::Policy(index), 2.0, Dash::Solid);
            }
        }
    }
    let style = TextStyle::PLAIN.anchored(Anchor::Middle);
    svg.text((WIDTH / 2.0, bottom + 46.0), "time from submission to placement", style);
    svg.text_turned((22.0, f64::midpoint(top, bottom)), "submissions placed, %", style, -90.0);
    svg.finish()
}
