//! Allocation and usage over time, in memory. Each replica samples by itself, so a failover loses nothing.

use std::collections::VecDeque;
use std::time::Duration;

use cell::live::{Amounts, Timestamp};

use crate::snapshot::Snapshot;

/// Time between two samples.
pub(crate) const SAMPLE_EVERY: Duration = Duration::from_secs(10);

/// Number of points that a span keeps: about one for each pixel of a narrow chart.
const POINT_COUNT: u64 = 360;

/// The spans that can be shown, in milliseconds.
pub(crate) const SPANS: [(&str, u64); 3] =
    [("hour", 3_600_000), ("day", 24 * 3_600_000), ("week", 7 * 24 * 3_600_000)];

/// The lines of a chart, in the order of [`Point::values`].
pub(crate) const LINES: [&str; 4] = ["capacity", "limits", "reservations", "usage"];

/// The mean of the samples in one interval.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Point {
    /// Time of the first of them.
    pub at: Timestamp,
    /// Sum and number of samples for each line; usage may have fewer.
    sums: [(Amounts, u64); LINES.len()],
}

impl Point {
    pub(crate) fn of(snapshot: &Snapshot) -> Self {
        let (load, capacity) = (snapshot.summary.total, snapshot.summary.capacity);
        let usage = (load.usage, u64::from(snapshot.has_usage()));
        Self {
            at: snapshot.at,
            sums: [(capacity, 1), (load.limit, 1), (load.reservation, 1), usage],
        }
    }

    /// Returns one resource's value on each line.
    pub(crate) fn values(&self, of: fn(&Amounts) -> u64) -> [Option<u64>; LINES.len()] {
        self.sums.map(|(sum, count)| of(&sum).checked_div(count))
    }
}

/// The points of each of [`SPANS`], oldest first.
#[derive(Debug, Default)]
pub(crate) struct History([VecDeque<Point>; SPANS.len()]);

impl History {
    pub(crate) fn add(&mut self, sample: Point) {
        for (points, (_, span_ms)) in self.0.iter_mut().zip(SPANS) {
            let interval = |at: Timestamp| at.0 / (span_ms / POINT_COUNT);
            // A clock that was set back must not put points out of order.
            points.retain(|it| it.at <= sample.at && sample.at.since_ms(it.at) < span_ms);
            match points.back_mut().filter(|last| interval(last.at) == interval(sample.at)) {
                None => points.push_back(sample),
                Some(last) => {
                    for (sum, more) in last.sums.iter_mut().zip(sample.sums) {
                        *sum = (sum.0.plus(more.0), sum.1 + more.1);
                    }
                }
            }
        }
    }

    pub(crate) fn points(&self, span: usize) -> Vec<Point> {
        self.0[span].iter().copied().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn longer_spans_keep_means_and_no_span_grows() {
        let mut history = History::default();
        // Eight days in which limits alternate between 1 and 3 cores, and usage is known for every other sample.
        for step in 0..8 * 8_640 {
            let cores = |cores: u64| Amounts { cpu_milli: cores * 1000, ..Amounts::default() };
            let (limit, usage) = (cores(1 + step % 2 * 2), (cores(step % 2), step % 2));
            let sums = [(cores(4), 1), (limit, 1), (limit, 1), usage];
            history.add(Point { at: Timestamp(step * 10_000), sums });
        }
        let [hour, day, week] = [0, 1, 2].map(|span| history.points(span));
        assert_eq!([hour.len(), day.len(), week.len()], [360; 3]);
        assert_eq!(hour[0].values(|it| it.cpu_milli), [Some(4000), Some(1000), Some(1000), None]);
        assert_eq!(week[0].values(|it| it.cpu_milli), [4000, 2000, 2000, 1000].map(Some));
    }
}
