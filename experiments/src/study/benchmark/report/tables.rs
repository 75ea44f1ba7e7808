//! The tables for people.

use fauxmaster::units::ColumnFormat;
use replay::metrics::Unit;

use super::answers::{Answers, Measure, SAFETY_MEASURES};
use super::contest::{Contest, Field, Observation, Standing, Verdict, mean_over_traces};
use super::summary::{Harm, Ranking, Summary, trace_count};
use crate::chart::table::Table;
use crate::number::{decimal, percent, signed_percent};
use crate::study::benchmark::method::Question;
use crate::study::benchmark::{Benchmark, Case, Entrant};

pub(super) const ABOUT_MEANS: &str = "Each value is the median over a case's samples, averaged over the cases. \
    All traces have equal weight, and the synthetic cases together count as one trace.";

/// Follows a mean of which one trace makes the most.
const DOMINATED_MARK: &str = "\u{a0}*";

pub(super) fn has_dominated_mean(table: &Table) -> bool {
    table.rows.iter().flatten().any(|cell| cell.contains(DOMINATED_MARK))
}

/// Explains the marks of the values that do not lose.
pub(super) const ABOUT_MARKS: &str =
    "(tie): too close to the best to matter. (undecided): further behind, but not significantly.";

fn at_least(is_censored: bool) -> &'static str {
    if is_censored { "≥\u{a0}" } else { "" }
}

/// Returns the format of a column with these values.
pub(super) fn formatter(unit: Unit, values: impl Iterator<Item = f64>) -> impl Fn(f64) -> String {
    let format = ColumnFormat::of_durations(values);
    move |value| {
        if unit == Unit::Share {
            percent(value, if value < 0.05 { 2 } else { 1 })
        } else {
            format.amount(value, unit)
        }
    }
}

pub(super) struct Cell {
    text: String,
    is_winner: bool,
}

impl Cell {
    pub(super) fn plain(text: impl ToString) -> Self {
        Self { text: text.to_string(), is_winner: false }
    }

    pub(super) fn absent() -> Self {
        Self::plain("–")
    }

    /// Shows an entrant's center and, if the field `is_ranked`, how it compares with the best.
    pub(super) fn of(
        field: &Field<'_>,
        entrant: &Entrant,
        is_ranked: bool,
        format: impl Fn(f64) -> String,
    ) -> Self {
        let Some(own) = field.standing_of(entrant) else { return Self::absent() };
        let Standing { samples, center, is_summary, .. } = own;
        if center.is_censored && *is_summary {
            return Self::plain("censored");
        }
        let text = format(center.value);
        if let count @ 1.. = samples.censored_count() {
            return Self::plain(format!(
                "{}{text} ({count} censored)",
                at_least(center.is_censored)
            ));
        }

        let is_dominated = is_ranked && field.dominant_term(own).is_some();
        let marked = if is_dominated { format!("{text}{DOMINATED_MARK}") } else { text.clone() };
        if is_ranked && own.is_barred {
            return Self::plain(marked).with_dagger_if(true);
        }

        // A difference that is too small to be printed, or to matter, gets no mark.
        let looks_equal = |other: &Standing<'_>| format(other.center.value) == text;
        let best = field.best_except(None).filter(|best| {
            let is_level = |other| field.compare(other, best) == Verdict::Tie;
            is_ranked
                && !field.standings.iter().all(looks_equal)
                && !field.standings.iter().all(is_level)
        });
        let Some(best) = best else { return Self::plain(marked) };
        let is_winner = center.value <= best.center.value || looks_equal(best);
        let text = match field.compare(own, best) {
            _ if is_winner => marked,
            Verdict::Tie => format!("{marked} (tie)"),
            Verdict::Undecided => format!("{marked} (undecided)"),
            Verdict::Win | Verdict::Loss => marked,
        };
        Self { text, is_winner }
    }

    /// Shows the summary of a measure. An entrant cannot win it by leaving tasks waiting.
    fn of_harm(harm: &Harm<'_>, entrant: &Entrant, cases_with_waiting: &[&Case]) -> Self {
        let waits = cases_with_waiting.iter().any(|case| case.role.setting == harm.setting);
        Self::of_measure(&harm.field, entrant, harm.measure).with_dagger_if(waits)
    }

    fn with_dagger_if(self, waits: bool) -> Self {
        if waits { Self::plain(format!("{}\u{a0}†", self.text)) } else { self }
    }

    fn of_distance(ranking: &Ranking<'_>, entrant: &Entrant) -> Self {
        Self::of(&ranking.distances, entrant, true, |share| signed_percent(share, 1))
    }

    pub(super) fn of_measure(field: &Field<'_>, entrant: &Entrant, measure: &Measure) -> Self {
        let values = field.standings.iter().map(|standing| standing.center.value);
        Self::of(field, entrant, measure.is_harm, formatter(measure.unit, values))
    }
}

