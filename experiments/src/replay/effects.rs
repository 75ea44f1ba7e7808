//! How each policy differs from the first in every metric, and the conclusion that follows.

use fauxmaster::metrics::distinct;
use fauxmaster::stats::{Interval, difference_of};
use fauxmaster::units::{ColumnFormat, Units};
use replay::metrics::{Row, Unit};
use serde::Serialize;

use super::ReplayRow;
use super::results::LoadResults;

/// The metric that a conclusion on placement is about, and those that it also reports.
const PRIMARY: &str = "cpu_waiting";
const SECONDARY: [[&str; 3]; 8] = [
    [PRIMARY, "value", "production"],
    ["initial_task_hours_waited", "value", "all"],
    ["task_hours_waited", "value", "all"],
    ["wait_s", "mean", "all"],
    ["stranded_cpu", "value", "all"],
    ["stranded_gpu", "value", "all"],
    ["preemptions", "value", "all"],
    ["spread", "value", "all"],
];

/// The policy that serves as the control.
pub(super) const CONTROL: &str = "random-fit";

/// The smallest relative difference of times and counts that matters. Our choice.
pub(super) const RELATIVE_MIN: f64 = 0.05;

/// A policy against the first one, in one number.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Effect {
    /// The policy.
    pub policy: String,
    /// The key of the metric.
    pub metric: &'static str,
    /// `value`, or the statistic of a distribution.
    pub statistic: &'static str,
    /// A band, or `all`.
    pub group: String,
    /// The first policy's value, and this one's: with the trace's arrivals, or the means over the
    /// replications of a generated workload.
    pub values: [f64; 2],
    /// The second value minus the first.
    pub difference: f64,
    /// Its 95 % confidence interval; `None` with too few resamples.
    pub interval: Option<Interval>,
    /// Whether the interval excludes 0, neither value is a mere lower bound, and the difference is not
    /// negligible.
    pub matters: bool,
    #[serde(skip)]
    pub(super) label: String,
    #[serde(skip)]
    pub(super) unit: Unit,
    /// Whether the difference is not negligible.
    #[serde(skip)]
    pub(super) is_large: bool,
    /// The number of resamples in which the difference has the same sign, and of all.
    #[serde(skip)]
    pub(super) agreeing: [usize; 2],
}

/// Returns the confidence interval of paired differences, the first of which is that of the trace's
/// own arrivals. Replications of a model are independent samples; resamples of one trace are not.
pub(crate) fn interval(differences: &[f64], is_generated: bool) -> Option<Interval> {
    match is_generated {
        true => difference_of(differences).interval,
        false => Interval::of_bootstrap(differences[0], &differences[1..]),
    }
}

/// Compares a policy with the first one in each number for the cell and for a band.
pub(crate) fn effects(first: &ReplayRow, other: &ReplayRow, is_generated: bool) -> Vec<Effect> {
    let [ours, theirs] = [first, other].map(|row| -> Vec<Vec<Row<'_>>> {
        let runs = row.reports.iter().map(|report| report.metrics.rows().into_iter());
        runs.map(|rows| rows.filter(|it| ["all", "band"].contains(&it.by)).collect()).collect()
    });
    let effect = |row: &Row<'_>| {
        let pair = |run: usize| {
            let [a, b] =
                [&ours, &theirs].map(|runs| runs[run].iter().find(|it| it.id() == row.id()));
            Some([a?, b?])
        };
        pair(0)?;
        let pairs: Vec<[&Row<'_>; 2]> = (0..ours.len()).filter_map(pair).collect();
        let counted = &pairs[..if is_generated { pairs.len() } else { 1 }];
        let is_bound = counted.iter().flatten().any(|it| it.is_lower_bound);
        let values = [0, 1]
            .map(|at| counted.iter().map(|it| it[at].value).sum::<f64>() / counted.len() as f64);
        let differences: Vec<f64> = pairs.iter().map(|[a, b]| b.value - a.value).collect();
        let (difference, interval) = (values[1] - values[0], interval(&differences, is_generated));
        let relative = if row.metric.unit == Unit::Share { 0.0 } else { RELATIVE_MIN * values[0] };
        let is_large = difference.abs() >= row.metric.negligible.max(relative);
        Some(Effect {
            policy: other.policy.clone(),
            metric: row.metric.key,
            statistic: row.statistic,
            group: row.group.to_owned(),
            values,
            difference,
            interval,
            matters: is_large && !is_bound && interval.is_some_and(|it| !it.spans_zero()),
            label: row.label(),
            unit: row.metric.unit,
            is_large,
            agreeing: [
                differences[1..].iter().filter(|&it| it * difference > 0.0).count(),
                differences.len() - 1,
            ],
        })
    };
    ours[0].iter().filter_map(effect).collect()
}

