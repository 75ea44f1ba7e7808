//! The tables for programs. `docs/reference/benchmark.md` describes their columns.

use super::answers::{Answers, MACHINES, SAFETY_MEASURES, observe};
use super::contest::{Contest, Samples, Standing};
use super::summary::{Summary, trace_count};
use crate::number::significant;
use crate::output::Output;
use crate::study::benchmark::method::{Question, Recovery};
use crate::study::benchmark::runs::Outcome;
use crate::study::benchmark::search::Found;
use crate::study::benchmark::{Benchmark, Entrant};
use crate::study::results::fields;

const RUN_COLUMNS: &str = "case,policy,seed,kind,tolerance";

const SEARCH_COLUMNS: &str = "machines,bound,censored,demand_waiting,large_task_wait_s,preemptions,moves,spread,cpu_unserved,memory_shortage_share";

/// Makes a CSV file. Each row has texts, and then numbers.
pub(super) fn csv(
    name: &str,
    head: &str,
    rows: impl Iterator<Item = (String, Vec<Option<f64>>)>,
) -> Output {
    let line = |(texts, numbers): (String, Vec<Option<f64>>)| {
        let numbers: Vec<String> =
            numbers.into_iter().map(|number| number.map(significant).unwrap_or_default()).collect();
        format!("{texts}{}\n", numbers.join(","))
    };
    Output::fixed(
        name.to_owned(),
        format!("{head}\n{}", rows.map(line).collect::<String>()).into_bytes(),
    )
}

const fn kind(entrant: &Entrant) -> &'static str {
    if entrant.is_score { "score" } else { "scheduler" }
}

fn flag(is_so: bool) -> Option<f64> {
    Some(u8::from(is_so).into())
}

/// Returns the values of [`SEARCH_COLUMNS`].
fn search_values(found: &Found) -> [Option<f64>; 10] {
    [
        Some(found.machines),
        Some(found.bound),
        flag(found.is_censored),
        found.waiting,
        found.large_wait_s,
        found.preemptions,
        found.moves,
        found.spread,
        found.cpu_unserved,
        found.memory_shortage_share,
    ]
}

fn run_fields(Outcome { case, entrant, part, .. }: &Outcome<'_>) -> String {
    fields([&*case.name, &entrant.name, &part.seed.to_string(), kind(entrant), part.tolerance])
}

/// Makes the files that have a row for each run.
pub(super) fn of_runs(outcomes: &[Outcome<'_>], answers: &Answers<'_>) -> [Output; 4] {
    let of_question = |question| {
        outcomes.iter().filter(move |outcome| {
            outcome.case.role.question == question && outcome.record.is_some()
        })
    };
    let search = |outcome: &Outcome<'_>, first: &[Option<f64>]| {
        Some((run_fields(outcome), [first, &search_values(&outcome.found?)].concat()))
    };
    let head = |first: &str| format!("{RUN_COLUMNS},{first}{SEARCH_COLUMNS}");

    let capacity = of_question(Question::Capacity).filter_map(|outcome| search(outcome, &[]));
    let factors = of_question(Question::SafeCapacity).filter_map(|outcome| {
        search(outcome, &[outcome.part.factor, flag(outcome.part.is_for_tuning())])
    });
    let chosen =
        answers.chosen.iter().filter_map(|outcome| search(outcome, &[outcome.part.factor]));
    let safety = of_question(Question::Safety).map(|outcome| {
        let observations = SAFETY_MEASURES.map(|measure| observe(outcome, measure.key));
        let is_censored = observations.iter().flatten().any(|observation| observation.is_censored);
        let values = observations
            .map(|observation| Some(observation?.value))
            .into_iter()
            .chain([flag(is_censored)]);
        (
            fields([&*outcome.case.name, &outcome.entrant.name, &outcome.part.seed.to_string()]),
            values.collect(),
        )
    });
    let measures = SAFETY_MEASURES.map(|measure| measure.key).join(",");
    [
        csv("scorecard.csv", &head(""), capacity),
        csv("safety.csv", &format!("case,policy,seed,{measures},recovery_censored"), safety),
        csv("safe-capacity.csv", &head("factor,"), chosen),
        csv("factors.csv", &head("factor,tuning,"), factors),
    ]
}

