//! The report of a benchmark. It answers each question by itself, and merges none of them.
//!
//! - `contest`: the statistics. `answers`: the contests of each case. `summary`: their means over traces, and the figure.
//! - `priorities`: the fourth question. `by_trace`: the terms of each mean.
//! - `tables` and `findings`: what people read. `csv`: what programs read.

mod answers;
mod by_trace;
mod contest;
mod csv;
mod findings;
mod priorities;
mod summary;
mod tables;

use serde::Serialize;
use serde_json::json;

use self::answers::Answers;
pub(super) use self::answers::SAFETY_MEASURES;
use self::contest::{Contest, Standing, Verdict};
pub(super) use self::priorities::kept_metrics as priority_metrics;
use self::summary::Summary;
use super::method::{Question, Recovery};
use super::runs::Outcome;
use super::{Benchmark, brief, runs};
use crate::chart::Chart;
use crate::chart::table::Table;
use crate::output::Output;
use crate::report::ShownFigure;
use crate::study::plan::Planned;
use crate::study::report::Files;
use crate::study::results::Records;
use crate::study::why::Ranking;

fn legend(summary: &Summary<'_>) -> String {
    let about_capacity = "Capacity is how many more machines a policy needs than the best.";
    let lines = [
        (!summary.rankings.is_empty()).then(|| about_capacity.to_owned()),
        (!summary.priorities.is_empty()).then(|| priorities::report::ABOUT_DELAY.to_owned()),
        (!summary.priorities.is_empty()).then(|| priorities::report::ABOUT_OVERVIEW.to_owned()),
        Some(format!("★: best. {}", tables::ABOUT_MARKS)),
    ];
    lines.into_iter().flatten().map(|line| line + "\n").collect()
}

/// A table on the page.
#[derive(Serialize)]
struct Exhibit {
    /// The question that the table answers; `None` for the summary.
    question: Option<Question>,
    /// The name of its LaTeX file.
    name: String,
    heading: String,
    about: String,
    /// The CSV file with the numbers of a summary.
    data: &'static str,
    /// Whether the page folds the table away.
    is_detail: bool,
    table: Table,
}

fn exhibits(benchmark: &Benchmark, answers: &Answers<'_>, summary: &Summary<'_>) -> Vec<Exhibit> {
    let exhibit = |question, name, heading, table| Exhibit {
        question,
        name,
        heading,
        about: String::new(),
        data: "",
        is_detail: false,
        table,
    };
    let of_searches = |question| {
        summary.rankings_of(question).flat_map(move |ranking| {
            let (name, heading) = match question {
                Question::Capacity => (
                    format!("capacity-{}", ranking.tolerance.trim_end_matches('%')),
                    format!("Capacity at a tolerance of {}", ranking.tolerance),
                ),
                Question::Safety | Question::SafeCapacity | Question::Priorities => {
                    (question.name().to_owned(), "Safe capacity of each policy".to_owned())
                }
            };
            [
                exhibit(
                    Some(question),
                    name.clone(),
                    heading,
                    tables::of_ranking(benchmark, ranking),
                ),
                exhibit(
                    Some(question),
                    format!("{name}-cases"),
                    String::new(),
                    tables::of_machines(benchmark, ranking, answers),
                ),
                exhibit(
                    Some(question),
                    format!("{name}-variants"),
                    format!(
                        "Optimizer, migration and other options at a tolerance of {}",
                        ranking.tolerance
                    ),
                    tables::of_variants(benchmark, ranking),
                ),
            ]
        })
    };

    let mut all: Vec<Exhibit> = of_searches(Question::Capacity).collect();
    for case in &benchmark.cases {
        let name = format!("safety-{}", case.name);
        let heading = format!("Safety in {}", case.name);
        let table = tables::of_safety(benchmark, case, answers);
        all.push(Exhibit {
            about: case.about.clone(),
            ..exhibit(Some(Question::Safety), name, heading, table)
        });
    }
    all.extend(of_searches(Question::SafeCapacity));
    for case in &benchmark.cases {
        for recovery in Recovery::ALL {
            let cases = answers.of_priorities(recovery);
            let Some(contests) = cases.iter().find(|contests| contests[0].case.name == case.name)
            else {
                continue;
            };
            let name = format!("priorities-{}-{}", case.name, recovery.name());
            let heading = format!("{} with {}", case.name, recovery.name());
            let about =
                if recovery == Recovery::Restarts { case.about.clone() } else { String::new() };
            let table = priorities::report::of_case(benchmark, contests);
            all.push(Exhibit {
                about,
                ..exhibit(Some(Question::Priorities), name, heading, table)
            });
        }
    }

    let summarizing = |name: String, heading: String, data, table| Exhibit {
        data,
        ..exhibit(None, name, heading, table)
    };
    all.push(summarizing(
        "scorecard".to_owned(),
        "Summary".to_owned(),
        "summary.csv",
        tables::of_summary(benchmark, summary, answers),
    ));
    all.push(summarizing(
        "priorities".to_owned(),
        "Priorities summary".to_owned(),
        "priorities-summary.csv",
        priorities::report::of_overviews(benchmark, &summary.priorities),
    ));
    for (number, harms) in (1..).zip(summary.harms.chunk_by(|a, b| a.setting == b.setting)) {
        let heading = match harms[0].setting {
            "" => "Safety summary".to_owned(),
            setting => format!("Safety summary: {setting}"),
        };
        all.push(summarizing(
            format!("setting-{number}"),
            heading,
            "safety-summary.csv",
            tables::of_setting(benchmark, harms, answers),
        ));
    }
    for (number, headline) in (1..).zip(by_trace::headlines(summary)) {
        let heading = format!("By trace: {}", headline.name);
        let table = headline.table(benchmark);
        all.push(Exhibit {
            is_detail: true,
            ..summarizing(format!("by-trace-{number}"), heading, "by-trace.csv", table)
        });
    }
    all.retain(|exhibit| !exhibit.table.rows.is_empty());
    all
}

