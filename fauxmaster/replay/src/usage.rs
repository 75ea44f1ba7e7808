//! A model of what tasks use, for traces that do not say it.
//!
//! A job uses a share of its tasks' limits that is drawn from the jobs in Google's usage sample. CPU
//! follows the time of day, and each task deviates a little from its job. All of it depends on the
//! seed, the task and the time alone.

use scheduler::mix;
use traces_model::history::{History, What};
use traces_model::keys::TaskKey;
use traces_model::usage::Usage;
use traces_model::usage::curves::usage_periods;

use crate::usage_clock::ProgressClock;

/// Share of the limits that each job of the usage sample of clusterdata-2011-2 (677 tasks, the first
/// five minutes) used on average, in thousandths: CPU and memory. The data is Google's, under CC-BY
/// 4.0.
const SHARES: [(u64, u64); 71] = [
    (0, 0),
    (2, 550),
    (2, 921),
    (3, 888),
    (3, 944),
    (4, 852),
    (4, 856),
    (4, 914),
    (4, 921),
    (5, 849),
    (5, 896),
    (5, 918),
    (6, 661),
    (6, 762),
    (6, 865),
    (6, 870),
    (6, 874),
    (6, 918),
    (7, 876),
    (8, 919),
    (8, 923),
    (8, 931),
    (10, 918),
    (11, 923),
    (12, 930),
    (13, 911),
    (14, 919),
    (15, 883),
    (15, 906),
    (16, 886),
    (17, 892),
    (17, 916),
    (19, 886),
    (19, 894),
    (21, 916),
    (23, 584),
    (26, 591),
    (29, 858),
    (45, 880),
    (48, 265),
    (50, 820),
    (54, 539),
    (54, 923),
    (57, 975),
    (59, 421),
    (59, 592),
    (63, 970),
    (69, 772),
    (90, 631),
    (97, 855),
    (129, 547),
    (148, 777),
    (150, 728),
    (182, 572),
    (185, 477),
    (187, 886),
    (219, 766),
    (239, 1021),
    (259, 710),
    (263, 901),
    (328, 898),
    (338, 833),
    (345, 720),
    (396, 259),
    (418, 781),
    (492, 784),
    (552, 614),
    (565, 572),
    (574, 879),
    (670, 849),
    (1137, 515),
];

/// Time for which a usage holds: that of a row in the trace's usage table.
pub(crate) const WINDOW_US: u64 = 300_000_000;

const DAY_US: u64 = 24 * 3_600_000_000;

/// Time of the busiest moment of a day on the trace's clock. The trace begins at 7 pm; our guess is
/// that most is used at 2 pm.
const PEAK_US: u64 = 19 * 3_600_000_000;

/// Deviation of CPU usage at the busiest and at the quietest time of a day, in thousandths of the
/// mean. Our guess.
const RHYTHM_PERMILLE: u64 = 200;

/// Largest deviation of a task from its job in one window, in thousandths, for CPU and for memory.
/// Our guesses: CPU changes quickly, and memory hardly.
const SCATTER_PERMILLE: [u64; 2] = [300, 20];

/// Returns what a table says that a task uses in the window that has a time. Without a `clock`, that of the trace counts.
pub(crate) fn measured(
    table: &Usage,
    task: TaskKey,
    clock: Option<ProgressClock>,
    time_us: u64,
) -> Option<[u64; 2]> {
    let task = crate::what_if::original(task);
    match clock {
        Some(clock) => table.in_window_from(task, clock.reading_of_window(time_us)),
        None => table.of(task, time_us),
    }
}

/// Returns the integral of the CPU usage if each task runs from its submission until it is killed or the history ends. No
/// schedule without a drain has more. Returns `None` if some of that usage is unknown.
pub(crate) fn cpu_demand_at_most(history: &History) -> Option<u128> {
    let usage = history.usage.as_ref()?;
    let mut spans_us = vec![history.begin_us..history.end_us; history.lives.len()];
    for event in history.outside.iter().filter(|event| event.time_us <= history.end_us) {
        if let What::Submit(task) = event.what {
            spans_us[task as usize].start = event.time_us;
        } else if let What::Kill(task) = event.what {
            spans_us[task as usize].end = event.time_us;
        }
    }

    let curve = |task: usize| usage.curve(crate::what_if::original(history.lives[task].key));
    let tasks: Vec<usize> = (0..history.lives.len()).collect();
    let mut demand = 0;
    for replicas in
        tasks.chunk_by(|&a, &b| spans_us[a] == spans_us[b] && curve(a).is_shared_with(curve(b)))
    {
        let span_us = &spans_us[replicas[0]];
        let steps = curve(replicas[0]).around(span_us);
        if steps.first()?.time_us > span_us.start {
            return None;
        }
        let periods = usage_periods(&steps, span_us.start, span_us.end);
        let of_one: u128 = periods
            .map(|period| u128::from(period.milli_cpu) * u128::from(period.duration_us))
            .sum();
        demand += of_one * replicas.len() as u128;
    }
    Some(demand)
}

