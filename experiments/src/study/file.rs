//! A study as its file has it. The doc comments of these types are the descriptions in the JSON Schema.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use fauxmaster::measure::Command;
use jobfile::{Entry, Lines};
use schemars::JsonSchema;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use warnings::{Problem, problem};

use crate::chart::look::{Hue, Marker};

/// Names with values, in the order of the file.
pub(super) type Map = serde_json::Map<String, Value>;

/// A study: one command, run for every combination of the factors' levels and every seed.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Study {
    /// The title of the HTML report.
    pub title: Option<String>,
    /// An introductory paragraph below the report's title.
    pub about: Option<String>,
    /// The `fauxmaster` command that each run executes, or `inflate` for the arrivals of the FGD paper.
    pub run: Run,
    /// Command options for all runs, without the leading `--`. In a value, ${NAME} is replaced by the run's level of
    /// the factor NAME, and ${seed} by the run's seed.
    #[serde(default)]
    pub options: Map,
    /// The factors to vary, each with its levels (values). A factor can be a command option with a list of values, or
    /// a variable with a list of values that `options` uses as ${NAME}. It can also be a name of your choice with
    /// named levels, each of which sets several options. In Python, the factor `policy.NAME` varies a parameter of the
    /// custom policies.
    #[serde(default)]
    pub vary: Map,
    /// Combinations of levels to skip. Each entry maps one or more factors to a level or a list of levels.
    #[serde(default)]
    pub exclude: Vec<Map>,
    /// The levels that the other levels are compared with, paired by seed. The default is the first policy if the
    /// study varies the policy, and otherwise the first level of the first factor.
    pub baseline: Option<Map>,
    /// A list of seeds, or a number N for the seeds 1 to N. The default is 5.
    pub seeds: Option<Seeds>,
    /// Whether each seed also draws a bootstrap resample of the jobs. Seeds always control tie-breaking and the
    /// random choice of machines.
    #[serde(default)]
    pub resample: bool,
    /// The metrics to include in the CSV files and in the default figures and tables. By default, the CSV files
    /// include all metrics. In Python, a metric can also be a function of a replay.
    #[serde(default)]
    pub metrics: Vec<String>,
    /// The figures to draw. By default, each main metric gets one figure.
    pub figures: Option<Vec<Figure>>,
    /// The tables to write. By default, one table shows the main metrics, and another shows their differences from
    /// the baseline.
    pub tables: Option<Vec<Table>>,
    /// Display names for factors, levels and metrics in figures and tables, such as `easy: EASY backfilling`. Use the
    /// key FACTOR=LEVEL to rename a level of only one factor. CSV files keep the original names.
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    pub labels: Map,
    /// The colours and markers of levels in figures, such as `mine: { colour: red, marker: diamond }`. The keys are
    /// those of `labels`. By default, a policy's colour and marker follow from its name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub styles: BTreeMap<String, Style>,
    /// Where PDF and LaTeX output puts the note that explains the seeds and intervals. By default, the note of a figure
    /// goes into its caption, and that of a table stands below the table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub notes: Option<Notes>,
    /// Settings that `--quick` overrides to run a smaller version of the study.
    pub quick: Option<Quick>,
}

/// The look of a level in figures.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Style {
    /// The colour of the level's lines, markers and bars.
    #[serde(alias = "color")]
    pub colour: Option<Hue>,
    /// The marker of the level's points. It also chooses the dashes of lines and the hatching of bars.
    pub marker: Option<Marker>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Notes {
    /// Put the note below the figure or table.
    Below,
    /// Put the note in the file NAME.caption.tex, after the caption if there is one.
    Caption,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Scales {
    /// Panels with the same axis label share one scale.
    Shared,
    /// Each panel has its own scale.
    Own,
}

/// A command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Run {
    Replay,
    Pack,
    Compact,
    Inflate,
}

impl Run {
    pub(super) const ALL: [Self; 4] = [Self::Replay, Self::Pack, Self::Compact, Self::Inflate];

    pub(super) const fn command(self) -> Command {
        [Command::Replay, Command::Pack, Command::Compact, Command::Inflate][self as usize]
    }

    pub(super) const fn name(self) -> &'static str {
        ["replay", "pack", "compact", "inflate"][self as usize]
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
    /// Options that extend or override the study's `options`.
    #[serde(default)]
    pub options: Map,
    /// Replacement levels for factors of the study.
    #[serde(default)]
    pub vary: Map,
    /// The seeds to use instead of the study's `seeds`.
    pub seeds: Option<Seeds>,
}

