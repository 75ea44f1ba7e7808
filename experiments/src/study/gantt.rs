//! The time that a Gantt chart shows, so that a few long or early jobs do not squeeze the others into a line.

use crate::chart::{Chart, Datum, Panel};

/// Room after the last start, and before the first submission, as shares of the time between the two.
const AFTER: f64 = 0.25;
const BEFORE: f64 = 0.03;

/// One job in so many may be left out at each end, if that shortens the axis so many times.
const OUTLIER_ONE_IN: usize = 10;
const GAIN_MIN: f64 = 4.0;

/// Returns the first submission and the last start, without `1 / one_in` of the jobs at each end.
fn window(panel: &Panel, one_in: usize) -> Option<[f64; 2]> {
    let [waits, runs] = panel.series.get(..2)? else { return None };
    let submission = |run: &Datum| waits.data.iter().find(|it| it.y == run.y).unwrap_or(run).x;
    let mut times = [
        runs.data.iter().map(submission).collect::<Vec<_>>(),
        runs.data.iter().map(|it| it.x).collect(),
    ];
    times.iter_mut().for_each(|it| it.sort_by(f64::total_cmp));
    let skipped = runs.data.len() / one_in;
    Some([*times[0].get(skipped)?, *times[1].iter().rev().nth(skipped)?])
}

/// Narrows the axis of time to where jobs wait and start. Returns whether it did.
pub(super) fn zoom(chart: &mut Chart) -> bool {
    let join = |a: [f64; 2], b: [f64; 2]| [a[0].min(b[0]), a[1].max(b[1])];
    let of = |one_in| chart.panels.iter().filter_map(|it| window(it, one_in)).reduce(join);
    let spans = chart.panels.iter().flat_map(|it| &it.series).flat_map(|it| &it.data);
    let (Some(whole), Some(all), Some(most)) =
        (spans.filter_map(|it| it.x_error).reduce(join), of(usize::MAX), of(OUTLIER_ONE_IN))
    else {
        return false;
    };
    let length = |[from, until]: [f64; 2]| until - from;
    let is_crowded = length(most) > 0.0 && GAIN_MIN * length(most) < length(all);
    let ([from, until], before) = if is_crowded { (most, AFTER) } else { (all, BEFORE) };
    let range = [from - before * (until - from), until + AFTER * (until - from)];
    // Nothing is cut for less than twice the room.
    let is_cut = until > from && length(whole) > 2.0 * length(range);
    if is_cut {
        chart.panels.iter_mut().for_each(|it| it.x.range = range.map(Some));
    }
    is_cut
}
