//! The result of a comparison in words: how many machines the workload needs under Borg's placement
//! and under Kubernetes', and how many under the user's own.
//!
//! In: a table. Out: a sentence with the numbers, and its parts for the page. An answer names a
//! winner only if the paired difference allows it ([`Verdict`]), and otherwise says why there is
//! none.

use std::cmp::Ordering;

use fauxmaster::stats::Verdict;
use serde::Serialize;

use crate::number;
use crate::plan::{System, TableKind};
use crate::results::{Pair, RowResult, Table};

/// Answer that a table gives.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Answer {
    /// Table that gives the answer.
    #[serde(rename = "table")]
    pub kind: TableKind,
    /// Answer in a sentence.
    pub sentence: String,
    /// Rows that the sentence mentions: Borg's best, then Kubernetes' best under each accounting, then the
    /// user's own.
    pub rows: Vec<AnswerRow>,
}

/// Row that an answer mentions.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct AnswerRow {
    /// Name of the row.
    pub row: String,
    /// System that the policy belongs to.
    pub system: System,
    /// Kind of requests that the row packs by, such as "right-sized requests"; only in the table of
    /// systems.
    pub detail: Option<&'static str>,
    /// Name of the policy.
    pub policy: String,
    /// 90th percentile of the machines needed.
    pub machines_p90: usize,
    /// Verdict on this row (first) against Borg's best (second); null in Borg's own row, or if
    /// there is none.
    pub against_borg: Option<Verdict>,
    /// Verdict in words.
    pub verdict: Option<String>,
}

impl Answer {
    /// Derives the answer from a table.
    #[must_use]
    pub fn of(table: &Table) -> Self {
        let borg = best(table.rows.iter().filter(|row| row.system == System::Borg));
        let mut accountings: Vec<&str> = Vec::new();
        for row in table.rows.iter().filter(|row| row.system == System::Kubernetes) {
            if !accountings.contains(&row.accounting) {
                accountings.push(row.accounting);
            }
        }
        let kubernetes: Vec<&RowResult> = accountings
            .iter()
            .filter_map(|accounting| {
                best(table.rows.iter().filter(|row| {
                    row.system == System::Kubernetes && row.accounting == *accounting
                }))
            })
            .collect();
        let own: Vec<&RowResult> =
            table.rows.iter().filter(|row| row.system == System::Own).collect();
        let rows = borg
            .into_iter()
            .chain(kubernetes.iter().copied())
            .chain(own.iter().copied())
            .map(|row| {
                let pair = borg.and_then(|borg| table.pair(&row.id, &borg.id));
                AnswerRow {
                    row: row.id.clone(),
                    system: row.system,
                    detail: detail(table.kind, row),
                    policy: row.policy.clone(),
                    machines_p90: row.machines.p90,
                    against_borg: pair.as_ref().map(|pair| pair.verdict),
                    verdict: borg.and_then(|borg| verdict(table, row, borg)),
                }
            })
            .collect();
        Self { kind: table.kind, sentence: sentence(table, borg, &kubernetes, &own), rows }
    }
}

/// Returns the row that needs the fewest machines; the first of them if there are several.
fn best<'a>(rows: impl Iterator<Item = &'a RowResult>) -> Option<&'a RowResult> {
    rows.min_by_key(|row| row.machines.p90)
}

/// Describes the requests that a row packs by. Only rows in the table of systems differ in that.
#[must_use]
pub fn detail(kind: TableKind, row: &RowResult) -> Option<&'static str> {
    detail_of(kind, row.system, row.accounting)
}

/// Does the same for a row without results, from its system and the name of its accounting.
#[must_use]
pub fn detail_of(kind: TableKind, system: System, accounting: &str) -> Option<&'static str> {
    match (kind, system, accounting) {
        (TableKind::Limits, _, _) => None,
        (TableKind::Reclaimed, System::Borg | System::Own, "reclaimed") => Some("reclaiming"),
        (TableKind::Reclaimed, System::Kubernetes | System::Peer, "limits") => {
            Some("requests = limits")
        }
        (TableKind::Reclaimed, System::Kubernetes | System::Peer, "right-sized") => {
            Some("right-sized requests")
        }
        (
            TableKind::Reclaimed,
            System::Borg | System::Kubernetes | System::Peer | System::Own,
            _,
        ) => None,
    }
}

