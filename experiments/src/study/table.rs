//! The tables of a study.

use std::collections::BTreeMap;

use fauxmaster::metrics::distinct;

use super::file::{self, Compare, Metrics, Mistake, Names, Statistic};
use super::labels::Labels;
use super::plan::Planned;
use super::results::{Results, Sample, Tally};
use super::view::{self, Caveats, Metric, Note, SeedsShown, Summary};
use crate::chart::table::Table;
use crate::number::{count, counted, decimal, signed};

/// A table that is checked against the design.
#[derive(Debug)]
pub(super) struct Layout {
    pub name: String,
    pub caption: Option<String>,
    summary: Summary,
    metrics: Vec<Metric>,
    pub configurations: Vec<usize>,
    /// The factor whose levels are columns.
    across: Option<usize>,
}

pub(super) fn all(study: &Planned) -> Result<Vec<Layout>, Mistake> {
    let Some(tables) = &study.study.tables else {
        let default = |name: &str, compare| file::Table {
            name: name.to_owned(),
            compare,
            ..file::Table::default()
        };
        let summary = Layout::of(study, &default("summary", None), "tables")?;
        // Where a baseline is excluded, only the others are compared.
        let design = &study.design;
        let paired: Vec<usize> = (0..design.configurations.len())
            .filter(|&it| design.baseline(it).is_some_and(|base| base != it))
            .collect();
        let differences = (!paired.is_empty()).then(|| Layout {
            name: "differences".to_owned(),
            caption: None,
            summary: Summary { compare: Some(Compare::Difference), ..summary.summary },
            metrics: summary.metrics.clone(),
            configurations: paired,
            across: None,
        });
        return Ok([summary].into_iter().chain(differences).collect());
    };
    view::check_names(tables.iter().map(|it| &it.name), "tables")?;
    tables
        .iter()
        .enumerate()
        .map(|(index, table)| Layout::of(study, table, &format!("tables[{index}]")))
        .collect()
}

impl Layout {
    fn of(study: &Planned, table: &file::Table, field: &str) -> Result<Self, Mistake> {
        let summary = Summary::new(table.compare, table.statistic, table.error, field)?;
        let metrics =
            table.metric.clone().unwrap_or_else(|| Metrics::Named(Names::Many(view::main(study))));
        let metrics = Metric::all(study, &metrics, &format!("{field}.metric"))?;
        metrics.iter().try_for_each(|it| it.number(&format!("{field}.metric")))?;
        let filter = study.design.filter(&table.only, &format!("{field}.only"))?;
        Ok(Self {
            name: table.name.clone(),
            caption: table.caption.clone(),
            metrics,
            configurations: summary.select(study, &[&filter], field)?,
            across: table
                .columns
                .as_ref()
                .map(|it| study.design.factor(it, &format!("{field}.columns")))
                .transpose()?,
            summary,
        })
    }

    /// Returns the number of differences from a baseline that the table shows.
    pub(super) fn difference_count(&self) -> usize {
        self.summary.compare.map_or(0, |_| self.configurations.len() * self.metrics.len())
    }

    /// Says what the table shows, if the study does not.
    pub(super) fn subject(&self, study: &Planned, labels: &Labels<'_>) -> String {
        match self.summary.compare {
            Some(_) => {
                format!(
                    "Differences from {}, paired by seed.",
                    labels.joined(&study.design.baseline)
                )
            }
            None => "Results per configuration.".to_owned(),
        }
    }

    /// Fills the table in; `None` if runs are missing.
    pub(super) fn table(
        &self,
        results: &Results<'_>,
        labels: &Labels<'_>,
    ) -> Option<(Table, Note)> {
        let (study, design) = (results.study, &results.study.design);
        if !self.summary.is_whole(results, &self.configurations) {
            return None;
        }
        let mut down = view::varied(study, &self.configurations, &[self.across]);
        // What is compared is named, even if there is only one of it.
        down.extend(
            design
                .baseline
                .iter()
                .map(|it| it.0)
                .filter(|&it| self.summary.compare.is_some() && Some(it) != self.across),
        );
        down.sort_unstable();
        down.dedup();
        let mut caveats = Caveats::default();
        let has_tally = self.summary.compare.is_some()
            && self.summary.statistic == Statistic::Mean
            && self.across.is_none();
        let table = match has_tally {
            true => self.with_tallies(results, labels, &down, &mut caveats),
            false => self.with_metrics_as_columns(results, labels, &down, &mut caveats),
        };
        let seeds = SeedsShown::Summarised { errors: "In brackets" };
        let mut text = self.summary.note((study, labels), &self.configurations, seeds, caveats);
        if let ([metric], Some(_)) = (&self.metrics[..], self.across) {
            text = format!("{}. {text}", labels.measured(metric, self.summary.compare));
        }
        if has_tally {
            text += " The ratio is that of the means. Lower and Higher count the seeds below and above the baseline.";
        }
        let names = table.rows.iter().flat_map(|row| &row[..table.name_count]);
        let texts: Vec<&String> = names.chain(&table.columns).collect();
        let note =
            Note::new(text, labels.oracles(&self.configurations, self.summary.compare, &texts));
        Some((Table { note: note.whole(), ..table }, note))
    }