pub(super) fn table(
    benchmark: &Benchmark,
    columns: Vec<String>,
    rows: impl Iterator<Item = Vec<Cell>>,
    note: String,
) -> Table {
    let mut table =
        Table { note, highlighted: benchmark.highlighted.clone(), ..Table::new(1, columns) };
    for cells in rows {
        table.winners.push((0..cells.len()).filter(|&column| cells[column].is_winner).collect());
        table.rows.push(cells.into_iter().map(|cell| cell.text).collect());
    }
    table
}

/// Makes the table that has a column or two for each question.
pub(super) fn of_summary(
    benchmark: &Benchmark,
    summary: &Summary<'_>,
    answers: &Answers<'_>,
) -> Table {
    let mut columns = vec!["policy".to_owned()];
    columns.extend(summary.rankings_of(Question::Capacity).map(Ranking::column));
    columns.extend(summary.main_harms().map(Harm::column));
    columns.extend(summary.rankings_of(Question::SafeCapacity).map(Ranking::column));

    let row = |entrant: &Entrant| {
        let distances = |question| {
            summary.rankings_of(question).map(|ranking| Cell::of_distance(ranking, entrant))
        };
        let mut cells = vec![Cell::plain(&entrant.name)];
        cells.extend(distances(Question::Capacity));
        cells.extend(summary.main_harms().map(|harm| {
            Cell::of_harm(harm, entrant, &answers.cases_with_waiting(benchmark, entrant))
        }));
        cells.extend(distances(Question::SafeCapacity));
        let is_empty = cells[1..].iter().all(|cell| cell.text == Cell::absent().text);
        Some(cells).filter(|cells| cells.len() > 1 && !is_empty)
    };
    let note = format!(
        "The capacity columns show how many more machines a policy needs than the best policy \
         in each case. The percentage in a heading is the share of the demand that may wait. \
         {ABOUT_MEANS} {}",
        ABOUT_MARKS
    );
    table(benchmark, columns, benchmark.entrants.iter().filter_map(row), note)
}

/// Makes the table of wins and losses.
pub(super) fn of_ranking(benchmark: &Benchmark, ranking: &Ranking<'_>) -> Table {
    let trace_count = trace_count(ranking.contests.iter().copied());
    let synthetic_count =
        ranking.contests.iter().filter(|contest| contest.case.role.source.is_none()).count();
    let row = |entrant: &Entrant| {
        let tally = ranking.tally(entrant).filter(|_| ranking.ranks(benchmark, entrant))?;
        let interval =
            ranking.distances.standing_of(entrant).and_then(|standing| standing.quartiles);
        Some(vec![
            Cell::plain(&entrant.name),
            Cell::of_distance(ranking, entrant),
            interval.map_or_else(Cell::absent, |interval| {
                Cell::plain(format!(
                    "{} to {}",
                    decimal(100.0 * interval.low, 1),
                    decimal(100.0 * interval.high, 1)
                ))
            }),
            Cell::plain(format!(
                "{}{}",
                at_least(tally.worst.is_censored),
                signed_percent(tally.worst.value, 1)
            )),
            Cell::plain(tally.worst_case),
            Cell::plain(format!("{} of {trace_count}", tally.won_trace_count)),
            Cell::plain(format!("{} of {trace_count}", tally.lost_trace_count)),
            Cell::plain(format!("{} of {synthetic_count}", tally.lost_synthetic_count)),
        ])
    };
    let columns = [
        "policy",
        "mean",
        "quartiles",
        "worst",
        "worst case",
        "traces won",
        "traces lost",
        "synthetic lost",
    ];
    let note = format!(
        "Extra machines compared with the best policy in each case, if {} of the demand may wait. \
         A policy loses a trace if it is significantly worse than the best policy in any case from \
         that trace. It wins a trace if it loses no such case and is significantly better than all \
         other policies in at least one.",
        ranking.tolerance
    );
    table(
        benchmark,
        columns.map(String::from).into(),
        benchmark.entrants.iter().filter_map(row),
        note,
    )
}

/// Makes the table of the machines in each case.
pub(super) fn of_machines(
    benchmark: &Benchmark,
    ranking: &Ranking<'_>,
    answers: &Answers<'_>,
) -> Table {
    let has_bounds = ranking.question == Question::Capacity;
    let mut columns = vec!["case".to_owned()];
    columns.extend(has_bounds.then(|| "bound".to_owned()));
    let entrants = || {
        entrants_of(benchmark, ranking.question).filter(|entrant| ranking.ranks(benchmark, entrant))
    };
    columns.extend(entrants().map(|entrant| entrant.name.clone()));

    let rows = ranking.contests.iter().map(|contest| {
        let mut cells = vec![Cell::plain(&contest.case.name)];
        cells.extend(contest.bounds.mean().map(|bound| Cell::plain(decimal(bound, 1))));
        for entrant in entrants() {
            let mut cell = Cell::of(&contest.field, entrant, true, |machines| decimal(machines, 1));
            let chosen = answers.chosen.iter().find(|chosen| {
                chosen.case.name == contest.case.name && chosen.entrant.name == entrant.name
            });
            cell.text.extend(
                chosen.and_then(|chosen| chosen.part.factor).map(|factor| format!(" at {factor}")),
            );
            cells.push(cell);
        }
        cells
    });
    let factors =
        if has_bounds { "" } else { " The number after “at” is the tuned request factor." };
    let note = format!(
        "Machines needed if {} of the demand may wait, averaged over the samples.{factors} \
         If the search gave up in a sample (censored), the median is shown instead. {}",
        ranking.tolerance, ABOUT_MARKS
    );
    table(benchmark, columns, rows, note)
}