fn sentence(
    table: &Table,
    borg: Option<&RowResult>,
    kubernetes: &[&RowResult],
    own: &[&RowResult],
) -> String {
    let rules = match table.kind {
        TableKind::Limits => "With every task charged its limit",
        TableKind::Reclaimed => "With each system’s own queue and accounting",
    };
    let mut text = match borg {
        Some(borg) => format!(
            "{rules}, this workload needs {} under Borg-style placement ({})",
            number::counted(borg.machines.p90, "machine"),
            borg.policy
        ),
        None => format!("{rules}, no policy of Borg was compared"),
    };
    if kubernetes.is_empty() && own.is_empty() {
        text.push_str("; no policy of Kubernetes was compared");
    }
    let it = if borg.is_some() { "it" } else { "this workload" };
    for (index, row) in kubernetes.iter().enumerate() {
        let whose = match index {
            0 => format!("; under Kubernetes’ placement ({}) {it} needs", row.policy),
            _ if row.policy == kubernetes[0].policy => "; and".to_owned(),
            _ => format!("; and ({})", row.policy),
        };
        text.push_str(&format!("{whose} {}", number::count(row.machines.p90)));
        if let Some(detail) = detail(table.kind, row) {
            text.push_str(&format!(" with {detail}"));
        }
        text.push_str(&against(table, row, borg));
    }
    for row in own {
        let machines = number::count(row.machines.p90);
        text.push_str(&format!("; under {} {it} needs {machines}", row.policy));
        text.push_str(&against(table, row, borg));
    }
    text.push('.');
    text
}

/// Continues a sentence about a row with the verdict against Borg's best.
fn against(table: &Table, row: &RowResult, borg: Option<&RowResult>) -> String {
    let verdict = borg.and_then(|borg| verdict(table, row, borg));
    verdict.map_or(String::new(), |verdict| format!(", {verdict}"))
}

/// Puts the verdict on a row against Borg's best in words.
///
/// An answer states 90th percentiles, whereas the verdict is about means. So the words begin with the difference of
/// the percentiles, unless all trials have the same difference.
fn verdict(table: &Table, row: &RowResult, borg: &RowResult) -> Option<String> {
    let pair = table.pair(&row.id, &borg.id)?;
    let count = number::count(row.machines.p90.abs_diff(borg.machines.p90));
    let difference = match row.machines.p90.cmp(&borg.machines.p90) {
        Ordering::Less => format!("{count} fewer"),
        Ordering::Equal => "as many".to_owned(),
        Ordering::Greater => format!("{count} more"),
    };
    Some(match Wording::of(&pair) {
        Wording::OfEveryTrial(words) => words,
        Wording::Undecided(words) => format!("{difference} ({words})"),
        Wording::OnAverage { mean, interval } => {
            format!("{difference} (trial by trial on average {mean}, {interval})")
        }
    })
}

/// Puts the verdict on a pair's first row in words, with the numbers that it rests on.
#[must_use]
pub fn in_words(pair: &Pair) -> String {
    match Wording::of(pair) {
        Wording::OfEveryTrial(words) | Wording::Undecided(words) => words,
        Wording::OnAverage { mean, interval } => format!("on average {mean} ({interval})"),
    }
}

/// The phrases of the verdict on a pair's first row.
enum Wording {
    /// All trials have the same difference, which may be 0.
    OfEveryTrial(String),
    /// The trials do not show a winner.
    Undecided(String),
    /// One row wins, by a difference that varies between the trials.
    OnAverage { mean: String, interval: String },
}

impl Wording {
    fn of(pair: &Pair) -> Self {
        match (pair.verdict, pair.interval) {
            (Verdict::TooFewTrials, _) | (_, None) => {
                Self::Undecided("no winner: one trial gives no confidence interval".to_owned())
            }
            (Verdict::NoDifference, _) => {
                Self::OfEveryTrial("no winner: the same in every trial".to_owned())
            }
            (Verdict::IntervalSpansZero, Some(interval)) => Self::Undecided(format!(
                "no winner: the 95 % confidence interval of the difference, {} to {}, spans 0",
                number::signed(interval.low, 1),
                number::signed(interval.high, 1)
            )),
            (Verdict::NotAfterCorrection, Some(_)) => Self::Undecided(format!(
                "no winner: the difference does not survive the correction for the number of pairs, \
                 p {}",
                p_in_words(pair.p_holm)
            )),
            (Verdict::FirstNeedsFewer | Verdict::SecondNeedsFewer, Some(interval)) => {
                let machines = number::decimal(pair.mean_difference.abs(), 0);
                let direction = if pair.mean_difference < 0.0 { "fewer" } else { "more" };
                let mean = format!("{machines} {direction}");
                if pair.constant {
                    return Self::OfEveryTrial(format!("{mean} in every trial"));
                }
                let (low, high) = (interval.low.abs(), interval.high.abs());
                let interval = format!(
                    "95 % confidence interval {} to {}",
                    number::decimal(low.min(high), 0),
                    number::decimal(low.max(high), 0)
                );
                Self::OnAverage { mean, interval }
            }
        }
    }
}

