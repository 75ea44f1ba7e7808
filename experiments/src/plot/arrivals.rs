//! Figures of the GPU experiment: a measure against the GPU demand that has arrived. Each policy
//! has a line, the mean over seeds, in a band from the lowest to the highest value of any seed.

use super::axis::Axis;
use super::sweep::{HEIGHT, TOP, spread};
use super::{Figure, Palette, WIDTH};
use crate::gpu::results::{GpuResults, Over, Point, Row};
use crate::number;
use crate::svg::{Anchor, Colour, Dash, Svg, TextStyle, text_width};

const LEFT: f64 = 72.0;
const FOOT: f64 = 64.0;
/// Percentage at which the figure of unallocated GPUs begins. Up to about here all policies place
/// everything.
const LATE_PERCENT: usize = 80;

/// Measure that a figure shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Measure {
    /// Unallocated GPUs over capacity (figure 9a of the paper).
    Unallocated,
    /// Fragments over capacity (figure 7a of the paper).
    Fragments,
    /// Fragments over free GPUs (figure 7b of the paper).
    FragmentRate,
}

impl Measure {
    /// All measures.
    pub const ALL: [Self; 3] = [Self::Unallocated, Self::Fragments, Self::FragmentRate];

    /// Returns the name of the figure's file.
    #[must_use]
    pub fn file_name(self) -> String {
        match self {
            Self::Unallocated => "gpu-unallocated.svg",
            Self::Fragments => "gpu-fragments.svg",
            Self::FragmentRate => "gpu-fragment-rate.svg",
        }
        .to_owned()
    }

    /// Describes the figure for its caption.
    #[must_use]
    pub fn caption(self) -> &'static str {
        match self {
            Self::Unallocated => {
                "Unallocated GPUs as a share of the cell’s capacity. Lines are means over seeds; bands reach \
                 from the lowest to the highest value of any seed. Figure 9a of the paper shows medians \
                 and the middle half of the seeds instead."
            }
            Self::Fragments => {
                "Fragments as a share of the cell’s capacity. The lines begin above zero, because to tasks \
                 without GPUs every free GPU is a fragment. A policy that breaks GPUs up keeps its line \
                 high. This is figure 7a of the paper."
            }
            Self::FragmentRate => {
                "Fragments as a share of the free GPUs. At 100 % no typical task can use any free GPU. This \
                 is figure 7b of the paper."
            }
        }
    }

    fn axis_name(self) -> &'static str {
        match self {
            Self::Unallocated => "GPU not allocated, % of capacity",
            Self::Fragments => "fragments, % of capacity",
            Self::FragmentRate => "fragments, % of free GPU",
        }
    }

    /// Returns the measure at a point, in percent.
    fn of(self, point: &Point) -> Over {
        let percent = |over: &Over, from: f64, sign: f64| Over {
            mean: from + sign * over.mean * 100.0,
            min: from + sign * over.min * 100.0,
            max: from + sign * over.max * 100.0,
        };
        match self {
            Self::Unallocated => percent(&point.allocated, 100.0, -1.0),
            Self::Fragments => percent(&point.fragments, 0.0, 1.0),
            Self::FragmentRate => percent(&point.fragment_rate, 0.0, 1.0),
        }
    }

    fn first_percent(self, until: usize) -> usize {
        match self {
            Self::Unallocated => LATE_PERCENT.min(until),
            Self::Fragments | Self::FragmentRate => 0,
        }
    }
}

/// Draws all figures of the results. Policies have colours in the order of the rows.
#[must_use]
pub fn figures(results: &GpuResults) -> Vec<Figure> {
    figures_in(results, &Palette::by_name(results.rows.iter().map(|row| row.policy.as_str())))
}

pub(crate) fn figures_in(results: &GpuResults, palette: &Palette) -> Vec<Figure> {
    let figure = |measure: Measure| Figure {
        name: measure.file_name(),
        svg: draw(results, measure, palette),
    };
    Measure::ALL.into_iter().map(figure).collect()
}

