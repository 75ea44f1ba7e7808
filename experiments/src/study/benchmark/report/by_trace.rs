//! What each trace contributes to the means of the summary, so that no mean hides that one trace makes most of it.

use fauxmaster::metrics::distinct;
use replay::metrics::Unit;

use super::contest::Field;
use super::csv::csv;
use super::findings::listing;
use super::priorities::report::over_random;
use super::summary::Summary;
use super::tables::{Cell, formatter, table};
use crate::chart::table::Table;
use crate::number::signed_percent;
use crate::output::Output;
use crate::study::benchmark::Benchmark;
use crate::study::benchmark::method::Question;
use crate::study::results::fields;

/// A column of the summary.
pub(super) struct Headline<'s> {
    pub name: String,
    field: &'s Field<'s>,
    scale: Scale,
}

/// What the values of a column are.
#[derive(Clone, Copy)]
enum Scale {
    ExtraMachines,
    /// The logarithm of a multiple of the random control's value.
    LogOverRandom,
    Absolute(Unit),
}

pub(super) fn headlines<'s>(summary: &'s Summary<'s>) -> Vec<Headline<'s>> {
    let of_searches = |question| {
        summary.rankings_of(question).map(|ranking| Headline {
            name: ranking.column(),
            field: &ranking.distances,
            scale: Scale::ExtraMachines,
        })
    };
    let of_harms = summary.main_harms().map(|harm| Headline {
        name: harm.column(),
        field: &harm.field,
        scale: Scale::Absolute(harm.measure.unit),
    });
    let of_priorities = summary.priorities.iter().map(|overview| Headline {
        name: format!("delay with {}", overview.recovery.name()),
        field: &overview.delay,
        scale: Scale::LogOverRandom,
    });
    let all =
        of_searches(Question::Capacity).chain(of_harms).chain(of_searches(Question::SafeCapacity));
    all.chain(of_priorities).collect()
}

impl Headline<'_> {
    /// Makes the table of the terms of each entrant's mean. It has no rows if the mean has only one term.
    pub(super) fn table(&self, benchmark: &Benchmark) -> Table {
        let terms = || self.field.standings.iter().flat_map(|standing| &standing.terms);
        let names = distinct(terms().map(|term| term.name.clone()));
        let format = |value: f64| match self.scale {
            Scale::ExtraMachines => signed_percent(value, 1),
            Scale::LogOverRandom => over_random(libm::exp(value)),
            Scale::Absolute(unit) => formatter(unit, terms().map(|term| term.value.value))(value),
        };

        let rows = self.field.standings.iter().filter(|_| names.len() > 1).map(|standing| {
            let cell = |name: &String| match standing.terms.iter().find(|term| term.name == *name) {
                Some(term) => Cell::plain(term.value.exact().map_or("censored".to_owned(), format)),
                None => Cell::absent(),
            };
            let mark = if standing.is_barred { "\u{a0}†" } else { "" };
            [Cell::plain(format!("{}{mark}", standing.entrant.name))]
                .into_iter()
                .chain(names.iter().map(cell))
                .collect()
        });
        let columns = ["policy".to_owned()].into_iter().chain(names.iter().cloned()).collect();
        let mean =
            if matches!(self.scale, Scale::LogOverRandom) { "geometric mean" } else { "mean" };
        let note = format!("The summary's “{}” is the {mean} of these columns.", self.name);
        table(benchmark, columns, rows, note)
    }
}

/// Explains the mark of a mean that one trace dominates.
pub(super) fn caveat(headlines: &[Headline<'_>]) -> Option<String> {
    let describe = |Headline { name, field, .. }: &Headline<'_>| {
        let terms = field.standings.iter().filter_map(|standing| field.dominant_term(standing));
        match &*distinct(terms.map(|term| &*term.name)) {
            [] => None,
            [trace] => Some(format!("{trace} in “{name}”")),
            _ => Some(format!("different ones in “{name}” (see by-trace.csv)")),
        }
    };
    listing("* One trace or case makes most of this mean", headlines.iter().filter_map(describe))
}

pub(super) fn of_terms(headlines: &[Headline<'_>]) -> Output {
    let mut rows = Vec::new();
    for Headline { name, field, scale } in headlines {
        let plain =
            |value| if matches!(scale, Scale::LogOverRandom) { libm::exp(value) } else { value };
        for standing in &field.standings {
            for term in &standing.terms {
                rows.push((
                    fields([name, &*standing.entrant.name, &term.name]),
                    vec![term.value.exact().map(plain)],
                ));
            }
        }
    }
    csv("by-trace.csv", "summary,policy,trace,value", rows.into_iter())
}
