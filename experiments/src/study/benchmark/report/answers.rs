//! Turns the runs of each case into contests, by the case's question.

use replay::metrics::Unit;

use super::contest::{Contest, Field, Observation, Samples, Standing};
use crate::study::benchmark::method::Question;
use crate::study::benchmark::runs::Outcome;
use crate::study::benchmark::{Benchmark, Case, Entrant};
use crate::study::why::threshold_of;

/// A column of a table about safety or priorities.
pub(in crate::study::benchmark) struct Measure {
    pub key: &'static str,
    pub(super) label: &'static str,
    pub(super) unit: Unit,
    /// Whether the lowest value wins. Empty machines are neither good nor bad by themselves.
    pub(super) is_harm: bool,
}

const fn harm(key: &'static str, label: &'static str, unit: Unit) -> Measure {
    Measure { key, label, unit, is_harm: true }
}

pub(in crate::study::benchmark) const SAFETY_MEASURES: [Measure; 8] = [
    harm("cpu_unserved", "CPU unserved", Unit::Share),
    harm("memory_shortage_share", "memory shortages", Unit::Share),
    harm("machine_exposure", "service on one machine", Unit::Share),
    harm("rack_exposure", "service in one rack", Unit::Share),
    harm("recovery_s", "mean recovery", Unit::Seconds),
    harm("recovery_max_s", "longest recovery", Unit::Seconds),
    harm("cpu_waiting", "CPU waiting", Unit::Share),
    Measure { key: "empty_machines", label: "empty machines", unit: Unit::Share, is_harm: false },
];

pub(super) const MACHINES: &str = "machines";

#[derive(Default)]
pub(super) struct Answers<'b> {
    pub contests: Vec<Contest<'b>>,
    /// The runs that count in the cases about safe capacity.
    pub chosen: Vec<&'b Outcome<'b>>,
    /// The cases with missing runs, which have no contests.
    pub incomplete: Vec<&'b Case>,
}

impl<'b> Answers<'b> {
    pub(super) fn of(benchmark: &'b Benchmark, outcomes: &'b [Outcome<'b>]) -> Self {
        let mut answers = Self::default();
        for outcomes in outcomes.chunk_by(|a, b| std::ptr::eq(a.case, b.case)) {
            let case = outcomes[0].case;
            match case.role.question {
                _ if outcomes.iter().any(|outcome| outcome.record.is_none()) => {
                    answers.incomplete.push(case)
                }
                Question::Capacity => {
                    for outcomes in outcomes.chunk_by(|a, b| a.part.tolerance == b.part.tolerance) {
                        answers.add(benchmark, MACHINES, outcomes.iter().collect());
                    }
                }
                Question::Safety => {
                    for measure in &SAFETY_MEASURES {
                        answers.add(benchmark, measure.key, outcomes.iter().collect());
                    }
                }
                Question::Priorities => {
                    for outcomes in outcomes.chunk_by(|a, b| a.part.recovery == b.part.recovery) {
                        answers.add_priorities(benchmark, outcomes);
                    }
                }
                Question::SafeCapacity => {
                    let mut chosen = Vec::new();
                    for entrant in &benchmark.entrants {
                        let own: Vec<_> = outcomes
                            .iter()
                            .filter(|outcome| outcome.entrant.name == entrant.name)
                            .collect();
                        chosen.extend(choose(&own, &case.role.factors));
                    }
                    answers.add(benchmark, MACHINES, chosen.clone());
                    answers.chosen.extend(chosen);
                }
            }
        }

        // The means at all tolerances cover the same cases. A user's policy removes no case from the means of its rivals.
        for contests in answers.contests.chunk_by_mut(|a, b| std::ptr::eq(a.case, b.case)) {
            let mut standings = contests.iter().flat_map(|contest| &contest.field.standings);
            let is_censored = standings.any(|standing| {
                standing.center.is_censored
                    && !benchmark.highlighted.contains(&standing.entrant.name)
                    && benchmark.plain_version_of(standing.entrant).is_none()
            });
            for contest in contests.iter_mut().filter(|contest| contest.measure == MACHINES) {
                contest.is_left_out = contest.field.best().is_none()
                    || is_censored && contest.case.role.question == Question::Capacity;
            }
        }
        answers
    }

    pub(super) fn add(
        &mut self,
        benchmark: &'b Benchmark,
        measure: &'static str,
        outcomes: Vec<&'b Outcome<'b>>,
    ) {
        self.contests.extend(contest_of(benchmark, measure, outcomes));
    }

    /// Returns the safety cases in which more of an entrant's CPU waits than the suite tolerates. A task that waits causes no
    /// shortage, so the other measures flatter the entrant there.
    pub(super) fn cases_with_waiting(
        &self,
        benchmark: &Benchmark,
        entrant: &Entrant,
    ) -> Vec<&'b Case> {
        let tolerated = benchmark
            .share
            .trim_end_matches('%')
            .parse()
            .map_or(0.0, |percent: f64| percent / 100.0);
        let contests = self.select(Question::Safety, |contest| {
            contest.measure == "cpu_waiting"
                && contest
                    .field
                    .standing_of(entrant)
                    .is_some_and(|standing| standing.center.value > tolerated)
        });
        contests.iter().map(|contest| contest.case).collect()
    }

