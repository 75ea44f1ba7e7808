//! The contests of each question over all traces, and the figure of machines against harm.

use std::collections::BTreeSet;

use fauxmaster::metrics::distinct;

use super::answers::{Answers, Measure, SAFETY_MEASURES};
use super::contest::{Contest, Field, Observation, Samples, Standing, Verdict, over_traces};
use crate::chart::{Axis, Chart, Datum, Mark, Panel, Series};
use crate::study::benchmark::method::{Method, Question};
use crate::study::benchmark::{Benchmark, Entrant};

/// The searches of one question at one tolerance.
pub(super) struct Ranking<'b> {
    pub question: Question,
    pub tolerance: &'b str,
    pub contests: Vec<&'b Contest<'b>>,
    /// The distances from each case's best score, over all traces.
    pub distances: Field<'b>,
}

/// One measure of the safety cases of one setting, over all traces.
pub(super) struct Harm<'b> {
    pub setting: &'b str,
    pub measure: &'static Measure,
    pub field: Field<'b>,
}

pub(super) struct Summary<'b> {
    pub rankings: Vec<Ranking<'b>>,
    pub harms: Vec<Harm<'b>>,
}

/// The record of an entrant in a ranking.
pub(super) struct Tally<'b> {
    pub worst_case: &'b str,
    pub worst: Observation,
    pub over_bound: Option<f64>,
    /// A trace is lost if one of its cases is. It is won if one of its cases is won and none is lost.
    pub won_trace_count: usize,
    pub lost_trace_count: usize,
    pub lost_synthetic_count: usize,
}

/// Counts the traces of some contests.
pub(super) fn trace_count<'c>(contests: impl IntoIterator<Item = &'c Contest<'c>>) -> usize {
    contests
        .into_iter()
        .filter_map(|contest| contest.case.role.source.as_ref())
        .collect::<BTreeSet<_>>()
        .len()
}

impl<'b> Ranking<'b> {
    pub(super) fn tally(&self, entrant: &Entrant) -> Option<Tally<'b>> {
        let distance =
            |contest: &&'b Contest<'b>| Some((contest.case, contest.distances(entrant)?.center()));
        let (case, worst) = self
            .contests
            .iter()
            .filter_map(distance)
            .max_by(|(_, a), (_, b)| a.value.total_cmp(&b.value))?;
        let with = |verdict| {
            self.contests
                .iter()
                .copied()
                .filter(move |contest| contest.field.verdict(entrant) == Some(verdict))
        };
        let over_bound = over_traces(&self.contests, |contest| {
            let ratio = contest.field.samples_of(entrant)?.mean()? / contest.bound?;
            Some(Samples::exact([ratio - 1.0].into_iter()))
        });

        let lost_trace_count = trace_count(with(Verdict::Loss));
        Some(Tally {
            worst_case: if worst.value == 0.0 { "" } else { &case.name },
            worst,
            over_bound: over_bound.and_then(|samples| samples.mean()),
            won_trace_count: trace_count(with(Verdict::Win).chain(with(Verdict::Loss)))
                - lost_trace_count,
            lost_trace_count,
            lost_synthetic_count: with(Verdict::Loss)
                .filter(|contest| contest.case.role.source.is_none())
                .count(),
        })
    }
}

fn field_of<'b>(
    benchmark: &'b Benchmark,
    samples_of: impl Fn(&Entrant) -> Option<Samples>,
) -> Field<'b> {
    Field(
        benchmark
            .entrants
            .iter()
            .filter_map(|entrant| Some(Standing { entrant, samples: samples_of(entrant)? }))
            .collect(),
    )
}

impl<'b> Summary<'b> {
    pub(super) fn of(
        benchmark: &'b Benchmark,
        method: &'b Method,
        answers: &'b Answers<'b>,
    ) -> Self {
        let ranking = |question, tolerance: &'b String| {
            let contests = answers.select(question, |contest| contest.tolerance == tolerance);
            let distances = field_of(benchmark, |entrant| {
                over_traces(&contests, |contest| contest.distances(entrant))
            });
            (!contests.is_empty()).then_some(Ranking { question, tolerance, contests, distances })
        };
        let of_capacity =
            method.tolerances.iter().filter_map(|tolerance| ranking(Question::Capacity, tolerance));
        let rankings =
            of_capacity.chain(ranking(Question::SafeCapacity, &benchmark.share)).collect();

        let mut harms = Vec::new();
        for setting in distinct(benchmark.cases.iter().map(|case| &*case.role.setting)) {
            for measure in &SAFETY_MEASURES {
                let contests = answers.select(Question::Safety, |contest| {
                    contest.measure == measure.key && contest.case.role.setting == setting
                });
                let field = field_of(benchmark, |entrant| {
                    over_traces(&contests, |contest| contest.field.samples_of(entrant).cloned())
                });
                harms.extend((!field.0.is_empty()).then_some(Harm { setting, measure, field }));
            }
        }
        Self { rankings, harms }
    }

    pub(super) fn rankings_of(&self, question: Question) -> impl Iterator<Item = &Ranking<'b>> {
        self.rankings.iter().filter(move |ranking| ranking.question == question)
    }

    /// Iterates over the first measure of each setting, which is the unserved CPU if the cases have usage.
    pub(super) fn main_harms(&self) -> impl Iterator<Item = &Harm<'b>> {
        self.harms.chunk_by(|a, b| a.setting == b.setting).map(|harms| &harms[0])
    }

    /// Draws a panel for each setting and tolerance, with a point for each entrant.
    pub(super) fn trade_off(&self, scope: &str) -> Option<Chart> {
        let mut panels = Vec::new();
        for (group, harm) in self.main_harms().enumerate() {
            for ranking in self
                .rankings_of(Question::Capacity)
                .filter(|ranking| !ranking.distances.0.is_empty())
            {
                let series = harm.field.0.iter().filter_map(|Standing { entrant, samples }| {
                    let datum = point(ranking.distances.samples_of(entrant)?, samples)?;
                    Some(Series::new(&entrant.name, Mark::Points, [datum]))
                });
                let title = format!(
                    "{}{}{} may wait",
                    harm.setting,
                    if harm.setting.is_empty() { "" } else { ", " },
                    ranking.tolerance
                );
                let x = Axis::linear("Capacity: machines over the best (%)");
                let y = Axis {
                    group,
                    range: [Some(0.0), None],
                    ..Axis::linear(format!("Safety: {} (%)", harm.measure.label))
                };
                panels.push(Panel::new(title, x, y, series));
            }
        }
        let note = format!(
            "Lower left is better. Capacity and safety are measured in different cases. \
             Whiskers are 95 % confidence intervals over the samples. {scope}"
        );
        (!panels.is_empty()).then(|| Chart { note, ..Chart::new("Machines against harm", panels) })
    }
}

/// Makes a point in percent.
fn point(distances: &Samples, harm: &Samples) -> Option<Datum> {
    Some(Datum {
        x_error: distances.interval().map(|interval| [100.0 * interval.low, 100.0 * interval.high]),
        y_error: harm
            .interval()
            .map(|interval| [100.0 * interval.low.max(0.0), 100.0 * interval.high]),
        ..Datum::at(100.0 * distances.mean()?, 100.0 * harm.mean()?)
    })
}
