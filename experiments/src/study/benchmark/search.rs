//! The result of a search for the fewest machines.

use crate::study::file::Run;
use crate::study::results::Results;

/// What is kept of a run. A packing has the first three.
pub(super) const METRICS: [&str; 7] = [
    "machines",
    "lower_bound",
    "spread",
    "demand_waiting",
    "preemptions",
    "migrations",
    "large_task_wait_s",
];

pub(super) const HARM_METRICS: [&str; 2] = ["cpu_unserved", "memory_shortage_share"];

/// A policy ties with another if it needs at most this share more machines, or one more.
const TIE: f64 = 0.01;

/// One search for the fewest machines.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found {
    pub machines: f64,
    /// Whether the search ended without enough machines.
    pub is_censored: bool,
    pub bound: f64,
    pub spread: Option<f64>,
    pub waiting: Option<f64>,
    pub large_wait_s: Option<f64>,
    pub preemptions: Option<f64>,
    pub moves: Option<f64>,
    pub decision_s: Option<f64>,
    pub cpu_unserved: Option<f64>,
    pub memory_shortage_share: Option<f64>,
}

/// Whether a mean number of machines is too far above the best one for a tie.
pub(super) fn exceeds_tie(machines: f64, best: f64) -> bool {
    // Means of whole numbers have rounding errors.
    machines - best > (TIE * best).max(1.0) + 1e-9
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a number of machines")]
pub(super) fn found(results: &Results<'_>, configuration: usize) -> Option<Found> {
    results.study.requests.get(configuration)?;
    let [machines, rest @ ..] = METRICS.map(|it| results.values(configuration, it, None)[0]);
    let [bound, spread, waiting, preemptions, moves, large_wait_s] = rest.map(|it| Some(it?.0));
    let ((machines, is_censored), decision_s) =
        (machines?, results.records(configuration).next()?.header().decision_s);
    let [cpu_unserved, memory_shortage_share] =
        HARM_METRICS.map(|key| Some(results.values(configuration, key, None)[0]?.0));
    // A compaction goes on where the search of a replay ends.
    let is_replay = results.study.study.run == Run::Replay;
    let most = if is_replay { machines } else { replay::fewest::most_for(bound? as usize) as f64 };
    let (machines, is_censored) = (machines.min(most), is_censored || machines > most);
    Some(Found {
        machines,
        is_censored,
        bound: bound?,
        spread,
        waiting,
        large_wait_s,
        preemptions,
        moves,
        decision_s,
        cpu_unserved,
        memory_shortage_share,
    })
}
