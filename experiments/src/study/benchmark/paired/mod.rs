//! The report of a suite with `statistics: paired`. It answers each question by itself, and merges none of them.
//!
//! - `contest`: the statistics. `answers`: the contests of each case. `summary`: their means over traces, and the figure.
//! - `tables` and `findings`: what people read. `csv`: what programs read.

mod answers;
mod contest;
mod csv;
mod findings;
mod summary;
mod tables;

use serde::Serialize;
use serde_json::json;

use self::answers::Answers;
pub(super) use self::answers::SAFETY_MEASURES;
use self::contest::{Contest, Standing, Verdict};
use self::summary::Summary;
use super::method::{Method, Question};
use super::runs::Outcome;
use super::{Benchmark, brief, runs};
use crate::chart::table::Table;
use crate::output::Output;
use crate::study::plan::Planned;
use crate::study::report::Files;
use crate::study::results::Records;
use crate::study::why::Ranking;

const LEGEND: &str = "Capacity is how many more machines a policy needs than the best. \
    ★: best. ≈: not significantly different from the best.\n";

/// A table on the page.
#[derive(Serialize)]
struct Exhibit {
    /// The question that the table answers; `None` for the summary.
    question: Option<Question>,
    /// The name of its LaTeX file.
    name: String,
    heading: String,
    about: String,
    table: Table,
}

fn exhibits(benchmark: &Benchmark, answers: &Answers<'_>, summary: &Summary<'_>) -> Vec<Exhibit> {
    let exhibit = |question, name, heading, table| Exhibit {
        question,
        name,
        heading,
        about: String::new(),
        table,
    };
    let of_searches = |question| {
        summary.rankings_of(question).flat_map(move |ranking| {
            let (name, heading) = match question {
                Question::Capacity => (
                    format!("capacity-{}", ranking.tolerance.trim_end_matches('%')),
                    format!("Capacity at a tolerance of {}", ranking.tolerance),
                ),
                Question::Safety | Question::SafeCapacity => {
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
            ]
        })
    };

    let mut all: Vec<Exhibit> = of_searches(Question::Capacity).collect();
    all.extend(benchmark.cases.iter().map(|case| Exhibit {
        question: Some(Question::Safety),
        name: format!("safety-{}", case.name),
        heading: format!("Safety in {}", case.name),
        about: case.about.clone(),
        table: tables::of_safety(benchmark, case, answers),
    }));
    all.extend(of_searches(Question::SafeCapacity));
    all.push(exhibit(
        None,
        "scorecard".to_owned(),
        "Summary".to_owned(),
        tables::of_summary(benchmark, summary, answers),
    ));
    for (number, harms) in (1..).zip(summary.harms.chunk_by(|a, b| a.setting == b.setting)) {
        let heading = match harms[0].setting {
            "" => "Safety summary".to_owned(),
            setting => format!("Safety summary: {setting}"),
        };
        all.push(exhibit(
            None,
            format!("setting-{number}"),
            heading,
            tables::of_setting(benchmark, harms, answers),
        ));
    }
    all.retain(|exhibit| !exhibit.table.rows.is_empty());
    all
}

/// Returns a ranking for each tolerance of a case, or for each of its measures of harm.
pub(super) fn rankings<'b>(benchmark: &Benchmark, outcomes: &[Outcome<'b>]) -> Vec<Ranking<'b>> {
    let answers = Answers::of(benchmark, outcomes);
    let ranking = |Contest { case, measure, tolerance, field, .. }: &Contest<'_>| {
        let counts = |outcome: &&Outcome<'_>| match case.role.question {
            _ if outcome.case.name != case.name => false,
            Question::Capacity => outcome.part.tolerance == *tolerance,
            Question::Safety => true,
            Question::SafeCapacity => {
                answers.chosen.iter().any(|&chosen| std::ptr::eq(chosen, *outcome))
            }
        };
        let counted: Vec<&Outcome<'b>> = outcomes.iter().filter(counts).collect();
        let contender = |Standing { entrant, center, samples, .. }: &Standing<'_>| {
            let has_lost = field.verdict(entrant) == Some(Verdict::Loss);
            let mut contender = runs::contender(entrant, &counted, center.value, has_lost);
            contender.can_win &= samples.censored_count() == 0;
            contender
        };
        let variant =
            (benchmark.tolerances(case).len() > 1).then(|| format!("tolerance={tolerance}"));
        Ranking {
            case: [case.name.clone()].into_iter().chain(variant).collect(),
            metric: (*measure).to_owned(),
            contenders: field.0.iter().map(contender).collect(),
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
    method: &Method,
    studies: &[Planned],
    records: &Records,
) {
    let outcomes = runs::all(benchmark, studies, records);
    let answers = Answers::of(benchmark, &outcomes);
    let summary = Summary::of(benchmark, method, &answers);
    let exhibits = exhibits(benchmark, &answers, &summary);
    let scope = findings::scope(benchmark, &answers);
    let caveats = findings::caveats(benchmark, &outcomes, &answers);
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
    ]);
    // A table or a figure in a paper has to carry its caveats.
    let qualified_scope = [std::slice::from_ref(&scope), &caveats].concat().join(" ");
    for Exhibit { name, table, .. } in &exhibits {
        files.outputs.push(
            Table { note: format!("{} {qualified_scope}", table.note), ..table.clone() }
                .latex(name),
        );
    }
    let figure = summary
        .trade_off(&qualified_scope)
        .map(|chart| chart.files("trade-off"))
        .unwrap_or_default();

    if benchmark.printing.is_brief {
        files.text = brief::text(
            benchmark,
            &scope,
            LEGEND,
            &tables::of_summary(benchmark, &summary, &answers),
            caveats.into_iter(),
        );
    } else {
        let line = |text: &String| format!("{}\n", text.replace(char::is_control, " "));
        files.text = format!("{}{LEGEND}\n", line(&scope));
        for Exhibit { heading, table, .. } in &exhibits {
            files.text += format!("{heading}\n{}\n{}\n\n", table.text(), table.note).trim_start();
        }
        files.text.extend(deciding_tasks.iter().chain(&findings).map(line));
    }

    let figure_names: Vec<&String> = figure.iter().map(|file| &file.name).collect();
    files.views.push(json!({
        "suite": benchmark,
        "method": method,
        "scope": scope,
        "figure": figure.first().map(|svg| json!({ "svg": String::from_utf8_lossy(&svg.bytes), "files": figure_names })),
        "exhibits": exhibits,
        "findings": findings,
        "deciding_tasks": deciding_tasks,
    }));
    files.outputs.extend(figure);
}
