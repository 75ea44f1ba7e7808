//! The figures of a study, checked against its design: which runs make which series of which panel.
//! `draw` fills them in.

use std::collections::BTreeMap;

use fauxmaster::measure::Form;

use super::design::{Filter, number};
use super::file::{Figure, Kind, Metrics, Mistake, Names, Panel, Panels, Reference, mistake};
use super::plan::Planned;
use super::view::{self, Metric, Summary};

/// Most series of a figure that nobody has asked for, and most of one that somebody has.
const DEFAULT_SERIES_MAX: usize = 8;
const SERIES_MAX: usize = 42;
const PANELS_MAX: usize = 36;

/// A figure that is checked.
#[derive(Debug)]
pub(super) struct Layout {
    pub figure: Figure,
    pub summary: Summary,
    /// The factors on the axes.
    pub x: Option<usize>,
    pub y: Option<usize>,
    pub panels: Vec<Part>,
    pub configurations: Vec<usize>,
}

/// A panel.
#[derive(Debug)]
pub(super) struct Part {
    pub title: String,
    pub label: Option<String>,
    pub metrics: Vec<Metric>,
    pub series: Vec<Group>,
    pub references: Vec<(Reference, Filter)>,
}

/// A series.
#[derive(Debug)]
pub(super) struct Group {
    /// The factors that make the series, each with its level.
    pub levels: Vec<(usize, usize)>,
    /// Position among the panel's metrics.
    pub metric: usize,
    pub configurations: Vec<usize>,
}

pub(super) fn all(study: &Planned) -> Result<Vec<Layout>, Mistake> {
    let Some(figures) = &study.study.figures else { return Ok(defaults(study)) };
    view::check_names(figures.iter().map(|it| &it.name), "figures")?;
    let one =
        |(index, figure): (usize, &Figure)| Layout::of(study, figure, &format!("figures[{index}]"));
    figures.iter().enumerate().map(one).collect()
}

/// Returns a figure for each main metric: lines over the last factor of numbers, or else bars of the first factor.
fn defaults(study: &Planned) -> Vec<Layout> {
    let varied = || study.design.factors.iter().filter(|it| it.levels.len() > 1);
    let of_numbers = varied().rfind(|factor| factor.levels.iter().all(|it| number(it).is_some()));
    let (kind, x) = of_numbers.map_or((Kind::Bars, varied().next()), |it| (Kind::Lines, Some(it)));
    let layouts = view::main(study).into_iter().filter_map(|metric| {
        let figure = Figure {
            name: metric.replace('.', "-"),
            kind: x.map_or(Kind::Cdf, |_| kind),
            metric: Some(Metrics::Named(Names::One(metric))),
            x: x.map(|it| it.name.clone()),
            ..Figure::default()
        };
        Layout::of(study, &figure, "figures").ok()
    });
    let is_legible = |it: &Layout| {
        let series = &it.panels[0].series;
        series.len() <= DEFAULT_SERIES_MAX
            && (kind == Kind::Lines || it.configurations.len() <= SERIES_MAX)
    };
    layouts.filter(is_legible).collect()
}

