//! Limits from a job's past use, by the rules of Kubernetes' vertical pod autoscaler (VPA) 1.7.
//!
//! In: samples of all tasks of a job, in windows of five minutes. Out: a limit. VPA looks at both resources of a pod
//! together, and replaces the pod; here each resource is judged alone, and the caller makes the change.

use std::collections::BTreeMap;

/// Number of windows in a day.
const DAY: u32 = 288;

/// Factor by which weights fade in a window: 2^(-1/288), for VPA's half-life of a day.
const FADE: f64 = 0.9975961328836203;

/// Past use of one resource by the tasks of one job.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Vpa {
    /// Width of the first bucket. Each further one is 5 % wider.
    #[serde(with = "crate::bits")]
    first_width: f64,
    least: u64,
    /// Weight of the samples, by the upper end of their bucket.
    #[serde(with = "crate::bits")]
    weights: BTreeMap<u64, f64>,
    /// Bucket of each task's peak in the present day. `None` for CPU, of which every sample counts.
    peaks: Option<BTreeMap<u32, u64>>,
    window_count: u32,
    /// Number of the window in which the limit changed last.
    changed_at: u32,
    /// Whether a task ran out of memory in the open window.
    is_starved: bool,
}

impl Vpa {
    /// Begins for CPU, in milli-cores.
    #[must_use]
    pub fn of_cpu() -> Self {
        Self {
            first_width: 10.0,
            least: 25,
            weights: BTreeMap::new(),
            peaks: None,
            window_count: 0,
            changed_at: 0,
            is_starved: false,
        }
    }

    /// Begins for RAM, in bytes.
    #[must_use]
    pub fn of_ram() -> Self {
        Self { first_width: 1e7, least: 250 << 20, peaks: Some(BTreeMap::new()), ..Self::of_cpu() }
    }

    /// Adds a sample of a task.
    pub fn sample(&mut self, task_index: u32, amount: u64) {
        let bucket = self.bucket(amount);
        match &mut self.peaks {
            None => *self.weights.entry(bucket).or_default() += 1.0,
            Some(peaks) => {
                let peak = peaks.entry(task_index).or_default();
                *peak = bucket.max(*peak);
            }
        }
    }

    /// Notes that a task ran out of memory at this limit.
    pub fn starved(&mut self, task_index: u32, limit: u64) {
        self.sample(task_index, crate::after_out_of_memory(limit));
        self.is_starved = true;
    }

    /// Returns the recommendation: the 90th percentile and 15 % more. `None`: there is no sample.
    #[must_use]
    pub fn target(&self) -> Option<u64> {
        Some(self.with_margin(90)?.max(self.least))
    }

    /// Closes the window, and returns the [target](Self::target) if it should replace the present limit: that is
    /// outside of a range which narrows with the days, or a tenth off after twelve hours, or was too low for a task.
    pub fn close(&mut self, present: u64) -> Option<u64> {
        self.window_count += 1;
        self.weights.values_mut().for_each(|weight| *weight *= FADE);
        if self.window_count.is_multiple_of(DAY) {
            self.weights = self.weights_with_peaks();
            self.peaks.iter_mut().for_each(BTreeMap::clear);
        }
        let target = self.target()?;
        let days = f64::from(self.window_count) / f64::from(DAY);
        let doubt = 1.0 + 0.001 / days;
        let low = (self.with_margin(50)? as f64 / (doubt * doubt)).max(self.least as f64);
        let high = (self.with_margin(95)? as f64 * (1.0 + 1.0 / days)).max(self.least as f64);
        let is_old = self.window_count - self.changed_at >= DAY / 2;
        let is_due = (std::mem::take(&mut self.is_starved) && target > present)
            || !(low..=high).contains(&(present as f64))
            || (is_old && target.abs_diff(present) >= present / 10);
        is_due.then(|| {
            self.changed_at = self.window_count;
            target
        })
    }

    /// Returns the upper end of an amount's bucket. Sums instead of a logarithm are the same on every platform.
    #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "near an amount")]
    fn bucket(&self, amount: u64) -> u64 {
        let mut end = self.first_width;
        while end <= amount as f64 {
            end = end * 1.05 + self.first_width;
        }
        end as u64
    }

    fn weights_with_peaks(&self) -> BTreeMap<u64, f64> {
        let mut weights = self.weights.clone();
        for &bucket in self.peaks.iter().flat_map(BTreeMap::values) {
            *weights.entry(bucket).or_default() += 1.0;
        }
        weights
    }

    /// Returns a percentile below 100 of the samples, and 15 % more.
    fn with_margin(&self, percent: u8) -> Option<u64> {
        let weights = self.weights_with_peaks();
        let mut left = weights.values().sum::<f64>() * f64::from(percent) / 100.0;
        let (bucket, _) = weights.into_iter().find(|(_, weight)| {
            left -= weight;
            left <= 0.0
        })?;
        Some(bucket.saturating_mul(115) / 100)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mib(bytes: Option<u64>) -> u64 {
        (bytes.unwrap() + (1 << 19)) >> 20
    }

    #[test]
    fn steady_use_gets_its_bucket_and_a_margin_or_the_least() {
        let (mut cpu, mut ram) = (Vpa::of_cpu(), Vpa::of_ram());
        assert_eq!(cpu.close(1000), None);
        cpu.sample(0, 1000);
        ram.sample(0, 180 << 20);
        assert_eq!(cpu.target(), Some(1168));
        assert_eq!((mib(ram.with_margin(90)), mib(ram.target())), (215, 250));
    }

    #[test]
    fn a_death_by_memory_raises_the_limit_at_once() {
        let mut ram = Vpa::of_ram();
        ram.starved(0, 200 << 20);
        // The sample is 300 MiB, whose bucket ends at 315 MiB.
        assert_eq!(mib(ram.close(200 << 20)), 363);
    }

    #[test]
    fn a_limit_far_off_changes_sooner() {
        let first_change = |present| {
            let mut cpu = Vpa::of_cpu();
            (1..=DAY).find(|_| {
                cpu.sample(0, 1000);
                cpu.close(present).is_some()
            })
        };
        // 1,168 * (1 + 288 / 39) is the first upper end below 10,000.
        assert_eq!([10_000, 2000, 1200].map(first_change), [Some(39), Some(144), None]);
    }
}
