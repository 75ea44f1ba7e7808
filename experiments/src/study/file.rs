//! A study as its file has it. The doc comments of these types are the descriptions in the JSON Schema.

use std::path::Path;

use anyhow::anyhow;
use fauxmaster::measure::Command;
use jobfile::{Entry, Lines};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// Names with values, in the order of the file.
pub(super) type Map = serde_json::Map<String, Value>;

/// A study: one command, run for every combination of the factors' levels and every seed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Study {
    /// The heading of the page.
    pub title: Option<String>,
    /// A paragraph below the heading.
    pub about: Option<String>,
    /// The command of `fauxmaster` that is run.
    pub run: Run,
    /// Options of that command for all runs, without `--`. In a value, ${NAME} is the level of a factor.
    #[serde(default)]
    pub options: Map,
    /// The factors. Each is an option with a list of values, a name for ${NAME} with such a list, or a name of
    /// your own with named levels that each set several options together.
    #[serde(default)]
    pub vary: Map,
    /// Combinations that are not run: each names some factors, with a level or a list of levels.
    #[serde(default)]
    pub exclude: Vec<Map>,
    /// The levels to which others are compared, seed by seed. By default the first policy, or else the first
    /// level of the first factor.
    pub baseline: Option<Map>,
    /// A number N for the seeds 1 to N, or a list of seeds. By default 5.
    pub seeds: Option<Seeds>,
    /// Whether a seed also draws the jobs, beside ties and machines.
    #[serde(default)]
    pub resample: bool,
    /// The metrics of the CSV files and of the default figures and tables. By default the files have all.
    #[serde(default)]
    pub metrics: Vec<String>,
    /// The figures. By default one for each main metric.
    pub figures: Option<Vec<Figure>>,
    /// The tables. By default one of the main metrics, and one of their differences to the baseline.
    pub tables: Option<Vec<Table>>,
    /// What figures and tables call a factor, a level or a metric, such as `easy: EASY backfilling`. Write
    /// FACTOR=LEVEL for a level of one factor alone. CSV files keep the names.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub labels: Map,
    /// Where PDF and LaTeX files have the note on seeds and intervals. By default `below`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<Notes>,
    /// What `--quick` replaces.
    pub quick: Option<Quick>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Notes {
    /// Below the figure or table.
    Below,
    /// In NAME.caption.tex, after the caption if there is one.
    Caption,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Scales {
    /// Panels with the same label have the same scale.
    Shared,
    /// Each panel has its own scale of values.
    Own,
}

/// A command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Run {
    Replay,
    Pack,
    Compact,
}

impl Run {
    pub(super) const ALL: [Self; 3] = [Self::Replay, Self::Pack, Self::Compact];

    pub(super) const fn command(self) -> Command {
        [Command::Replay, Command::Pack, Command::Compact][self as usize]
    }

    pub(super) const fn name(self) -> &'static str {
        ["replay", "pack", "compact"][self as usize]
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a number of seeds, or a list of seeds such as [7, 8]")]
pub(super) enum Seeds {
    Count(u64),
    List(Vec<u64>),
}

/// A smaller version of the study, to try it out.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Quick {
    /// Options that are added or replaced.
    #[serde(default)]
    pub options: Map,
    /// Factors whose levels are replaced.
    #[serde(default)]
    pub vary: Map,
    /// Other seeds.
    pub seeds: Option<Seeds>,
}