/// A figure. Factors that are not used for an axis or for panels become the series.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub(super) struct Figure {
    /// The figure's file name, without an extension.
    pub name: String,
    /// The type of plot.
    #[serde(default)]
    pub kind: Kind,
    /// The metric to plot, a list of metrics, or a map from labels to metrics.
    pub metric: Option<Metrics>,
    /// The factor whose levels form the x axis of a line plot, the bars of a bar chart, or the columns of a heat map.
    pub x: Option<String>,
    /// The factor whose levels form the rows of a heat map.
    pub y: Option<String>,
    /// The factors whose levels are drawn as separate series. If you set this field, it must list every varying
    /// factor that the figure does not otherwise use.
    pub series: Option<Names>,
    /// How to split the figure into panels. Give a factor for one panel per level, `metric` for one panel per metric,
    /// or a list of panels.
    pub panels: Option<Panels>,
    /// A filter that maps factors to the levels to show.
    #[serde(default)]
    pub only: Map,
    /// Show the paired difference from the baseline instead of the metric's value.
    pub compare: Option<Compare>,
    /// The statistic that summarises the seeds.
    #[serde(default)]
    pub statistic: Statistic,
    /// What error bands and error bars show. The default is `ci` for means, and `range` for other statistics.
    pub error: Option<Error>,
    /// The axes with a logarithmic scale: `x`, `y`, or `shade` for a heat map's colours. In a bar chart, `y` is the
    /// value axis.
    pub log: Option<Names>,
    /// Whether panels share the scale of the value axis. By default they do, unless the scale is linear and the
    /// panels' maxima differ by a factor of more than 20.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scales: Option<Scales>,
    /// The label of the x axis.
    pub x_label: Option<String>,
    /// The label of the y axis.
    pub y_label: Option<String>,
    /// The minimum and maximum of the x axis. Write `null` for a bound that should follow the data.
    pub x_range: Option<[Option<f64>; 2]>,
    /// The minimum and maximum of the y axis. Write `null` for a bound that should follow the data.
    pub y_range: Option<[Option<f64>; 2]>,
    /// Reference values to draw, such as a paper's results, in the units of the axes.
    #[serde(default)]
    pub reference: Vec<Reference>,
    /// The figure's caption. ${OPTION} is replaced by the option's value in the figure's runs. ${OPTION.PART} selects
    /// one part of a value such as cpu=0.27,ram=0.79. A trailing % formats a fraction as a percentage, as in
    /// ${usage-ratio.cpu%}. Without a caption, the HTML report lists the options.
    pub caption: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Kind {
    /// A line plot of a metric against the factor `x`. A metric whose name ends in `_over_time` is plotted against
    /// time.
    #[default]
    Lines,
    /// A bar chart of a metric for each level of the factor `x`.
    Bars,
    /// A scatter plot of two metrics, with one point per run.
    Scatter,
    /// A heat map of a metric, with the factor `x` as columns and the factor `y` as rows.
    Heatmap,
    /// The cumulative distribution function (CDF) of a metric. The CDF is over tasks or machines if the metric has a
    /// value for each of them, and otherwise over seeds.
    Cdf,
    /// The CDF of a reference's `quantiles`, with a marker that shows where the metric's value falls.
    Rank,
    /// A Gantt chart of the metric `schedule` for the first seed. Each row shows when one job waited and ran.
    Gantt,
    /// A strip plot with one row per level. Each row marks the metric's value below a reference's `quantiles`.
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
    /// The panel's title.
    #[serde(default)]
    pub title: String,
    /// The metric to plot in this panel instead of the figure's metric.
    pub metric: Option<Metrics>,
    /// A filter that maps factors to the levels to show.
    #[serde(default)]
    pub only: Map,
    /// The label of the metric's axis. Panels with different labels have different scales.
    pub label: Option<String>,
    /// Reference values to draw in this panel only.
    #[serde(default)]
    pub reference: Vec<Reference>,
}

/// A reference value, such as a paper's result. Set exactly one of `value`, `at` and `quantiles`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Reference {
    /// The reference's name in the legend.
    pub name: String,
    /// Draw a line at this value of the metric.
    pub value: Option<f64>,
    /// Draw a line at this value of the factor `x`.
    pub at: Option<f64>,
    /// Draw a CDF through these evenly spaced quantiles, listed from minimum to maximum. A sorted sample is such a
    /// list.
    pub quantiles: Option<Vec<f64>>,
    /// In a `rank` or `strip` figure, the levels whose results are compared with this reference's quantiles.
    #[serde(default)]
    pub only: Map,
}

