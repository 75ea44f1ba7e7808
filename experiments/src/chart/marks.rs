//! The series of a panel as shapes, and their keys in the legend.

use std::f64::consts::TAU;

use super::drawing::{Drawing, rectangle};
use super::look::Look;
use super::scale::Scale;
use super::{Datum, Mark, Series};
use crate::svg::{Anchor, Colour, Point};

/// Widths of lines, in em. At 8 pt they are 1.1 and 0.5 pt, above the 0.25 pt that printers need.
const THICK: f64 = 0.14;
pub(super) const THIN: f64 = 0.065;

/// Dash patterns, in em. Their number has no factor in common with that of markers.
const DASHES: [&[f64]; 6] = [
    &[],
    &[0.6, 0.25],
    &[0.14, 0.2],
    &[0.7, 0.2, 0.14, 0.2],
    &[1.2, 0.3],
    &[0.5, 0.18, 0.14, 0.18, 0.14, 0.18],
];

/// The markers that [`Marker`](super::look::Marker) names, as regular polygons: corners, turn of the first one, radius in em, and whether they are filled.
const MARKERS: [(u8, f64, f64, bool); 7] = [
    (16, 0.0, 0.27, true),
    (4, 0.125, 0.36, false),
    (3, 0.75, 0.38, true),
    (4, 0.0, 0.38, false),
    (3, 0.25, 0.38, true),
    (16, 0.0, 0.29, false),
    (4, 0.125, 0.33, true),
];

/// Most points of a line that each get a marker.
const MARKED_MAX: usize = 14;

/// Least length of a span, in em, so that a job of seconds is seen on an axis of days.
const SPAN_MIN: f64 = 0.3;

/// Number of shades in a heat map.
pub(super) const SHADES: u8 = 12;

/// The area within the axes of a panel.
#[derive(Clone, Copy, Debug)]
pub(super) struct Frame {
    pub left: f64,
    pub top: f64,
    pub right: f64,
    pub bottom: f64,
    pub x: Scale,
    pub y: Scale,
    /// Whether the vertical axis has categories, which run from the top down, with bars lying on it.
    pub is_lying: bool,
}

impl Frame {
    pub(super) fn at(&self, x: f64, y: f64) -> Point {
        let up = if self.is_lying { 1.0 - self.y.share(y) } else { self.y.share(y) };
        (
            self.left + self.x.share(x) * (self.right - self.left),
            self.bottom - up * (self.bottom - self.top),
        )
    }

    /// Whether a point can be shown. A step function or a span is cut at the axis instead.
    pub(super) fn shows(&self, mark: Mark, datum: &Datum) -> bool {
        match mark {
            Mark::VerticalRule => self.x.has(datum.x),
            Mark::HorizontalRule => self.y.has(datum.y),
            Mark::Steps => datum.x.is_finite() && datum.y.is_finite(),
            Mark::Spans => datum.x_error.is_some_and(|[from, until]| {
                self.x.has(from) || self.x.share(from) < self.x.share(until)
            }),
            Mark::Line | Mark::Points | Mark::Bars | Mark::Heat(_) => {
                self.x.has(datum.x) && self.y.has(datum.y)
            }
        }
    }
}

/// Draws the error band of a line, which lies below all lines.
pub(super) fn band(to: &mut Drawing, frame: &Frame, series: &Series, look: Look) {
    if !matches!(series.mark, Mark::Line | Mark::Steps) {
        return;
    }
    for stretch in series.data.split(|it| !frame.shows(series.mark, it) || it.y_error.is_none()) {
        let edge = |end: usize| {
            path(frame, series.mark, stretch, |it| it.y_error.map_or(it.y, |ends| ends[end]))
        };
        if stretch.len() > 1 {
            to.fill(
                edge(1).into_iter().chain(edge(0).into_iter().rev()).collect(),
                look.colour,
                0.16,
            );
        }
    }
}

