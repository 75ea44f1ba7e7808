//! Limits from a job's past use: the moving-window recommenders of Autopilot (EuroSys '20).
//!
//! In: samples of all tasks of a job, window by window; a window is five minutes in the paper. Out: a limit. Older
//! windows weigh less, by plain products, so the result is the same on every platform.

use std::collections::{BTreeMap, VecDeque};

/// Factors by which weights fade in a window: 2^(-1/144) and 2^(-1/576), for half-lives of 12 and 48 hours.
const CPU_FADE: f64 = 0.9951980443443538;
const RAM_FADE: f64 = 0.9987973432501812;

/// Number of windows in which the peak is sought. Our choice: the half-life of RAM.
const PEAK_WINDOW_COUNT: usize = 576;

/// Number of windows whose greatest recommendation holds: an hour.
const STEADY_WINDOW_COUNT: usize = 12;

/// The use that a limit has to cover.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Statistic {
    /// The mean: CPU of batch jobs.
    Average,
    /// This percentage of the load: 90 or 95 for CPU of serving jobs, 98 for RAM with a low tolerance.
    OfLoad(u8),
    /// The recent peak: RAM with a minimal tolerance.
    Peak,
    /// The greater of 60 % of the load and half of the peak: RAM with an intermediate tolerance.
    Intermediate,
}

/// Past use of one resource by the tasks of one job.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Recommender {
    #[serde(with = "crate::bits")]
    fade: f64,
    /// Amount from which a limit counts as large, and has the smaller margin.
    large: u64,
    /// Number of samples in the open window, by the upper end of their bucket.
    open: BTreeMap<u64, u32>,
    /// Weight of the samples in closed windows, likewise.
    #[serde(with = "crate::bits")]
    weights: BTreeMap<u64, f64>,
    peaks: VecDeque<u64>,
    recent: VecDeque<u64>,
}

/// Returns the upper end of an amount's bucket. There are 32 buckets from one power of two to the next.
fn bucket(amount: u64) -> u64 {
    let width = 1 << amount.checked_ilog2().unwrap_or(0).saturating_sub(5);
    amount.checked_next_multiple_of(width).unwrap_or(u64::MAX)
}

/// Returns the sample that stands for a task that ran out of memory at this limit, in bytes. The task may have died
/// before it was measured. Source: Kubernetes' vertical pod autoscaler 1.7.
#[must_use]
pub fn after_out_of_memory(limit: u64) -> u64 {
    limit.saturating_add((limit / 5).max(100 << 20))
}

/// Returns whether a limit should change. A fall of up to a twentieth is not worth a message to every machine of the
/// job.
#[must_use]
pub const fn is_worth_changing(present: u64, next: u64) -> bool {
    next > present || next < present - present / 20
}

fn remember(all: &mut VecDeque<u64>, value: u64, count_max: usize) {
    all.push_front(value);
    all.truncate(count_max);
}

impl Recommender {
    /// Begins for CPU, in milli-cores. It takes every sample. The present limit holds for the first hour.
    #[must_use]
    pub fn of_cpu(limit: u64) -> Self {
        Self::new(CPU_FADE, 4_000, limit)
    }

    /// Begins for RAM, in bytes. It takes each task's peak in a window. The present limit holds for the first hour.
    #[must_use]
    pub fn of_ram(limit: u64) -> Self {
        Self::new(RAM_FADE, 4 << 30, limit)
    }

    fn new(fade: f64, large: u64, limit: u64) -> Self {
        let (open, weights) = (BTreeMap::new(), BTreeMap::new());
        Self { fade, large, open, weights, peaks: VecDeque::new(), recent: [limit].into() }
    }

    /// Adds a sample to the open window.
    pub fn sample(&mut self, amount: u64) {
        *self.open.entry(bucket(amount)).or_default() += 1;
    }

