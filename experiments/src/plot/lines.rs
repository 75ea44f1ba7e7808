//! A chart of lines that are named at their ends, over plain series.

use super::WIDTH;
use super::axis::Axis;
use super::sweep::{HEIGHT, TOP, spread};
use crate::number;
use crate::svg::{Anchor, Colour, Dash, Point, Svg, TextStyle, text_width};

const LEFT: f64 = 72.0;
const FOOT: f64 = 64.0;

/// Most points of a line that each get a marker.
const MARKED_MAX: usize = 8;

/// A line. One without points is left out.
#[derive(Debug)]
pub(crate) struct Series {
    pub name: String,
    pub colour: Colour,
    pub dash: Dash,
    pub points: Vec<Point>,
}

/// A chart, in the units of its data.
#[derive(Debug, Default)]
pub(crate) struct Lines<'a> {
    pub x_label: &'a str,
    pub y_label: &'a str,
    pub series: Vec<Series>,
    /// Single points, each with its label.
    pub marks: Vec<(Point, String)>,
    /// A vertical line with its label.
    pub rule: Option<(f64, &'a str)>,
}

/// Returns the ticks of an axis, with as many decimals as tell them apart.
fn ticks(axis: &Axis) -> Vec<(f64, String)> {
    let ticks = axis.ticks();
    let is_exact = |decimals: &u8| {
        ticks.iter().all(|&it| (number::rounded(it, (*decimals).into()) - it).abs() < 1e-9)
    };
    let decimals = (0..6).find(is_exact).unwrap_or(6).into();
    ticks.iter().map(|&tick| (axis.px(tick), number::decimal(tick, decimals))).collect()
}

impl Lines<'_> {
    pub(crate) fn draw(&self) -> String {
        let names = self.series.iter().map(|it| text_width(&it.name, 13.0)).fold(0.0, f64::max);
        let (right, bottom) = (WIDTH - names - 30.0, TOP + HEIGHT);
        let ((begin, end), (least, most)) = (self.range(|it| it.0), self.range(|it| it.1));
        // Values that differ little would be one line on a scale from zero.
        let y = Axis::rounded(if least > most / 2.0 { least } else { 0.0 }, most, 6, (bottom, TOP));
        let x = Axis::rounded(begin, end, 8, (LEFT, right));
        let px = |point: &Point| (x.px(point.0), y.px(point.1));
        let about = format!("{} over {}", self.y_label, self.x_label);
        let mut svg = Svg::new(WIDTH, bottom + FOOT, self.y_label, &about);
        for (at, label) in ticks(&y) {
            svg.line((LEFT, at), (right, at), Colour::Grid, 1.0, Dash::Solid);
            svg.text((LEFT - 8.0, at + 4.0), &label, TextStyle::NOTE.anchored(Anchor::End));
        }
        for (at, label) in ticks(&x) {
            svg.text((at, bottom + 18.0), &label, TextStyle::NOTE.anchored(Anchor::Middle));
        }
        if let Some((at, label)) = self.rule {
            svg.line((x.px(at), TOP), (x.px(at), bottom), Colour::Muted, 1.0, Dash::Dotted);
            svg.text((x.px(at) + 6.0, TOP + 12.0), label, TextStyle::NOTE);
        }
        let mut ends = Vec::new();
        for series in &self.series {
            let points: Vec<Point> = series.points.iter().map(px).collect();
            let Some(&last) = points.last() else { continue };
            svg.polyline(&points, series.colour, 2.0, series.dash);
            if points.len() <= MARKED_MAX && series.dash == Dash::Solid {
                points.iter().for_each(|&point| svg.disc(point, 3.0, series.colour));
            }
            ends.push((last, series));
        }
        ends.sort_by(|a, b| a.0.1.total_cmp(&b.0.1));
        let places = spread(&ends.iter().map(|it| it.0.1).collect::<Vec<_>>());
        for ((last, series), place) in ends.into_iter().zip(places) {
            let colour = series.colour;
            svg.line(last, (x.px(end) + 12.0, place), colour, 1.0, Dash::Dotted);
            svg.text(
                (x.px(end) + 16.0, place + 4.5),
                &series.name,
                TextStyle { colour, ..TextStyle::PLAIN },
            );
        }
        for (point, label) in &self.marks {
            let at = px(point);
            svg.disc(at, 4.0, Colour::Ink);
            svg.text((at.0 + 9.0, at.1 + 9.0), label, TextStyle::PLAIN);
        }
        let style = TextStyle::PLAIN.anchored(Anchor::Middle);
        svg.text((f64::midpoint(LEFT, right), bottom + 46.0), self.x_label, style);
        svg.text_turned((12.0, TOP + HEIGHT / 2.0), self.y_label, style, -90.0);
        svg.finish()
    }

    fn range(&self, of: fn(&Point) -> f64) -> (f64, f64) {
        let points =
            self.series.iter().flat_map(|it| &it.points).chain(self.marks.iter().map(|it| &it.0));
        let ranges = points.map(|point| (of(point), of(point)));
        ranges.reduce(|a, b| (a.0.min(b.0), a.1.max(b.1))).unwrap_or((0.0, 1.0))
    }
}
