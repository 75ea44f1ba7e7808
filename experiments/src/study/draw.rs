//! From the layout of a figure and the results to a chart.

use fauxmaster::measure::Form;
use fauxmaster::measure::names::title;
use fauxmaster::metrics::distinct;

use super::figure::{Group, Layout, Part};
use super::file::{Error, Kind, Names, Reference, Scales, Statistic};
use super::labels::Labels;
use super::looks;
use super::results::{Results, Sample};
use super::view::{Caveats, Metric, Note, SeedsShown, Summary};
use crate::chart::look::Choice;
use crate::chart::{Axis, Chart, Datum, Mark, Panel, Series};
use crate::number::{decimal, signed};
use crate::svg::Colour;

/// Most characters in the names of all bars for which they stand upright in a column of a paper.
const UPRIGHT_MAX: usize = 24;

/// Most points of a curve over all seeds.
const POINTS_MAX: usize = 200;

const HOURS: &str = "Time in the trace (h)";

/// The name of a study's marks beside references.
const OWN: &str = "this study";

/// Share of a panel from which the note mentions that an interval was cut: less would not be seen.
const CUT_SEEN: f64 = 0.01;

/// A figure with its results.
#[derive(Debug)]
pub(super) struct Drawn {
    /// It has the whole note, and the label of its metric as the title.
    pub chart: Chart,
    pub note: Note,
}

struct Painter<'a> {
    layout: &'a Layout,
    results: &'a Results<'a>,
    labels: &'a Labels<'a>,
    caveats: Caveats,
    /// In the present panel, the largest value, and the most that was cut off an interval.
    largest: f64,
    cut: f64,
}