pub(super) fn of_timings(outcomes: &[Outcome<'_>]) -> Output {
    let of_capacity = outcomes.iter().filter(|outcome| outcome.part.factor.is_none());
    let rows = of_capacity
        .filter_map(|outcome| Some((run_fields(outcome), vec![outcome.found?.decision_s])));
    Output {
        deterministic: false,
        ..csv("timings.csv", &format!("{RUN_COLUMNS},decision_s"), rows)
    }
}

/// Returns the columns of a mean and of the two ends of its interval.
fn estimate(samples: Option<&Samples>) -> Vec<Option<f64>> {
    let interval = samples.and_then(Samples::interval);
    vec![
        samples.and_then(Samples::mean),
        interval.map(|interval| interval.low),
        interval.map(|interval| interval.high),
    ]
}

/// Makes `cases.csv`, which compares each entrant's machines with those of its best rival.
pub(super) fn of_cases(answers: &Answers<'_>) -> Output {
    let mut rows = Vec::new();
    for contest @ Contest { case, field, .. } in
        answers.contests.iter().filter(|contest| contest.measure == MACHINES)
    {
        for Standing { entrant, samples, .. } in &field.standings {
            let rival = field.best_except(Some(entrant));
            let texts = [
                &*case.name,
                &entrant.name,
                kind(entrant),
                case.role.question.name(),
                contest.tolerance,
                field.verdict(entrant).map_or("", |verdict| verdict.name()),
                rival.map_or("", |rival| &rival.entrant.name),
            ];
            let over_best = contest.distances(entrant).and_then(|distances| distances.mean());
            let over_rival =
                rival.map(|rival| samples.minus(&rival.samples, rival.samples.center().value));
            let mut numbers =
                vec![flag(case.is_control), samples.mean(), contest.bounds.mean(), over_best];
            numbers.extend(estimate(over_rival.as_ref()));
            numbers.push(flag(samples.censored_count() > 0));
            rows.push((fields(texts), numbers));
        }
    }
    csv(
        "cases.csv",
        "case,policy,kind,question,tolerance,verdict,rival,control,machines,bound,over_best,over_rival,low,high,censored",
        rows.into_iter(),
    )
}

/// Makes `pairs.csv`, which compares each entrant with each other one in every measure.
pub(super) fn of_pairs(answers: &Answers<'_>) -> Output {
    let mut rows = Vec::new();
    for Contest { case, measure, tolerance, recovery, field, .. } in &answers.contests {
        let is_ranked = SAFETY_MEASURES.iter().all(|known| known.key != *measure || known.is_harm);
        for own in &field.standings {
            for rival in
                field.standings.iter().filter(|rival| rival.entrant.name != own.entrant.name)
            {
                let verdict = if !is_ranked {
                    ""
                } else if own.is_barred || rival.is_barred {
                    "barred"
                } else {
                    field.compare(own, rival).name()
                };
                let texts = [
                    &*case.name,
                    tolerance,
                    measure,
                    &own.entrant.name,
                    &rival.entrant.name,
                    verdict,
                ];
                let mut numbers = estimate(Some(&own.samples.minus(&rival.samples, 1.0)));
                let counts = [own.samples.0.len(), own.samples.higher_count(&rival.samples)];
                numbers.extend(counts.map(|count| Some(count as f64)));
                let recovery = recovery.map_or("", Recovery::name);
                rows.push((fields(texts.into_iter().chain([recovery])), numbers));
            }
        }
    }
    let head = "case,tolerance,measure,policy,rival,verdict,recovery,difference,low,high,samples,samples_higher";
    csv("pairs.csv", head, rows.into_iter())
}

pub(super) fn of_summary(benchmark: &Benchmark, summary: &Summary<'_>) -> Output {
    let mut rows = Vec::new();
    for ranking in &summary.rankings {
        for entrant in benchmark.entrants.iter().filter(|entrant| ranking.ranks(benchmark, entrant))
        {
            let Some(tally) = ranking.tally(entrant) else { continue };
            let texts = [
                &*entrant.name,
                kind(entrant),
                ranking.question.name(),
                ranking.tolerance,
                tally.worst_case,
            ];
            let mut numbers = vec![Some(tally.worst.value), flag(tally.worst.is_censored)];
            numbers.extend(with_quartiles(ranking.distances.standing_of(entrant)));
            numbers.push(tally.over_bound);
            let counts = [
                trace_count(ranking.contests.iter().copied()),
                tally.won_trace_count,
                tally.lost_trace_count,
                tally.lost_synthetic_count,
            ];
            numbers.extend(counts.map(|count| Some(count as f64)));
            numbers.extend([
                Some(benchmark.version.into()),
                flag(benchmark.is_quick),
                Some(benchmark.seed_count.into()),
            ]);
            rows.push((fields(texts), numbers));
        }
    }
    let head = "policy,kind,question,tolerance,worst_case,worst,censored,mean,first_quartile,third_quartile,over_bound,\
                traces,traces_won,traces_lost,synthetic_lost,suite_version,quick,seeds";
    csv("summary.csv", head, rows.into_iter())
}

pub(super) fn of_safety_summary(summary: &Summary<'_>) -> Output {
    let rows = summary.harms.iter().flat_map(|harm| {
        harm.field.standings.iter().map(|standing| {
            (
                fields([&*standing.entrant.name, harm.setting, harm.measure.key]),
                with_quartiles(Some(standing)),
            )
        })
    });
    csv("safety-summary.csv", "policy,setting,measure,mean,first_quartile,third_quartile", rows)
}

fn with_quartiles(standing: Option<&Standing<'_>>) -> Vec<Option<f64>> {
    let quartiles = standing.and_then(|standing| standing.quartiles);
    vec![
        standing.and_then(|standing| standing.center.exact()),
        quartiles.map(|quartiles| quartiles.low),
        quartiles.map(|quartiles| quartiles.high),
    ]
}