/// A table with a row for each combination of levels.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    /// The name of the table's LaTeX file, without the extension.
    pub name: String,
    /// The metrics to show as columns. The default is the main metrics.
    pub metric: Option<Metrics>,
    /// A factor whose levels are columns instead of rows.
    pub columns: Option<String>,
    /// A filter that maps factors to the levels to show.
    #[serde(default)]
    pub only: Map,
    /// Show the paired difference from the baseline instead of the metric's value.
    pub compare: Option<Compare>,
    /// The statistic that summarises the seeds.
    #[serde(default)]
    pub statistic: Statistic,
    /// The uncertainty to print next to each value. The default is `ci` for means, and `range` for other statistics.
    pub error: Option<Error>,
    /// The table's caption, which can use the same placeholders as a figure's caption.
    pub caption: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub(super) enum Compare {
    /// The metric's value minus the baseline's value.
    Difference,
    /// The difference from the baseline, as a percentage of the baseline's value.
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
    /// The minimum and maximum over all seeds.
    Range,
    /// Show no uncertainty.
    None,
}

/// A mistake in a study.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Mistake {
    /// Path of the field, such as `vary.policy[2]`.
    pub field: String,
    pub problem: Problem,
}

pub(super) fn mistake<T>(
    field: impl Into<String>,
    problem: impl Into<Problem>,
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
    /// The field `version`, which only [`stored`](super::stored) reads.
    pub(super) version: Option<Value>,
    /// The release whose defaults the study has.
    pub(super) edition: fauxmaster::run::Edition,
    /// As in [`Planned`](super::plan::Planned).
    pub(super) is_of_version_2: bool,
    lines: Lines,
    /// The field of that file from which the study was made, if it is not the whole.
    within: Option<String>,
    /// The file that the study was read from.
    pub(super) path: Option<PathBuf>,
}

/// Reads a document, whose fields `prepare` sees first. Messages name `file` and lines only if there is one.
pub(super) fn parse<T: DeserializeOwned>(
    file: Option<&String>,
    text: &str,
    expected: &str,
    prepare: impl FnOnce(&mut Map) -> Result<(), Mistake>,
) -> anyhow::Result<(T, Lines)> {
    let place = |line| file.map_or(String::new(), |file| format!("{file}:{line}: "));
    let Entry { lines, mut spec } = jobfile::parse_document::<Value>(text)
        .map_err(|fault| anyhow!("{}{}", place(fault.line), fault.problem))?;
    let Some(fields) = spec.as_object_mut() else {
        anyhow::bail!("{}expected {expected}", place(lines.first()));
    };
    prepare(fields).map_err(|mistake| error_in(file, &lines, mistake))?;
    let read = serde_path_to_error::deserialize(spec).map_err(|error| {
        let (field, problem) = (error.path().to_string(), error.into_inner().to_string());

        let problem = problem.replace("a sequence", "a list").replace("a map", "names with values");
        match field.as_str() {
            "." => anyhow!("{}{problem}", place(lines.of(&field))),
            _ => error_in(file, &lines, Mistake { field, problem: problem.into() }),
        }
    })?;
    Ok((read, lines))
}

pub(super) fn error_in(
    file: Option<&String>,
    lines: &Lines,
    Mistake { field, problem }: Mistake,
) -> anyhow::Error {
    let line = lines.of(&field);
    let problem = match file {
        Some(file) => problem!(
            BadField,
            "{file}:{line}: field `{field}`: {problem}",
            file,
            line,
            field,
            problem
        ),
        None => problem!(BadField, "field `{field}`: {problem}", field, problem),
    };
    problem.into()
}

impl Source {
    /// Reads a file.
    ///
    /// # Errors
    /// If it cannot be read or is no study; the message names line and field.
    pub fn read(path: &Path) -> anyhow::Result<Self> {
        let (file, text) = jobfile::read_text(path).map_err(anyhow::Error::msg)?;
        Ok(Self { path: Some(path.to_owned()), ..Self::parse(Some(file), text)? })
    }

    /// Reads a text. Messages name `file` and lines only if there is one.
    ///
    /// # Errors
    /// If it is no study.
    pub fn parse(file: Option<String>, text: String) -> anyhow::Result<Self> {
        let mut version = None;
        let expected = "a study, which begins like `run: replay`";
        let (study, lines) = parse(file.as_ref(), &text, expected, |fields| {
            version = fields.shift_remove("version");
            Ok(())
        })?;
        Ok(Self {
            file,
            text,
            study,
            version,
            edition: Default::default(),
            is_of_version_2: false,
            lines,
            within: None,
            path: None,
        })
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
