//! From the layout of a figure and the results to a chart.

use fauxmaster::measure::Form;
use fauxmaster::metrics::distinct;

use super::figure::{Group, Layout, Part};
use super::file::{Error, Kind, Names, Reference, Statistic};
use super::results::{Results, Sample};
use super::view::{Caveats, Metric, Summary};
use crate::chart::{Axis, Chart, Datum, Mark, Panel, Series};
use crate::number::{decimal, signed};
use crate::plot::Palette;
use crate::svg::Colour;

/// Most characters in the names of all bars for which they stand upright in a column of a paper.
const UPRIGHT_MAX: usize = 24;

/// Most points of a curve over all seeds.
const POINTS_MAX: usize = 200;

struct Painter<'a> {
    layout: &'a Layout,
    results: &'a Results<'a>,
    caveats: Caveats,
}

/// Draws a figure; `None` if runs are missing.
pub(super) fn chart(layout: &Layout, results: &Results<'_>) -> Option<Chart> {
    if !layout.summary.is_whole(results, &layout.configurations) {
        return None;
    }
    let mut painter = Painter { layout, results, caveats: Caveats::default() };
    let mut panels: Vec<Panel> = layout.panels.iter().map(|part| painter.panel(part)).collect();
    // The usual policies have their colours from other pages.
    let names = distinct(layout.panels.iter().flat_map(|it| &it.series).map(|it| it.name.as_str()));
    if names.iter().any(|name| Palette::knows(name)) {
        let palette = Palette::by_name(names);
        let plain =
            panels.iter_mut().flat_map(|it| &mut it.series).filter(|it| it.colour.is_none());
        plain.for_each(|series| series.colour = Some(palette.colour(&series.name)));
    }
    let (first, kind) = (&layout.panels[0], layout.figure.kind);
    let (errors, error) = match (kind, first.metrics[0].quantity.form) {
        (Kind::Scatter | Kind::Gantt, _) | (Kind::Cdf, Form::Number) => ("", Error::None),
        (Kind::Heatmap, _) => ("Shades", Error::None),
        (Kind::Lines | Kind::Cdf, _) => ("Bands", layout.summary.error),
        (Kind::Bars | Kind::Rank, _) => ("Whiskers", layout.summary.error),
    };
    Some(Chart {
        note: Summary { error, ..layout.summary }.note(
            results.study,
            &layout.configurations,
            errors,
            painter.caveats,
        ),
        shade: (kind == Kind::Heatmap).then(|| painter.axis("shade", painter.label(first))),
        ..Chart::new(layout.figure.caption.clone().unwrap_or_else(|| painter.label(first)), panels)
    })
}

/// Returns the points of a CDF through evenly spaced quantiles, in percent.
fn through(quantiles: &[f64]) -> impl Iterator<Item = (f64, f64)> {
    quantiles
        .iter()
        .enumerate()
        .map(|(index, &x)| (x, 100.0 * index as f64 / (quantiles.len() - 1) as f64))
}

/// Returns the height of that CDF at a value.
fn rank(quantiles: &[f64], value: f64) -> f64 {
    let points: Vec<_> = through(quantiles).collect();
    match points.windows(2).find(|pair| value < pair[1].0) {
        Some(&[(x, y), (next_x, next_y)]) if value > x => {
            y + (next_y - y) * (value - x) / (next_x - x)
        }
        Some(pair) => pair[0].1,
        None => 100.0,
    }
}

