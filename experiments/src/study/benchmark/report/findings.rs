//! The sentences that qualify the tables.

use fauxmaster::metrics::distinct;
use warnings::Warning;

use super::answers::{Answers, MACHINES};
use super::contest::Contest;
use super::priorities;
use super::summary::trace_count;
use crate::chart::table::oracles_are;
use crate::number::counted;
use crate::study::benchmark::Benchmark;
use crate::study::benchmark::method::Question;
use crate::study::benchmark::runs::Outcome;
use crate::study::benchmark::search::exceeds_tie;

/// Says what was run for the questions that a table or a figure shows, so that it can stand alone.
pub(super) fn scope(
    benchmark: &Benchmark,
    answers: &Answers<'_>,
    is_shown: impl Fn(Question) -> bool,
) -> String {
    let cases = || answers.contests.iter().filter(|contest| is_shown(contest.case.role.question));
    let contests = || cases().filter(|contest| !contest.case.is_control);
    let synthetic = contests().filter(|contest| contest.case.role.source.is_none());
    format!(
        "{}, version {}{}: {} and {}, with {} per case.",
        benchmark.title,
        benchmark.version,
        if benchmark.is_quick { ", QUICK" } else { "" },
        counted(trace_count(contests()), "independent trace"),
        counted(distinct(synthetic.map(|contest| &contest.case.name)).len(), "synthetic case"),
        counted(benchmark.seed_count, "sample"),
    )
}

/// Returns the controls in which the scores do not tie.
pub(super) fn failed_controls(answers: &Answers<'_>) -> Vec<String> {
    let fails = |Contest { case, field, .. }: &&Contest<'_>| {
        let best = field.best().map_or(0.0, |best| best.center().value);
        case.is_control
            && field
                .standings
                .iter()
                .any(|standing| standing.samples.mean().is_none_or(|mean| exceeds_tie(mean, best)))
    };
    answers.contests.iter().filter(fails).map(|contest| contest.case.name.clone()).collect()
}

/// Makes a sentence that ends in a list, unless the list is empty.
pub(super) fn listing(beginning: &str, items: impl Iterator<Item = String>) -> Option<String> {
    let items = distinct(items);
    (!items.is_empty()).then(|| format!("{beginning}: {}.", items.join(", ")))
}

/// Returns the names of the entrants of which some run gave such a warning.
fn entrants_with(outcomes: &[Outcome<'_>], is_wanted: fn(&Warning) -> bool) -> Vec<String> {
    let warned = outcomes.iter().filter(|outcome| outcome.warnings.iter().any(is_wanted));
    distinct(warned.map(|outcome| outcome.entrant.name.clone()))
}

/// Returns the caveats without which even the brief result would mislead.
pub(super) fn caveats(
    benchmark: &Benchmark,
    outcomes: &[Outcome<'_>],
    answers: &Answers<'_>,
) -> Vec<String> {
    let searches = || answers.contests.iter().filter(|contest| contest.measure == MACHINES);
    let left_out = searches().filter(|contest| contest.is_left_out);
    let censored = searches().flat_map(|contest| {
        let standings =
            contest.field.standings.iter().filter(|standing| standing.center.is_censored);
        standings.map(|standing| format!("{} in {}", standing.entrant.name, contest.case.name))
    });
    let waiting = benchmark.entrants.iter().flat_map(|entrant| {
        let cases = answers.cases_with_waiting(benchmark, entrant);
        cases.into_iter().map(|case| format!("{} in {}", entrant.name, case.name))
    });
    let oracles = entrants_with(outcomes, Warning::is_oracle);
    let whole_schedulers = benchmark.entrants.iter().filter(|entrant| {
        let has_capacity = searches().any(|contest| contest.field.standing_of(entrant).is_some());
        let is_in_means = has_capacity && benchmark.plain_version_of(entrant).is_none();
        !entrant.is_score && is_in_means
    });
    let sentences = [
        listing(
            "LEFT OUT, because runs are missing",
            answers.incomplete.iter().map(|case| case.name.clone()),
        ),
        listing(
            "A control case FAILS, because the policies do not tie",
            failed_controls(answers).into_iter(),
        ),
        listing("The search gave up, so the median is only a lower bound (censored)", censored),
        listing(
            "The means exclude these cases, which favours the policies with censored results",
            left_out.map(|contest| contest.case.name.clone()),
        ),
        listing(
            &format!(
                "† More than {} of the CPU demand waits, which hides shortages",
                benchmark.share
            ),
            waiting,
        ),
        listing(
            "These schedulers change more than placement, so their means cover only the replays",
            whole_schedulers.map(|entrant| entrant.name.clone()),
        ),
        factors_at_edge(answers),
        (!oracles.is_empty()).then(|| oracles_are(&oracles.join(", "))),
        (benchmark.seed_count < 2).then(|| {
            "One sample is too few for a confidence interval, so no policy wins or loses."
                .to_owned()
        }),
    ];
    sentences.into_iter().flatten().collect()
}

fn factors_at_edge(answers: &Answers<'_>) -> Option<String> {
    let at_edge = answers.chosen.iter().filter(|outcome| {
        let factors = &outcome.case.role.factors;
        [factors.first(), factors.last()].contains(&outcome.part.factor.as_ref())
    });
    listing(
        "The tuned request factor is at an end of the tested range, so a wider range may help",
        at_edge.map(|outcome| format!("{} in {}", outcome.entrant.name, outcome.case.name)),
    )
}

/// Returns the other findings.
pub(super) fn details(
    benchmark: &Benchmark,
    outcomes: &[Outcome<'_>],
    answers: &Answers<'_>,
) -> Vec<String> {
    let unsampled = benchmark.cases.iter().filter(|case| !case.is_sampled);
    let failed = failed_controls(answers);
    let passed = answers
        .contests
        .iter()
        .filter(|contest| contest.case.is_control && !failed.contains(&contest.case.name));
    let without_usage = outcomes.iter().filter(|outcome| {
        outcome.case.role.question == Question::Safety
            && outcome.record.is_some_and(|record| record.number("cpu_unserved").is_none())
    });

    let has_only_controls = benchmark.cases.iter().all(|case| case.is_control);

    let sentences = [
        priorities::report::behind_random(benchmark, answers),
        listing(
            "These cases have no usage data, so they cannot measure shortages",
            without_usage.map(|outcome| outcome.case.name.clone()),
        ),
        listing(
            "The samples of these cases differ only in machines and tie-breaking, not in the workload",
            unsampled.map(|case| case.name.clone()),
        ),
        listing(
            "All policies tie, as expected, in the control cases",
            passed.map(|contest| contest.case.name.clone()),
        ),
        // Controls have no table, which would name them.
        listing(
            "The policies are",
            outcomes
                .iter()
                .filter(|_| has_only_controls)
                .map(|outcome| outcome.entrant.name.clone()),
        ),
    ];
    let skipped = benchmark.skipped.iter().map(|(name, why)| format!("SKIPPED {name}: {why}."));
    sentences.into_iter().flatten().chain(skipped).collect()
}
