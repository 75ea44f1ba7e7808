//! The scores of a class for all machines, with an index that finds the best without looking at each.

use std::cmp::Reverse;

/// Number of scores in a block of the index. As in [`crate::pass::score_table`].
const BLOCK: usize = 64;

/// Scores by row, minus infinity where the tasks of the class do not fit.
#[derive(Clone, Debug)]
pub(super) struct Ranking {
    scores: Vec<f64>,
    /// The largest score of each block; NaN if it may have changed.
    most: Vec<f64>,
    /// The blocks with NaN.
    changed: Vec<usize>,
    /// The best row of each block with its tie-break, if it was needed since the last change.
    tops: Vec<Option<Top>>,
}

/// A row with its tie-break; the first of equal ones is the largest.
type Top = (u64, Reverse<usize>);

impl Ranking {
    pub(super) fn new(count: usize) -> Self {
        let blocks = count.div_ceil(BLOCK);
        Self {
            scores: vec![f64::NEG_INFINITY; count],
            most: vec![f64::NAN; blocks],
            changed: (0..blocks).collect(),
            tops: vec![None; blocks],
        }
    }

    pub(super) fn set(&mut self, row: usize, score: f64) {
        let before = std::mem::replace(&mut self.scores[row], score);
        let block = row / BLOCK;
        let most = &mut self.most[block];
        // Neither is true of NaN.
        if before >= *most || score >= *most {
            *most = f64::NAN;
            self.tops[block] = None;
            self.changed.push(block);
        }
    }

    /// Returns the row with the largest score, and among equal scores with the largest tie-break.
    pub(super) fn best(&mut self, tie: impl Fn(usize) -> u64) -> Option<usize> {
        let Self { scores, most, changed, tops } = self;
        let rows = |block: usize| block * BLOCK..((block + 1) * BLOCK).min(scores.len());
        for block in changed.drain(..) {
            most[block] = largest(&scores[rows(block)]);
        }
        let best = largest(most);
        if best == f64::NEG_INFINITY {
            return None;
        }
        let blocks = most.iter().zip(tops).enumerate().filter(|(_, (most, _))| **most == best);
        let tops = blocks.map(|(block, (_, top))| {
            *top.get_or_insert_with(|| {
                let equal = rows(block).filter(|&row| scores[row] == best);
                equal.map(|row| (tie(row), Reverse(row))).max().expect("the largest is there")
            })
        });
        tops.max().map(|(_, Reverse(row))| row)
    }
}

/// Returns the largest score, and minus infinity if there is none.
fn largest(scores: &[f64]) -> f64 {
    let larger = |a: f64, b: f64| if b > a { b } else { a };
    // Several at a time, because each comparison waits for the one before.
    let mut most = [f64::NEG_INFINITY; 8];
    let eights = scores.chunks_exact(most.len());
    let rest = eights.remainder().iter().copied().fold(f64::NEG_INFINITY, larger);
    for eight in eights {
        for (most, &score) in most.iter_mut().zip(eight) {
            *most = larger(*most, score);
        }
    }
    most.into_iter().fold(rest, larger)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn the_index_finds_what_a_scan_finds(
            changes in prop::collection::vec((0..200_usize, 0..5_u8), 0..300),
        ) {
            let tie = |row: usize| (row as u64 * 7) % 11;
            let mut ranking = Ranking::new(200);
            for (row, score) in changes {
                ranking.set(row, if score == 0 { f64::NEG_INFINITY } else { f64::from(score) });
                let scores = ranking.scores.iter().enumerate();
                let fits = scores.filter(|(_, score)| **score > f64::NEG_INFINITY);
                let scanned = fits.max_by(|(a, score), (b, other)| {
                    score.total_cmp(other).then(tie(*a).cmp(&tie(*b))).then(b.cmp(a))
                });
                let scanned = scanned.map(|(row, _)| row);
                prop_assert_eq!(ranking.best(tie), scanned);
            }
        }
    }
}
