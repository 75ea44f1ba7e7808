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
            compute: |of| {
                let pair = |it: Recorded| [of.all.jobs.outcomes[it.position].wait_us, it.wait_us];
                cell(rank_correlation(&recorded(of).map(pair).collect::<Vec<_>>()))
            },
        },
    ];

    fn hear(&mut self, _: &Event<'_>, _: Clock) {}
}

/// The recorded wait of a job.
struct Recorded {
    /// The job's position among the outcomes.
    position: usize,
    wait_us: u64,
    /// Whether it lasts beyond the end of a replay that ends at a time, which cuts it off as it does the replayed wait.
    is_cut_off: bool,
}

fn recorded<'a>(of: &'a Source<'_>) -> impl Iterator<Item = Recorded> + 'a {
    of.all.jobs.outcomes.iter().enumerate().filter_map(|(position, job)| {
        let start = of.log.start_of(job.submitted.1)?;
        let unseen_us = if of.scenario.drains { 0 } else { start.at_us.saturating_sub(of.end_us) };
        let wait_us = start.waited_us.saturating_sub(unseen_us);
        Some(Recorded { position, wait_us, is_cut_off: unseen_us > 0 })
    })
}

/// Returns the number of waits, the sums of the replayed and the recorded ones, and whether the first is a lower bound. A log
/// has one start for a job, which holds for each of its independent tasks.
fn sums(of: &Source<'_>) -> (u64, [f64; 2], bool) {
    let (mut count, mut sums, mut is_lower_bound) = (0, [0.0; 2], false);
    for job in recorded(of) {
        for waits in of.all.jobs.waits(job.position) {
            count += u64::from(waits.count);
            sums[0] += seconds(waits.us) * f64::from(waits.count);
            sums[1] += seconds(job.wait_us) * f64::from(waits.count);
            is_lower_bound |= !waits.is_over && !job.is_cut_off;
        }
    }
    (count, sums, is_lower_bound)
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
