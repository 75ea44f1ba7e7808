//! Statistics of series of numbers.

/// Count, mean and variance of numbers that come one by one, by Welford's method: sums of squares
/// would lose the small variance of large numbers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Moments {
    pub(super) count: u64,
    pub(super) mean: f64,
    /// Sum of the squared distances from the mean.
    pub(super) squares: f64,
}

impl Moments {
    pub(super) fn add(&mut self, value: f64) {
        self.count += 1;
        let distance = value - self.mean;
        self.mean += distance / self.count as f64;
        self.squares += distance * (value - self.mean);
    }

    /// Returns the standard deviation over the mean; `None` below two numbers, or if the mean is 0.
    pub(super) fn variation(&self) -> Option<f64> {
        let variance = self.squares / (self.count as f64 - 1.0);
        (self.count > 1 && self.mean != 0.0).then(|| variance.sqrt() / self.mean)
    }
}

impl FromIterator<f64> for Moments {
    fn from_iter<I: IntoIterator<Item = f64>>(values: I) -> Self {
        let mut moments = Self::default();
        values.into_iter().for_each(|value| moments.add(value));
        moments
    }
}

/// Returns the smallest value with at least this percentage of all values at or below it; `None`
/// without values.
pub(super) fn nearest_rank<T: Copy>(sorted: &[T], percent: usize) -> Option<T> {
    let rank = (sorted.len() * percent).div_ceil(100).max(1);
    sorted.get(rank - 1).copied()
}

/// Returns `part / whole`, or `None` if the whole is 0.
pub(super) fn ratio(part: u64, whole: u64) -> Option<f64> {
    (whole > 0).then(|| part as f64 / whole as f64)
}

/// Returns the sum of the first values over that of all, or `None` if that is 0.
pub(super) fn share_of_first(descending: &[u128], count: usize) -> Option<f64> {
    let first: u128 = descending.iter().take(count).sum();
    let all: u128 = descending.iter().sum();
    (all > 0).then(|| first as f64 / all as f64)
}

/// Returns Spearman's rank correlation, −1 to 1; `None` if one of the two does not vary.
pub(crate) fn spearman(pairs: &[(f64, f64)]) -> Option<f64> {
    let first = ranks(pairs.iter().map(|pair| pair.0).collect());
    let second = ranks(pairs.iter().map(|pair| pair.1).collect());
    // Ranks from 1 to n have this mean, with ties too.
    let mean = (pairs.len() as f64 + 1.0) / 2.0;
    let product = |a: &[f64], b: &[f64]| -> f64 {
        a.iter().zip(b).map(|(a, b)| (a - mean) * (b - mean)).sum()
    };
    let scale = (product(&first, &first) * product(&second, &second)).sqrt();
    (scale > 0.0).then(|| product(&first, &second) / scale)
}

/// Returns the rank of each value from 1 on. Equal values share the mean of their ranks.
fn ranks(values: Vec<f64>) -> Vec<f64> {
    let mut order: Vec<usize> = (0..values.len()).collect();
    order.sort_by(|&a, &b| values[a].total_cmp(&values[b]));
    let mut ranks = vec![0.0; values.len()];
    let mut before = 0;
    for equal in order.chunk_by(|&a, &b| values[a] == values[b]) {
        let rank = before as f64 + (equal.len() as f64 + 1.0) / 2.0;
        equal.iter().for_each(|&at| ranks[at] = rank);
        before += equal.len();
    }
    ranks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moments_are_those_of_all_numbers() {
        let moments: Moments = [2.0, 4.0, 9.0].into_iter().collect();
        // Mean 5; squared distances 9 + 1 + 16 = 26.
        assert_eq!((moments.count, moments.mean, moments.squares), (3, 5.0, 26.0));
        assert_eq!(moments.variation(), Some(13.0_f64.sqrt() / 5.0));
        assert_eq!(Moments::from_iter([1.0]).variation(), None);
    }

    #[test]
    fn a_quantile_is_one_of_the_values() {
        let values = [1, 2, 3, 4];
        let at = [0, 25, 26, 50, 90, 100].map(|percent| nearest_rank(&values, percent).unwrap());
        assert_eq!(at, [1, 1, 2, 2, 4, 4]);
        assert_eq!(nearest_rank::<u64>(&[], 50), None);
    }

    #[test]
    fn rank_correlation_sees_order_alone() {
        let of = |pairs: &[(f64, f64)]| spearman(pairs);
        assert_eq!(of(&[(1.0, 1.0), (2.0, 10.0), (3.0, 1000.0)]), Some(1.0));
        assert_eq!(of(&[(1.0, 3.0), (2.0, 2.0), (3.0, 1.0)]), Some(-1.0));
        // Ranks 1.5, 1.5, 3 and 1, 2, 3: (0.5 · 1 + 0 + 1 · 1) / √(1.5 · 2).
        let with_tie = of(&[(5.0, 1.0), (5.0, 2.0), (6.0, 3.0)]).unwrap();
        assert!((with_tie - 1.5 / 3.0_f64.sqrt()).abs() < 1e-12);
        assert_eq!(of(&[(1.0, 1.0), (1.0, 2.0)]), None);
        assert_eq!(of(&[]), None);
    }
}