    /// Closes the window, and returns the limit: the statistic with a margin of 15 %, or 10 % for large limits,
    /// and no less than in the last hour. `None`: the window had no sample, which is no reason for a change.
    pub fn close(&mut self, statistic: Statistic) -> Option<u64> {
        self.weights.values_mut().for_each(|weight| *weight *= self.fade);
        let (&peak, _) = self.open.last_key_value()?;
        remember(&mut self.peaks, peak, PEAK_WINDOW_COUNT);
        for (bucket, count) in std::mem::take(&mut self.open) {
            *self.weights.entry(bucket).or_default() += f64::from(count);
        }
        let used = self.used(statistic)?;
        let margin = (used.min(self.large) * 15).div_ceil(100).max(used / 10);
        remember(&mut self.recent, used.saturating_add(margin), STEADY_WINDOW_COUNT);
        self.recent.iter().copied().max()
    }

    /// Returns a statistic of the closed windows; `None`: they have no sample.
    #[must_use]
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a mean of such numbers"
    )]
    pub fn used(&self, statistic: Statistic) -> Option<u64> {
        let peak = self.peaks.iter().copied().max()?;
        let loads =
            || self.weights.iter().map(|(&bucket, weight)| (bucket, bucket as f64 * weight));
        let load: f64 = loads().map(|(_, load)| load).sum();
        let of_load = |percent: u8| {
            let mut left = load * f64::from(percent) / 100.0;
            let covers = |(_, load): &(u64, f64)| {
                left -= load;
                left <= 0.0
            };
            loads().find(covers).map_or(peak, |(bucket, _)| bucket)
        };
        Some(match statistic {
            Statistic::Average => (load / self.weights.values().sum::<f64>()).round() as u64,
            Statistic::OfLoad(percent) => of_load(percent),
            Statistic::Peak => peak,
            Statistic::Intermediate => of_load(60).max(peak / 2),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Fills one window with each sample, and returns the last limit.
    fn after(recommender: &mut Recommender, samples: &[u64]) -> Option<u64> {
        samples.iter().fold(None, |_, &sample| {
            recommender.sample(sample);
            recommender.close(Statistic::Peak)
        })
    }

    /// The paper's figure 2: the one window of ten has more than half of the load.
    #[test]
    fn a_percentile_is_of_the_load_and_not_of_the_time() {
        let mut cpu = Recommender::of_cpu(1);
        after(&mut cpu, &[1, 1, 1, 1, 1, 1, 1, 1, 1, 10]);
        assert_eq!([90, 40].map(|it| cpu.used(Statistic::OfLoad(it))), [Some(10), Some(1)]);
    }

    #[test]
    fn cpu_of_twelve_hours_ago_weighs_half() {
        let mut cpu = Recommender::of_cpu(1);
        after(&mut cpu, &[1024]);
        (0..143).for_each(|_| assert_eq!(cpu.close(Statistic::Peak), None));
        after(&mut cpu, &[4096]);
        // (4 + 0.5) / 1.5
        assert_eq!(cpu.used(Statistic::Average), Some(3 * 1024));
    }

    #[test]
    fn an_intermediate_tolerance_covers_half_of_the_peak() {
        let mut ram = Recommender::of_ram(1);
        after(&mut ram, &[300 * MIB; 20]);
        after(&mut ram, &[1000 * MIB]);
        // The buckets of 300 and 1,000 MiB end at 304 and 1,008 MiB.
        assert_eq!(ram.used(Statistic::OfLoad(60)), Some(304 * MIB));
        assert_eq!(ram.used(Statistic::Intermediate), Some(504 * MIB));
    }

    #[test]
    fn a_limit_falls_after_an_hour_and_rises_at_once() {
        let mut ram = Recommender::of_ram(1000 * MIB);
        assert_eq!(after(&mut ram, &[100 * MIB; 11]), Some(1000 * MIB));
        assert_eq!(after(&mut ram, &[100 * MIB]), Some(115 * MIB));
        assert_eq!(after(&mut ram, &[200 * MIB]), Some(230 * MIB));
        assert_eq!(after(&mut ram, &[10_240 * MIB]), Some(11_264 * MIB));
        assert_eq!([200, 1000].map(|it| after_out_of_memory(it * MIB) / MIB), [300, 1200]);
    }
}
