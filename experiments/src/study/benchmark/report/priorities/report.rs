//! What the report says about priorities: tables, sentences, the figure and `priorities.csv`.

use cell::Band;

use super::{
    DELAY, DELAY_OF_BANDS, METRICS, Overview, PRODUCTION_DELAY, borg_control, find, higher_bands,
    lost_work, measures, neglecting, with_long_delay,
};
use crate::chart::look::Choice;
use crate::chart::table::Table;
use crate::chart::{Axis, Chart, Datum, Mark, Panel, Series};
use crate::number::percent;
use crate::output::Output;
use crate::study::benchmark::entrants::{BORG_CONTROLS, NEVER_CONTROL, RANDOM_CONTROL};
use crate::study::benchmark::method::{Question, Recovery};
use crate::study::benchmark::report::answers::{Answers, Measure};
use crate::study::benchmark::report::contest::{Contest, Field, Standing, Verdict};
use crate::study::benchmark::report::csv::csv;
use crate::study::benchmark::report::findings::listing;
use crate::study::benchmark::report::tables::{ABOUT_MARKS, ABOUT_MEANS, Cell, table};
use crate::study::benchmark::runs::Outcome;
use crate::study::benchmark::{Benchmark, Entrant};
use crate::study::results::fields;
use crate::svg::Colour;

pub(in super::super) const ABOUT_DELAY: &str = "Delay is the share of the tasks' time that goes into waiting or into work that is lost, weighted by size.";

pub(in super::super) const ABOUT_OVERVIEW: &str = "Delay and lost work are relative to random preemption, which has 100\u{a0}%. The top band's delay is a plain share, and the mean over the samples.";

/// Formats a multiple of the random control's value.
pub(in super::super) fn over_random(ratio: f64) -> String {
    percent(ratio, 0)
}

/// A band is starved if its delay exceeds that under Borg's rule by this factor and by this share. Our choice.
const STARVED_FACTOR: f64 = 2.0;
const STARVED_SHARE: f64 = 0.2;