    /// Makes a row for each configuration and metric, with the difference, the ratio and the seeds on each side.
    /// `down` has the factors that name a row.
    fn with_tallies(
        &self,
        results: &Results<'_>,
        labels: &Labels<'_>,
        down: &[usize],
        caveats: &mut Caveats,
    ) -> Table {
        let measured = |metric: &Metric| labels.measured(metric, self.summary.compare);
        let has_several = self.metrics.len() > 1;
        let mut columns: Vec<String> = down.iter().map(|&factor| labels.factor(factor)).collect();
        columns.extend(has_several.then(|| "Metric".to_owned()));
        let name_count = columns.len();
        columns.push(if has_several {
            "Difference".to_owned()
        } else {
            measured(&self.metrics[0])
        });
        columns.extend(["Ratio", "Lower", "Higher"].map(str::to_owned));

        let mut table = Table::new(name_count, columns);
        for metric in &self.metrics {
            for &configuration in &self.configurations {
                let levels = &results.study.design.configurations[configuration];
                let mut row: Vec<String> =
                    down.iter().map(|&factor| labels.level(factor, levels[factor])).collect();
                row.extend(has_several.then(|| measured(metric)));
                let sample = self.summary.sample(results, configuration, metric, caveats);
                row.push(self.cell(&sample, metric, caveats));

                let Tally { ratio, lower_count, higher_count, .. } =
                    results.tally(configuration, &metric.name);
                row.push(ratio.map_or("–".to_owned(), shown_ratio));
                row.extend([lower_count, higher_count].map(count));
                table.rows.push(row);
            }
        }
        table
    }

    fn with_metrics_as_columns(
        &self,
        results: &Results<'_>,
        labels: &Labels<'_>,
        down: &[usize],
        caveats: &mut Caveats,
    ) -> Table {
        let design = &results.study.design;
        let column = |configuration: usize| {
            self.across.map(|factor| design.configurations[configuration][factor])
        };
        let mut levels = distinct(self.configurations.iter().map(|&it| column(it)));
        levels.sort_unstable();
        let heads = self.metrics.iter().flat_map(|metric| {
            let label = labels.measured(metric, self.summary.compare);
            levels.iter().map(move |level| match self.across.zip(*level) {
                Some((factor, level)) if self.metrics.len() == 1 => labels.spoken(factor, level),
                Some((factor, level)) => format!("{label}; {}", labels.spoken(factor, level)),
                None => label.clone(),
            })
        });
        let mut table =
            Table::new(down.len(), down.iter().map(|&it| labels.factor(it)).chain(heads));
        let mut rows: BTreeMap<Vec<usize>, Vec<usize>> = BTreeMap::new();
        for &configuration in &self.configurations {
            rows.entry(down.iter().map(|&it| design.configurations[configuration][it]).collect())
                .or_default()
                .push(configuration);
        }
        for configurations in rows.into_values() {
            let mut row: Vec<String> = down
                .iter()
                .map(|&factor| {
                    labels.level(factor, design.configurations[configurations[0]][factor])
                })
                .collect();
            for (metric, level) in self
                .metrics
                .iter()
                .flat_map(|metric| levels.iter().map(move |level| (metric, level)))
            {
                let found = configurations.iter().find(|&&it| column(it) == *level);
                let sample = found.map(|&it| self.summary.sample(results, it, metric, caveats));
                row.push(self.cell(&sample.unwrap_or_default(), metric, caveats));
            }
            table.rows.push(row);
        }
        table
    }

    fn cell(&self, sample: &Sample, metric: &Metric, caveats: &mut Caveats) -> String {
        let Some(value) = sample.statistic(self.summary.statistic) else { return "–".to_owned() };
        let uncut = sample.error(self.summary.error).filter(|[low, high]| low < high);
        let error = uncut.map(|ends| metric.within_range(ends, value, self.summary.compare));
        caveats.is_cut |= error != uncut;
        // The far end of a skewed interval must not round the value and the near end away.
        let size = match error {
            Some([low, high]) if value == 0.0 => (high - low) / 2.0,
            _ => value.abs(),
        };
        let is_whole = value.fract() == 0.0
            && error.is_none_or(|ends| ends.iter().all(|it| it.fract() == 0.0));
        // Three digits, and two below 1; nobody needs more than hundredths of a percent, or thousandths.
        let is_percent = matches!(metric.unit(self.summary.compare), Some("%" | "points"));
        let steps = &[100.0, 10.0, 0.1][..if is_percent { 2 } else { 3 }];
        let decimals = if is_whole { 0 } else { steps.iter().take_while(|&&it| size < it).count() };
        let shown = |value| {
            if self.summary.compare.is_some() {
                signed(value, decimals)
            } else {
                decimal(value, decimals)
            }
        };
        // An end that is rounded to 0 keeps its sign, which tells whether the interval includes 0.
        let end = |value: f64| match shown(value) {
            text if self.summary.compare.is_none() => text,
            text if value != 0.0 && text == shown(0.0) => {
                format!("{}{text}", if value < 0.0 { '−' } else { '+' })
            }
            text => text,
        };
        let bound =
            if sample.is_censored && self.summary.compare.is_none() { "≥\u{a0}" } else { "" };
        let beside =
            error.map_or(String::new(), |[low, high]| format!(" ({} to {})", end(low), end(high)));
        let seeds = match sample.absent_count {
            0 => String::new(),
            _ => format!(" [{}]", counted(sample.values.len(), "seed")),
        };
        format!("{bound}{}{beside}{seeds}", shown(value))
    }
}

/// Writes a ratio with enough digits to tell it from 0 and from 1.
fn shown_ratio(ratio: f64) -> String {
    let decimals = if ratio >= 100.0 {
        0
    } else if ratio >= 10.0 {
        1
    } else if ratio != 0.0 && ratio < 0.1 || ratio != 1.0 && (ratio - 1.0).abs() < 0.1 {
        3
    } else {
        2
    };
    decimal(ratio, decimals)
}
