//! What figures and tables call factors, levels and metrics. A level that saw the future is named an oracle.

use fauxmaster::measure::names::title;
use fauxmaster::metrics::distinct;

use super::code::parameter_name;
use super::design::is_bare;
use super::file::{Compare, Mistake, hint, mistake};
use super::options::written;
use super::plan::Planned;
use super::results::Results;
use super::view::Metric;
use crate::chart::table::oracles_are;

/// Most configurations that a sentence names as oracles.
const ORACLES_MAX: usize = 3;

/// The labels of a study.
#[derive(Debug)]
pub(super) struct Labels<'a> {
    study: &'a Planned,
    /// Whether each configuration is an oracle.
    oracles: Vec<bool>,
    /// Whether each level of each factor makes all its configurations oracles, where another level does not.
    marks: Vec<Vec<bool>>,
}

/// Checks that each label and each style belongs to something.
pub(super) fn check(study: &Planned) -> Result<(), Mistake> {
    let (design, mut known) = (&study.design, Vec::new());
    for (index, factor) in design.factors.iter().enumerate() {
        known.push(factor.name.clone());
        for level in
            factor.levels.iter().chain(design.other_levels.get(index).into_iter().flatten())
        {
            known.extend([level.clone(), format!("{}={level}", factor.name)]);
        }
    }
    for (name, label) in &study.study.labels {
        let field = format!("labels.{name}");
        if !known.contains(name) && study.quantity(name).is_err() {
            let hint = hint(name, known.iter().map(String::as_str));
            return mistake(field, format!("this is no metric, factor or level; {hint}"));
        }
        if !(label.is_string() || label.is_number()) {
            return mistake(field, "expected a text");
        }
    }
    known.retain(|name| {
        design.factors.iter().all(|factor| factor.name != *name || factor.levels.contains(name))
    });
    if let Some(name) = study.study.styles.keys().find(|name| !known.contains(name)) {
        let hint = hint(name, known.iter().map(String::as_str));
        return mistake(format!("styles.{name}"), format!("this is no level; {hint}"));
    }
    Ok(())
}

fn in_words(factor: &str) -> String {
    parameter_name(factor).map_or_else(|| factor.replace('-', " "), |name| name.replace('_', " "))
}

impl<'a> Labels<'a> {
    pub(super) fn of(results: &Results<'a>) -> Self {
        let design = &results.study.design;
        let oracles: Vec<bool> =
            (0..design.configurations.len()).map(|it| results.is_oracle(it)).collect();
        let mut marks: Vec<Vec<bool>> = design
            .factors
            .iter()
            .map(|it| vec![oracles.contains(&false); it.levels.len()])
            .collect();
        for (levels, _) in design.configurations.iter().zip(&oracles).filter(|it| !it.1) {
            marks.iter_mut().zip(levels).for_each(|(marks, &level)| marks[level] = false);
        }
        Self { study: results.study, oracles, marks }
    }

    fn own(&self, name: &str) -> Option<String> {
        self.study.study.labels.get(name).and_then(written)
    }

    fn own_of_level(&self, factor: usize, level: usize) -> Option<String> {
        let factor = &self.study.design.factors[factor];
        let level = &factor.levels[level];
        self.own(&format!("{}={level}", factor.name)).or_else(|| self.own(level))
    }

    /// Returns the label of a factor within a sentence.
    fn factor_within(&self, factor: usize) -> String {
        let name = &self.study.design.factors[factor].name;
        self.own(name).unwrap_or_else(|| in_words(name))
    }

    /// Returns the label of a factor's axis or column.
    pub(super) fn factor(&self, factor: usize) -> String {
        let name = &self.study.design.factors[factor].name;
        // A name with an underscore is a symbol, such as t_job.
        let plain =
            || if in_words(name).contains('_') { name.clone() } else { title(&in_words(name), "") };
        self.own(name).unwrap_or_else(plain)
    }

    /// Returns the label of a level where its factor is named beside it.
    pub(super) fn level(&self, factor: usize, level: usize) -> String {
        self.unmarked(factor, level) + self.oracle_mark(factor, level)
    }

