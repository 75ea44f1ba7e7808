//! The waits of a replay against those that its log has recorded.
//!
//! Source: Spearman (1904) for the rank correlation.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Source, Unit, Value, cell};
use crate::describe::spearman;
use crate::records::seconds;

/// It has no state: [`Jobs`](super::jobs::Jobs) has the waits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Record {}

impl Collector for Record {
    const METRICS: &[Metric] = &[
        Metric {
            key: "recorded_wait_s",
            label: "recorded job wait, mean",
            unit: Unit::Seconds,
            negligible: 2.0,
            definition: "The mean time from submission to start that the job log records. Needs a \
                log with start times that is replayed with its original arrival times.",
            scope: Scope::Cell,
            compute: |of| {
                let (count, [_, recorded], _) = sums(of);
                cell((count > 0).then(|| recorded / count as f64))
            },
        },
        Metric {
            key: "wait_over_recorded",
            label: "mean wait over the recorded one",
            unit: Unit::Number,
            negligible: 0.05,
            definition: "The mean job wait in the replay divided by the mean job wait that the log \
                records, over the jobs that have both waits. A factor of at most 1.25 either way is \
                a close match, and one of at most 2.5 a rough match, if `wait_rank_correlation` \
                agrees.",
            scope: Scope::Cell,
            compute: |of| {
                let (_, [replayed, recorded], lower_bound) = sums(of);
                Value::Cell { value: (recorded > 0.0).then(|| replayed / recorded), lower_bound }
            },
        },
        Metric {
            key: "wait_rank_correlation",
            label: "rank correlation with recorded waits",
            unit: Unit::Number,
            negligible: 0.05,
            definition: "The rank correlation (Spearman's ρ) between replayed and recorded waits, \
                over the jobs that have both. It is 1 if both put the jobs in the same order, and \
                0 if the orders are unrelated. A close match needs at least 0.75, and a rough match \
                0.5. Neither metric says much about a log with fewer than 100 started jobs or a \
                mean wait below 30 s.",
            scope: Scope::Cell,
            compute: |of| cell(rank_correlation(&pairs(of).map(|it| it.0).collect::<Vec<_>>())),
        },
    ];

    fn hear(&mut self, _: &Event<'_>, _: Clock) {}
}

/// Iterates over each job's replayed and recorded wait, with whether the first is censored. A replay that ends at a time cuts
/// both off there.
fn pairs<'a>(of: &'a Source<'_>) -> impl Iterator<Item = ([u64; 2], bool)> + 'a {
    of.all.jobs.outcomes.iter().filter_map(|job| {
        let start = of.log.start_of(job.submitted.1)?;
        let unseen_us = if of.scenario.drains { 0 } else { start.at_us.saturating_sub(of.end_us) };
        Some((
            [job.wait_us, start.waited_us.saturating_sub(unseen_us)],
            !job.has_started && unseen_us == 0,
        ))
    })
}

fn sums(of: &Source<'_>) -> (usize, [f64; 2], bool) {
    pairs(of).fold((0, [0.0; 2], false), |(count, sums, any), (waits, is_censored)| {
        (count + 1, [0, 1].map(|at| sums[at] + seconds(waits[at])), any || is_censored)
    })
}

fn rank_correlation(waits_us: &[[u64; 2]]) -> Option<f64> {
    spearman(&Vec::from_iter(waits_us.iter().map(|&[a, b]| (a as f64, b as f64))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ties_share_their_rank() {
        assert_eq!(rank_correlation(&[[1, 90], [5, 40], [900, 2]]), Some(-1.0));
        // The ranks are 1.5, 1.5, 3, 4 and 1, 3, 2, 4.
        let tied = rank_correlation(&[[0, 1], [0, 30], [7, 20], [9, 40]]).unwrap();
        assert!((tied - 3.0 / 22.5_f64.sqrt()).abs() < 1e-12, "{tied}");
        assert_eq!(rank_correlation(&[[0, 1], [0, 2]]), None);
    }
}