impl Layout {
    fn of(study: &Planned, figure: &Figure, field: &str) -> Result<Self, Mistake> {
        let at = |name: &str| format!("{field}.{name}");
        let design = &study.design;
        let factor = |name: &Option<String>, key| {
            name.as_ref().map(|it| design.factor(it, &at(key))).transpose()
        };
        let summary = Summary::new(figure.compare, figure.statistic, figure.error, field)?;
        let only = design.filter(&figure.only, &at("only"))?;
        let mut layout = Self {
            figure: figure.clone(),
            x: factor(&figure.x, "x")?,
            y: factor(&figure.y, "y")?,
            panels: Vec::new(),
            configurations: summary.select(study, &[&only], field)?,
            summary,
        };
        let panels = layout.panels(study, field)?;
        if panels.is_empty() || panels.len() > PANELS_MAX {
            return mistake(at("panels"), format!("a figure has 1 to {PANELS_MAX} panels"));
        }
        let mut shown = Vec::new();
        for (panel, own) in &panels {
            let filter = design.filter(&panel.only, &format!("{own}.only"))?;
            shown.push(summary.select(study, &[&only, &filter], own)?);
        }
        // A factor that makes series in one panel names them in all.
        let mut free: Vec<usize> =
            shown.iter().flat_map(|it| view::varied(study, it, &[layout.x, layout.y])).collect();
        if let Some(names) = &figure.series {
            let named = names
                .all()
                .iter()
                .map(|it| design.factor(it, &at("series")))
                .collect::<Result<Vec<_>, _>>()?;
            if let Some(&left) = free.iter().find(|it| !named.contains(it)) {
                return mistake(
                    at("series"),
                    format!(
                        "`{}` varies too: name it here, in `panels` or in `only`",
                        design.factors[left].name
                    ),
                );
            }
            free = named;
        }
        free.sort_unstable();
        free.dedup();
        if let Some(&left) =
            free.first().filter(|_| [Kind::Heatmap, Kind::Gantt].contains(&figure.kind))
        {
            return mistake(
                field,
                format!(
                    "`{}` varies too: name it in `panels` or in `only`",
                    design.factors[left].name
                ),
            );
        }
        for ((panel, own), configurations) in panels.iter().zip(&shown) {
            let part = layout.part(study, panel, [field, own], configurations, &free)?;
            layout.panels.push(part);
        }
        layout.configurations = shown.concat();
        layout.check(study, field)?;
        Ok(layout)
    }

    /// Returns the panels, each with the field that it comes from.
    fn panels(&self, study: &Planned, field: &str) -> Result<Vec<(Panel, String)>, Mistake> {
        let here = |panel| (panel, field.to_owned());
        Ok(match &self.figure.panels {
            None => vec![here(Panel::default())],
            Some(Panels::List(panels)) => panels
                .iter()
                .enumerate()
                .map(|(index, it)| (it.clone(), format!("{field}.panels[{index}]")))
                .collect(),
            Some(Panels::By(name)) if name == "metric" => {
                let one = |it: Metric| Panel {
                    metric: Some(match it.own_label {
                        Some(label) => {
                            Metrics::Labelled([(label, it.name.into())].into_iter().collect())
                        }
                        None => Metrics::Named(Names::One(it.name)),
                    }),
                    ..Panel::default()
                };
                self.metrics(study, &None, [field; 2])?.into_iter().map(one).map(here).collect()
            }
            Some(Panels::By(name)) => {
                let (design, factor) =
                    (&study.design, study.design.factor(name, &format!("{field}.panels"))?);
                let levels = design.factors[factor].levels.iter().enumerate();
                let levels = levels.filter(|(level, _)| {
                    self.configurations
                        .iter()
                        .any(|&it| design.configurations[it][factor] == *level)
                });
                let one = |(level, text): (usize, &String)| Panel {
                    title: design.spoken(factor, level),
                    only: [(name.clone(), text.as_str().into())].into_iter().collect(),
                    ..Panel::default()
                };
                levels.map(one).map(here).collect()
            }
        })
    }

    fn metrics(
        &self,
        study: &Planned,
        own: &Option<Metrics>,
        [of_figure, of_panel]: [&str; 2],
    ) -> Result<Vec<Metric>, Mistake> {
        match (own, &self.figure.metric) {
            (Some(metrics), _) => Metric::all(study, metrics, &format!("{of_panel}.metric")),
            (None, Some(metrics)) => Metric::all(study, metrics, &format!("{of_figure}.metric")),
            (None, None) => mistake(of_panel, "missing field `metric`"),
        }
    }