/// Draws a series. A bar, or a point in a row, is the `slot.0`th of `slot.1` in its category; `shade` is the scale of a heat map.
pub(super) fn series(
    to: &mut Drawing,
    frame: &Frame,
    series: &Series,
    look: Look,
    slot: (usize, usize),
    shade: Option<Scale>,
) {
    let shown = series.data.iter().filter(|it| frame.shows(series.mark, it));
    let Frame { left, top, right, bottom, .. } = *frame;
    match series.mark {
        Mark::Line | Mark::Steps => {
            // A line has a gap where a value is missing.
            for stretch in series.data.split(|it| !frame.shows(series.mark, it)) {
                match stretch {
                    [] => {}
                    [only] => point(to, frame, only, look),
                    _ => line(to, path(frame, series.mark, stretch, |it| it.y), look),
                }
            }
            shown
                .filter(|_| is_marked(series))
                .for_each(|it| marker(to, frame.at(it.x, it.y), look));
        }
        Mark::Points => shown.for_each(|it| point(to, frame, &dodged(frame, it, slot), look)),
        Mark::Bars => {
            shown.for_each(|it| bar(to, frame, &dodged(frame, it, slot), it.look.or(look), slot.1))
        }
        Mark::Spans => {
            for (y, [from, until]) in shown.filter_map(|it| Some((it.y, it.x_error?))) {
                let [(x, top), (end, bottom)] = [frame.at(from, y + 0.4), frame.at(until, y - 0.4)];
                let least = if look.colour == Colour::Muted { 0.0 } else { SPAN_MIN * to.em };
                let corners = rectangle((x, top), (end.max(x + least), bottom));
                to.fill(corners, look.colour, span_opacity(look));
            }
        }
        Mark::Heat(thousandths) => {
            let half = f64::from(thousandths) / 2000.0;
            let level = |it: &Datum| Some(shade?.share(it.value?) * f64::from(SHADES));
            let mut cells: Vec<_> = shown.filter_map(|it| Some((level(it)?, it))).collect();
            cells.sort_by(|a, b| a.0.total_cmp(&b.0));
            for (level, Datum { x, y, .. }) in cells {
                shaded(
                    to,
                    rectangle(frame.at(x - half, y - half), frame.at(x + half, y + half)),
                    level,
                );
            }
        }
        Mark::VerticalRule => shown
            .map(|it| frame.at(it.x, 0.0).0)
            .for_each(|x| rule(to, vec![(x, top), (x, bottom)], look)),
        Mark::HorizontalRule => shown
            .map(|it| frame.at(0.0, it.y).1)
            .for_each(|y| rule(to, vec![(left, y), (right, y)], look)),
    }
    for (datum, text) in series.data.iter().zip(&series.texts) {
        if frame.shows(series.mark, datum) && !text.is_empty() {
            let ends = [datum.x_error.map(|it| it[1]), (series.mark == Mark::Bars).then_some(0.0)];
            let end = ends.into_iter().flatten().fold(datum.x, f64::max);
            let (x, y) = frame.at(end, dodged(frame, datum, slot).y);
            to.text((x + 0.7 * to.em, y + 0.35 * to.em), text, Anchor::Start);
        }
    }
}

/// Share of a category's room that its bars take.
const FILLED: f64 = 0.76;

/// Moves a datum to its own part of its category's room.
fn dodged(frame: &Frame, datum: &Datum, (index, count): (usize, usize)) -> Datum {
    let offset = ((index as f64 + 0.5) / count as f64 - 0.5) * FILLED;
    match frame.is_lying {
        true => Datum { y: datum.y + offset, ..*datum },
        false => Datum { x: datum.x + offset, ..*datum },
    }
}

/// Draws the key of a series, `width` wide from `(x, y)` on.
pub(super) fn key(to: &mut Drawing, (x, y): Point, width: f64, series: &Series, look: Look) {
    let (across, middle) = (vec![(x, y), (x + width, y)], (x + width / 2.0, y));
    match series.mark {
        Mark::Line | Mark::Steps => {
            line(to, across, look);
            if is_marked(series) || series.data.len() == 1 {
                marker(to, middle, look);
            }
        }
        Mark::Points | Mark::Heat(_) => marker(to, middle, look),
        Mark::Bars => {
            hatched(to, (x + 0.5 * to.em, y - 0.4 * to.em), (x + width, y + 0.4 * to.em), look)
        }
        Mark::Spans => {
            let corners = rectangle((x, y - 0.25 * to.em), (x + width, y + 0.25 * to.em));
            to.fill(corners, look.colour, span_opacity(look));
        }
        Mark::VerticalRule | Mark::HorizontalRule => rule(to, across, look),
    }
}

fn span_opacity(look: Look) -> f64 {
    if look.colour == Colour::Muted { 0.35 } else { 1.0 }
}

/// Fills a cell in the shade of a level from 0 to [`SHADES`]. One hue that darkens reads the same in grey.
pub(super) fn shaded(to: &mut Drawing, cell: Vec<Point>, level: f64) {
    let last = f64::from(SHADES - 1);
    to.fill(cell, Colour::Policy(0), 0.12 + 0.88 * level.floor().min(last) / last);
}

fn is_marked(series: &Series) -> bool {
    series.mark == Mark::Line
        && series.data.len() <= MARKED_MAX
        && series.colour != Some(Colour::Muted)
}

