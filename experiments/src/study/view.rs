//! What figures and tables have in common: which runs and metrics they show, and as which statistic.

use fauxmaster::measure::{Form, Quantity, main_metrics};
use fauxmaster::metrics::distinct;
use replay::metrics::Unit;

use super::design::Filter;
use super::file::{Compare, Error, Metrics, Mistake, Statistic, mistake};
use super::lab::what_seeds_vary;
use super::labels::Labels;
use super::plan::Planned;
use super::results::{Results, Sample};
use crate::number::counted;

/// Names of a study's other files.
pub(super) const TAKEN: [&str; 3] = ["results", "summary", "differences"];

/// A metric that is shown.
#[derive(Clone, Debug)]
pub(super) struct Metric {
    pub name: String,
    pub quantity: Quantity,
    /// The label that the figure or table gives it.
    pub own_label: Option<String>,
}

/// How the seeds of a configuration become one value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Summary {
    pub compare: Option<Compare>,
    pub statistic: Statistic,
    pub error: Error,
}

/// What a reader has to know about the values that were shown.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Caveats {
    pub is_censored: bool,
    /// Number of times that a metric does not apply to a run.
    pub absent_count: usize,
    /// Whether an interval was cut at an end of its metric's range.
    pub is_cut: bool,
}

/// What is said about a figure or table.
#[derive(Clone, Debug, Default)]
pub(super) struct Note {
    pub text: String,
    /// What stays below it even if the text goes into the caption.
    pub warning: String,
}

impl Note {
    /// Adds the sentences of [`Labels::oracles`].
    pub(super) fn new(text: String, [explained, warning]: [Option<String>; 2]) -> Self {
        let text = [text].into_iter().chain(explained).collect::<Vec<_>>().join(" ");
        Self { text, warning: warning.unwrap_or_default() }
    }

    pub(super) fn whole(&self) -> String {
        format!("{} {}", self.text, self.warning).trim_end().to_owned()
    }
}

pub(super) fn check_metrics(study: &Planned) -> Result<(), Mistake> {
    for (index, name) in study.study.metrics.iter().enumerate() {
        Metric::of(study, name, &format!("metrics[{index}]"))?
            .number(&format!("metrics[{index}]"))?;
    }
    Ok(())
}

/// Checks the names of files, each with its field.
pub(super) fn check_names<'n>(
    names: impl Iterator<Item = &'n String>,
    list: &str,
) -> Result<(), Mistake> {
    let mut seen: Vec<String> =
        if list == "figures" { TAKEN.map(str::to_owned).into() } else { Vec::new() };
    for (index, name) in names.enumerate() {
        let field = format!("{list}[{index}].name");
        let is_plain = name.chars().all(|it| it.is_ascii_alphanumeric() || "-_".contains(it));
        if name.is_empty() || name.len() > 100 || !is_plain {
            return mistake(
                field,
                "a name is that of files: up to 100 letters, digits, `-` and `_`",
            );
        }
        if seen.contains(&name.to_lowercase()) || name.ends_with("-wide") {
            return mistake(field, format!("another file is named `{name}`"));
        }
        seen.push(name.to_lowercase());
    }
    Ok(())
}

/// Returns the metrics that are shown unless the study has its own figures and tables.
pub(super) fn main(study: &Planned) -> Vec<String> {
    match &study.study.metrics[..] {
        [] => {
            let usual = main_metrics(study.study.run.command()).iter().map(|&it| it.to_owned());
            distinct(study.suited.iter().cloned().chain(usual))
        }
        own => distinct(own.iter().cloned()),
    }
}

impl Metric {
    fn of(study: &Planned, name: &str, field: &str) -> Result<Self, Mistake> {
        let quantity = study.quantity(name).or_else(|problem| mistake(field, problem))?;
        Ok(Self { name: name.to_owned(), own_label: None, quantity })
    }

    pub(super) fn all(
        study: &Planned,
        metrics: &Metrics,
        field: &str,
    ) -> Result<Vec<Self>, Mistake> {
        let all: Vec<Self> = match metrics {
            Metrics::Named(names) => {
                let one = |(index, name): (usize, &String)| {
                    Self::of(study, name, &format!("{field}[{index}]"))
                };
                names.all().iter().enumerate().map(one).collect::<Result<_, _>>()?
            }
            Metrics::Labelled(labels) => {
                let one = |(label, name): (&String, &serde_json::Value)| {
                    let name = name.as_str().map_or_else(|| name.to_string(), str::to_owned);
                    Ok(Self {
                        own_label: Some(label.clone()),
                        ..Self::of(study, &name, &format!("{field}.{label}"))?
                    })
                };
                labels.iter().map(one).collect::<Result<_, _>>()?
            }
        };
        if all.is_empty() { mistake(field, "expected at least one metric") } else { Ok(all) }
    }

