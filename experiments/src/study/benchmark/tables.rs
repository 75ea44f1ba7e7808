//! The files, tables and sentences of a scorecard. A case with a [flaw](Row::flaw) counts in none of its figures.

use fauxmaster::metrics::{amount, distinct};
use fauxmaster::units::Units;
use replay::metrics::Unit;
use serde_json::{Value, json};

use super::scorecard::{Entry, Found, Row, mean, rows};
use super::{Benchmark, Entrant, brief, runs};
use crate::chart::table::{Table, oracles_are};
use crate::chart::{Axis, Chart, Mark, Panel, Series};
use crate::number::{counted, decimal, signed_percent, significant};
use crate::output::Output;
use crate::report::ShownFigure;
use crate::study::file::Run;
use crate::study::plan::Planned;
use crate::study::report::Files;
use crate::study::results::{Records, Results, fields};

const ABOUT_LATER_VERSIONS: &str = "Version 1 rewards only tight packing. `--suite v3` also measures overload, \
    failures and preemption, and configures Kubernetes and Borg as their operators would.";

/// Makes a CSV file. Each row has texts, and then numbers.
pub(super) fn csv(
    name: &str,
    head: &str,
    rows: impl Iterator<Item = (String, Vec<Option<f64>>)>,
) -> Output {
    let line = |(texts, numbers): (String, Vec<Option<f64>>)| {
        let numbers: Vec<String> =
            numbers.into_iter().map(|it| it.map(significant).unwrap_or_default()).collect();
        format!("{texts}{}\n", numbers.join(","))
    };
    Output::fixed(
        name.to_owned(),
        format!("{head}\n{}", rows.map(line).collect::<String>()).into_bytes(),
    )
}

pub(super) const fn kind(entrant: &Entrant) -> &'static str {
    if entrant.is_score { "score" } else { "scheduler" }
}

pub(super) fn flag(is_so: bool) -> Option<f64> {
    Some(u8::from(is_so).into())
}

/// Iterates over the cases that count for an entrant, each with its entry and that of the best score.
fn results_of<'r>(
    rows: &'r [Row<'_>],
    entrant: &'r Entrant,
) -> impl Iterator<Item = (&'r Row<'r>, &'r Entry<'r>, &'r Entry<'r>)> {
    rows.iter()
        .filter(|it| !it.case.is_control)
        .filter_map(|it| Some((it, it.entry(entrant)?, it.best_except(None)?)))
}

/// An entrant over all cases.
struct Headline<'r> {
    entrant: &'r Entrant,
    worst_case: &'r str,
    worst: f64,
    mean: f64,
    over_bound: f64,
    is_censored: bool,
    /// A sentence on each case in which it does not tie with the best score.
    lost: Vec<String>,
}

fn headline<'r>(rows: &'r [Row<'_>], entrant: &'r Entrant) -> Option<Headline<'r>> {
    let all = || results_of(rows, entrant);
    let (row, own, best) = all().max_by(|a, b| a.1.over(a.2).total_cmp(&b.1.over(b.2)))?;
    let lost = all().filter(|it| it.1.is_behind(it.2)).map(|(row, own, best)| {
        format!(
            "{} ({} over {})",
            row.case.name,
            signed_percent(own.over(best), 1),
            best.entrant.name
        )
    });
    Some(Headline {
        entrant,
        worst_case: if all().all(|it| it.1.machines() == it.2.machines()) {
            ""
        } else {
            &row.case.name
        },
        worst: own.over(best),
        mean: mean(all().map(|it| it.1.over(it.2)))?,
        over_bound: mean(all().map(|it| it.1.machines() / it.1.bound() - 1.0))?,
        is_censored: all().any(|it| it.1.is_censored()),
        lost: lost.collect(),
    })
}

pub(super) fn at_least(is_censored: bool) -> &'static str {
    if is_censored { "≥\u{a0}" } else { "" }
}

