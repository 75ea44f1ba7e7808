//! Lays a chart out for one medium: legend, panels, the key of shades and the note, from the top down.
//!
//! Text keeps its size in every medium. A narrow one gets fewer ticks, fewer panels in a row, and
//! wrapped labels.

use fauxmaster::metrics::distinct;

use super::drawing::{Drawing, Shape, rectangle};
use super::look::{Choice, Look, PATTERN_COUNT};
use super::marks::{self, Frame, SHADES, THIN};
use super::medium::Medium;
use super::scale::Scale;
use super::{Axis, Chart, Datum, Mark, Panel, Series};
use crate::number::{counted, significant};
use crate::svg::{Anchor, Colour, Point};

/// Lengths in em: a line of text, the margin of the chart, a key in the legend, the gap between two panels,
/// and the narrowest panel.
const LINE: f64 = 1.2;
const EDGE: f64 = 0.3;
const KEY: f64 = 2.4;
const GAP: f64 = 2.0;
const PANEL_MIN: f64 = 10.0;

/// Least room between the labels of two ticks, in em. With less, 100 and 0 read as 1000.
const TICK_GAP: f64 = 0.6;

/// Height of a row of a Gantt chart, in em.
const SPAN_PITCH: f64 = 0.3;

const COLUMNS_MAX: usize = 4;
const TICKS_MAX: usize = 8;

/// Most lines of a vertical axis's label. A longer one makes the panel taller.
const TURNED_LINES_MAX: f64 = 3.0;

/// A tick's value, and the lines of its label.
type Tick = (f64, Vec<String>);

/// A chart while it is drawn.
struct Sheet<'a> {
    chart: &'a Chart,
    medium: &'a Medium,
    drawing: Drawing,
    /// The first series of each name.
    legend: Vec<&'a Series>,
    /// The look of each of these.
    looks: Vec<Look>,
    shade: Option<Scale>,
    /// Number of values that are off their axes.
    hidden_count: usize,
}

/// Returns the look of each series of a legend. One that would look like an earlier one gets the next free pattern.
fn looks(legend: &[&Series]) -> Vec<Look> {
    let mut looks: Vec<Look> = Vec::new();
    for (place, series) in legend.iter().enumerate() {
        let wanted = series.choice().or(Look { colour: Colour::Policy(place), pattern: place });
        let mut others =
            (0..PATTERN_COUNT).map(|step| Look { pattern: wanted.pattern + step, ..wanted });
        looks.push(others.find(|look| !looks.contains(look)).unwrap_or(wanted));
    }
    looks
}

/// Draws a chart with a `note` below it.
pub(super) fn draw(chart: &Chart, note: &str, medium: &Medium) -> Drawing {
    let all = || chart.panels.iter().flat_map(|panel| &panel.series);
    let names = distinct(all().map(|series| &series.name).filter(|name| !name.is_empty()));
    let values: Vec<f64> =
        all().flat_map(|series| &series.data).filter_map(|it| it.value).collect();
    let legend: Vec<&Series> =
        names.into_iter().filter_map(|name| all().find(|it| it.name == *name)).collect();
    let mut sheet = Sheet {
        chart,
        medium,
        drawing: Drawing { width: medium.width, em: medium.em, ..Drawing::default() },
        looks: looks(&legend),
        legend,
        shade: chart.shade.as_ref().map(|axis| Scale::of(axis, &values, false)),
        hidden_count: 0,
    };
    let mut y = sheet.legend(EDGE * medium.em);
    y = sheet.panels(y);
    y = sheet.shades(y);
    let hidden = match sheet.hidden_count {
        0 => String::new(),
        count => format!(" Off the axes, and not drawn: {}.", counted(count, "value")),
    };
    let note = medium.wrap(format!("{note}{hidden}").trim(), medium.width - 2.0 * EDGE * medium.em);
    y = sheet.lines((EDGE * medium.em, y), &note, Anchor::Start);
    let drawing = Drawing { height: (y + EDGE * medium.em).ceil(), ..sheet.drawing };
    // scripts/test.sh sets this variable, so every figure of every test is checked, in every medium.
    // Users run the same build, and would rather have a flawed figure than none.
    if cfg!(test) || std::env::var_os("CELL_MANAGER_CHECK_FIGURES").is_some() {
        assert_eq!(super::collisions::first(&drawing, medium), None, "in {}", chart.title);
    }
    drawing
}