/// Draws a figure; `None` if runs are missing.
pub(super) fn chart(layout: &Layout, results: &Results<'_>, labels: &Labels<'_>) -> Option<Drawn> {
    if !layout.summary.is_whole(results, &layout.configurations) {
        return None;
    }
    let mut painter =
        Painter { layout, results, labels, caveats: Caveats::default(), largest: 0.0, cut: 0.0 };
    let mut shown = painter.chart();
    let kind = layout.figure.kind;
    let summarised = |errors| SeedsShown::Summarised { errors };
    let (seeds, error) = match (kind, layout.panels[0].metrics[0].quantity.form) {
        (Kind::Gantt, _) => (SeedsShown::First, Error::None),
        (Kind::Scatter, _) | (Kind::Cdf, Form::Number) => (SeedsShown::Each, Error::None),
        (Kind::Heatmap, _) => (summarised("Shades"), Error::None),
        (Kind::Lines | Kind::Cdf, _) => (summarised("Shading"), layout.summary.error),
        (Kind::Bars | Kind::Rank | Kind::Strip, _) => {
            (summarised("Whiskers"), layout.summary.error)
        }
    };
    let summary = Summary { error, ..layout.summary };
    let mut text =
        summary.note((results.study, labels), &layout.configurations, seeds, painter.caveats);
    if kind == Kind::Gantt && super::gantt::zoom(&mut shown) {
        text += " Long jobs extend beyond the time axis.";
    }
    if kind == Kind::Rank {
        text += " A marker’s height shows only where its value ranks on the reference curve.";
    }
    let is_parted = |is_y| {
        layout.figure.scales != Some(Scales::Shared)
            && shown.part_scales(is_y, layout.figure.scales.is_some())
    };
    if [false, true].map(is_parted).contains(&true) {
        text += " Each panel has its own scale.";
    }
    let texts = shown.panels.iter().flat_map(|it| {
        let names = it.series.iter().map(|it| &it.name);
        names.chain(&it.x.categories).chain(&it.y.categories).chain([&it.title])
    });
    let oracles = labels.oracles(&layout.configurations, summary.compare, &Vec::from_iter(texts));
    let note = Note::new(text, oracles);
    Some(Drawn { chart: Chart { note: note.whole(), ..shown }, note })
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
    fn chart(&mut self) -> Chart {
        let layout = self.layout;
        let panels: Vec<Panel> = layout.panels.iter().map(|part| self.panel(part)).collect();
        let labels = distinct(layout.panels.iter().map(|part| self.label(part)));
        Chart {
            shade: (layout.figure.kind == Kind::Heatmap)
                .then(|| self.axis("shade", labels[0].clone())),
            ..Chart::new(labels.join("; "), panels)
        }
    }

    /// Returns the name of a series.
    fn name(&self, part: &Part, group: &Group) -> String {
        let level = |&(factor, level): &(usize, usize)| self.labels.spoken(factor, level);
        let has_several = part.metrics.len() > 1 && self.layout.figure.kind != Kind::Scatter;
        let metric = has_several.then(|| self.labels.metric(&part.metrics[group.metric]));
        group.levels.iter().map(level).chain(metric).collect::<Vec<_>>().join(", ")
    }

    /// Returns the look of a series, which is the same in all panels.
    fn look(&self, group: &Group) -> Choice {
        let all: Vec<&Group> = self.layout.panels.iter().flat_map(|part| &part.series).collect();
        let groups = all.iter().map(|group| looks::Group {
            levels: group.levels.clone(),
            configurations: &group.configurations,
        });
        let choices = looks::of_groups(self.results.study, &groups.collect::<Vec<_>>());
        all.iter()
            .position(|&other| std::ptr::eq(other, group))
            .map_or_else(Choice::default, |place| choices[place])
    }

    /// Returns the look of each bar of a panel with one series. Several series have a look each instead.
    fn looks_of_bars(&self, part: &Part, group: &Group, factor: usize) -> Vec<Choice> {
        if self.layout.figure.kind != Kind::Bars || part.series.len() > 1 {
            return vec![Choice::default(); group.configurations.len()];
        }
        let study = self.results.study;
        let bars = group.configurations.chunks(1).map(|configurations| looks::Group {
            levels: vec![(factor, study.design.configurations[configurations[0]][factor])],
            configurations,
        });
        looks::of_groups(study, &bars.collect::<Vec<_>>())
    }

    /// Returns the title of a panel.
    fn title(&self, part: &Part) -> String {
        let design = &self.results.study.design;
        let factor = self.layout.panels_by().and_then(|name| design.factor(name, "").ok());
        factor.map_or(part.title.clone(), |factor| {
            self.labels
                .spoken(factor, design.configurations[part.series[0].configurations[0]][factor])
        })
    }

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
        let axis = self.axis("y", format!("{} at or below (%)", title(of, "")));
        let [low, high] = axis.range;
        Axis { range: [low.or((!axis.is_log).then_some(0.0)), high.or(Some(100.0))], ..axis }
    }

    fn label_of(&self, metric: &Metric, label: &str) -> String {
        let compare = self.layout.summary.compare;
        // An acronym keeps its capital.
        let is_word = label.chars().nth(1).is_some_and(|it| !it.is_uppercase());
        let within = label
            .chars()
            .enumerate()
            .map(|(at, it)| if at == 0 && is_word { it.to_ascii_lowercase() } else { it });
        let label = compare
            .map_or(label.to_owned(), |_| format!("Change in {}", String::from_iter(within)));
        metric.with_unit(&label, compare)
    }

    /// Returns the label of the axis of a panel's metrics.
    fn label(&self, part: &Part) -> String {
        let keys = distinct(part.metrics.iter().map(|it| it.quantity.key_label));
        part.label.clone().unwrap_or_else(|| match &part.metrics[..] {
            [only] => self.label_of(only, &self.labels.metric(only)),
            all => self.label_of(&all[0], &title(&keys.join(", "), "")),
        })
    }

    /// Returns the levels of a factor that the figure shows, and their axis.
    fn categories(&self, name: &str, factor: usize) -> (Vec<usize>, Axis) {
        let design = &self.results.study.design;
        let mut levels = distinct(
            self.layout.configurations.iter().map(|&it| design.configurations[it][factor]),
        );
        levels.sort_unstable();
        let categories = levels.iter().map(|&level| self.labels.level(factor, level)).collect();
        (levels, Axis { categories, ..self.axis(name, self.labels.factor(factor)) })
    }

    /// Returns the place of each level of a factor on its axis, and that axis.
    fn places(&self, name: &str, factor: usize) -> (Vec<f64>, Axis) {
        let (design, (levels, axis)) = (&self.results.study.design, self.categories(name, factor));
        if let Some(numbers) = self.layout.x_numbers(self.results.study) {
            let is_time =
                design.factors[factor].levels.iter().all(|it| it.ends_with(['s', 'm', 'h']));
            let label = self.labels.factor(factor);
            let unit = if is_time && !label.ends_with(')') { " (s)" } else { "" };
            return (numbers.clone(), Axis { levels: numbers, ..self.axis(name, label + unit) });
        }
        let place = |level| levels.iter().position(|&it| it == level).unwrap_or(0) as f64;
        ((0..design.factors[factor].levels.len()).map(place).collect(), axis)
    }

    fn sample(&mut self, configuration: usize, metric: &Metric) -> Sample {
        self.layout.summary.sample(self.results, configuration, metric, &mut self.caveats)
    }

    /// Returns the statistic of a sample as y; not a number if there is none.
    /// Without a metric it is the height of a CDF.
    fn datum(&mut self, x: f64, sample: &Sample, metric: Option<&Metric>) -> Datum {
        let Summary { statistic, error, compare } = self.layout.summary;
        let (y, uncut) = (sample.statistic(statistic).unwrap_or(f64::NAN), sample.error(error));
        let y_error = uncut.map(|ends| match metric {
            Some(metric) => metric.within_range(ends, y, compare),
            None => ends.map(|percent| percent.clamp(0.0, 100.0)),
        });
        let cut = uncut.zip(y_error).map_or(0.0, |(a, b)| (b[0] - a[0]).max(a[1] - b[1]));
        (self.largest, self.cut) = (self.largest.max(y.abs()), self.cut.max(cut));
        Datum { y_error, ..Datum::at(x, y) }
    }

    fn panel(&mut self, part: &Part) -> Panel {
        let (layout, label) = (self.layout, self.label(part));
        // A panel's own label tells it from the others, whatever the figure's is.
        let values = |painter: &Self, name| match painter.axis(name, label.clone()) {
            axis if part.label.is_some() || layout.panels_by() == Some("metric") => {
                Axis { label: label.clone(), ..axis }
            }
            axis => axis,
        };
        let mut each = |one: fn(&mut Self, &Part, &Group) -> Series| {
            let styled = |group| match one(self, part, group) {
                series if series.colour.is_some() => series,
                series => series.with_look(self.look(group)),
            };
            part.series.iter().map(styled).collect::<Vec<_>>()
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
            (Kind::Lines, None, Form::OverDemand) => {
                let demand = "GPUs requested (% of the capacity)".to_owned();
                (each(Self::curve), self.axis("x", demand), values(self, "y"))
            }
            (Kind::Lines | Kind::Bars, None, _) => {
                (each(Self::curve), self.axis("x", HOURS.to_owned()), values(self, "y"))
            }
            (Kind::Cdf, _, Form::Distribution(of)) => {
                (each(Self::curve), values(self, "x"), self.shares(of))
            }
            (Kind::Cdf, ..) => (each(Self::over_seeds), values(self, "x"), self.shares("seeds")),
            (Kind::Gantt, ..) => {
                (self.spans(part), self.axis("x", HOURS.to_owned()), values(self, "y"))
            }
            (Kind::Rank, ..) => (each(Self::mark), values(self, "x"), self.shares("reference")),
            (Kind::Strip, ..) => {
                let rows = part.series.iter().map(|it| self.name(part, it)).collect();
                let y = Axis { categories: rows, ..self.axis("y", String::new()) };
                (self.strips(part), values(self, "x"), y)
            }
            (Kind::Scatter, ..) => {
                let series = each(Self::points);
                let [x, y] = [0, 1].map(|at| {
                    self.label_of(&part.metrics[at], &self.labels.metric(&part.metrics[at]))
                });
                (series, self.axis("x", x), self.axis("y", part.label.clone().unwrap_or(y)))
            }
        };
        self.caveats.is_cut |=
            std::mem::take(&mut self.cut) > CUT_SEEN * std::mem::take(&mut self.largest);
        let references =
            part.references.iter().enumerate().map(|(index, it)| self.reference(index, &it.0));
        // Marks lie on top of their curves; elsewhere a study's own series come first in the legend.
        let all: Vec<Series> = match layout.figure.kind {
            Kind::Rank => references.chain(series).collect(),
            Kind::Strip => {
                series.into_iter().chain(references.filter(|it| it.mark != Mark::Line)).collect()
            }
            Kind::Lines | Kind::Bars | Kind::Scatter | Kind::Heatmap | Kind::Cdf | Kind::Gantt => {
                series.into_iter().chain(references).collect()
            }
        };
        let panel = Panel::new(self.title(part), x, y, all);
        let lengths = || panel.x.categories.iter().map(|it| it.chars().count());
        // One long name needs as much room as if all were so long.
        let name_length = lengths().max().unwrap_or(0) * lengths().count();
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
        let is_on_x =
            at.is_some() || [Kind::Cdf, Kind::Rank, Kind::Strip].contains(&self.layout.figure.kind);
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
        for (&configuration, look) in
            group.configurations.iter().zip(self.looks_of_bars(part, group, factor))
        {
            let metric = &part.metrics[group.metric];
            let (x, sample) = (
                places[design.configurations[configuration][factor]],
                self.sample(configuration, metric),
            );
            data.push(Datum { look, ..self.datum(x, &sample, Some(metric)) });
        }
        data.sort_by(|a, b| a.x.total_cmp(&b.x));
        Series::new(
            self.name(part, group),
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
        Series::new(self.name(part, group), Mark::Points, data)
    }

    /// Returns the waits and the runs of the first seed's jobs.
    fn spans(&self, part: &Part) -> Vec<Series> {
        let first = self.results.records(part.series[0].configurations[0]).next();
        let points = first.and_then(|it| it.curve(&part.metrics[0].name)).unwrap_or_default();
        let series = |(from, name, colour): (usize, &str, Colour)| {
            let spans = points.as_chunks::<3>().0.iter().map(|job| (job[from], job[from + 1].0));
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
            self.name(part, group),
            Mark::Steps,
            values.first().map(|&x| (x, 0.0)).into_iter().chain(steps),
        )
    }

    /// Returns the value of a series as x, and as text with its unit.
    fn marked(&mut self, part: &Part, group: &Group) -> (Datum, String) {
        let (metric, compare) = (&part.metrics[group.metric], self.layout.summary.compare);
        let sample = self.sample(group.configurations[0], metric);
        let Datum { y: value, y_error: x_error, .. } = self.datum(0.0, &sample, Some(metric));
        let shown = if compare.is_some() { signed(value, 1) } else { decimal(value, 1) };
        let unit = metric.unit(compare).map(|unit| format!("\u{a0}{unit}")).unwrap_or_default();
        (Datum { x_error, ..Datum::at(value, 0.0) }, shown + &unit)
    }

    fn mark(&mut self, part: &Part, group: &Group) -> Series {
        let (datum, value) = self.marked(part, group);
        let (_, quantiles) = part
            .curve_of(&self.results.study.design.configurations[group.configurations[0]])
            .expect("the layout is checked");
        let name = self.name(part, group);
        let name = format!("{OWN}{}{name}: {value}", if name.is_empty() { "" } else { ", " });
        Series::new(name, Mark::Points, [Datum { y: rank(quantiles, datum.x), ..datum }])
            .coloured(Colour::Ink)
    }

    /// Returns the quantiles of the references, joined by a line from the least to the most, and the study's marks.
    fn strips(&mut self, part: &Part) -> Vec<Series> {
        let mut all: Vec<Series> = Vec::new();
        let name = if part.references.is_empty() { "" } else { OWN };
        let mut own = Series::new(name, Mark::Points, Vec::<Datum>::new()).coloured(Colour::Ink);
        for (row, group) in (0_u32..).map(f64::from).zip(&part.series) {
            let (datum, value) = self.marked(part, group);
            own.data.push(Datum { y: row, ..datum });
            own.texts.push(value);
            let levels = &self.results.study.design.configurations[group.configurations[0]];
            let Some((index, quantiles)) = part.curve_of(levels) else { continue };
            let mut data: Vec<Datum> = quantiles.iter().map(|&x| Datum::at(x, row)).collect();
            data[0].x_error = Some([quantiles[0], quantiles[quantiles.len() - 1]]);
            all.push(Series::new(&part.references[index].0.name, Mark::Points, data));
        }
        all.into_iter().chain([own]).collect()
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
                self.datum(
                    x * x_scale,
                    &Sample {
                        values: curves.iter().map(at).collect(),
                        ..Sample::of(self.results.study, configuration)
                    },
                    (!is_cdf).then_some(metric),
                )
            });
        let chosen: Vec<Datum> = chosen.collect();
        let floor = xs
            .first()
            .filter(|_| is_cdf && self.layout.summary.statistic == Statistic::Mean)
            .map(|&x| Datum::at(x * x_scale, 0.0));
        Series::new(
            self.name(part, group),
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
        series.data.iter_mut().for_each(|it| {
            *it = Datum { x_error: it.y_error, look: it.look, ..Datum::at(it.y, it.x) }
        });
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
