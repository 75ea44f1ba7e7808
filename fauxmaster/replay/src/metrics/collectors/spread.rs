//! How much of a job one machine holds.

use cell::Band;
use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, Metric, Scope, Unit};
use crate::tally::Bands;

/// The sum of spreads in millionths, and the number of jobs that have one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Spread(pub Bands<(u64, u64)>);

impl Collector for Spread {
    const METRICS: &[Metric] = &[Metric {
        key: "spread",
        label: "share of a job on one machine",
        unit: Unit::Share,
        negligible: 0.02,
        definition: "The share of a job that one machine failure can stop: the job's peak number \
            of tasks on one machine / its peak number of running tasks. The value is the mean over \
            the jobs that the policy placed and that ran at least two tasks at once.",
        scope: Scope::Bands,
        compute: |of| {
            of.ratio(1e-6, |band| {
                let (sum, count) = of.all.spread.0[band];
                (sum.into(), count.into())
            })
        },
    }];

    fn hear(&mut self, event: &Event<'_>, clock: Clock) {
        let Event::JobClosed { job, starts_empty, .. } = *event else { return };
        let is_placed = starts_empty && job.last_us >= clock.warm_us;
        if let Some(spread) = job.spread().filter(|_| job.counts(clock) || is_placed) {
            let (sum, count) = &mut self.0[Band::ALL[job.band]];
            (*sum, *count) = (*sum + spread, *count + 1);
        }
    }
}