    /// Returns the contests of a question that have a property, without the controls.
    pub(super) fn select(
        &self,
        question: Question,
        is_wanted: impl Fn(&Contest<'_>) -> bool,
    ) -> Vec<&Contest<'b>> {
        let of_question = self
            .contests
            .iter()
            .filter(|contest| contest.case.role.question == question && !contest.case.is_control);
        of_question.filter(|contest| is_wanted(contest)).collect()
    }
}

/// Returns the contest of the seeds in which all entrants have the measure. A seed without failures has no recovery.
pub(super) fn contest_of<'b>(
    benchmark: &'b Benchmark,
    measure: &'static str,
    mut outcomes: Vec<&'b Outcome<'b>>,
) -> Option<Contest<'b>> {
    let lacking = outcomes.iter().filter(|outcome| observe(outcome, measure).is_none());
    let lacking_seeds: Vec<u32> = lacking.map(|outcome| outcome.part.seed).collect();
    outcomes.retain(|outcome| !lacking_seeds.contains(&outcome.part.seed));
    let &Outcome { case, part, .. } = *outcomes.first()?;

    let mut standings = Vec::new();
    for entrant in benchmark.entrants.iter().filter(|entrant| entrant.takes_part(case)) {
        let own = outcomes.iter().filter(|outcome| outcome.entrant.name == entrant.name);
        let samples = Samples(own.filter_map(|outcome| observe(outcome, measure)).collect());
        standings.push(Standing::in_case(entrant, samples));
    }
    let by_seed = outcomes.chunk_by(|a, b| a.part.seed == b.part.seed);
    let bounds = by_seed.filter_map(|outcomes| Some(outcomes[0].found?.bound));
    Some(Contest {
        case,
        measure,
        tolerance: if measure == MACHINES { part.tolerance } else { "" },
        bounds: Samples::exact(bounds.filter(|_| case.role.question == Question::Capacity)),
        recovery: part.recovery,
        field: Field { standings, threshold: Some(threshold_of(measure)) },
        is_left_out: false,
        with_long_waits: Vec::new(),
    })
}

pub(super) fn observe(outcome: &Outcome<'_>, measure: &str) -> Option<Observation> {
    if measure == MACHINES {
        return outcome
            .found
            .map(|found| Observation { value: found.machines, is_censored: found.is_censored });
    }
    let record = outcome.record?;
    let (value, is_censored) =
        record.values().nth(record.names().split(' ').position(|name| name == measure)?)?;
    Some(Observation { value: value.parse().ok()?, is_censored })
}

/// Returns one entrant's runs on the reported seeds, at the factor that is best on the tuning seeds.
///
/// The best factor has the fewest unsafe results, and then the fewest machines. Among equals, the largest is the safest.
///
/// Below some factor, another resource decides the number of machines, and only chance tells the factors apart. So a factor
/// at an end of the range has to save more than one machine per seed.
fn choose<'b>(outcomes: &[&'b Outcome<'b>], factors: &[f64]) -> Vec<&'b Outcome<'b>> {
    let with_factor = |factor: f64| {
        outcomes.iter().copied().filter(move |outcome| outcome.part.factor == Some(factor))
    };
    let safe_machines = |outcome: &Outcome<'_>| {
        outcome.found.filter(|found| !found.is_censored).map(|found| found.machines)
    };
    let tuning = |factor| {
        with_factor(factor).filter(|outcome| outcome.part.is_for_tuning()).map(safe_machines)
    };
    let unsafe_count = |factor| tuning(factor).filter(Option::is_none).count();
    let machines = |factor| {
        let is_at_end = [factors.first(), factors.last()].contains(&Some(&factor));
        // The half breaks the tie of exactly one machine per seed.
        let handicap = if is_at_end { tuning(factor).count() as f64 + 0.5 } else { 0.0 };
        tuning(factor).flatten().sum::<f64>() + handicap
    };

    let best = factors.iter().rev().copied().min_by(|&a, &b| {
        unsafe_count(a).cmp(&unsafe_count(b)).then(machines(a).total_cmp(&machines(b)))
    });
    best.into_iter().flat_map(with_factor).filter(|outcome| !outcome.part.is_for_tuning()).collect()
}