fn of_headlines(all: &[Headline<'_>], is_score: bool) -> Table {
    let first = if is_score { "policy" } else { "scheduler" };
    let mut table =
        Table::new(2, [first, "worst case", "worst", "mean", "over the bound", "cases lost"]);
    for it in all.iter().filter(|it| it.entrant.is_score == is_score) {
        let shares = [it.worst, it.mean, it.over_bound]
            .map(|share| format!("{}{}", at_least(it.is_censored), signed_percent(share, 1)));
        let names = [it.entrant.name.clone(), it.worst_case.to_owned()];
        table
            .rows
            .push(names.into_iter().chain(shares).chain([it.lost.len().to_string()]).collect());
    }
    table.note = match is_score {
        true => {
            "Extra machines compared with the best policy in each case, under one queue discipline. \
             A policy loses a case if it is more than 1 % and more than one machine behind."
        }
        false => {
            "Extra machines compared with the best plain placement policy in each case. \
             Only the replay cases are included."
        }
    }
    .to_owned();
    table
}

/// Draws the mean and the worst distance of each score.
fn ranking(all: &[Headline<'_>], note: String) -> Option<Chart> {
    let scores: Vec<&Headline<'_>> = all.iter().filter(|it| it.entrant.is_score).collect();
    let names = || scores.iter().map(|it| &it.entrant.name);
    let panel = |title: &str, of: fn(&Headline<'_>) -> f64, group| {
        let bars = (0_u32..).zip(&scores).map(|(row, it)| Series {
            texts: vec![format!("{}{}", at_least(it.is_censored), signed_percent(of(it), 1))],
            ..Series::new("", Mark::Bars, [(100.0 * of(it), row.into())])
                .of_policy(&it.entrant.name)
        });
        let x = Axis { group, ..Axis::linear("More machines than the best policy (%)") };
        Panel::new(title, x, Axis::of("", names().cloned()), bars)
    };
    let panels =
        [panel("Worst case", |it| it.worst, 0), panel("Mean of the cases", |it| it.mean, 1)];
    (!scores.is_empty())
        .then(|| Chart { note, ..Chart::new("Policies ranked by machines needed", panels) })
}

/// Names the entrants that saw true run times.
fn oracles(benchmark: &Benchmark, studies: &[Planned], records: &Records) -> Option<String> {
    let cases = benchmark.cases.iter().zip(studies.chunks(benchmark.seed_count.into()));
    let names = distinct(cases.flat_map(|(case, studies)| {
        let results = Results::new(&studies[0], records);
        let entrants = benchmark.entrants.iter().filter(|it| it.takes_part(case));
        let all = entrants.take(studies[0].requests.len()).enumerate();
        all.filter(move |it| results.is_oracle(it.0)).map(|it| it.1.name.as_str())
    }));
    (!names.is_empty()).then(|| oracles_are(&names.join(", ")))
}

fn of_cases(rows: &[Row<'_>], entrants: &[Entrant], is_score: bool) -> Table {
    let entrants = || entrants.iter().filter(|it| it.is_score == is_score);
    let heads = entrants().map(|it| it.name.replace('+', " +"));
    let mut table = Table::new(1, ["case".to_owned(), "bound".to_owned()].into_iter().chain(heads));
    for row in rows {
        let Some(best) = row.best_except(None) else { continue };
        let cell = |own: &Entry<'_>| {
            let mark = if own.is_behind(best) { " (lost)" } else { "" };
            format!("{}{}{mark}", at_least(own.is_censored()), decimal(own.machines(), 1))
        };
        let cells: Vec<String> = entrants().filter_map(|it| row.entry(it)).map(cell).collect();
        let name =
            format!("{}{}", row.case.name, if row.case.is_control { " (control)" } else { "" });
        table.rows.extend(
            (!cells.is_empty()).then(|| [vec![name, decimal(best.bound(), 1)], cells].concat()),
        );
    }
    table.note =
        "Machines needed, averaged over the samples. No policy can need fewer than the bound. \
        (lost): more than 1 % and more than one machine behind the best policy. \
        ≥: a search gave up, so the true value may be higher."
            .to_owned();
    table
}

type Cost = (&'static str, Unit, fn(&Found) -> Option<f64>);

/// The last one depends on the host.
const COSTS: [Cost; 4] = [
    ("preemptions", Unit::Number, |it| it.preemptions),
    ("moves", Unit::Number, |it| it.moves),
    ("share of a job on one machine", Unit::Share, |it| it.spread),
    ("CPU time per decision, µs", Unit::Number, |it| Some(it.decision_s? * 1e6)),
];

/// Makes a table with a row for each name, of the means over its entries.
fn of_costs<'r>(
    costs: &[Cost],
    rows: impl Iterator<Item = (&'r str, Vec<&'r Entry<'r>>)>,
) -> Table {
    let mut table = Table::new(
        1,
        ["policy", "longest wait of a large task"].into_iter().chain(costs.iter().map(|it| it.0)),
    );
    let longest_wait = |entries: &[&Entry<'_>]| {
        let runs = entries.iter().flat_map(|entry| &entry.runs).flatten();
        runs.filter_map(|run| run.large_wait_s)
            .max_by(|(left, _), (right, _)| left.total_cmp(right))
    };
    let rows: Vec<_> = rows.filter(|(_, entries)| !entries.is_empty()).collect();
    let waits = rows.iter().filter_map(|(_, entries)| longest_wait(entries));
    let format = Units::PerColumn.column(waits.map(|(seconds, _)| seconds));
    for (name, entries) in rows {
        let cell = |&(_, unit, of): &Cost| {
            mean(entries.iter().filter_map(|it| it.mean(of)))
                .map_or("–".to_owned(), |it| amount(it, unit))
        };
        let wait = longest_wait(&entries).map_or("–".to_owned(), |it| {
            format!("{}{}", at_least(it.1), format.amount(it.0, Unit::Seconds))
        });
        table
            .rows
            .push([name.to_owned(), wait].into_iter().chain(costs.iter().map(cell)).collect());
    }
    table
}

fn of_replay_costs(costs: &[Cost], rows: &[Row<'_>], entrants: &[Entrant]) -> Table {
    let replays = |entrant| {
        results_of(rows, entrant).filter(|it| it.0.case.run == Run::Replay).map(|it| it.1).collect()
    };
    let note = "Each policy is measured on the minimum number of machines that it needs. \
        The wait is the maximum over all replays, and the other columns are means."
        .to_owned();
    Table { note, ..of_costs(costs, entrants.iter().map(|it| (&*it.name, replays(it)))) }
}

/// Says who loses where, and whether the controls tie.
fn findings(benchmark: &Benchmark, rows: &[Row<'_>], headlines: &[Headline<'_>]) -> Vec<String> {
    let mut all = Vec::new();
    for it in headlines.iter().filter(|it| it.entrant.policy == benchmark.entrants[0].policy) {
        let lost = if it.lost.is_empty() { "no case".to_owned() } else { it.lost.join(", ") };
        all.push(format!("{} loses {lost}.", it.entrant.name));
    }
    for (row, best) in rows
        .iter()
        .filter(|it| it.case.is_control)
        .filter_map(|it| Some((it, it.best_except(None)?)))
    {
        let behind: Vec<&str> = row
            .entries
            .iter()
            .filter(|it| it.is_behind(best))
            .map(|it| &*it.entrant.name)
            .collect();
        all.push(match behind.is_empty() {
            true => {
                format!("All policies tie in the control case “{}”, as expected.", row.case.name)
            }
            false => format!(
                "The control case “{}” FAILS: {} should tie with {}.",
                row.case.name,
                behind.join(", "),
                best.entrant.name
            ),
        });
    }
    let fixed = rows.iter().filter(|it| !it.case.is_sampled);
    all.extend(fixed.map(|it| {
        format!(
            "The samples of “{}” differ only in machines and tie-breaking, not in the workload.",
            it.case.name
        )
    }));
    all.extend(benchmark.skipped.iter().map(|(name, why)| format!("SKIPPED {name}: {why}.")));
    all
}

/// Says what was run, for a table that stands alone.
fn scope(benchmark: &Benchmark, case_count: usize, left_out: &[&str]) -> String {
    let Benchmark { title, version, share, is_quick, seed_count, .. } = benchmark;
    format!(
        "{title}, version {version}{}: {} with {} each, where {share} of the demand may wait{}.",
        if *is_quick { ", QUICK" } else { "" },
        counted(case_count, "case"),
        counted(*seed_count, "sample"),
        if left_out.is_empty() {
            String::new()
        } else {
            format!(". Cases not included: {}", left_out.join(", "))
        }
    )
}

/// The columns of [`search_values`].
pub(super) const SEARCH_COLUMNS: &str =
    "machines,bound,censored,demand_waiting,large_task_wait_s,preemptions,moves,spread";
pub(super) const HARM_COLUMNS: &str = ",cpu_unserved,memory_shortage_share";

/// Returns the numbers of a search for the fewest machines.
pub(super) fn search_values(found: &Found, with_harm: bool) -> Vec<Option<f64>> {
    let mut values = vec![
        Some(found.machines),
        Some(found.bound),
        flag(found.is_censored),
        found.waiting,
        found.large_wait_s.map(|wait| wait.0),
        found.preemptions,
        found.moves,
        found.spread,
    ];
    if with_harm {
        values.extend([found.cpu_unserved, found.memory_shortage_share]);
    }
    values
}

/// Warns of the cases in which a tie of one machine hides a difference of more than 1 %.
fn small_cells(rows: &[Row<'_>]) -> Option<String> {
    let hidden = |row: &Row<'_>| {
        let best = row.best_except(None).filter(|_| !row.case.is_control)?;
        let tied = row.entries.iter().filter(|entry| entry.ties_by_one_machine(best));
        let worst = tied.max_by(|a, b| a.machines().total_cmp(&b.machines()))?;
        Some(format!(
            "{} in {} ({})",
            worst.entrant.name,
            row.case.name,
            signed_percent(worst.over(best), 1)
        ))
    };
    let cases: Vec<String> = rows.iter().filter_map(hidden).collect();
    (!cases.is_empty()).then(|| format!(
        "The cell is too small to distinguish a tie from a loss for {}. With `statistics: paired`, a suite uses confidence intervals.", cases.join(", ")))
}

/// Returns a table for the page, with the winners in bold and the user's policies highlighted.
fn marked(table: &Table, winners: Vec<Vec<usize>>, benchmark: &Benchmark) -> Value {
    json!(Table { winners, highlighted: benchmark.highlighted.clone(), ..table.clone() })
}

/// Returns the columns of the best scores in each row of the table of cases.
fn winners_of_cases(rows: &[Row<'_>]) -> Vec<Vec<usize>> {
    let winners = |row: &Row<'_>| {
        let best = row.best_except(None)?.machines();
        let scores = row.entries.iter().filter(|entry| entry.entrant.is_score);
        Some(
            (2..)
                .zip(scores)
                .filter(|(_, entry)| entry.machines() == best)
                .map(|(column, _)| column)
                .collect(),
        )
    };
    rows.iter().filter_map(winners).collect()
}

/// Makes a CSV file with a row for each run.
fn of_runs(
    name: &str,
    head: &str,
    rows: &[Row<'_>],
    numbers: impl Fn(&Found) -> Vec<Option<f64>>,
) -> Output {
    let entries = rows.iter().flat_map(|row| row.entries.iter().map(move |it| (row, it)));
    let runs = entries.flat_map(|(row, entry)| {
        let texts =
            move |seed: u32| format!("{}{seed},", fields([&*row.case.name, &*entry.entrant.name]));
        (1..)
            .zip(&entry.runs)
            .filter_map(move |(seed, run)| Some((texts(seed), run.as_ref()?, entry.entrant)))
    });
    let line = |(texts, run, entrant)| (format!("{texts}{},", kind(entrant)), numbers(run));
    csv(name, &format!("case,policy,seed,kind,{head}"), runs.map(line))
}

fn distances(rows: &[Row<'_>]) -> Output {
    let line = |row: &Row<'_>, own: &Entry<'_>| {
        let (best, other) = (row.best_except(None), row.best_except(Some(&own.entrant.policy)));
        let [low, high] =
            other.and_then(|it| own.interval(it)).map_or([None; 2], |it| it.map(Some));
        let texts = [
            &*row.case.name,
            &*own.entrant.name,
            kind(own.entrant),
            other.map_or("", |it| &it.entrant.name),
        ];
        let numbers = [
            flag(row.case.is_control),
            Some(own.machines()),
            Some(own.bound()),
            best.map(|it| own.over(it)),
        ];
        (
            fields(texts),
            [&numbers[..], &[other.map(|it| own.over(it)), low, high, flag(own.is_censored())]]
                .concat(),
        )
    };
    let lines = rows.iter().flat_map(|row| row.entries.iter().map(move |it| line(row, it)));
    csv(
        "cases.csv",
        "case,policy,kind,rival,control,machines,bound,over_best,over_rival,low,high,censored",
        lines,
    )
}

/// Adds the files of a suite without paired statistics.
pub(super) fn add_files(
    files: &mut Files,
    benchmark: &Benchmark,
    studies: &[Planned],
    records: &Records,
) {
    let (mut rows, entrants) = (rows(benchmark, studies, records), &benchmark.entrants);
    let harm_columns = if benchmark.reports_harm { HARM_COLUMNS } else { "" };
    files.outputs.push(of_runs(
        "scorecard.csv",
        &format!("{SEARCH_COLUMNS}{harm_columns}"),
        &rows,
        |found| search_values(found, benchmark.reports_harm),
    ));
    files.timings.push(Output {
        deterministic: false,
        ..of_runs("timings.csv", "decision_s", &rows, |it| vec![it.decision_s])
    });
    let flawed: Vec<_> = rows.iter().filter_map(|it| Some((&it.case.name, it.flaw()?))).collect();
    rows.retain(|it| it.flaw().is_none());
    let left_out = flawed.iter().map(|it| &**it.0).chain(benchmark.skipped.iter().map(|it| &*it.0));
    let oracles = oracles(benchmark, studies, records);
    let case_count = rows.iter().filter(|row| !row.case.is_control).count();
    let brief_scope = scope(benchmark, case_count, &[]);
    let scope = [scope(benchmark, case_count, &left_out.collect::<Vec<_>>())];
    let scope = scope.iter().chain(&oracles).cloned().collect::<Vec<_>>().join(" ");
    let mut headlines: Vec<Headline<'_>> =
        entrants.iter().filter_map(|it| headline(&rows, it)).collect();
    headlines.sort_by(|a, b| a.worst.total_cmp(&b.worst).then(a.mean.total_cmp(&b.mean)));
    let line = |it: &Headline<'_>| {
        let numbers = [it.worst, it.mean, it.over_bound, it.lost.len() as f64].map(Some);
        (
            fields([&*it.entrant.name, kind(it.entrant), it.worst_case]),
            [
                &numbers[..],
                &[
                    flag(it.is_censored),
                    Some(benchmark.version.into()),
                    flag(benchmark.is_quick),
                    Some(benchmark.seed_count.into()),
                ],
            ]
            .concat(),
        )
    };
    files.outputs.extend([
        csv(
            "summary.csv",
            "policy,kind,worst_case,worst,mean,over_bound,lost,censored,suite_version,quick,seeds",
            headlines.iter().map(line),
        ),
        distances(&rows),
        Output::fixed("suite.yaml".to_owned(), benchmark.text.clone().into_bytes()),
    ]);
    let censored = "≥: a search gave up, so the true value may be higher. ";
    let censored = if headlines.iter().any(|it| it.is_censored) { censored } else { "" };
    let figure = ranking(&headlines, format!("{censored}{scope}")).map(|it| it.files("ranking"));
    let ranking = figure.as_deref().and_then(ShownFigure::of_files);
    files.outputs.extend(figure.into_iter().flatten());
    let mut tables = serde_json::Map::new();
    let mut add = |name: &str, shown: &Table, printed: Option<Table>| {
        if !shown.rows.is_empty() {
            let printed = printed.unwrap_or_else(|| shown.clone());
            files
                .outputs
                .push(Table { note: format!("{} {scope}", printed.note), ..printed }.latex(name));
            files.text += &format!("{}\n{}\n\n", shown.text(), shown.note);
            let winners = match name {
                "cases" => winners_of_cases(&rows),
                // The table is sorted by the worst case.
                "scorecard" => vec![vec![2]],
                _ => Vec::new(),
            };
            tables.insert(name.to_owned(), marked(shown, winners, benchmark));
        }
    };
    add("cases", &of_cases(&rows, entrants, true), None);
    add("scorecard", &of_headlines(&headlines, true), None);
    add("schedulers", &of_headlines(&headlines, false), None);
    let without_cpu = of_replay_costs(&COSTS[..COSTS.len() - 1], &rows, entrants);
    add("costs", &of_replay_costs(&COSTS, &rows, entrants), Some(without_cpu));
    let mut findings = findings(benchmark, &rows, &headlines);
    let flaws = flawed.iter().map(|(name, why)| format!("LEFT OUT {name}: {why}."));
    let pointer =
        (benchmark.text == super::suite::VERSION_1).then(|| ABOUT_LATER_VERSIONS.to_owned());
    let caveats = oracles.into_iter().chain(flaws).chain(small_cells(&rows)).chain(pointer);
    findings.extend(runs::deciding_tasks(&runs::all(benchmark, studies, records)));
    findings.extend(caveats.clone());
    let fails = |it: &&Row<'_>| {
        it.best_except(None).is_some_and(|best| it.entries.iter().any(|own| own.is_behind(best)))
    };
    files.failed_controls = rows
        .iter()
        .filter(|it| it.case.is_control)
        .filter(fails)
        .map(|it| it.case.name.clone())
        .collect();
    files.text.extend(findings.iter().map(|it| format!("{}\n", it.replace(char::is_control, " "))));
    if benchmark.printing.is_brief {
        let legend = (!censored.is_empty()).then(|| censored.trim_end().to_owned());
        let controls = files
            .failed_controls
            .iter()
            .map(|name| format!("The control case “{name}” FAILS: all policies should tie."));
        let caveats = legend.into_iter().chain(controls).chain(caveats);
        files.text = brief::text(
            benchmark,
            &brief_scope,
            brief::LEGEND,
            &[of_headlines(&headlines, true)],
            caveats,
        );
    }
    let case = |row: &Row<'_>| {
        let costs = of_costs(&COSTS, row.entries.iter().map(|it| (&*it.entrant.name, vec![it])));
        json!({ "name": row.case.name, "about": row.case.about, "run": row.case.run, "costs": costs })
    };
    files.views.push(json!({
        "suite": benchmark,
        "scope": brief_scope,
        "ranking": ranking,
        "tables": tables,
        "scheduler_cases": of_cases(&rows, entrants, false),
        "findings": findings,
        "cases": rows.iter().map(case).collect::<Value>(),
    }));
}