impl Effect {
    pub(crate) fn is(&self, policy: &str, id: [&str; 3]) -> bool {
        self.policy == policy && [self.metric, self.statistic, &self.group] == id
    }

    /// Formats the difference with its interval, in the unit of a table's column.
    pub(crate) fn shown_in(&self, format: ColumnFormat) -> String {
        // A difference of shares is in percentage points.
        let (scale, unit, points) = if self.unit == Unit::Share {
            (100.0, Unit::Number, " points")
        } else {
            (1.0, self.unit, "")
        };
        let signed = |value: f64| {
            format!("{}{}", if value > 0.0 { "+" } else { "" }, format.amount(value * scale, unit))
        };
        let interval =
            self.interval.map(|it| format!(" [{}, {}]", signed(it.low), signed(it.high)));
        format!("{}{points}{}", signed(self.difference), interval.unwrap_or_default())
    }

    /// Formats the first policy's value and this policy's value. Two durations get the same unit.
    pub(super) fn amounts(&self) -> [String; 2] {
        self.values.map(|value| self.format().amount(value, self.unit))
    }

    /// Formats both values, and their difference with its interval.
    pub(super) fn against(&self) -> String {
        let [first, own] = self.amounts();
        format!("{own} against {first}, {}", self.shown_in(self.format()))
    }

    fn format(&self) -> ColumnFormat {
        Units::PerColumn.column(self.values)
    }
}

/// What the data says about one policy.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Conclusion {
    /// The verdict in one sentence.
    pub verdict: String,
    /// The effects that it rests on, and others that matter.
    pub evidence: Vec<String>,
}

/// Concludes for each policy how it differs from `first`.
pub(crate) fn conclude(first: &str, loads: &[LoadResults]) -> Vec<Conclusion> {
    let policies = distinct(loads.iter().flat_map(|it| &it.effects).map(|it| it.policy.as_str()));
    policies.into_iter().map(|policy| conclude_on(policy, first, loads)).collect()
}

fn conclude_on(policy: &str, first: &str, loads: &[LoadResults]) -> Conclusion {
    let by_load = |id| -> Vec<(String, &Effect)> {
        let found = loads.iter().map(|it| (it, it.effects.iter().find(|it| it.is(policy, id))));
        found.filter_map(|(load, effect)| Some((load.name(), effect?))).collect()
    };
    let primary = by_load([PRIMARY, "value", "all"]);
    let word = |effect: &Effect| match effect.matters {
        true if effect.difference > 0.0 => "leaves more CPU demand waiting",
        true => "leaves less CPU demand waiting",
        false if effect.interval.is_none() => "cannot be judged without more resamples (--seeds)",
        false => "shows no clear difference in waiting CPU demand",
    };
    let clauses = distinct(primary.iter().map(|it| word(it.1))).into_iter().map(|verdict| {
        let loads = primary.iter().filter(|it| word(it.1) == verdict).map(|it| it.0.as_str());
        format!("{verdict} at offered load {}", loads.collect::<Vec<_>>().join(", "))
    });
    let role = if policy == CONTROL { ", the control," } else { "" };
    let mut verdict = format!(
        "Compared with {first}, {policy}{role} {}.",
        clauses.collect::<Vec<_>>().join(", and ")
    );
    if policy == CONTROL && !primary.iter().any(|it| it.1.matters && it.1.difference > 0.0) {
        verdict += " So this experiment does not show that placement matters.";
    }
    // Of other metrics the highest load is reported, whichever has the largest effect.
    let others = SECONDARY.into_iter().filter_map(|id| by_load(id).pop().filter(|it| it.1.matters));
    let evidence = primary.iter().cloned().chain(others).map(|(load, effect)| {
        let band =
            if effect.group == "all" { String::new() } else { format!(" in {}", effect.group) };
        format!("{}{band} at {load}: {}", effect.label, effect.against())
    });
    Conclusion { verdict, evidence: evidence.collect() }
}