fn path(frame: &Frame, mark: Mark, data: &[Datum], y: impl Fn(&Datum) -> f64) -> Vec<Point> {
    let mut path: Vec<Point> = Vec::new();
    for datum in data {
        let at = frame.at(datum.x, y(datum));
        path.extend(path.last().filter(|_| mark == Mark::Steps).map(|before| (at.0, before.1)));
        path.push(at);
    }
    path.dedup();
    path
}

fn line(to: &mut Drawing, path: Vec<Point>, look: Look) {
    // What is muted is there for orientation.
    if look.colour == Colour::Muted {
        return rule(to, path, look);
    }
    to.stroke(path, look.colour, THICK, DASHES[look.pattern % DASHES.len()]);
}

fn rule(to: &mut Drawing, path: Vec<Point>, look: Look) {
    to.stroke(path, look.colour, THIN * 1.3, DASHES[1 + look.pattern % (DASHES.len() - 1)]);
}

fn marker(to: &mut Drawing, (x, y): Point, look: Look) {
    let (corners, turn, radius, is_filled) = MARKERS[look.pattern % MARKERS.len()];
    // Marks in ink stand out from the curves that they lie on.
    let radius = if look.colour == Colour::Ink { radius * 1.35 } else { radius };
    let corner = |index: u8| {
        let (sin, cos) = (TAU * (turn + f64::from(index) / f64::from(corners))).sin_cos();
        (x + radius * to.em * cos, y + radius * to.em * sin)
    };
    // Two corners more close the outline without a notch.
    let outline: Vec<Point> = (0..corners + 2).map(corner).collect();
    to.fill(
        outline[..usize::from(corners)].to_vec(),
        if is_filled { look.colour } else { Colour::Ground },
        1.0,
    );
    if !is_filled {
        to.stroke(outline, look.colour, THICK * 0.8, &[]);
    }
}

fn point(to: &mut Drawing, frame: &Frame, datum: &Datum, look: Look) {
    whiskers(to, frame, datum, look.colour);
    marker(to, frame.at(datum.x, datum.y), look);
}

fn whiskers(to: &mut Drawing, frame: &Frame, datum: &Datum, colour: Colour) {
    let cap = 0.22 * to.em;
    let across = datum.x_error.map(|ends| (ends.map(|x| frame.at(x, datum.y)), (0.0, cap)));
    let upright = datum.y_error.map(|ends| (ends.map(|y| frame.at(datum.x, y)), (cap, 0.0)));
    for (ends, (dx, dy)) in across.into_iter().chain(upright) {
        to.stroke(ends.into(), colour, THIN * 1.3, &[]);
        for (x, y) in ends {
            to.stroke(vec![(x - dx, y - dy), (x + dx, y + dy)], colour, THIN * 1.3, &[]);
        }
    }
}

fn bar(to: &mut Drawing, frame: &Frame, datum: &Datum, look: Look, count: usize) {
    let (half, base) = (FILLED / count as f64 / 2.0, datum.value.unwrap_or(0.0));
    let (a, b) = if frame.is_lying {
        (frame.at(base, datum.y - half), frame.at(datum.x, datum.y + half))
    } else {
        (frame.at(datum.x - half, datum.y), frame.at(datum.x + half, base))
    };
    hatched(to, (a.0.min(b.0), a.1.min(b.1)), (a.0.max(b.0), a.1.max(b.1)), look);
    whiskers(to, frame, datum, Colour::Ink);
}

/// Draws a bar: solid, with rising, falling or crossed lines, or open, and then the same more densely.
fn hatched(to: &mut Drawing, (left, top): Point, (right, bottom): Point, look: Look) {
    let mut outline = rectangle((left, top), (right, bottom));
    let slopes: &[bool] = [&[][..], &[true], &[false], &[true, false], &[]][look.pattern % 5];
    to.fill(outline.clone(), look.colour, if look.pattern.is_multiple_of(5) { 0.75 } else { 0.2 });
    let (width, height) = (right - left, bottom - top);
    let gap = to.em * if look.pattern % 10 < 5 { 0.5 } else { 0.28 };
    for &rises in slopes {
        for along in (1..).map(|index| f64::from(index) * gap).take_while(|&it| it < width + height)
        {
            let ends = [(along - height).max(0.0), along.min(width)];
            let end = |x: f64| (if rises { left + x } else { right - x }, top + along - x);
            to.stroke(ends.map(end).into(), look.colour, THIN, &[]);
        }
    }
    outline.extend_from_within(..2);
    to.stroke(outline, look.colour, THIN, &[]);
}
