//! Checks that replays which are compared by cost, energy or carbon cover the same time and the same work.

use replay::Report;
use serde::{Deserialize, Serialize};

/// The metrics that grow with the length of a replay, even while its machines are idle.
pub const METERED: [&str; 3] = ["cost", "energy_kwh", "carbon_kg"];

/// Lengths count as equal if they differ by less than this share. Our choice.
const LENGTH_TOLERANCE: f64 = 0.001;

/// The work counts as equal if the shares of unfinished tasks differ by less than this. Our choice.
const UNFINISHED_TOLERANCE: f64 = 0.01;

/// What the [`METERED`] metrics of a replay cover.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Coverage {
    seconds: f64,
    /// The share of the submitted tasks that run or wait at the end.
    unfinished_share: f64,
}

impl Coverage {
    /// Returns the coverage of a finished replay.
    #[must_use]
    pub fn of(report: &Report) -> Self {
        let tasks = &report.tasks;
        Self {
            seconds: report.end_s - report.begin_s,
            unfinished_share: (tasks.running + tasks.waiting) as f64 / tasks.begun.max(1) as f64,
        }
    }

    /// Warns if any of these pairs of replays differ in their time or, failing that, in their work.
    #[must_use]
    pub fn warning(pairs: &[[Self; 2]]) -> Option<String> {
        let widest = |gap: fn(&[Self; 2]) -> f64, tolerance: f64| {
            let unequal = pairs.iter().filter(|pair| gap(pair).abs() > tolerance);
            unequal.max_by(|left, right| gap(left).abs().total_cmp(&gap(right).abs()))
        };
        if let Some(pair) =
            widest(|[first, second]| second.seconds / first.seconds - 1.0, LENGTH_TOLERANCE)
        {
            let [first, second] = pair.map(|replay| replay.seconds / 3600.0);
            return Some(format!(
                "the compared runs cover different times, such as {first:.2} h and {second:.2} h, and idle machines add \
                 cost, energy and carbon until a run ends; to compare equal times, set the option `until` to a time after \
                 the last job has ended, and do not set `drain`"
            ));
        }

        let pair = widest(
            |[first, second]| second.unfinished_share - first.unfinished_share,
            UNFINISHED_TOLERANCE,
        )?;
        let [first, second] = pair.map(|replay| 100.0 * replay.unfinished_share);
        Some(format!(
            "the compared runs leave different shares of their tasks unfinished, such as {first:.1} % and {second:.1} %, \
             and work that is not done looks like saved energy and carbon; set the option `until` to a later time"
        ))
    }
}