/// Makes the table of the whole question.
pub(in super::super) fn of_overviews(benchmark: &Benchmark, overviews: &[Overview<'_>]) -> Table {
    let mut columns = vec!["scheduler".to_owned()];
    for overview in overviews {
        columns.push(format!("delay with {}", overview.recovery.name()));
        if overview.recovery == Recovery::Restarts {
            columns.extend(
                ["lost work with restarts", "top band's delay with restarts"].map(String::from),
            );
        }
    }

    let row = |entrant: &Entrant| {
        let mut cells = vec![Cell::plain(&entrant.name)];
        for Overview { recovery, delay, top_delay, lost_work } in overviews {
            top_delay.standing_of(entrant).or(delay.standing_of(entrant))?;
            cells.push(Cell::of(delay, entrant, true, |logarithm| {
                over_random(libm::exp(logarithm))
            }));
            if *recovery == Recovery::Restarts {
                cells.push(Cell::of(lost_work, entrant, false, over_random));
                cells.push(Cell::of_measure(top_delay, entrant, &PRODUCTION_DELAY));
            }
        }
        Some(cells).filter(|cells| cells.len() > 1)
    };
    let note = format!(
        "{ABOUT_DELAY} {ABOUT_OVERVIEW} {ABOUT_MEANS} The means of delay are geometric. {}",
        ABOUT_MARKS
    );
    table(benchmark, columns, benchmark.entrants.iter().filter_map(row), note)
}

/// Makes the table of one case under one kind of recovery.
pub(in super::super) fn of_case(benchmark: &Benchmark, contests: &[&Contest<'_>]) -> Table {
    let lost_key = lost_work(contests).map(|contest| contest.measure);
    let is_shown =
        |measure: &&Measure| !measure.key.starts_with("lost_work") || Some(measure.key) == lost_key;
    let shown: Vec<(&Measure, &Contest<'_>)> = measures()
        .filter(is_shown)
        .filter_map(|measure| Some((measure, find(contests.iter().copied(), measure)?)))
        .collect();

    let columns = ["scheduler"].into_iter().chain(shown.iter().map(|(measure, _)| measure.label));
    let row = |entrant: &Entrant| {
        let cells = shown
            .iter()
            .map(|(measure, contest)| Cell::of_measure(&contest.field, entrant, measure));
        [Cell::plain(&entrant.name)].into_iter().chain(cells).collect()
    };
    let case = contests[0].case;
    let rows = benchmark.entrants.iter().filter(|entrant| entrant.takes_part(case)).map(row);
    let note = format!("Means over the samples of {}. {ABOUT_DELAY} {}", case.name, ABOUT_MARKS);
    table(benchmark, columns.map(String::from).collect(), rows, note)
}

fn all_cases<'a, 'b>(answers: &'a Answers<'b>) -> Vec<Vec<&'a Contest<'b>>> {
    Recovery::ALL.into_iter().flat_map(|recovery| answers.of_priorities(recovery)).collect()
}

/// Names each entrant with the cases in which a condition holds for it. A case has its recovery if only one is meant.
fn entrants_with_cases(
    benchmark: &Benchmark,
    answers: &Answers<'_>,
    holds: impl Fn(&[&Contest<'_>], &Entrant) -> bool,
) -> Vec<String> {
    let cases = all_cases(answers);
    let describe = |entrant: &Entrant| {
        let meant: Vec<&Contest<'_>> =
            cases.iter().filter(|case| holds(case, entrant)).map(|case| case[0]).collect();
        let names = fauxmaster::metrics::distinct(meant.iter().map(
            |Contest { case, recovery, .. }| {
                let is_alone =
                    meant.iter().filter(|other| other.case.name == case.name).count() == 1;
                match recovery.filter(|_| is_alone) {
                    Some(recovery) => format!("{} with {}", case.name, recovery.name()),
                    None => case.name.clone(),
                }
            },
        ));
        (!names.is_empty()).then(|| format!("{} ({})", entrant.name, names.join(", ")))
    };
    benchmark.entrants.iter().filter_map(describe).collect()
}

/// Returns the sentences without which the ranking would mislead.
pub(in super::super) fn caveats(benchmark: &Benchmark, answers: &Answers<'_>) -> Vec<String> {
    let offenders = |rule: fn(&Contest<'_>) -> Vec<String>, band, case: &[&Contest<'_>]| {
        find(higher_bands(case.iter().copied()).into_iter(), band).map(rule).unwrap_or_default()
    };
    let neglects = |band, case: &[&Contest<'_>], entrant: &Entrant| {
        offenders(neglecting, band, case).contains(&entrant.name)
    };
    let delays = |band, case: &[&Contest<'_>], entrant: &Entrant| {
        offenders(with_long_delay, band, case).contains(&entrant.name)
    };
    let barred = DELAY_OF_BANDS.iter().filter_map(|band| {
        listing(
            &format!("† These schedulers cannot win, because they cause too much {}", band.label),
            entrants_with_cases(benchmark, answers, |case, entrant| delays(band, case, entrant))
                .into_iter(),
        )
    });
    let only_waits = |case: &[&Contest<'_>], entrant: &Entrant| {
        neglects(&PRODUCTION_DELAY, case, entrant) && !delays(&PRODUCTION_DELAY, case, entrant)
    };
    let barred = barred.chain(listing(
        "† These schedulers cannot win, because they leave production tasks waiting",
        entrants_with_cases(benchmark, answers, only_waits).into_iter(),
    ));

    let starving = DELAY_OF_BANDS.iter().filter_map(|band| {
        let starves = |case: &[&Contest<'_>], entrant: &Entrant| {
            let contest =
                find(case.iter().copied(), band).filter(|_| !neglects(band, case, entrant));
            contest.is_some_and(|contest| is_starved(&contest.field, entrant))
        };
        listing(
            &format!("These schedulers cause far more {} than {}", band.label, BORG_CONTROLS[0]),
            entrants_with_cases(benchmark, answers, starves).into_iter(),
        )
    });

    let cases = all_cases(answers);
    let without_gain = cases
        .iter()
        .filter(|case| case[0].field.named(NEVER_CONTROL).is_some_and(|never| !never.is_barred));
    let untested = listing(
        "Preemption gains almost nothing for the higher bands in these cases, so a scheduler can win without preempting",
        without_gain.map(|case| case[0].case.name.clone()),
    );

    let with_own_queue = benchmark.entrants.iter().filter(|entrant| {
        entrant.has_own_queue() && cases.iter().any(|case| entrant.takes_part(case[0].case))
    });
    let reordering = listing(
        "These schedulers have their own queue order, admission or timer, so their delay does not show preemption alone",
        with_own_queue.map(|entrant| entrant.name.clone()),
    );
    barred.chain(starving).chain(untested).chain(reordering).collect()
}

/// Whether a band's delay is far above that under Borg's rule. Near 100 %, half of the remaining way is far.
fn is_starved(band: &Field<'_>, entrant: &Entrant) -> bool {
    band.standing_of(entrant).zip(borg_control(band)).is_some_and(|(own, borg)| {
        let usual = borg.center.value;
        let limit =
            (STARVED_FACTOR * usual).max(usual + STARVED_SHARE).min(f64::midpoint(usual, 1.0));
        own.center.value > limit
    })
}

/// Names the entrants that delay tasks significantly more than the random control.
pub(in super::super) fn behind_random(
    benchmark: &Benchmark,
    answers: &Answers<'_>,
) -> Option<String> {
    let is_behind = |case: &[&Contest<'_>], entrant: &Entrant| {
        find(case.iter().copied(), &DELAY).is_some_and(|Contest { field, .. }| {
            let pair = field.standing_of(entrant).zip(field.named(RANDOM_CONTROL));
            pair.is_some_and(|(own, random)| field.compare(own, random) == Verdict::Loss)
        })
    };
    listing(
        "These schedulers cause significantly more delay than random preemption",
        entrants_with_cases(benchmark, answers, is_behind).into_iter(),
    )
}

/// Draws the delay and the lost work of each case, with a bar for each entrant and kind of recovery.
pub(in super::super) fn figure(
    benchmark: &Benchmark,
    answers: &Answers<'_>,
    scope: &str,
) -> Option<Chart> {
    let cases = all_cases(answers);
    let mut panels = Vec::new();
    for case in benchmark.cases.iter().filter(|case| case.role.question == Question::Priorities) {
        let settings = || cases.iter().filter(|contests| contests[0].case.name == case.name);
        let delay: Vec<_> =
            settings().filter_map(|contests| find(contests.iter().copied(), &DELAY)).collect();
        let lost: Vec<_> = settings().filter_map(|contests| lost_work(contests)).collect();
        let Some(lost_measure) =
            lost.first().and_then(|first| measures().find(|measure| measure.key == first.measure))
        else {
            continue;
        };
        panels.push(panel(&delay, "delay (%)", 100.0, panels.len()));
        panels.push(panel(&lost, lost_measure.label, 1.0, panels.len()));
    }
    let note = format!(
        "Shorter bars are better, but a scheduler with † does not protect the higher bands, and cannot win. \
         {ABOUT_DELAY} Bars are means, and whiskers are 95 % confidence intervals. {scope}"
    );
    (!panels.is_empty())
        .then(|| Chart { note, ..Chart::new("Delay and lost work in full cells", panels) })
}

fn panel(contests: &[&Contest<'_>], label: &str, factor: f64, group: usize) -> Panel {
    let bars = |field: &Field<'_>| -> Vec<Datum> {
        let standings = (0_u32..).zip(&field.standings);
        standings
            .map(|(row, standing)| Datum {
                x_error: standing
                    .samples
                    .interval()
                    .map(|ends| [ends.low.max(0.0) * factor, ends.high * factor]),
                // The hatching tells the kinds of recovery apart.
                look: Choice { pattern: None, ..Choice::of_policy(&standing.entrant.name) },
                ..Datum::at(standing.center.value * factor, row.into())
            })
            .collect()
    };
    // The bars of one entrant are too close for a mark each, so only the first of its barred ones gets the mark.
    let marks = |position: usize| -> Vec<String> {
        let mark = |standing: &Standing<'_>| {
            let is_barred = |contest: &&Contest<'_>| {
                contest.field.standing_of(standing.entrant).is_some_and(|own| own.is_barred)
            };
            if contests.iter().position(is_barred) == Some(position) { "†" } else { "" }
        };
        contests[position].field.standings.iter().map(mark).map(String::from).collect()
    };
    let series = contests.iter().enumerate().map(|(position, contest)| Series {
        texts: marks(position),
        ..Series::new(contest.recovery.map_or("", Recovery::name), Mark::Bars, bars(&contest.field))
            .coloured(Colour::Muted)
    });
    let names = contests[0].field.standings.iter().map(|standing| standing.entrant.name.clone());
    Panel::new(
        &contests[0].case.name,
        Axis { group, ..Axis::linear(label) },
        Axis::of("", names),
        series,
    )
}

/// Makes `priorities.csv`, which has a row for all tasks of each run, and one for each band.
pub(in super::super) fn of_runs(outcomes: &[Outcome<'_>]) -> Output {
    let mut rows = Vec::new();
    for Outcome { case, entrant, part, record, .. } in outcomes {
        let (Some(recovery), Some(record)) = (part.recovery, record) else { continue };
        let bands = Band::ALL.into_iter().rev().map(|band| Some(band.name()));
        for band in [None].into_iter().chain(bands) {
            let value = |key: &str| {
                record.number(&band.map_or(key.to_owned(), |band| format!("{key}.{band}")))
            };
            let values: Vec<Option<f64>> =
                METRICS.into_iter().chain(["migrations"]).map(value).collect();
            if values.iter().any(Option::is_some) {
                let seed = part.seed.to_string();
                rows.push((
                    fields([
                        &*case.name,
                        recovery.name(),
                        &entrant.name,
                        &seed,
                        band.unwrap_or("all"),
                    ]),
                    values,
                ));
            }
        }
    }
    let head = format!("case,recovery,policy,seed,band,{},migrations", METRICS.join(","));
    csv("priorities.csv", &head, rows.into_iter())
}

/// Makes `priorities-summary.csv`, which has the numbers of the summary and says who cannot win.
pub(in super::super) fn of_summary(overviews: &[Overview<'_>]) -> Output {
    let mut rows = Vec::new();
    for Overview { recovery, delay, lost_work, top_delay } in overviews {
        for Standing { entrant, center, is_barred, .. } in &delay.standings {
            let value = |field: &Field<'_>| field.standing_of(entrant)?.center.exact();
            let numbers = vec![
                center.exact().map(libm::exp),
                value(lost_work),
                value(top_delay),
                Some(f64::from(*is_barred)),
            ];
            rows.push((fields([recovery.name(), &entrant.name]), numbers));
        }
    }
    let head = "recovery,policy,delay_over_random,lost_work_over_random,top_band_delay,barred";
    csv("priorities-summary.csv", head, rows.into_iter())
}
