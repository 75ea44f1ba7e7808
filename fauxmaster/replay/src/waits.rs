//! Quantiles of durations of which some are not over.
//!
//! Whoever leaves out the tasks that still wait favours the policy that lets most of them wait. So
//! these count as having waited at least that long (the Kaplan–Meier estimator), and a quantile may
//! be unknown.
//!
//! Durations are counted in buckets whose bounds differ by at most 1.6 %, so that memory does not
//! grow with the number of tasks.

use serde::{Deserialize, Serialize};

/// Number of buckets for each doubling, as a power of two.
const BITS: u32 = 6;

/// Counts of durations in microseconds.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Waits {
    /// For each bucket, how many durations ended in it, and how many were cut off.
    buckets: Vec<(u64, u64)>,
}

impl Waits {
    /// Adds a duration that is over.
    pub fn add(&mut self, us: u64) {
        self.bucket(us).0 += 1;
    }

    /// Adds a duration that was not over when it was last seen.
    pub fn add_cut_off(&mut self, us: u64) {
        self.bucket(us).1 += 1;
    }

    /// Adds equal durations.
    pub(crate) fn add_many(&mut self, us: u64, count: u64, is_over: bool) {
        let (over, cut_off) = self.bucket(us);
        *(if is_over { over } else { cut_off }) += count;
    }

    fn bucket(&mut self, us: u64) -> &mut (u64, u64) {
        let at = bucket_of(us);
        if at >= self.buckets.len() {
            self.buckets.resize(at + 1, (0, 0));
        }
        &mut self.buckets[at]
    }

    /// Returns how many durations were added.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|(over, cut_off)| over + cut_off).sum()
    }

    /// Returns the upper bounds of the buckets in microseconds, each with the estimated share of
    /// durations up to there.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "counts are far below 2^53")]
    pub fn curve(&self) -> Vec<(u64, f64)> {
        let mut left = self.count();
        let mut longer = 1.0;
        let mut curve = Vec::new();
        for (at, &(over, cut_off)) in self.buckets.iter().enumerate() {
            if over > 0 {
                // Nobody knows what came first in a bucket of several values: those that were cut off
                // were there for half of it.
                let missed =
                    if lower_bound(at) < upper_bound(at) { cut_off as f64 / 2.0 } else { 0.0 };
                longer *= 1.0 - over as f64 / (left as f64 - missed);
                curve.push((upper_bound(at), 1.0 - longer));
            }
            left -= over + cut_off;
        }
        curve
    }

    /// Returns the shortest duration that at least this share of all stays within, in microseconds;
    /// `None` if no observed duration is long enough.
    #[must_use]
    pub fn quantile(&self, share: f64) -> Option<u64> {
        // Rounding may leave the last step a little below 1.
        let reached = |&(_, up_to): &(u64, f64)| up_to >= share - 1e-9;
        self.curve().iter().find(|step| reached(step)).map(|&(us, _)| us)
    }
}

/// Returns the bucket of a value: exact up to 2^BITS, then by the leading bits.
fn bucket_of(value: u64) -> usize {
    let bucket = match value.checked_ilog2() {
        Some(log) if log >= BITS => {
            let shift = log - BITS;
            (u64::from(shift) << BITS) + (value >> shift)
        }
        Some(_) | None => value,
    };
    usize::try_from(bucket).expect("fewer than 2^12 buckets")
}

/// Returns the largest value of a bucket.
fn upper_bound(bucket: usize) -> u64 {
    let bucket = bucket as u64;
    let shift = (bucket >> BITS).saturating_sub(1);
    let leading = bucket - (shift << BITS);
    ((leading + 1) << shift) - 1
}

/// Returns the smallest value of a bucket.
fn lower_bound(bucket: usize) -> u64 {
    bucket.checked_sub(1).map_or(0, |before| upper_bound(before) + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn those_that_still_wait_are_not_left_out() {
        let mut waits = Waits::default();
        for us in [1, 2, 3, 4] {
            waits.add(us);
        }
        assert_eq!(waits.quantile(0.5), Some(2));
        assert_eq!(waits.quantile(1.0), Some(4));
        // Four more began to wait and were last seen after 2 µs.
        (0..4).for_each(|_| waits.add_cut_off(2));
        // After 2 µs 6/8 still wait; of the two that are left one starts at 3 µs: 6/8 · 1/2 = 3/8.
        assert_eq!(waits.curve(), [(1, 0.125), (2, 0.25), (3, 0.625), (4, 1.0)]);
        assert_eq!(waits.quantile(0.5), Some(3));
        waits.add_cut_off(5);
        assert_eq!(waits.quantile(1.0), None);
        assert_eq!(Waits::default().quantile(0.5), None);
        // In a bucket of 16 values one of two is cut off, so that 1.5 were there.
        let mut waits = Waits::default();
        waits.add(1024);
        waits.add_cut_off(1030);
        assert_eq!(waits.curve(), [(1039, 1.0 / 1.5)]);
    }

    proptest! {
        #[test]
        fn a_bucket_is_as_wide_as_said(value in 0..u64::MAX >> 1) {
            let bound = upper_bound(bucket_of(value));
            prop_assert!(bound >= value && bound - value <= value >> BITS);
            prop_assert_eq!(bucket_of(bound), bucket_of(value));
            prop_assert_eq!(bucket_of(bound + 1), bucket_of(value) + 1);
        }
    }
}
