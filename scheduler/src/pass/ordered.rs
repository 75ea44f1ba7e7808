//! The backlog under an [`Order`] stage.
//!
//! A key may depend on the whole queue, so the stage gets all tasks of a priority. But it is asked only if one of them
//! may find a place, and only such tasks are brought into its order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use cell::TaskId;

use super::backlog::{Level, Turn};
use super::equivalence::ClassIndex;
use super::{Decisions, Pass};
use crate::stage::Order;

/// A key as a number of the same order, and the position of its task, which breaks ties.
type Rank = (u64, usize);

impl Level {
    /// Returns all tasks with their classes: one of each lane in turn.
    fn in_turn(&self) -> (Vec<TaskId>, Vec<ClassIndex>) {
        let mut lanes: Vec<_> = self.lanes.iter().collect();
        lanes.sort_unstable_by_key(|&(&lane, turns)| self.place_of_lane(lane, turns[0].0));
        let mut lanes: Vec<_> = lanes.into_iter().map(|(_, turns)| turns).collect();
        let count = lanes.iter().map(|lane| lane.len()).sum();
        let mut all = (Vec::with_capacity(count), Vec::with_capacity(count));
        let mut rank = 0;
        while lanes.len() > 1 {
            all.extend(lanes.iter().map(|lane| (lane[rank].1, lane[rank].2)));
            rank += 1;
            lanes.retain(|lane| lane.len() > rank);
        }
        lanes.iter().for_each(|last| all.extend(last.range(rank..).map(|it| (it.1, it.2))));
        all
    }
}

impl Pass<'_, '_> {
    pub(super) fn decide_ordered(
        &mut self,
        order: &dyn Order,
        (level, victims): (&Level, &[TaskId]),
        turn: &mut Turn,
        decisions: &mut Decisions,
    ) {
        let of_victims: Vec<ClassIndex> = victims.iter().map(|&it| self.class_of(it)).collect();
        let mut hopeful: Vec<ClassIndex> =
            turn.hopeful(level.groups.iter()).chain(of_victims.iter().copied()).collect();
        if hopeful.is_empty() {
            return;
        }
        hopeful.sort_unstable();
        hopeful.dedup();
        let (mut tasks, mut classes) = level.in_turn();
        tasks.extend(victims);
        classes.extend(of_victims);
        let keys = if tasks.len() > 1 { order.keys(&self.snapshot, &tasks) } else { vec![0.0] };
        let rank = |at: usize| (sortable(keys[at]), at);
        // The random numbers of a decision follow from its place in the whole order.
        let mut sorted: Vec<Rank> =
            (0..if self.draws() { tasks.len() } else { 0 }).map(rank).collect();
        sorted.sort_unstable();
        let mut queues: Vec<Vec<Reverse<Rank>>> = vec![Vec::new(); hopeful.len()];
        let mut at = 0;
        for alike in classes.chunk_by(|a, b| a == b) {
            if let Ok(queue) = hopeful.binary_search(&alike[0]) {
                queues[queue].extend((at..at + alike.len()).map(|at| Reverse(rank(at))));
            }
            at += alike.len();
        }
        // Most classes fail with their first task, so a queue becomes a heap only after that.
        let mut heaps: Vec<BinaryHeap<Reverse<Rank>>> = vec![BinaryHeap::new(); hopeful.len()];
        let first = |(queue, all): (usize, &Vec<_>)| Some((*all.iter().max()?, queue));
        let mut heads: BinaryHeap<_> = queues.iter().enumerate().filter_map(first).collect();
        let before = self.decision_count;
        while let Some((Reverse(rank), queue)) = heads.pop() {
            let class = hopeful[queue];
            self.decision_count = before + sorted.partition_point(|&it| it < rank) as u64 + 1;
            if self.narrow(class, level.groups.get(&class), turn)
                && self.attempt(class, tasks[rank.1], turn, decisions)
            {
                if !queues[queue].is_empty() {
                    heaps[queue] = std::mem::take(&mut queues[queue]).into();
                }
                heaps[queue].pop();
                heads.extend(heaps[queue].peek().map(|&next| (next, queue)));
            }
        }
    }
}

/// Converts a number that is not NaN to an integer of the same order. Both zeros are equal.
fn sortable(key: f64) -> u64 {
    let bits = (key + 0.0).to_bits();
    if bits >> 63 == 0 { bits | 1 << 63 } else { !bits }
}

#[cfg(test)]
mod tests {
    use super::sortable;

    #[test]
    fn keys_keep_their_order_as_integers() {
        let keys = [f64::NEG_INFINITY, -2.0, -1e-300, -0.0, 0.0, 1e-300, 2.0, f64::INFINITY];
        for (a, b) in keys.iter().flat_map(|&a| keys.map(|b| (a, b))) {
            assert_eq!(Some(sortable(a).cmp(&sortable(b))), a.partial_cmp(&b), "{a} and {b}");
        }
    }
}
