//! The contests of each question over all traces, and the figure of machines against harm.

use std::collections::BTreeSet;

use fauxmaster::metrics::distinct;

use super::answers::{Answers, Measure, SAFETY_MEASURES};
use super::contest::{
    Contest, Field, Interval, Observation, Samples, Standing, Verdict, mean_over_traces,
};
use super::priorities::{self, Overview};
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
    pub priorities: Vec<Overview<'b>>,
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

impl Harm<'_> {
    /// Returns the heading of its column in the summary.
    pub(super) fn column(&self) -> String {
        match self.setting {
            "" => self.measure.label.to_owned(),
            setting => format!("{}, {setting}", self.measure.label),
        }
    }
}

impl<'b> Ranking<'b> {
    /// Returns the heading of its column in the summary.
    pub(super) fn column(&self) -> String {
        if self.question == Question::Capacity {
            format!("capacity at {}", self.tolerance)
        } else {
            "safe capacity".to_owned()
        }
    }

    /// Whether an entrant is compared with the best score, and not with its own plain version.
    pub(super) fn ranks(&self, benchmark: &Benchmark, entrant: &Entrant) -> bool {
        is_ranked(benchmark, self.question, entrant)
    }

    pub(super) fn tally(&self, entrant: &Entrant) -> Option<Tally<'b>> {
        let distance =
            |contest: &&'b Contest<'b>| Some((contest.case, contest.distances(entrant)?.median()));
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
        let over_bound = Standing::over_traces(entrant, &self.contests, |contest| {
            let machines = contest.field.samples_of(entrant)?;
            Some(machines.minus(&contest.bounds, contest.bounds.mean()?))
        });

        let lost_trace_count = trace_count(with(Verdict::Loss));
        Some(Tally {
            worst_case: if worst.value == 0.0 { "" } else { &case.name },
            worst,
            over_bound: over_bound.and_then(|standing| standing.center.exact()),
            won_trace_count: trace_count(with(Verdict::Win).chain(with(Verdict::Loss)))
                - lost_trace_count,
            lost_trace_count,
            lost_synthetic_count: with(Verdict::Loss)
                .filter(|contest| contest.case.role.source.is_none())
                .count(),
        })
    }
}

fn is_ranked(benchmark: &Benchmark, question: Question, entrant: &Entrant) -> bool {
    question != Question::Capacity || benchmark.plain_version_of(entrant).is_none()
}

/// Returns the machines of the best score, of which distances are shares.
fn best_mean(contest: &Contest<'_>) -> Option<f64> {
    contest.field.best()?.mean()
}

/// Summarizes some contests. `samples_of` returns multiples of a contest's `unit_of`, and the threshold is scaled likewise.
pub(super) fn field_of<'b>(
    benchmark: &'b Benchmark,
    contests: &[&Contest<'_>],
    samples_of: impl Fn(&Contest<'_>, &Entrant) -> Option<Samples>,
    unit_of: impl Fn(&Contest<'_>) -> Option<f64>,
) -> Field<'b> {
    let standing =
        |entrant| Standing::over_traces(entrant, contests, |contest| samples_of(contest, entrant));
    let threshold = mean_over_traces(contests, |contest| {
        Some(Observation {
            value: contest.field.threshold? / unit_of(contest)?,
            is_censored: false,
        })
    });
    Field {
        standings: benchmark.entrants.iter().filter_map(standing).collect(),
        threshold: threshold.map(|threshold| threshold.value),
    }
}

impl<'b> Summary<'b> {
    pub(super) fn of(
        benchmark: &'b Benchmark,
        method: &'b Method,
        answers: &'b Answers<'b>,
    ) -> Self {
        let ranking = |question, tolerance: &'b String| {
            let contests = answers.select(question, |contest| contest.tolerance == tolerance);
            let distances = field_of(
                benchmark,
                &contests,
                |contest, entrant| {
                    contest.distances(entrant).filter(|_| is_ranked(benchmark, question, entrant))
                },
                best_mean,
            );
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
                let field = field_of(
                    benchmark,
                    &contests,
                    |contest, entrant| contest.field.samples_of(entrant).cloned(),
                    |_| Some(1.0),
                );
                harms.extend((!field.standings.is_empty()).then_some(Harm {
                    setting,
                    measure,
                    field,
                }));
            }
        }
        Self { rankings, harms, priorities: priorities::overviews(benchmark, answers) }
    }

    pub(super) fn rankings_of(&self, question: Question) -> impl Iterator<Item = &Ranking<'b>> {
        self.rankings.iter().filter(move |ranking| ranking.question == question)
    }

    /// Iterates over the first measure of each setting, which is the unserved CPU if the cases have usage.
    pub(super) fn main_harms(&self) -> impl Iterator<Item = &Harm<'b>> {
        self.harms.chunk_by(|a, b| a.setting == b.setting).map(|harms| &harms[0])
    }

    /// Draws a panel for each setting, with a point for each entrant. Capacity is that of the first tolerance.
    pub(super) fn trade_off(&self, scope: &str) -> Option<Chart> {
        let ranking = self
            .rankings_of(Question::Capacity)
            .find(|ranking| !ranking.distances.standings.is_empty())?;
        let mut panels = Vec::new();
        for (group, harm) in self.main_harms().enumerate() {
            let series = harm.field.standings.iter().filter_map(|standing| {
                let datum = point(ranking.distances.standing_of(standing.entrant)?, standing)?;
                Some(
                    Series::new(&standing.entrant.name, Mark::Points, [datum])
                        .of_policy(&standing.entrant.name),
                )
            });
            let x = Axis::linear(format!(
                "Extra machines (%), if {} of the demand may wait",
                ranking.tolerance
            ));
            let y = Axis {
                group,
                range: [Some(0.0), None],
                ..Axis::linear(format!("{} (%)", harm.measure.label))
            };
            panels.push(Panel::new(harm.setting, x, y, series));
        }
        let note = format!(
            "Lower left is better. Extra machines are relative to the best policy in each case. \
             The two axes come from different benchmark cases. \
             Points are medians and whiskers are quartiles, averaged over traces. {scope}"
        );
        (!panels.is_empty())
            .then(|| Chart { note, ..Chart::new("Trade-off between machines and harm", panels) })
    }
}

/// Makes a point in percent.
fn point(distance: &Standing<'_>, harm: &Standing<'_>) -> Option<Datum> {
    let whiskers = |Interval { low, high }| [100.0 * low, 100.0 * high];
    Some(Datum {
        x_error: distance.quartiles.map(whiskers),
        y_error: harm.quartiles.map(whiskers),
        ..Datum::at(100.0 * distance.center.exact()?, 100.0 * harm.center.exact()?)
    })
}