    /// Checks that the metric is one number for a run.
    pub(super) fn number(&self, field: &str) -> Result<(), Mistake> {
        match self.quantity.form {
            Form::Number => Ok(()),
            Form::OverTime | Form::OverDemand => mistake(
                field,
                format!("`{}` is a curve: draw it with `kind: lines` and without `x`", self.name),
            ),
            Form::Schedule => mistake(field, "draw `schedule` with `kind: gantt`"),
            Form::Distribution(_) => mistake(
                field,
                format!("`{}` is a distribution: draw it with `kind: cdf`", self.name),
            ),
        }
    }

    /// Returns the factor from a stored value to a shown one.
    pub(super) fn scale(&self, compare: Option<Compare>) -> f64 {
        if self.quantity.unit == Unit::Share && compare != Some(Compare::Percent) {
            100.0
        } else {
            1.0
        }
    }

    /// Returns the unit of shown values.
    pub(super) const fn unit(&self, compare: Option<Compare>) -> Option<&'static str> {
        match (compare, self.quantity.unit) {
            (Some(Compare::Percent), _) | (None, Unit::Share) => Some("%"),
            (Some(Compare::Difference), Unit::Share) => Some("points"),
            (_, Unit::Seconds) => Some("s"),
            _ => None,
        }
    }

    /// Returns a label with that unit.
    pub(super) fn with_unit(&self, label: &str, compare: Option<Compare>) -> String {
        self.unit(compare).map_or(label.to_owned(), |unit| format!("{label} ({unit})"))
    }

    /// Cuts the interval around a shown value at the ends of what the metric can be. The interval itself knows none.
    pub(super) fn within_range(
        &self,
        [low, high]: [f64; 2],
        value: f64,
        compare: Option<Compare>,
    ) -> [f64; 2] {
        let [least, most] = self.quantity.range.map(|end| Some(f64::from(end?) * self.scale(None)));
        let span = least.zip(most).map(|(least, most)| most - least);
        let (least, most) = match compare {
            None => (least, most),
            Some(Compare::Difference) => (span.map(|it| -it), span),
            Some(Compare::Percent) => (least.filter(|&it| it >= 0.0).map(|_| -100.0), None),
        };
        [
            least.filter(|&it| it <= value).map_or(low, |it| low.max(it)),
            most.filter(|&it| it >= value).map_or(high, |it| high.min(it)),
        ]
    }
}

impl Summary {
    pub(super) fn new(
        compare: Option<Compare>,
        statistic: Statistic,
        error: Option<Error>,
        field: &str,
    ) -> Result<Self, Mistake> {
        let error = match (statistic, error) {
            (Statistic::Mean, error) => error.unwrap_or(Error::Ci),
            (_, Some(Error::Ci)) => {
                return mistake(
                    format!("{field}.error"),
                    "only a mean has a confidence interval here",
                );
            }
            (_, error) => error.unwrap_or(Error::Range),
        };
        Ok(Self { compare, statistic, error })
    }

    /// Returns the configurations that all filters want. A comparison leaves out the baseline itself.
    pub(super) fn select(
        &self,
        study: &Planned,
        filters: &[&Filter],
        field: &str,
    ) -> Result<Vec<usize>, Mistake> {
        let design = &study.design;
        let mut all: Vec<usize> = (0..design.configurations.len()).collect();
        all.retain(|&it| filters.iter().all(|filter| filter.holds(&design.configurations[it])));
        if self.compare.is_some() {
            if let Some(&alone) = all.iter().find(|&&it| design.baseline(it).is_none()) {
                return mistake(
                    format!("{field}.compare"),
                    format!("the baseline of {} is excluded", design.name(alone)),
                );
            }
            all.retain(|&it| design.baseline(it) != Some(it));
        }
        if all.is_empty() {
            mistake(field, "no run is left to show, apart from a baseline")
        } else {
            Ok(all)
        }
    }