    fn part(
        &self,
        study: &Planned,
        panel: &Panel,
        fields: [&str; 2],
        configurations: &[usize],
        free: &[usize],
    ) -> Result<Part, Mistake> {
        let (design, metrics) = (&study.design, self.metrics(study, &panel.metric, fields)?);
        let mut groups: BTreeMap<Vec<usize>, Vec<usize>> = BTreeMap::new();
        for &configuration in configurations {
            groups
                .entry(free.iter().map(|&it| design.configurations[configuration][it]).collect())
                .or_default()
                .push(configuration);
        }
        let drawn = if self.figure.kind == Kind::Scatter { &metrics[..1] } else { &metrics[..] };
        let mut series = Vec::new();
        for (levels, configurations) in &groups {
            series.extend((0..drawn.len()).map(|metric| Group {
                levels: free.iter().copied().zip(levels.iter().copied()).collect(),
                metric,
                configurations: configurations.clone(),
            }));
        }
        if series.len() > SERIES_MAX {
            return mistake(
                fields[1],
                format!(
                    "{} series are too many for one plot: use `panels` or `only`",
                    series.len()
                ),
            );
        }
        let mut references = Vec::new();
        for (all, field) in [&self.figure.reference, &panel.reference].into_iter().zip(fields) {
            for (index, reference) in all.iter().enumerate() {
                let field = format!("{field}.reference[{index}]");
                self.check_reference(study, reference, &field)?;
                references.push((
                    reference.clone(),
                    design.filter(&reference.only, &format!("{field}.only"))?,
                ));
            }
        }
        Ok(Part {
            title: panel.title.clone(),
            label: panel.label.clone(),
            metrics,
            series,
            references,
        })
    }

    /// Returns the number of differences from a baseline that the figure shows.
    pub(super) fn difference_count(&self) -> usize {
        let series = self.panels.iter().flat_map(|part| &part.series);
        self.summary.compare.map_or(0, |_| series.map(|group| group.configurations.len()).sum())
    }

    /// Returns what has a panel for each of its levels: a factor, or `metric`.
    pub(super) fn panels_by(&self) -> Option<&str> {
        match &self.figure.panels {
            Some(Panels::By(name)) => Some(name),
            Some(Panels::List(_)) | None => None,
        }
    }

    /// Returns the levels of x as numbers, if lines run over numbers.
    pub(super) fn x_numbers(&self, study: &Planned) -> Option<Vec<f64>> {
        let factor = self.x.filter(|_| self.figure.kind == Kind::Lines)?;
        study.design.factors[factor].levels.iter().map(|it| number(it)).collect()
    }

    fn check_reference(
        &self,
        study: &Planned,
        reference: &Reference,
        field: &str,
    ) -> Result<(), Mistake> {
        let kind = self.figure.kind;
        match (reference.value, reference.at, &reference.quantiles) {
            _ if kind == Kind::Heatmap => mistake(field, "a heat map has no references"),
            _ if !reference.only.is_empty() && ![Kind::Rank, Kind::Strip].contains(&kind) => {
                mistake(field, "`only` needs `kind: rank` or `kind: strip`")
            }
            (Some(_), None, None) => Ok(()),
            (None, Some(_), None)
                if self.x_numbers(study).is_some() || kind == Kind::Lines && self.x.is_none() =>
            {
                Ok(())
            }
            (None, Some(_), None) => mistake(field, "`at` needs lines over numbers"),
            (None, None, Some(_)) if ![Kind::Cdf, Kind::Rank, Kind::Strip].contains(&kind) => {
                mistake(field, "`quantiles` need `kind: cdf`, `kind: rank` or `kind: strip`")
            }
            (None, None, Some(all)) if all.len() < 2 || !all.is_sorted() => {
                mistake(field, "expected at least two `quantiles`, ascending")
            }
            (None, None, Some(_)) => Ok(()),
            _ => mistake(field, "expected one of `value`, `at` and `quantiles`"),
        }
    }