/// Returns a ranking for each tolerance of a case, or for each of its measures of harm or delay.
pub(super) fn rankings<'b>(benchmark: &Benchmark, outcomes: &[Outcome<'b>]) -> Vec<Ranking<'b>> {
    let answers = Answers::of(benchmark, outcomes);
    let ranking = |contest: &Contest<'_>| {
        let Contest { case, measure, tolerance, recovery, field, .. } = contest;
        let counts = |outcome: &&Outcome<'_>| match case.role.question {
            _ if outcome.case.name != case.name => false,
            Question::Capacity => outcome.part.tolerance == *tolerance,
            Question::Safety => true,
            Question::Priorities => outcome.part.recovery == *recovery,
            Question::SafeCapacity => {
                answers.chosen.iter().any(|&chosen| std::ptr::eq(chosen, *outcome))
            }
        };
        let counted: Vec<&Outcome<'b>> = outcomes.iter().filter(counts).collect();
        let contender = |standing: &Standing<'_>| {
            let Standing { entrant, center, samples, .. } = standing;
            let has_lost = match recovery {
                Some(recovery) => answers.loses_priorities_by(contest, *recovery, standing),
                None => field.verdict(entrant) == Some(Verdict::Loss),
            };
            let mut contender = runs::contender(entrant, &counted, center.value, has_lost);
            contender.can_win = standing.can_win && samples.censored_count() == 0;
            contender
        };
        let variant =
            (benchmark.tolerances(case).len() > 1).then(|| format!("tolerance={tolerance}"));
        let recovery = recovery.map(|recovery| format!("recovery={}", recovery.name()));
        Ranking {
            case: [case.name.clone()].into_iter().chain(variant).chain(recovery).collect(),
            metric: (*measure).to_owned(),
            higher_is_better: false,
            unexplained: None,
            contenders: field.standings.iter().map(contender).collect(),
        }
    };
    let has_winner = |contest: &&Contest<'_>| {
        SAFETY_MEASURES.iter().all(|measure| measure.is_harm || measure.key != contest.measure)
    };
    answers.contests.iter().filter(has_winner).map(ranking).collect()
}