/// A figure. Factors that are on no axis and make no panels make the series.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Figure {
    /// The name of its files, without an ending.
    pub name: String,
    /// How it is drawn.
    #[serde(default)]
    pub kind: Kind,
    /// What it shows.
    pub metric: Option<Metrics>,
    /// The factor along lines, of bars, or of a heat map's columns.
    pub x: Option<String>,
    /// The factor of a heat map's rows.
    pub y: Option<String>,
    /// The factors that make the series. If this is given, no other factor may be left.
    pub series: Option<Names>,
    /// A factor with a panel for each level, `metric` for a panel for each metric, or a list of panels.
    pub panels: Option<Panels>,
    /// The levels that are shown of some factors.
    #[serde(default)]
    pub only: Map,
    /// Shows the paired difference to the baseline instead of the value.
    pub compare: Option<Compare>,
    /// What is shown of the seeds.
    #[serde(default)]
    pub statistic: Statistic,
    /// What bands and whiskers show. By default `ci` for means, and else `range`.
    pub error: Option<Error>,
    /// The scales that are logarithmic: `x`, `y`, or `shade` in a heat map. The values of bars are `y`.
    pub log: Option<Names>,
    /// Whether panels share the scale of their values. By default they do, unless it is linear and their largest
    /// values differ more than 20 times.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scales: Option<Scales>,
    /// The label of the axis of x.
    pub x_label: Option<String>,
    /// The label of the axis of y.
    pub y_label: Option<String>,
    /// The ends of the axis of x; null leaves one to the data.
    pub x_range: Option<[Option<f64>; 2]>,
    /// The ends of the axis of y.
    pub y_range: Option<[Option<f64>; 2]>,
    /// Values from elsewhere, in the units of the axes.
    #[serde(default)]
    pub reference: Vec<Reference>,
    /// The caption. ${OPTION} is the value that its runs had, ${OPTION.PART} a part of one such as cpu=0.27, and
    /// a closing % gives a share in percent: ${usage-ratio.cpu%}. By default the page lists the options.
    pub caption: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    /// A metric over the factor x, or one that ends in `_over_time` over time.
    #[default]
    Lines,
    /// A metric for each level of the factor x.
    Bars,
    /// A point for each run, with two metrics as x and y.
    Scatter,
    /// A metric as a shade, over the factors x and y.
    Heatmap,
    /// The cumulative distribution of a metric: over tasks or machines if it is a distribution, else over seeds.
    Cdf,
    /// A metric as a mark on the CDF of a reference's quantiles.
    Rank,
    /// The metric `schedule` of the first seed: a row for each job, with its wait and its run.
    Gantt,
    /// A row for each level, with the metric as a mark below the quantiles of a reference.
    Strip,
}

/// A metric, a list of metrics, or metrics by their labels.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a metric, a list of metrics, or labels with metrics")]
pub(super) enum Metrics {
    Named(Names),
    Labelled(Map),
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a name or a list of names")]
pub(super) enum Names {
    One(String),
    Many(Vec<String>),
}

impl Names {
    pub(super) fn all(&self) -> &[String] {
        match self {
            Self::One(name) => std::slice::from_ref(name),
            Self::Many(names) => names,
        }
    }
}

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected a factor, `metric`, or a list of panels with title, metric, only, label and reference"
)]
pub(super) enum Panels {
    By(String),
    List(Vec<Panel>),
}

/// A panel of a figure.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Panel {
    /// Its title.
    #[serde(default)]
    pub title: String,
    /// What it shows instead of the figure's metric.
    pub metric: Option<Metrics>,
    /// The levels that it shows of some factors.
    #[serde(default)]
    pub only: Map,
    /// The label of the metric's axis. Panels with different labels have different scales.
    pub label: Option<String>,
    /// Its own values from elsewhere.
    #[serde(default)]
    pub reference: Vec<Reference>,
}

/// A value from elsewhere, such as a paper. It has one of `value`, `at` and `quantiles`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Reference {
    /// Its name in the legend.
    pub name: String,
    /// A line at this value of the metric.
    pub value: Option<f64>,
    /// A line at this value of the factor x.
    pub at: Option<f64>,
    /// A CDF through evenly spaced quantiles from the least to the most, such as a sorted sample.
    pub quantiles: Option<Vec<f64>>,
    /// In a figure of the kind `rank` or `strip`, the levels whose marks are shown with these quantiles.
    #[serde(default)]
    pub only: Map,
}