impl Painter<'_> {
    /// Returns the axis that the file calls `x`, `y` or `shade`, with what the file says about it.
    fn axis(&self, name: &str, label: String) -> Axis {
        let figure = &self.layout.figure;
        let (own, range) = match name {
            "x" => (&figure.x_label, figure.x_range),
            "y" => (&figure.y_label, figure.y_range),
            _ => (&None, None),
        };
        let is_log = figure.log.as_ref().map_or(&[][..], Names::all).iter().any(|it| it == name);
        Axis {
            is_log,
            range: range.unwrap_or_default(),
            ..Axis::linear(own.clone().unwrap_or(label))
        }
    }

    /// Returns an axis from 0 to 100 %.
    fn shares(&self, of: &str) -> Axis {
        let axis = self.axis("y", format!("{of} at or below, %"));
        let [low, high] = axis.range;
        Axis { range: [low.or((!axis.is_log).then_some(0.0)), high.or(Some(100.0))], ..axis }
    }

    fn label_of(&self, metric: &Metric, label: &str) -> String {
        let compare = self.layout.summary.compare;
        metric
            .with_unit(&compare.map_or(label.to_owned(), |_| format!("change in {label}")), compare)
    }

    /// Returns the label of the axis of a panel's metrics.
    fn label(&self, part: &Part) -> String {
        let keys = distinct(part.metrics.iter().map(|it| it.quantity.key_label));
        part.label.clone().unwrap_or_else(|| match &part.metrics[..] {
            [only] => self.label_of(only, &only.label),
            all => self.label_of(&all[0], &keys.join(", ")),
        })
    }

    /// Returns the levels of a factor that the figure shows, and their axis.
    fn categories(&self, name: &str, factor: usize) -> (Vec<usize>, Axis) {
        let design = &self.results.study.design;
        let mut levels = distinct(
            self.layout.configurations.iter().map(|&it| design.configurations[it][factor]),
        );
        levels.sort_unstable();
        let categories =
            levels.iter().map(|&it| design.factors[factor].levels[it].clone()).collect();
        (levels, Axis { categories, ..self.axis(name, design.factors[factor].name.clone()) })
    }

    /// Returns the place of each level of a factor on its axis, and that axis.
    fn places(&self, name: &str, factor: usize) -> (Vec<f64>, Axis) {
        let (design, (levels, axis)) = (&self.results.study.design, self.categories(name, factor));
        if let Some(numbers) = self.layout.x_numbers(self.results.study) {
            let is_time =
                design.factors[factor].levels.iter().all(|it| it.ends_with(['s', 'm', 'h']));
            return (
                numbers,
                self.axis(
                    name,
                    format!("{}{}", design.factors[factor].name, if is_time { ", s" } else { "" }),
                ),
            );
        }
        let place = |level| levels.iter().position(|&it| it == level).unwrap_or(0) as f64;
        ((0..design.factors[factor].levels.len()).map(place).collect(), axis)
    }

    fn sample(&mut self, configuration: usize, metric: &Metric) -> Sample {
        self.layout.summary.sample(self.results, configuration, metric, &mut self.caveats)
    }

    /// Returns the statistic of a sample as y; not a number if there is none.
    fn datum(&self, x: f64, sample: &Sample) -> Datum {
        let Summary { statistic, error, .. } = self.layout.summary;
        Datum {
            y_error: sample.error(error),
            ..Datum::at(x, sample.statistic(statistic).unwrap_or(f64::NAN))
        }
    }

    fn panel(&mut self, part: &Part) -> Panel {
        let (layout, label) = (self.layout, self.label(part));
        // A panel's own label tells it from the others, whatever the figure's is.
        let values = |painter: &Self, name| match painter.axis(name, label.clone()) {
            axis if part.label.is_some() => Axis { label: label.clone(), ..axis },
            axis => axis,
        };
        let mut each = |one: fn(&mut Self, &Part, &Group) -> Series| {
            part.series.iter().map(|it| one(self, part, it)).collect::<Vec<_>>()
        };
        let (series, x, y) = match (layout.figure.kind, layout.x, part.metrics[0].quantity.form) {
            (Kind::Heatmap, ..) => {
                let series = each(Self::cells);
                let [x, y] = [("x", layout.x), ("y", layout.y)]
                    .map(|(name, it)| self.categories(name, it.unwrap_or(0)).1);
                (series, x, y)
            }
            (Kind::Lines | Kind::Bars, Some(factor), _) => {
                (each(Self::over_factor), self.places("x", factor).1, values(self, "y"))
            }
            (Kind::Lines | Kind::Bars, None, _) => (
                each(Self::curve),
                self.axis("x", "hours on the trace’s clock".to_owned()),
                values(self, "y"),
            ),
            (Kind::Cdf, _, Form::Distribution(of)) => {
                (each(Self::curve), values(self, "x"), self.shares(of))
            }
            (Kind::Cdf, ..) => (each(Self::over_seeds), values(self, "x"), self.shares("seeds")),
            (Kind::Gantt, ..) => (
                self.spans(part),
                self.axis("x", "hours on the trace’s clock".to_owned()),
                values(self, "y"),
            ),
            (Kind::Rank, ..) => (each(Self::mark), values(self, "x"), self.shares("reference")),
            (Kind::Scatter, ..) => {
                let series = each(Self::points);
                let [x, y] =
                    [0, 1].map(|at| self.label_of(&part.metrics[at], &part.metrics[at].label));
                (series, self.axis("x", x), self.axis("y", part.label.clone().unwrap_or(y)))
            }
        };
        let references =
            part.references.iter().enumerate().map(|(index, it)| self.reference(index, &it.0));
        // Marks lie on top of their curves; elsewhere a study's own series come first in the legend.
        let all: Vec<Series> = match layout.figure.kind {
            Kind::Rank => references.chain(series).collect(),
            Kind::Lines | Kind::Bars | Kind::Scatter | Kind::Heatmap | Kind::Cdf | Kind::Gantt => {
                series.into_iter().chain(references).collect()
            }
        };
        let panel = Panel::new(&part.title, x, y, all);
        let name_length: usize = panel.x.categories.iter().map(|it| it.chars().count()).sum();
        if layout.figure.kind == Kind::Bars
            && name_length * layout.panels.len().min(2) > UPRIGHT_MAX
        {
            lying(panel)
        } else {
            panel
        }
    }

    fn reference(
        &self,
        index: usize,
        Reference { name, value, at, quantiles, .. }: &Reference,
    ) -> Series {
        if let Some(quantiles) = quantiles {
            let colour = if self.layout.figure.kind == Kind::Rank {
                Colour::Policy(index)
            } else {
                Colour::Ink
            };
            return Series::new(name, Mark::Line, through(quantiles)).coloured(colour);
        }
        let is_on_x = at.is_some() || [Kind::Cdf, Kind::Rank].contains(&self.layout.figure.kind);
        let at = value.or(*at).unwrap_or_default();
        Series::new(
            name,
            if is_on_x { Mark::VerticalRule } else { Mark::HorizontalRule },
            [(at, at)],
        )
        .coloured(Colour::Muted)
    }

    fn over_factor(&mut self, part: &Part, group: &Group) -> Series {
        let (design, factor) = (&self.results.study.design, self.layout.x.unwrap_or(0));
        let (places, mut data) = (self.places("x", factor).0, Vec::new());
        for &configuration in &group.configurations {
            let sample = self.sample(configuration, &part.metrics[group.metric]);
            data.push(self.datum(places[design.configurations[configuration][factor]], &sample));
        }
        data.sort_by(|a, b| a.x.total_cmp(&b.x));
        Series::new(
            &group.name,
            if self.layout.figure.kind == Kind::Bars { Mark::Bars } else { Mark::Line },
            data,
        )
    }

    fn cells(&mut self, part: &Part, group: &Group) -> Series {
        let [x, y] = [self.layout.x, self.layout.y].map(|it| it.unwrap_or(0));
        let (xs, ys, mut data) = (self.places("x", x).0, self.places("y", y).0, Vec::new());
        for &configuration in &group.configurations {
            let value = self
                .sample(configuration, &part.metrics[0])
                .statistic(self.layout.summary.statistic);
            let levels = &self.results.study.design.configurations[configuration];
            data.push(Datum { value, ..Datum::at(xs[levels[x]], ys[levels[y]]) });
        }
        Series::new("", Mark::Heat(1000), data)
    }

    fn points(&mut self, part: &Part, group: &Group) -> Series {
        let (compare, mut data) = (self.layout.summary.compare, Vec::new());
        for &configuration in &group.configurations {
            let [xs, ys] = [0, 1].map(|at| {
                let metric = &part.metrics[at];
                self.sample(configuration, metric);
                self.results
                    .values(configuration, &metric.name, compare)
                    .into_iter()
                    .map(move |it| Some(it?.0 * metric.scale(compare)))
            });
            data.extend(xs.zip(ys).filter_map(|(x, y)| x.zip(y)));
        }
        Series::new(&group.name, Mark::Points, data)
    }

    /// Returns the waits and the runs of the first seed's jobs.
    fn spans(&self, part: &Part) -> Vec<Series> {
        let first = self.results.records(part.series[0].configurations[0]).next();
        let points = first.and_then(|it| it.curve(&part.metrics[0].name)).unwrap_or_default();
        let series = |(from, name, colour): (usize, &str, Colour)| {
            let spans = points.chunks_exact(3).map(|job| (job[from], job[from + 1].0));
            let spans = spans.filter(|((x, _), until)| from > 0 || x < until);
            let data =
                spans.map(|((x, y), until)| Datum { x_error: Some([x, until]), ..Datum::at(x, y) });
            Series::new(name, Mark::Spans, data).coloured(colour)
        };
        [(0, "waits", Colour::Muted), (1, "from start to end", Colour::Policy(0))]
            .map(series)
            .into()
    }

    fn over_seeds(&mut self, part: &Part, group: &Group) -> Series {
        let mut values = self.sample(group.configurations[0], &part.metrics[group.metric]).values;
        values.sort_by(f64::total_cmp);
        let steps = values
            .iter()
            .enumerate()
            .map(|(index, &x)| (x, 100.0 * (index + 1) as f64 / values.len() as f64));
        Series::new(
            &group.name,
            Mark::Steps,
            values.first().map(|&x| (x, 0.0)).into_iter().chain(steps),
        )
    }

    fn mark(&mut self, part: &Part, group: &Group) -> Series {
        let configuration = group.configurations[0];
        let sample = self.sample(configuration, &part.metrics[group.metric]);
        let Datum { y: value, y_error: x_error, .. } = self.datum(0.0, &sample);
        let (_, quantiles) = part
            .curve_of(&self.results.study.design.configurations[configuration])
            .expect("the layout is checked");
        let shown = if self.layout.summary.compare.is_some() {
            signed(value, 1)
        } else {
            decimal(value, 1)
        };
        let metric = &part.metrics[group.metric];
        let unit = metric.with_unit("", self.layout.summary.compare).replace(", ", "\u{a0}");
        let name = format!(
            "here{}{}: {shown}{unit}",
            if group.name.is_empty() { "" } else { ", " },
            group.name
        );
        Series::new(
            name,
            Mark::Points,
            [Datum { x_error, ..Datum::at(value, rank(quantiles, value)) }],
        )
        .coloured(Colour::Ink)
    }

    /// Returns the statistic of the seeds' curves at each of their points.
    fn curve(&mut self, part: &Part, group: &Group) -> Series {
        let (configuration, metric) = (group.configurations[0], &part.metrics[group.metric]);
        let curves: Vec<_> =
            self.results.records(configuration).filter_map(|it| it.curve(&metric.name)).collect();
        self.caveats.absent_count += self.results.study.design.seeds.len() - curves.len();
        let is_cdf = self.layout.figure.kind == Kind::Cdf;
        let (x_scale, y_scale) =
            if is_cdf { (metric.scale(None), 100.0) } else { (1.0, metric.scale(None)) };
        let mut xs: Vec<f64> = curves.iter().flatten().map(|point| point.0).collect();
        xs.sort_by(f64::total_cmp);
        xs.dedup();
        let chosen =
            xs.iter().rev().step_by(xs.len().div_ceil(POINTS_MAX).max(1)).rev().map(|&x| {
                let at = |curve: &Vec<(f64, f64)>| {
                    curve[..curve.partition_point(|it| it.0 <= x)]
                        .last()
                        .map_or(0.0, |it| it.1 * y_scale)
                };
                let is_bootstrap = self.results.study.requests[configuration].is_bootstrap();
                self.datum(
                    x * x_scale,
                    &Sample {
                        values: curves.iter().map(at).collect(),
                        is_bootstrap,
                        is_censored: false,
                        ..Sample::default()
                    },
                )
            });
        let floor = xs
            .first()
            .filter(|_| is_cdf && self.layout.summary.statistic == Statistic::Mean)
            .map(|&x| Datum::at(x * x_scale, 0.0));
        Series::new(
            &group.name,
            if is_cdf { Mark::Steps } else { Mark::Line },
            floor.into_iter().chain(chosen),
        )
    }
}

/// Swaps the axes, so that long names of bars can be read.
fn lying(mut panel: Panel) -> Panel {
    for series in &mut panel.series {
        series.mark =
            if series.mark == Mark::HorizontalRule { Mark::VerticalRule } else { series.mark };
        series
            .data
            .iter_mut()
            .for_each(|it| *it = Datum { x_error: it.y_error, ..Datum::at(it.y, it.x) });
    }
    Panel { x: panel.y, y: panel.x, ..panel }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_mark_is_on_the_curve_or_at_its_ends() {
        let ranks =
            [-5.0, 0.0, 5.0, 10.0, 25.0, 40.0, 99.0].map(|value| rank(&[0.0, 10.0, 40.0], value));
        assert_eq!(ranks, [0.0, 0.0, 25.0, 50.0, 75.0, 100.0, 100.0]);
    }
}