    /// Refuses what this kind of figure cannot honour.
    fn check(&self, study: &Planned, field: &str) -> Result<(), Mistake> {
        let (figure, kind) = (&self.figure, self.figure.kind);
        let at = |name: &str| format!("{field}.{name}");
        let first = &self.panels[0].metrics[0];
        let form = first.quantity.form;
        let is_curve = matches!(
            (kind, form),
            (Kind::Lines, Form::OverTime | Form::OverDemand)
                | (Kind::Cdf, Form::Distribution(_))
                | (Kind::Gantt, Form::Schedule)
        );
        if kind == Kind::Gantt && !is_curve {
            return mistake(at("metric"), "a Gantt chart shows the metric `schedule`");
        }
        for part in &self.panels {
            for metric in &part.metrics {
                if !is_curve {
                    metric.number(&at("metric"))?;
                } else if metric.quantity.form != form {
                    return mistake(
                        at("metric"),
                        format!(
                            "`{}` and `{}` do not fit on the same axes",
                            first.name, metric.name
                        ),
                    );
                }
                if kind != Kind::Scatter && metric.quantity.unit != part.metrics[0].quantity.unit {
                    return mistake(
                        at("metric"),
                        "these metrics have different units: write `panels: metric`",
                    );
                }
            }
            match (kind, part.metrics.len()) {
                (Kind::Scatter, 1 | 3..) => {
                    return mistake(at("metric"), "a scatter plot needs two metrics, as [x, y]");
                }
                (Kind::Heatmap, _)
                    if part.metrics.len() > 1 || part.metrics[0].name != first.name =>
                {
                    return mistake(at("metric"), "a heat map shows one metric");
                }
                _ => {}
            }
            let lacks_curve =
                |&&it: &&usize| part.curve_of(&study.design.configurations[it]).is_none();
            if kind == Kind::Rank
                && let Some(&alone) =
                    part.series.iter().flat_map(|it| &it.configurations).find(lacks_curve)
            {
                let problem = format!(
                    "each mark needs a reference with `quantiles`, and `only` leaves none for {}; `kind: bars` needs none",
                    study.design.name(alone)
                );
                return mistake(at("reference"), problem);
            }
        }
        let needs_x =
            [Kind::Bars, Kind::Heatmap].contains(&kind) || kind == Kind::Lines && !is_curve;
        for (key, has, needs) in
            [("x", self.x.is_some(), needs_x), ("y", self.y.is_some(), kind == Kind::Heatmap)]
        {
            if has != needs {
                return mistake(
                    at(key),
                    format!(
                        "this kind of figure {} factor here; `metric` says what is shown",
                        if needs { "needs a" } else { "has no" }
                    ),
                );
            }
        }
        let shows_each_run =
            [Kind::Scatter, Kind::Gantt].contains(&kind) || kind == Kind::Cdf && !is_curve;
        let has_statistic = figure.statistic != Default::default();
        let x_is_named = needs_x && self.x_numbers(study).is_none();
        let logs = figure.log.as_ref().map_or(&[][..], Names::all);
        let is_scale = |name: &String| match name.as_str() {
            _ if kind == Kind::Gantt => false,
            "x" => !x_is_named,
            "y" => ![Kind::Heatmap, Kind::Strip].contains(&kind),
            name => name == "shade" && kind == Kind::Heatmap,
        };
        let is_wrong = |name: &str, range: Option<[Option<f64>; 2]>| {
            range.is_some_and(|[low, high]| {
                let is_below_log = logs.iter().any(|it| it == name)
                    && [low, high].iter().flatten().any(|&end| end <= 0.0);
                !is_scale(&name.to_owned())
                    || is_below_log
                    || low.zip(high).is_some_and(|(low, high)| low >= high)
            })
        };
        let refusals = [
            (self.x.is_some() && self.x == self.y, "y", "this factor is x already"),
            (
                kind == Kind::Heatmap && figure.scales.is_some(),
                "scales",
                "a heat map has one scale",
            ),
            (is_curve && figure.compare.is_some(), "compare", "curves are not compared"),
            (shows_each_run && has_statistic, "statistic", "this figure shows each run"),
            (
                (shows_each_run || kind == Kind::Heatmap) && figure.error.is_some(),
                "error",
                "this figure has no bands or whiskers",
            ),
            (
                !logs.iter().all(is_scale),
                "log",
                "expected x or y where they are numbers, or shade in a heat map",
            ),
            (
                is_wrong("x", figure.x_range),
                "x-range",
                "expected ascending ends of an axis of numbers",
            ),
            (
                is_wrong("y", figure.y_range),
                "y-range",
                "expected ascending ends of an axis of numbers",
            ),
        ];
        refusals
            .into_iter()
            .find(|it| it.0)
            .map_or(Ok(()), |(_, key, problem)| mistake(at(key), problem))
    }
}

impl Part {
    /// Returns the reference on whose CDF the mark of these levels is, by its position, with its quantiles.
    pub(super) fn curve_of(&self, levels: &[usize]) -> Option<(usize, &[f64])> {
        let mut wanted =
            self.references.iter().enumerate().filter(|(_, (_, filter))| filter.holds(levels));
        wanted.find_map(|(index, (reference, _))| Some((index, reference.quantiles.as_deref()?)))
    }
}