pub(super) fn add_files(
    files: &mut Files,
    benchmark: &Benchmark,
    studies: &[Planned],
    records: &Records,
) {
    let outcomes = runs::all(benchmark, studies, records);
    let answers = Answers::of(benchmark, &outcomes);
    let summary = Summary::of(benchmark, &benchmark.method, &answers);
    let exhibits = exhibits(benchmark, &answers, &summary);
    let scope = findings::scope(benchmark, &answers, |_| true);
    let headlines = by_trace::headlines(&summary);
    let general_caveats = findings::caveats(benchmark, &outcomes, &answers);
    let priority_caveats = priorities::report::caveats(benchmark, &answers);
    let dominance_caveat = by_trace::caveat(&headlines);
    let caveats = [&general_caveats, &priority_caveats, dominance_caveat.as_slice()].concat();
    let findings = [caveats.clone(), findings::details(benchmark, &outcomes, &answers)].concat();
    let deciding_tasks = runs::deciding_tasks(&outcomes);

    files.failed_controls = findings::failed_controls(&answers);
    files.timings.push(csv::of_timings(&outcomes));
    files.outputs.extend(csv::of_runs(&outcomes, &answers));
    files.outputs.extend([
        csv::of_cases(&answers),
        csv::of_pairs(&answers),
        csv::of_safety_summary(&summary),
        csv::of_summary(benchmark, &summary),
        Output::fixed("suite.yaml".to_owned(), benchmark.text.clone().into_bytes()),
        priorities::report::of_runs(&outcomes),
        priorities::report::of_summary(&summary.priorities),
        by_trace::of_terms(&headlines),
    ]);
    // A table or a figure in a paper has to carry its caveats.
    let priority_scope =
        findings::scope(benchmark, &answers, |question| question == Question::Priorities);
    let placement_scope =
        findings::scope(benchmark, &answers, |question| question != Question::Priorities);
    let qualified =
        |scope: &String| [std::slice::from_ref(scope), &general_caveats].concat().join(" ");
    for Exhibit { question, name, table, .. } in &exhibits {
        let scope = match question {
            None => &scope,
            Some(Question::Priorities) => &priority_scope,
            Some(Question::Capacity | Question::Safety | Question::SafeCapacity) => {
                &placement_scope
            }
        };
        let mut sentences = vec![table.note.clone(), qualified(scope)];
        if matches!(question, None | Some(Question::Priorities)) {
            sentences.extend(priority_caveats.iter().cloned());
        }
        if tables::has_dominated_mean(table) {
            sentences.extend(dominance_caveat.clone());
        }
        files.outputs.push(Table { note: sentences.join(" "), ..table.clone() }.latex(name));
    }
    let files_of =
        |chart: Option<Chart>, name| chart.map(|chart| chart.files(name)).unwrap_or_default();
    let figure = files_of(summary.trade_off(&qualified(&placement_scope)), "trade-off");
    let priorities_figure =
        files_of(priorities::report::figure(benchmark, &answers, &priority_scope), "delay");

    let legend = legend(&summary);
    if benchmark.printing.is_brief {
        files.text = brief::text(
            benchmark,
            &scope,
            &legend,
            &[
                tables::of_summary(benchmark, &summary, &answers),
                priorities::report::of_overviews(benchmark, &summary.priorities),
            ],
            caveats.into_iter(),
        );
    } else {
        let line = |text: &String| format!("{}\n", text.replace(char::is_control, " "));
        files.text = format!("{}{legend}\n", line(&scope));
        for Exhibit { heading, table, .. } in &exhibits {
            files.text += format!("{heading}\n{}\n{}\n\n", table.text(), table.note).trim_start();
        }
        files.text.extend(deciding_tasks.iter().chain(&findings).map(line));
    }

    files.views.push(json!({
        "suite": benchmark,
        "scope": scope,
        "figure": ShownFigure::of_files(&figure),
        "priorities_figure": ShownFigure::of_files(&priorities_figure),
        "exhibits": exhibits,
        "findings": findings,
        "deciding_tasks": deciding_tasks,
    }));
    files.outputs.extend(figure.into_iter().chain(priorities_figure));
}