impl Sheet<'_> {
    /// Writes lines from a top edge down, and returns their bottom edge.
    fn lines(&mut self, (x, mut y): Point, lines: &[String], anchor: Anchor) -> f64 {
        for line in lines {
            self.drawing.text((x, y + 0.9 * self.medium.em), line, anchor);
            y += LINE * self.medium.em;
        }
        y
    }

    fn look(&self, series: &Series) -> Look {
        match self.legend.iter().position(|it| it.name == series.name) {
            Some(place) => Choice { pattern: None, ..series.choice() }.or(self.looks[place]),
            None => series.choice().or(Look { colour: Colour::Policy(0), pattern: 0 }),
        }
    }

    fn legend(&mut self, top: f64) -> f64 {
        let Medium { width, em, .. } = *self.medium;
        let (mut x, mut y, mut bottom) = (EDGE * em, top, top);
        for series in self.legend.clone() {
            let lines = self.medium.wrap(&series.name, width - (KEY + 1.0) * em);
            let wide = (KEY + 0.4) * em + self.medium.widest(&lines);
            if x + wide > width - EDGE * em {
                (x, y) = (EDGE * em, bottom);
            }
            let look = self.look(series);
            marks::key(&mut self.drawing, (x, y + 0.57 * em), KEY * em, series, look);
            bottom = bottom.max(self.lines((x + (KEY + 0.4) * em, y), &lines, Anchor::Start));
            x += wide + em;
        }
        bottom
    }

    /// Returns the scale of a panel's horizontal or vertical axis, for all panels that have this axis.
    fn scale(&self, axis: &Axis, is_y: bool) -> Scale {
        let panels = self.chart.panels.iter().filter(|it| it.axis(is_y) == axis);
        let mut values = Vec::new();
        for series in panels.flat_map(|panel| &panel.series) {
            if series.mark == if is_y { Mark::VerticalRule } else { Mark::HorizontalRule } {
                continue;
            }
            for &Datum { x, y, x_error, y_error, value, .. } in &series.data {
                let (at, error) = if is_y { (y, y_error) } else { (x, x_error) };
                // The end of a band may lie decades below everything else.
                let error =
                    error.into_iter().flatten().filter(|&end| !axis.is_log || end > at / 10.0);
                values.extend([at].into_iter().chain(error));
                // An axis that begins at 0 has no margin, so a marker there would touch its row's label.
                let is_on_axis =
                    series.mark == Mark::Points && !series.texts.is_empty() && at == 0.0;
                values.extend(is_on_axis.then_some(-f64::MIN_POSITIVE));
                values.extend((series.mark == Mark::Bars).then(|| value.unwrap_or(0.0)));
            }
        }
        Scale::of(axis, &values, is_y)
    }

    fn category_lines(&self, axis: &Axis) -> Vec<Vec<String>> {
        axis.categories
            .iter()
            .map(|name| self.medium.wrap(name, 0.36 * self.medium.width))
            .collect()
    }

    fn y_ticks(&self, panel: &Panel, height: f64) -> Vec<Tick> {
        if !panel.y.categories.is_empty() {
            return (0_u32..).map(f64::from).zip(self.category_lines(&panel.y)).collect();
        }
        let most = (2..8).take_while(|&count| count as f64 * 1.7 * self.medium.em <= height).last();
        let scale = self.scale(&panel.y, true);
        let mut ticks = scale.ticks(most.unwrap_or(2));
        let apart = |a: f64, b: f64| (scale.share(a) - scale.share(b)).abs() * height;
        ticks.dedup_by(|next, last| apart(next.0, last.0) < LINE * self.medium.em);
        ticks.into_iter().map(|(at, label)| (at, vec![label])).collect()
    }

    fn height(&self, panel: &Panel, width: f64) -> f64 {
        let em = self.medium.em;
        let of_label = self.medium.width_of(&panel.y.label) / TURNED_LINES_MAX;
        let is_heat = panel.series.iter().any(|it| matches!(it.mark, Mark::Heat(_)));
        if panel.y.categories.is_empty() {
            let spans = panel.series.iter().filter(|it| it.mark == Mark::Spans);
            let row_count = spans.map(|it| it.data.len()).max().unwrap_or(0);
            return (width * if is_heat { 0.9 } else { 0.55 })
                .clamp(9.5 * em, self.medium.panel_max * em)
                .max(row_count as f64 * SPAN_PITCH * em)
                .max(of_label);
        }
        let lines = self.category_lines(&panel.y).iter().map(Vec::len).max().unwrap_or(1);
        let has_points = panel.series.iter().any(|it| it.mark == Mark::Points);
        let of_series = side_by_side(panel).len() as f64 * if has_points { 1.8 } else { 1.1 };
        let pitch = (lines as f64 * LINE + 0.5).max(of_series).max(if is_heat { 2.2 } else { 0.0 });
        let least = if panel.y.label.is_empty() { 0.0 } else { 8.0 };
        ((pitch * panel.y.categories.len() as f64).max(least) * em).max(of_label)
    }

    /// Returns the width of the vertical axis's label and ticks.
    fn gutter(&self, panel: &Panel, height: f64) -> f64 {
        let ticks = self.y_ticks(panel, height);
        let label = self.medium.wrap(&panel.y.label, height).len() as f64 * LINE;
        self.medium.widest(ticks.iter().flat_map(|it| &it.1)) + (label + 0.9) * self.medium.em
    }

    fn panels(&mut self, mut top: f64) -> f64 {
        let (panels, Medium { width, em, .. }) = (&self.chart.panels, *self.medium);
        let shares_y = panels.windows(2).all(|pair| pair[0].y == pair[1].y);
        let shares_x = panels.windows(2).all(|pair| pair[0].x.label == pair[1].x.label);
        let texts = panels.iter().flat_map(|it| &it.series).flat_map(|it| &it.texts);
        let gap = GAP * em + self.medium.widest(texts);
        // The gutter depends on the height, and that on the width: the first guess is refined once.
        let measure = |columns: usize| {
            let of = |each: f64| {
                let height = panels.iter().map(|it| self.height(it, each)).fold(0.0, f64::max);
                let gutter = panels.iter().map(|it| self.gutter(it, height)).fold(0.0, f64::max);
                let gutters = if shares_y { gutter } else { gutter * columns as f64 };
                ((width - EDGE * em - gutters) / columns as f64 - gap, height, gutter)
            };
            of(of(width / columns as f64).0)
        };
        let most = (1..=COLUMNS_MAX)
            .rev()
            .find(|&columns| measure(columns).0 >= PANEL_MIN * em)
            .unwrap_or(1);
        let columns = panels.len().div_ceil(panels.len().div_ceil(most).max(1)).max(1);
        let (each, height, gutter) = measure(columns);
        // Half of the last gap is enough before the edge of the sheet.
        let each = each + GAP * em / 2.0 / columns as f64;
        let pitch = each + gap + if shares_y { 0.0 } else { gutter };
        for row in panels.chunks(columns) {
            let titles: Vec<_> = row.iter().map(|it| self.medium.wrap(&it.title, each)).collect();
            let tallest = titles.iter().map(Vec::len).max().unwrap_or(0);
            top += (tallest as f64 * LINE + 0.7) * em;
            let (first, mut bottom) = (EDGE * em + gutter, top);
            for (column, (panel, title)) in row.iter().zip(&titles).enumerate() {
                let left = first + column as f64 * pitch;
                let frame = Frame {
                    left,
                    top,
                    right: left + each,
                    bottom: top + height,
                    x: self.scale(&panel.x, false),
                    y: self.scale(&panel.y, true),
                    is_lying: !panel.y.categories.is_empty(),
                };
                self.lines(
                    (left + each / 2.0, top - (title.len() as f64 * LINE + 0.25) * em),
                    title,
                    Anchor::Middle,
                );
                let own_gutter = (column == 0 || !shares_y).then_some(gutter);
                self.y_axis(panel, &frame, own_gutter);
                let overhang = (GAP - TICK_GAP) / 2.0 * em;
                let ends = [left - own_gutter.unwrap_or(overhang), left + each + overhang];
                let mut below = self.x_ticks(&panel.x, &frame, ends);
                if !shares_x {
                    let label = self.medium.wrap(&panel.x.label, each + em);
                    below = self.lines((left + each / 2.0, below), &label, Anchor::Middle);
                }
                bottom = bottom.max(below);
                self.series(panel, &frame);
            }
            let span = (row.len() - 1) as f64 * pitch + each;
            let label = self.medium.wrap(if shares_x { &row[0].x.label } else { "" }, span + em);
            top = self.lines((first + span / 2.0, bottom), &label, Anchor::Middle) + 0.2 * em;
        }
        top
    }

    /// Draws the grid and the vertical axis; with a gutter, also its labels.
    fn y_axis(&mut self, panel: &Panel, frame: &Frame, gutter: Option<f64>) {
        let (Frame { left, top, right, bottom, .. }, em) = (*frame, self.medium.em);
        for (value, lines) in self.y_ticks(panel, bottom - top) {
            let y = frame.at(0.0, value).1;
            if !frame.is_lying {
                self.drawing.stroke(vec![(left, y), (right, y)], Colour::Grid, THIN, &[]);
            }
            if gutter.is_some() {
                self.lines(
                    (left - 0.45 * em, y - lines.len() as f64 * LINE * em / 2.0),
                    &lines,
                    Anchor::End,
                );
            }
        }
        self.drawing.stroke(
            vec![(left, top), (left, bottom), (right, bottom)],
            Colour::Muted,
            THIN,
            &[],
        );
        let Some(gutter) = gutter else { return };
        for (index, text) in self.medium.wrap(&panel.y.label, bottom - top).into_iter().enumerate()
        {
            let at = (left - gutter + (0.9 + index as f64 * LINE) * em, f64::midpoint(top, bottom));
            self.drawing.shapes.push(Shape::Text {
                at,
                text,
                colour: Colour::Ink,
                anchor: Anchor::Middle,
                is_turned: true,
            });
        }
    }

    /// Returns the middle of each tick's label. A label stays between `ends`, and one that would touch the one
    /// before is left out.
    fn placed(&self, ticks: &[Tick], at: impl Fn(f64) -> f64, ends: [f64; 2]) -> Vec<Option<f64>> {
        let mut free_from = ends[0];
        let place = |(value, lines): &Tick| {
            let half = self.medium.widest(lines) / 2.0;
            let x = at(*value).max(ends[0] + half).min(ends[1] - half);
            let fits = x - half >= free_from - 1e-6;
            if fits {
                free_from = x + half + TICK_GAP * self.medium.em;
            }
            fits.then_some(x)
        };
        ticks.iter().map(place).collect()
    }

    /// Returns as many ticks as fit side by side.
    fn fitting_ticks(&self, scale: &Scale, at: impl Fn(f64) -> f64, ends: [f64; 2]) -> Vec<Tick> {
        let ticks =
            |most| Vec::from_iter(scale.ticks(most).into_iter().map(|it| (it.0, vec![it.1])));
        let fits = |ticks: &Vec<Tick>| self.placed(ticks, &at, ends).iter().all(Option::is_some);
        (2..=TICKS_MAX).rev().map(ticks).find(fits).unwrap_or_else(|| ticks(2))
    }

    /// Draws ticks below a line at `y`, and returns their bottom edge.
    fn ticks(&mut self, ticks: &[Tick], at: impl Fn(f64) -> f64, ends: [f64; 2], y: f64) -> f64 {
        let (em, mut below) = (self.medium.em, y);
        for ((value, lines), middle) in ticks.iter().zip(self.placed(ticks, &at, ends)) {
            let mark = vec![(at(*value), y), (at(*value), y + 0.25 * em)];
            self.drawing.stroke(mark, Colour::Muted, THIN, &[]);
            if let Some(x) = middle {
                below = below.max(self.lines((x, y + 0.4 * em), lines, Anchor::Middle));
            }
        }
        below + 0.1 * em
    }

    /// Draws the grid and the ticks below a panel, and returns their bottom edge.
    fn x_ticks(&mut self, axis: &Axis, frame: &Frame, ends: [f64; 2]) -> f64 {
        let (Frame { left, top, right, bottom, .. }, em) = (*frame, self.medium.em);
        let at = |value| frame.at(value, 0.0).0;
        if axis.categories.is_empty() {
            let mut levels =
                Vec::from_iter(axis.levels.iter().copied().filter(|&it| frame.x.has(it)));
            levels.sort_by(f64::total_cmp);
            let own: Vec<Tick> =
                levels.iter().map(|&it| (it, vec![significant(it).replace('-', "−")])).collect();
            let fit = (2..=TICKS_MAX).contains(&own.len())
                && self.placed(&own, at, ends).iter().all(Option::is_some);
            let ticks = if fit { own } else { self.fitting_ticks(&frame.x, at, ends) };
            for x in ticks.iter().map(|it| at(it.0)).filter(|&x| x > left + 0.1) {
                let line = vec![(x, top), (x, bottom - THIN * em)];
                self.drawing.stroke(line, Colour::Grid, THIN, &[]);
            }
            return self.ticks(&ticks, at, ends, bottom);
        }
        let slot = (right - left).max(em) / axis.categories.len() as f64;
        // Among very many categories, only some are named.
        let step = (1..).find(|&step| step as f64 * slot >= 2.6 * em).unwrap_or(1);
        let room = step as f64 * slot - TICK_GAP * em;
        let lines = axis.categories.iter().map(|name| self.medium.wrap(name, room));
        let ticks: Vec<Tick> = (0_u32..).map(f64::from).zip(lines).step_by(step).collect();
        self.ticks(&ticks, at, ends, bottom)
    }

    fn series(&mut self, panel: &Panel, frame: &Frame) {
        let (bars, looks): (_, Vec<Look>) =
            (side_by_side(panel), panel.series.iter().map(|it| self.look(it)).collect());
        for (series, &look) in panel.series.iter().zip(&looks) {
            marks::band(&mut self.drawing, frame, series, look);
            let is_hidden =
                |it: &&Datum| it.x.is_finite() && it.y.is_finite() && !frame.shows(series.mark, it);
            self.hidden_count += series.data.iter().filter(is_hidden).count();
        }
        for (series, look) in panel.series.iter().zip(looks) {
            let index = bars.iter().position(|name| **name == series.name);
            let slot = index.map_or((0, 1), |index| (index, bars.len()));
            marks::series(&mut self.drawing, frame, series, look, slot, self.shade);
        }
    }

    /// Draws the key of a heat map.
    fn shades(&mut self, top: f64) -> f64 {
        let Some((axis, scale)) = self.chart.shade.as_ref().zip(self.shade) else { return top };
        let Medium { width, em, .. } = *self.medium;
        let wide = (width * 0.7).min(24.0 * em);
        let (left, step) = ((width - wide) / 2.0, wide / f64::from(SHADES));
        for level in (0..SHADES).map(f64::from) {
            let cell = rectangle(
                (left + level * step, top + 0.4 * em),
                (left + (level + 1.0) * step, top + 1.2 * em),
            );
            marks::shaded(&mut self.drawing, cell, level);
        }
        let (at, ends) = (|value| left + scale.share(value) * wide, [0.0, width]);
        let below = self.ticks(&self.fitting_ticks(&scale, at, ends), at, ends, top + 1.2 * em);
        self.lines((width / 2.0, below), &self.medium.wrap(&axis.label, width - em), Anchor::Middle)
    }
}

/// Returns the names of the series that share the room of a category: bars, and points in rows.
fn side_by_side(panel: &Panel) -> Vec<&String> {
    let shares_room = |it: &&Series| {
        it.mark == Mark::Bars || it.mark == Mark::Points && !panel.y.categories.is_empty()
    };
    distinct(panel.series.iter().filter(shares_room).map(|it| &it.name))
}