/// A table with a row for each combination of levels.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    /// The name of its LaTeX file, without the ending.
    pub name: String,
    /// Its columns. By default the main metrics.
    pub metric: Option<Metrics>,
    /// A factor whose levels are columns instead of rows.
    pub columns: Option<String>,
    /// The levels that are shown of some factors.
    #[serde(default)]
    pub only: Map,
    /// Shows the paired difference to the baseline instead of the value.
    pub compare: Option<Compare>,
    /// What is shown of the seeds.
    #[serde(default)]
    pub statistic: Statistic,
    /// What stands beside a value. By default `ci` for means, and else `range`.
    pub error: Option<Error>,
    /// The caption, as for a figure.
    pub caption: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Compare {
    /// The value minus the baseline's.
    Difference,
    /// That in percent of the baseline's.
    Percent,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Statistic {
    #[default]
    Mean,
    Median,
    P90,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Error {
    /// The 95 % confidence interval of the mean.
    Ci,
    /// The least and the most of any seed.
    Range,
    /// Nothing.
    None,
}

/// A mistake in a study.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mistake {
    /// Path of the field, such as `vary.policy[2]`.
    pub field: String,
    pub problem: String,
}

pub(super) fn mistake<T>(
    field: impl Into<String>,
    problem: impl Into<String>,
) -> Result<T, Mistake> {
    Err(Mistake { field: field.into(), problem: problem.into() })
}

/// Says which of the known names may be meant, or else lists them.
pub(super) fn hint<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known: Vec<&str> = known.into_iter().collect();
    let distance = |known: &&&str| strsim::damerau_levenshtein(name, known);
    match known.iter().min_by_key(distance).filter(|near| distance(near) <= name.len().div_ceil(4))
    {
        Some(near) => format!("did you mean `{near}`?"),
        None if known.is_empty() => "there is none".to_owned(),
        None => format!("known are {}", known.join(", ")),
    }
}

/// The text of a study, in YAML or JSON.
#[derive(Clone, Debug)]
pub struct Source {
    /// Name of the file in messages; `None` if the user has no such text, so that lines would say nothing.
    file: Option<String>,
    pub(super) text: String,
    pub(super) study: Study,
    lines: Lines,
    /// The field of that file from which the study was made, if it is not the whole.
    within: Option<String>,
}

/// Reads a document. Messages name `file` and lines only if there is one.
pub(super) fn parse<T: DeserializeOwned>(
    file: Option<&String>,
    text: &str,
    expected: &str,
) -> anyhow::Result<(T, Lines)> {
    let place = |line| file.map_or(String::new(), |file| format!("{file}:{line}: "));
    let Entry { lines, spec } = jobfile::parse_document::<Value>(text)
        .map_err(|fault| anyhow!("{}{}", place(fault.line), fault.problem))?;
    anyhow::ensure!(spec.is_object(), "{}expected {expected}", place(lines.first()));
    let read = serde_path_to_error::deserialize(spec).map_err(|error| {
        let (field, problem) = (error.path().to_string(), error.into_inner().to_string());
        let named = if field == "." { String::new() } else { format!("field `{field}`: ") };
        let problem = problem.replace("a sequence", "a list").replace("a map", "names with values");
        anyhow!("{}{named}{problem}", place(lines.of(&field)))
    })?;
    Ok((read, lines))
}

pub(super) fn error_in(
    file: Option<&String>,
    lines: &Lines,
    Mistake { field, problem }: Mistake,
) -> anyhow::Error {
    let place = file.map(|file| format!("{file}:{}: ", lines.of(&field)));
    anyhow!("{}field `{field}`: {problem}", place.unwrap_or_default())
}

impl Source {
    /// Reads a file.
    ///
    /// # Errors
    /// If it cannot be read or is no study; the message names line and field.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let (file, text) = jobfile::read_text(path).map_err(anyhow::Error::msg)?;
        Self::parse(Some(file), text)
    }

    /// Reads a text. Messages name `file` and lines only if there is one.
    ///
    /// # Errors
    /// If it is no study.
    pub fn parse(file: Option<String>, text: String) -> anyhow::Result<Self> {
        let (study, lines) =
            parse(file.as_ref(), &text, "a study, which begins like `run: replay`")?;
        Ok(Self { file, text, study, lines, within: None })
    }

    /// Lets messages point to the field of another file, from which the study was made.
    pub(super) fn within(self, origin: Option<(String, Lines)>, field: String) -> Self {
        let Some((file, lines)) = origin else { return self };
        Self { file: Some(file), lines, within: Some(field), ..self }
    }

    pub(super) fn error(&self, Mistake { field, problem }: Mistake) -> anyhow::Error {
        let field = match &self.within {
            Some(within) if field.starts_with("options") => {
                let own = format!("{within}.{field}");
                // A case inherits the options of its suite.
                let is_inherited = self.lines.has(&field) && !self.lines.has(&own);
                if is_inherited { field } else { own }
            }
            Some(within) => within.clone(),
            None => field,
        };
        error_in(self.file.as_ref(), &self.lines, Mistake { field, problem })
    }
}