/// Makes the table of one case about safety.
pub(super) fn of_safety(benchmark: &Benchmark, case: &Case, answers: &Answers<'_>) -> Table {
    let contests = answers.select(Question::Safety, |contest| contest.case.name == case.name);
    let measures = || {
        SAFETY_MEASURES
            .iter()
            .filter(|measure| contests.iter().any(|contest| contest.measure == measure.key))
    };
    let columns = ["policy"].into_iter().chain(measures().map(|measure| measure.label));
    let row = |entrant: &Entrant| {
        let waits = answers
            .cases_with_waiting(benchmark, entrant)
            .iter()
            .any(|other| other.name == case.name);
        let cells = contests.iter().zip(measures()).map(|(contest, measure)| {
            Cell::of_measure(&contest.field, entrant, measure).with_dagger_if(waits)
        });
        [Cell::plain(&entrant.name)].into_iter().chain(cells).collect()
    };
    let rows = entrants_of(benchmark, Question::Safety).filter(|_| !contests.is_empty()).map(row);
    table(
        benchmark,
        columns.map(String::from).collect(),
        rows,
        format!("Means over the samples of {}. {}", case.name, ABOUT_MARKS),
    )
}

/// Makes the table of all measures of one setting, over all traces.
pub(super) fn of_setting(
    benchmark: &Benchmark,
    harms: &[Harm<'_>],
    answers: &Answers<'_>,
) -> Table {
    let columns = ["policy"].into_iter().chain(harms.iter().map(|harm| harm.measure.label));
    let row = |entrant: &Entrant| {
        let cases_with_waiting = answers.cases_with_waiting(benchmark, entrant);
        let cells = harms.iter().map(|harm| Cell::of_harm(harm, entrant, &cases_with_waiting));
        [Cell::plain(&entrant.name)].into_iter().chain(cells).collect()
    };
    let note = format!("{ABOUT_MEANS} {}", ABOUT_MARKS);
    let rows = entrants_of(benchmark, Question::Safety).map(row);
    table(benchmark, columns.map(String::from).collect(), rows, note)
}

fn entrants_of(benchmark: &Benchmark, question: Question) -> impl Iterator<Item = &Entrant> {
    benchmark.entrants.iter().filter(move |entrant| entrant.answers(question))
}

/// Makes the table of the machines that each variant needs, compared with its plain version.
pub(super) fn of_variants(benchmark: &Benchmark, ranking: &Ranking<'_>) -> Table {
    let pair = |contest: &Contest<'_>, variant: &Entrant| {
        let own = contest.field.standing_of(variant)?;
        let plain = contest.field.standing_of(benchmark.plain_version_of(variant)?)?;
        let change = Observation {
            value: own.center.value / plain.center.value - 1.0,
            is_censored: own.center.is_censored || plain.center.is_censored,
        };
        Some((change, contest.field.compare(own, plain)))
    };
    let cell = |change: Observation, mark: &str| {
        let text = change.exact().map(|share| format!("{}{mark}", signed_percent(share, 1)));
        Cell::plain(text.unwrap_or("censored".to_owned()))
    };

    let mut columns = vec!["case".to_owned()];
    let mut variants = Vec::new();
    let mut means = vec![Cell::plain("mean")];
    for entrant in &benchmark.entrants {
        let change = |contest: &Contest<'_>| pair(contest, entrant).map(|(change, _)| change);
        if let Some(mean) = mean_over_traces(&ranking.contests, change) {
            columns.push(entrant.name.clone());
            variants.push(entrant);
            means.push(cell(mean, ""));
        }
    }

    let row = |contest: &&Contest<'_>| {
        let mut cells = vec![Cell::plain(&contest.case.name)];
        for variant in &variants {
            let (change, verdict) = pair(contest, variant)?;
            cells.push(match verdict {
                Verdict::Tie => cell(change, " (tie)"),
                Verdict::Undecided => cell(change, " (undecided)"),
                Verdict::Win | Verdict::Loss => cell(change, ""),
            });
        }
        Some(cells)
    };
    let rows = ranking.contests.iter().filter_map(row).chain([means]);
    let note = format!(
        "Change in the machines needed, compared with the same policy without the options or the \
         optimizer, if {} of the demand may wait. Only replays are included. In the mean, all \
         traces have equal weight. (tie): less than one machine. (undecided): not significant.",
        ranking.tolerance
    );
    table(benchmark, columns, rows.filter(|_| !variants.is_empty()), note)
}
