//! The number of a job's tasks from its peak load: the horizontal rule of Autopilot (EuroSys '20).
//!
//! In: the CPU that all tasks of a job use together, every five minutes. Out: a number of tasks. The number rises at
//! once and falls slowly. Of the paper's ways to smooth it, only this one is here.

use std::collections::VecDeque;

use crate::pace::Bounds;

/// Number of windows in which the peak is sought: the paper's 72 hours.
const WINDOW_COUNT: usize = 864;

/// Factor by which the number may fall in a window: 2^(-1/12), which halves it in an hour.
const FALL: f64 = 0.9438743126816935;

/// Memory of one job's load and number of tasks.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct PeakCount {
    loads: VecDeque<u64>,
    /// Number of tasks before rounding: a small job loses less than one in a window, and would never shrink.
    #[serde(with = "crate::bits")]
    level: f64,
}

impl PeakCount {
    /// Begins with the present number of tasks.
    #[must_use]
    pub fn new(count: u32) -> Self {
        Self { loads: VecDeque::new(), level: count.into() }
    }

    /// Notes the load of a window, and returns how many tasks there should be if each is to carry `target` of it.
    /// A target of 0 counts as 1.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "within the bounds"
    )]
    pub fn decide(&mut self, load: u64, bounds: Bounds, target: u64) -> u32 {
        self.loads.push_front(load);
        self.loads.truncate(WINDOW_COUNT);
        let peak = self.loads.iter().copied().fold(0, u64::max);
        let wanted = (peak.div_ceil(target.max(1)) as f64).max(self.level * FALL);
        self.level = wanted.min(bounds.most.into()).max(bounds.least.into());
        self.level.round() as u32
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOUNDS: Bounds = Bounds { least: 1, most: 1000 };

    #[test]
    fn the_peak_of_72_hours_decides() {
        let mut job = PeakCount::new(5);
        assert_eq!(job.decide(42_000, BOUNDS, 1500), 28);
        assert!((1..72 * 12).all(|_| job.decide(3000, BOUNDS, 1500) == 28));
        // 28 * 0.944
        assert_eq!(job.decide(3000, BOUNDS, 1500), 26);
    }

    #[test]
    fn the_number_halves_in_an_hour() {
        let mut job = PeakCount::new(100);
        let counts: Vec<u32> = (0..36).map(|_| job.decide(20_000, BOUNDS, 1000)).collect();
        assert_eq!([counts[11], counts[23], counts[35]], [50, 25, 20]);
    }
}
