//! Draws one of several equal nodes, each with the same probability, with a new draw for each pod.
//!
//! kube-scheduler's `selectHost` draws among all nodes with the best score. The draw here depends
//! on the seed, on the number of the attempt and on the set of equal nodes, but not on how these
//! were found, so that an index and a full scan choose the same node.

use super::super::cluster::NodeIndex;
use crate::random::mix;

/// Number of visited nodes for each random try that is made before the equal nodes are
/// counted. If many nodes are equal, one of the first tries hits; if few are, counting costs
/// little in comparison.
const NODES_A_TRY: usize = 256;

/// Draws one of the equal nodes among `visited_count` visited ones; `None` if there is none.
///
/// `node_at` returns the node that was visited at a position, and `is_equal` says whether a visited
/// node is one of the equal ones. `count` counts the equal nodes, and `nth` returns one of them by
/// its rank in the order of visits.
#[inline(always)]
pub(super) fn draw(
    seed: u64,
    visited_count: usize,
    node_at: impl Fn(usize) -> NodeIndex,
    is_equal: impl Fn(NodeIndex) -> bool,
    count: impl FnOnce() -> usize,
    nth: impl FnOnce(usize) -> Option<NodeIndex>,
) -> Option<NodeIndex> {
    // The modulus favours low numbers by less than 2^-49 for 2^15 nodes.
    let below = |state: u64, end: usize| usize::try_from(state % end as u64).expect("a position");
    let mut state = seed;
    for _ in 0..visited_count / NODES_A_TRY {
        state = mix(state);
        let node = node_at(below(state, visited_count));
        if is_equal(node) {
            return Some(node);
        }
    }
    match count() {
        0 => None,
        1 => nth(0),
        count => nth(below(mix(state), count)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_of_the_equal_nodes_is_as_likely() {
        const DRAW_COUNT: u32 = 30_000;
        // A single equal node; a few, which all tries may miss; and many, which most tries hit.
        for equals in [vec![42], vec![0, 999], vec![3, 4, 7], (0..600).collect::<Vec<_>>()] {
            let mut counts = vec![0_u32; 1000];
            for attempt in 0..DRAW_COUNT {
                let drawn = draw(
                    mix(u64::from(attempt)),
                    1000,
                    |position| (position + 50) % 1000,
                    |node| equals.binary_search(&node).is_ok(),
                    || equals.len(),
                    |position| equals.get(position).copied(),
                );
                counts[drawn.expect("there are some")] += 1;
            }
            let share = 1.0 / equals.len() as f64;
            let expected = f64::from(DRAW_COUNT) * share;
            // Six standard deviations of a count, which chance practically never exceeds.
            let bound = 6.0 * (expected * (1.0 - share)).sqrt();
            for (node, &count) in counts.iter().enumerate() {
                let expected = if equals.contains(&node) { expected } else { 0.0 };
                assert!(
                    (f64::from(count) - expected).abs() <= bound,
                    "{node}: {count} of {expected}"
                );
            }
        }
    }

    #[test]
    fn nothing_is_drawn_of_nothing() {
        assert_eq!(draw(1, 1000, |at| at, |_| false, || 0, |_| None), None);
        assert_eq!(draw(1, 0, |at| at, |_| false, || 0, |_| None), None);
    }
}