    /// Whether all runs are there that these configurations need.
    pub(super) fn is_whole(&self, results: &Results<'_>, configurations: &[usize]) -> bool {
        let baselines = configurations
            .iter()
            .filter_map(|&it| self.compare.and(results.study.design.baseline(it)));
        configurations.iter().copied().chain(baselines).all(|it| results.is_whole(it))
    }

    /// Returns the values of a metric over the seeds, in the units in which they are shown.
    pub(super) fn sample(
        &self,
        results: &Results<'_>,
        configuration: usize,
        metric: &Metric,
        caveats: &mut Caveats,
    ) -> Sample {
        let mut sample = results.sample(configuration, &metric.name, self.compare);
        let baseline = results.study.design.baseline(configuration);
        if let Some(compare) = self.compare.filter(|_| self.statistic != Statistic::Mean) {
            let of = |it| results.sample(it, &metric.name, None).statistic(self.statistic);
            let both = of(configuration).zip(baseline.and_then(of));
            sample.compared = both.and_then(|(own, base)| compare.of(own, base));
        }
        let values = sample.values.iter_mut().chain(&mut sample.compared);
        values.for_each(|value| *value *= metric.scale(self.compare));
        caveats.is_censored |= sample.is_censored;
        caveats.absent_count += sample.absent_count;
        sample
    }

    /// Says what a figure or table shows.
    pub(super) fn note(
        &self,
        (study, labels): (&Planned, &Labels<'_>),
        configurations: &[usize],
        seeds: SeedsShown,
        caveats: Caveats,
    ) -> String {
        let count = study.design.seeds.len();
        let covers = distinct(configurations.iter().map(|&it| study.covers(it, self.compare)));
        let variation = what_seeds_vary(&covers);
        let statistic = ["Mean", "Median", "90th percentile"][self.statistic as usize];
        let mut parts = vec![match seeds {
            _ if count == 1 => "One seed.".to_owned(),
            SeedsShown::Each => format!("Each of {count} seeds is shown. {variation}"),
            SeedsShown::First => format!("The first of {count} seeds is shown. {variation}"),
            SeedsShown::Summarised { .. } => format!("{statistic} of {count} seeds."),
        }];
        let errors = match seeds {
            SeedsShown::Summarised { errors } => Some(errors),
            SeedsShown::Each | SeedsShown::First => None,
        };
        let is_paired = self.statistic == Statistic::Mean || errors.is_none();
        let (how, paired) = match self.compare {
            Some(_) if !is_paired => {
                ("Compared with the corresponding value for", " of the paired differences")
            }
            _ => ("Paired differences from", ""),
        };
        parts.extend(
            self.compare.map(|_| format!("{how} {}.", labels.joined(&study.design.baseline))),
        );
        parts.extend(errors.filter(|_| count != 1).and_then(|errors| match self.error {
            Error::None => None,
            Error::Ci => Some(format!("{errors}: 95\u{a0}% confidence interval. {variation}")),
            Error::Range => Some(format!("{errors}: range{paired}. {variation}")),
        }));
        parts.extend(caveats.is_cut.then(|| "Intervals are clipped to valid values.".to_owned()));
        parts.extend(
            caveats
                .is_censored
                .then(|| "Some values include unfinished (censored) jobs.".to_owned()),
        );
        parts
            .extend((caveats.absent_count > 0).then(|| {
                format!("Excludes {}.", counted(caveats.absent_count, "undefined value"))
            }));
        parts.extend(study.design.is_quick.then(|| "Quick version.".to_owned()));
        parts.join(" ")
    }
}

/// How a figure or table shows the runs with different seeds.
#[derive(Clone, Copy, Debug)]
pub(super) enum SeedsShown {
    Each,
    First,
    /// As a statistic. `errors` names what shows its errors, such as `Shading`.
    Summarised {
        errors: &'static str,
    },
}

/// Returns the factors, other than `used`, that have several levels among these configurations.
pub(super) fn varied(
    study: &Planned,
    configurations: &[usize],
    used: &[Option<usize>],
) -> Vec<usize> {
    let level =
        |configuration: usize, factor: usize| study.design.configurations[configuration][factor];
    let varies = |&factor: &usize| {
        configurations.iter().any(|&it| level(it, factor) != level(configurations[0], factor))
    };
    (0..study.design.factors.len())
        .filter(|&factor| !used.contains(&Some(factor)))
        .filter(varies)
        .collect()
}