fn draw(results: &GpuResults, measure: Measure, palette: &Palette) -> String {
    let until = results.method.until_percent as usize;
    let from = measure.first_percent(until);
    let names = results.rows.iter().map(|row| text_width(&row.policy, 13.0)).fold(0.0, f64::max);
    let (right, bottom) = (WIDTH - names - 30.0, TOP + HEIGHT);
    let values = results.rows.iter().flat_map(|row| &row.points[from..]);
    let most = values.map(|point| measure.of(point)).map(|over| over.max.max(over.min));
    let y = Axis::rounded(0.0, most.fold(1.0, f64::max), 6, (bottom, TOP));
    let x = Axis::rounded(from as f64, until as f64, 7, (LEFT, right));
    let mut svg = Svg::new(
        WIDTH,
        bottom + FOOT,
        &format!("{} while tasks arrive", measure.axis_name()),
        "For each policy the mean over seeds and the range from the least to the most of any seed",
    );
    for tick in y.ticks() {
        svg.line((LEFT, y.px(tick)), (right, y.px(tick)), Colour::Grid, 1.0, Dash::Solid);
        let style = TextStyle::NOTE.anchored(Anchor::End);
        svg.text((LEFT - 8.0, y.px(tick) + 4.0), &number::decimal(tick, 0), style);
    }
    let style = TextStyle::NOTE.anchored(Anchor::Middle);
    for tick in x.ticks() {
        svg.text((x.px(tick), bottom + 18.0), &number::decimal(tick, 0), style);
    }
    if measure == Measure::Unallocated {
        // The ideal line: everything that arrives is placed until nothing is free.
        let start = (x.px(from as f64), y.px(100.0 - from as f64));
        svg.line(start, (x.px(100.0), y.px(0.0)), Colour::Muted, 1.5, Dash::Dotted);
        svg.line(
            (x.px(100.0), y.px(0.0)),
            (x.px(until as f64), y.px(0.0)),
            Colour::Muted,
            1.5,
            Dash::Dotted,
        );
        let note = "dotted: ideal";
        svg.text((x.px(from as f64) + 8.0, bottom - 10.0), note, TextStyle::NOTE);
    }
    for row in &results.rows {
        draw_row(&mut svg, row, measure, from, (&x, &y), palette.colour(&row.policy));
    }
    let mut ends: Vec<(f64, usize)> = results
        .rows
        .iter()
        .enumerate()
        .filter_map(|(index, row)| Some((y.px(measure.of(row.points.last()?).mean), index)))
        .collect();
    ends.sort_by(|a, b| a.0.total_cmp(&b.0));
    let places = spread(&ends.iter().map(|&(y, _)| y).collect::<Vec<_>>());
    let end_x = x.px(until as f64);
    for ((end_y, index), place) in ends.into_iter().zip(places) {
        let colour = palette.colour(&results.rows[index].policy);
        svg.line((end_x, end_y), (end_x + 12.0, place), colour, 1.0, Dash::Solid);
        let style = TextStyle { colour, ..TextStyle::PLAIN };
        svg.text((end_x + 16.0, place + 4.5), &results.rows[index].policy, style);
    }
    let style = TextStyle::PLAIN.anchored(Anchor::Middle);
    let title = "GPU asked for by the tasks that have arrived, % of capacity";
    svg.text((f64::midpoint(LEFT, right), bottom + 46.0), title, style);
    svg.text_turned((22.0, TOP + HEIGHT / 2.0), measure.axis_name(), style, -90.0);
    svg.finish()
}

fn draw_row(
    svg: &mut Svg,
    row: &Row,
    measure: Measure,
    from: usize,
    (x, y): (&Axis, &Axis),
    colour: Colour,
) {
    let points = &row.points[from..];
    let at = |index: usize, value: f64| (x.px((from + index) as f64), y.px(value));
    let upper = points.iter().enumerate().map(|(index, p)| at(index, measure.of(p).max));
    let lower = points.iter().enumerate().rev().map(|(index, p)| at(index, measure.of(p).min));
    let mut path = String::new();
    for (x, y) in upper.chain(lower) {
        path.push_str(&format!("{}{x:.1} {y:.1}", if path.is_empty() { "M" } else { "L" }));
    }
    path.push('Z');
    svg.path(&path, colour, 0.16);
    let mean: Vec<_> =
        points.iter().enumerate().map(|(index, p)| at(index, measure.of(p).mean)).collect();
    svg.polyline(&mean, colour, 2.0, Dash::Solid);
}