/// Returns the tasks whose usage is unknown when they arrive, or at their recorded start if their usage `follows_progress`.
#[must_use]
pub fn tasks_without_usage(
    history: &History,
    usage: &Usage,
    follows_progress: bool,
) -> Vec<cell::TaskId> {
    let mut tasks = Vec::new();
    let lives = history.lives.iter().zip(history.unhindered_us());
    for ((id, ..), (life, (arrival_us, _))) in history.cell.tasks().zip(lives) {
        let key = crate::what_if::original(life.key);
        let start_us = usage.recorded_start_us(key).filter(|_| follows_progress);
        let known_us = usage.curve(key).begin_us().unwrap_or(u64::MAX);
        if life.has_run && start_us.unwrap_or(arrival_us) < known_us {
            tasks.push(id);
        }
    }
    tasks
}

/// Returns the CPU and the memory that a task uses at a time. Memory is at most the limit: a task that
/// wants more is killed.
pub(crate) fn of(seed: u64, task: TaskKey, limit: [u64; 2], time_us: u64) -> [u64; 2] {
    let of_job = mix(mix(seed) ^ task.job);
    let (cpu, memory) = SHARES[below(of_job, SHARES.len())];
    let window = time_us / WINDOW_US;
    let draw = mix(of_job ^ mix(u64::from(task.index) << 32 ^ window));
    let scatter = |resource: usize, draw: u64| {
        let most = SCATTER_PERMILLE[resource];
        1000 - most + draw % (2 * most + 1)
    };
    let of_limit = |limit: u64, factors: [u64; 3]| {
        let [share, rhythm, scatter] = factors.map(u128::from);
        let used = u128::from(limit) * share * rhythm * scatter / 1_000_000_000;
        u64::try_from(used).unwrap_or(u64::MAX)
    };
    [
        of_limit(limit[0], [cpu, rhythm(window * WINDOW_US), scatter(0, draw)]),
        of_limit(limit[1], [memory, 1000, scatter(1, draw >> 32)]).min(limit[1]),
    ]
}

/// Returns the factor of the time of day in thousandths: a straight line up to the peak, and down to
/// the quietest time twelve hours later.
fn rhythm(time_us: u64) -> u64 {
    1000 + RHYTHM_PERMILLE - 2 * RHYTHM_PERMILLE * from_peak_us(time_us) / (DAY_US / 2)
}

/// Returns the time from or to the busiest moment, whichever is nearer.
fn from_peak_us(time_us: u64) -> u64 {
    let since_peak = (time_us % DAY_US + DAY_US - PEAK_US) % DAY_US;
    since_peak.min(DAY_US - since_peak)
}

/// Returns how far from the busiest moment of the day a time is: from 0 to 1 at the quietest.
#[expect(clippy::cast_precision_loss, reason = "microseconds of a day are far below 2^53")]
pub(crate) fn distance_from_peak(time_us: u64) -> f64 {
    from_peak_us(time_us) as f64 / (DAY_US / 2) as f64
}

fn below(hash: u64, bound: usize) -> usize {
    let scaled = (u128::from(hash) * bound as u128) >> 64;
    usize::try_from(scaled).expect("below the bound")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_follows_the_job_and_the_time_of_day() {
        assert_eq!([PEAK_US, PEAK_US + DAY_US].map(rhythm), [1200, 1200]);
        assert_eq!((rhythm(PEAK_US + DAY_US / 2), rhythm(PEAK_US + DAY_US / 4)), (800, 1000));
        let limit = [32_000, 1 << 37];
        let mean = |resource: usize| {
            let tasks = (0..10_000).map(|job| TaskKey { job, index: 0 });
            // A quarter of a day after the peak.
            let used = tasks.map(|task| of(1, task, limit, PEAK_US + DAY_US / 4)[resource]);
            used.sum::<u64>() / 10_000 * 1000 / limit[resource]
        };
        // Means of the sample: 125 and 784.
        assert!((115..136).contains(&mean(0)), "{}", mean(0));
        assert!((770..795).contains(&mean(1)), "{}", mean(1));
        let task = TaskKey { job: 5, index: 3 };
        assert_eq!(of(1, task, limit, 7), of(1, task, limit, WINDOW_US - 1));
        assert_ne!(of(1, task, limit, 7), of(2, task, limit, 7));
    }
}