fn p_in_words(p: f64) -> String {
    if p < 0.001 { "< 0.001".to_owned() } else { format!("= {p:.3}") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::flags;
    use crate::results::Results;
    use crate::run::example;

    #[test]
    fn the_answer_names_both_numbers_and_the_interval() {
        let results = Results::of(&example::run());
        let [limits, systems] = results.answers.as_slice() else { panic!("two answers") };
        for (answer, count) in [(limits, 2), (systems, 3)] {
            assert_eq!(answer.rows.len(), count);
            for row in &answer.rows {
                let machines = number::count(row.machines_p90);
                assert!(answer.sentence.contains(&machines), "{}", answer.sentence);
            }
            assert!(answer.sentence.contains("more") && answer.sentence.contains("95 %"));
        }
        assert!(systems.sentence.contains("requests = limits"));
        assert!(systems.sentence.contains("right-sized"));
        assert_eq!(limits.rows[0].against_borg, None);
        assert_eq!(limits.rows[1].against_borg, Some(Verdict::SecondNeedsFewer));
    }

    #[test]
    fn a_difference_beside_two_numbers_is_their_difference() {
        for answer in &Results::of(&example::run()).answers {
            for row in &answer.rows[1..] {
                let difference = row.machines_p90.abs_diff(answer.rows[0].machines_p90);
                let (verdict, machines) = (row.verdict.as_ref().unwrap(), row.machines_p90);
                let begins = if difference == 0 {
                    "as many".to_owned()
                } else {
                    number::count(difference) + " "
                };
                assert!(verdict.starts_with(&begins), "{verdict}");
                let (before, _) = answer.sentence.split_once(verdict).unwrap();
                assert!(before.contains(&number::count(machines)), "{}", answer.sentence);
            }
        }
    }

    #[test]
    fn one_trial_names_no_winner() {
        let mut flags = flags();
        flags.trials = 1;
        let results = Results::of(&example::run_with(flags));
        for answer in &results.answers {
            assert!(answer.sentence.contains("no winner"), "{}", answer.sentence);
            assert!(!answer.sentence.contains("on average"), "{}", answer.sentence);
        }
    }

    #[test]
    fn one_side_alone_is_said_so() {
        let check = |policy: &str, part: &str| {
            let mut flags = flags();
            flags.policies = vec![policy.to_owned()];
            let results = Results::of(&example::run_with(flags));
            for answer in &results.answers {
                assert!(answer.sentence.contains(part), "{}", answer.sentence);
            }
        };
        check("borg-hybrid", "no policy of Kubernetes");
        check("kube-default", "no policy of Borg");
    }

    #[test]
    fn a_winner_is_refused_where_the_interval_spans_zero() {
        let pair = |verdict, low, high| Pair {
            first: "a".to_owned(),
            second: "b".to_owned(),
            mean_difference: (low + high) / 2.0,
            interval: Some(fauxmaster::stats::Interval { low, high }),
            constant: low == high,
            p: 0.01,
            p_holm: 0.06,
            verdict,
        };
        let check = |pair: &Pair, expected: &str| assert_eq!(in_words(pair), expected);
        check(
            &pair(Verdict::IntervalSpansZero, -2.0, 10.5),
            "no winner: the 95 % confidence interval of the difference, −2.0 to +10.5, spans 0",
        );
        check(
            &pair(Verdict::NotAfterCorrection, 2.0, 10.0),
            "no winner: the difference does not survive the correction for the number of pairs, \
             p = 0.060",
        );
        check(
            &pair(Verdict::FirstNeedsFewer, -1200.0, -1000.0),
            "on average 1,100 fewer (95 % confidence interval 1,000 to 1,200)",
        );
        check(&pair(Verdict::SecondNeedsFewer, 7.0, 7.0), "7 more in every trial");
    }
}
