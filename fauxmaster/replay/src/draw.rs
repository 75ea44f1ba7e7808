//! Random numbers that depend on a seed and on what they are drawn for, and on nothing else.

use scheduler::mix;

use crate::what_if::Factor;

/// Random numbers for one purpose. Each depends on the seed and on what it is drawn for, not on
/// other draws.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Draw(u64);

impl Draw {
    pub(crate) fn new(seed: u64, purpose: u64) -> Self {
        Self(mix(mix(seed) ^ purpose))
    }

    pub(crate) fn number(self, of: u64) -> u64 {
        mix(self.0 ^ mix(of))
    }

    /// Returns a number below `bound`, or 0 if the bound is 0.
    pub(crate) fn below(self, of: u64, bound: u64) -> u64 {
        let scaled = u128::from(self.number(of)) * u128::from(bound);
        u64::try_from(scaled >> 64).expect("below the bound")
    }

    /// Returns the number of times that something happens which should happen `factor` times on
    /// average.
    pub(crate) fn times(self, of: u64, factor: Factor) -> u64 {
        factor.0 / 1000 + u64::from(self.below(of, 1000) < factor.0 % 1000)
    }

    /// Returns a number with mean 1, as often as each item is drawn if many are drawn from many.
    pub(crate) fn poisson(self, of: u64) -> u64 {
        /// Shares of the draws that give at most 0, 1, 2 …, in millionths.
        const AT_MOST: [u64; 9] =
            [367_879, 735_759, 919_699, 981_012, 996_340, 999_406, 999_917, 999_990, 999_999];
        let drawn = self.below(of, 1_000_000);
        AT_MOST.iter().take_while(|&&at_most| at_most <= drawn).count() as u64
    }

    /// Returns a number from 0 to below 1.
    pub(crate) fn share(self, of: u64) -> f64 {
        const BITS: u32 = f64::MANTISSA_DIGITS;
        #[expect(clippy::cast_precision_loss, reason = "both fit the mantissa")]
        let share = (self.number(of) >> (u64::BITS - BITS)) as f64 / (1_u64 << BITS) as f64;
        share
    }

    /// Returns a number from an exponential distribution with mean 1. The method is von Neumann's,
    /// which only compares: logarithms differ from machine to machine in their last digit.
    pub(crate) fn exponential(self, of: u64) -> f64 {
        let mut numbers = (0..).map(|index| self.share(mix(of) ^ index));
        let mut next = || numbers.next().expect("the numbers have no end");
        let mut whole = 0.0;
        loop {
            let first = next();
            let (mut last, mut is_odd) = (first, true);
            loop {
                let number = next();
                if number >= last {
                    break;
                }
                last = number;
                is_odd = !is_odd;
            }
            if is_odd {
                return whole + first;
            }
            whole += 1.0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exponential_numbers_have_their_mean_and_their_quantiles() {
        let draw = Draw::new(1, 1);
        let mut numbers: Vec<f64> = (0..100_000).map(|of| draw.exponential(of)).collect();
        numbers.sort_by(f64::total_cmp);
        let mean = numbers.iter().sum::<f64>() / 1e5;
        assert!((0.99..1.01).contains(&mean), "{mean}");
        // Half of them are below ln 2, and 1 % above ln 100.
        assert!((0.68..0.71).contains(&numbers[50_000]), "{}", numbers[50_000]);
        assert!((4.5..4.7).contains(&numbers[99_000]), "{}", numbers[99_000]);
    }
}