    /// Returns the label of a level that stands alone.
    pub(super) fn spoken(&self, factor: usize, level: usize) -> String {
        self.spoken_unmarked(factor, level) + self.oracle_mark(factor, level)
    }

    /// Returns the user's label for a level, or else the level's name.
    fn unmarked(&self, factor: usize, level: usize) -> String {
        let name = &self.study.design.factors[factor].levels[level];
        self.own_of_level(factor, level).unwrap_or_else(|| name.clone())
    }

    /// Returns the label of a level that stands alone, without the mark of an oracle.
    fn spoken_unmarked(&self, factor: usize, level: usize) -> String {
        let needs_factor = self.own_of_level(factor, level).is_none()
            && is_bare(&self.study.design.factors[factor].levels[level]);
        match needs_factor {
            true => format!("{} {}", self.factor_within(factor), self.unmarked(factor, level)),
            false => self.unmarked(factor, level),
        }
    }

    /// Returns what follows the label of an oracle, unless the user's label already calls the level one.
    fn oracle_mark(&self, factor: usize, level: usize) -> &'static str {
        let is_named = self.unmarked(factor, level).to_lowercase().contains("oracle");
        if self.marks[factor][level] && !is_named { " (oracle)" } else { "" }
    }

    pub(super) fn joined(&self, levels: &[(usize, usize)]) -> String {
        let each = levels.iter().map(|&(factor, level)| self.spoken(factor, level));
        each.collect::<Vec<_>>().join(", ")
    }

    /// Returns the label of a metric without its unit.
    pub(super) fn metric(&self, metric: &Metric) -> String {
        let own = metric.own_label.clone().or_else(|| self.own(&metric.name));
        let label = own.unwrap_or_else(|| metric.quantity.title.clone());
        // The unit is added later, since a comparison changes it.
        let unit = metric.unit(None).map(|unit| format!(" ({unit})")).unwrap_or_default();
        label.strip_suffix(&unit).unwrap_or(&label).to_owned()
    }

    /// Returns the same with the unit of shown values.
    pub(super) fn measured(&self, metric: &Metric, compare: Option<Compare>) -> String {
        metric.with_unit(&self.metric(metric), compare)
    }

    /// Says what an oracle is, if one of these configurations or baselines is one. Returns a sentence for the
    /// note, and one that has to stay in the figure or table, since its `texts` do not name every oracle.
    pub(super) fn oracles(
        &self,
        configurations: &[usize],
        compare: Option<Compare>,
        texts: &[&String],
    ) -> [Option<String>; 2] {
        let design = &self.study.design;
        let baselines = configurations.iter().filter_map(|&it| compare.and(design.baseline(it)));
        let shown = distinct(configurations.iter().copied().chain(baselines));
        let oracles: Vec<usize> = shown.iter().copied().filter(|&it| self.oracles[it]).collect();
        let levels = |configuration: usize| {
            let all = design.configurations[configuration].iter().copied().enumerate();
            Vec::from_iter(all.filter(|it| design.factors[it.0].levels.len() > 1))
        };
        let is_named = |(factor, level): (usize, usize)| {
            let label = self.level(factor, level);
            self.marks[factor][level] && texts.iter().any(|it| it.contains(&label))
        };
        let name = |configuration: usize| {
            let levels = levels(configuration).into_iter();
            let labels = levels.map(|(factor, level)| self.spoken_unmarked(factor, level));
            labels.collect::<Vec<_>>().join(", ")
        };
        let unnamed: Vec<String> = oracles
            .iter()
            .filter(|&&it| !levels(it).into_iter().any(is_named))
            .map(|&configuration| name(configuration))
            .collect();
        let which = match unnamed.len() {
            0 => {
                return [
                    (!oracles.is_empty())
                        .then(|| "An oracle knows the true run times in advance.".to_owned()),
                    None,
                ];
            }
            count if count == shown.len() => "all runs".to_owned(),
            1..=ORACLES_MAX => unnamed.join("; "),
            count => {
                format!("{}; and {} more", unnamed[..ORACLES_MAX].join("; "), count - ORACLES_MAX)
            }
        };
        [None, Some(oracles_are(&which))]
    }
}
