//! What a reader has to know before the first result of a study: the warnings of its runs, the settings that differ unasked,
//! and the usual mistakes in a design. Each caution appears once, and names its cure.
//!
//! A new check is a method of [`Check`] in one of the submodules, a line in [`of`], and a row in `docs/reference/study-rules.md`.

mod fairness;
mod runs;
mod seeds;
mod workload;

use std::collections::BTreeSet;

use fauxmaster::measure::values::Extent;
use fauxmaster::metrics::distinct;
use serde::Serialize;

use crate::study::file::Statistic;
use crate::study::inputs::Input;
use crate::study::results::Results;
use crate::study::view;

/// A sentence above the results, without its full stop.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Caution {
    /// Whether the results may be wrong because of it. Otherwise it only limits what they show.
    is_warning: bool,
    text: String,
}

impl Caution {
    const fn warning(text: String) -> Self {
        Self { is_warning: true, text }
    }

    const fn note(text: String) -> Self {
        Self { is_warning: false, text }
    }

    /// Returns the line for a terminal. `prefix` names the study if there are several.
    pub(super) fn line(&self, prefix: &str) -> String {
        let kind = if self.is_warning { "warning" } else { "note" };
        format!("{kind}: {}\n", self.sentence(prefix))
    }

    /// Returns the text for Python to raise; `None` for a note.
    pub(super) fn as_warning(&self, prefix: &str) -> Option<String> {
        self.is_warning.then(|| self.sentence(prefix))
    }

    fn sentence(&self, prefix: &str) -> String {
        format!("{prefix}{}", self.text.replace(char::is_control, " "))
    }
}

/// Returns the cautions of a study, with the warnings first.
pub(super) fn of(results: &Results<'_>, inputs: &[Input]) -> Vec<Caution> {
    let named = results.study.named_metrics();
    let has_defaults =
        results.study.study.figures.is_none() || results.study.study.tables.is_none();
    let of_defaults = view::main(results.study).into_iter().filter(|_| has_defaults);
    let shown = distinct(named.into_iter().chain(of_defaults));
    let check = Check {
        results,
        inputs,
        numbers: shown.iter().filter(|metric| results.has(metric)).cloned().collect(),
        shown,
        finished: (0..results.study.requests.len()).filter(|&own| results.is_whole(own)).collect(),
    };

    let mut cautions = check.of_runs();
    cautions.extend(check.confounders());
    let of_design = [
        Check::idle,
        Check::overloaded,
        Check::cold,
        Check::mostly_warm_up,
        Check::without_effect,
        Check::seeds,
        Check::free_preemption,
        Check::hidden_prices,
        Check::sweeps,
        Check::many,
    ];
    cautions.extend(of_design.into_iter().filter_map(|find| find(&check)));
    cautions.sort_by_key(|caution| !caution.is_warning);
    cautions
}

struct Check<'a> {
    results: &'a Results<'a>,
    /// The files that the options name.
    inputs: &'a [Input],
    /// The metrics that the study shows, and those of them that are single numbers.
    shown: Vec<String>,
    numbers: Vec<String>,
    /// The configurations that have all their runs.
    finished: Vec<usize>,
}

impl Check<'_> {
    /// Names the configurations to which a caution applies, unless these are all.
    fn scope(&self, configurations: &BTreeSet<usize>) -> String {
        if self.finished.iter().all(|configuration| configurations.contains(configuration)) {
            return String::new();
        }
        format!("with {}, ", self.results.study.design.describe(configurations))
    }

    fn those(&self, is_chosen: impl Fn(usize) -> bool) -> Option<BTreeSet<usize>> {
        let chosen: BTreeSet<usize> =
            self.finished.iter().copied().filter(|&own| is_chosen(own)).collect();
        (!chosen.is_empty()).then_some(chosen)
    }

    fn mean(&self, configuration: usize, metric: &str) -> Option<f64> {
        self.results.sample(configuration, metric, None).statistic(Statistic::Mean)
    }

    fn extent(&self, configuration: usize) -> Option<Extent> {
        self.results.records(configuration).next()?.header().extent
    }

    /// Returns the configurations that are compared with a baseline.
    fn compared(&self) -> impl Iterator<Item = usize> {
        self.finished.iter().copied().filter(|&own| {
            self.results
                .study
                .design
                .baseline(own)
                .is_some_and(|base| base != own && self.results.is_whole(base))
        })
    }
}
