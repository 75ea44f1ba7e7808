//! An index of waiting work by what it needs. It finds the first in the queue that fits some room, without visiting the others.
//!
//! The index is a treap in the order of the needs. Each subtree knows the minimum of each amount and its first rank, so
//! a search leaves out the subtrees in which nothing fits and those that come too late. The shape of the tree never
//! changes an answer.

use std::cmp::Ordering;

use crate::random::mix;

/// What a task or a gang needs in order to start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Need {
    /// The amounts of the largest task, in the order and units of [`crate::Occupancy::free`].
    pub task: [i64; 6],
    /// The number of such tasks.
    pub task_count: i64,
    /// The minimum number of machines for those tasks.
    pub machine_count: i64,
    /// The amounts of all tasks together.
    pub total: [i64; 6],
    /// The requested time; `u64::MAX` if there is none.
    pub duration_ms: u64,
}

impl Need {
    /// Returns the need of one task without a requested time.
    pub(crate) const fn of_task(amounts: [i64; 6]) -> Self {
        Self {
            task: amounts,
            task_count: 1,
            machine_count: 1,
            total: amounts,
            duration_ms: u64::MAX,
        }
    }

    /// Lowers each amount to that of another need.
    fn lower_to(&mut self, other: &Self) {
        for resource in 0..self.task.len() {
            self.task[resource] = self.task[resource].min(other.task[resource]);
            self.total[resource] = self.total[resource].min(other.total[resource]);
        }
        self.task_count = self.task_count.min(other.task_count);
        self.machine_count = self.machine_count.min(other.machine_count);
        self.duration_ms = self.duration_ms.min(other.duration_ms);
    }

    /// Returns what orders the tree. Amounts with few distinct values come first, so that a subtree's minima are close to
    /// a need that it really has.
    fn sort_key(&self) -> impl Ord + use<> {
        let [cpu, ram, _, gpu, ..] = self.task;
        (self.task_count, gpu, cpu, ram, self.duration_ms)
    }
}

/// A set of ranks, each with a need. The lowest rank is the first in the queue.
#[derive(Debug)]
pub(crate) struct NeedIndex<Rank> {
    root: Tree<Rank>,
    insertion_count: u64,
}

type Tree<Rank> = Option<Box<Node<Rank>>>;

#[derive(Debug)]
struct Node<Rank> {
    need: Need,
    rank: Rank,
    /// A hash that is at least that of each child, which keeps the tree balanced.
    weight: u64,
    /// The minimum of each amount in the subtree.
    least_need: Need,
    /// The lowest rank in the subtree.
    first_rank: Rank,
    left: Tree<Rank>,
    right: Tree<Rank>,
}

impl<Rank> Default for NeedIndex<Rank> {
    fn default() -> Self {
        Self { root: None, insertion_count: 0 }
    }
}

impl<Rank: Copy + Ord> NeedIndex<Rank> {
    /// Adds a rank that is not in the index.
    pub(crate) fn insert(&mut self, need: Need, rank: Rank) {
        self.insertion_count += 1;
        let weight = mix(self.insertion_count);
        let node = Node {
            need,
            rank,
            weight,
            least_need: need,
            first_rank: rank,
            left: None,
            right: None,
        };
        insert(&mut self.root, Box::new(node));
    }

    /// Removes a rank that was added with this need.
    pub(crate) fn remove(&mut self, need: &Need, rank: Rank) {
        remove(&mut self.root, need, rank);
    }

    /// Returns the lowest rank; `None` if the index is empty.
    pub(crate) fn first(&self) -> Option<Rank> {
        self.root.as_ref().map(|root| root.first_rank)
    }

    /// Returns the lowest rank whose need fits. If `fits` accepts a need, it has to accept every smaller need.
    pub(crate) fn first_that(&self, fits: &dyn Fn(&Need) -> bool) -> Option<Rank> {
        let mut found = None;
        self.root.as_ref()?.search(fits, &mut found);
        found
    }
}

impl<Rank: Copy + Ord> Node<Rank> {
    fn compare(&self, need: &Need, rank: Rank) -> Ordering {
        self.need.sort_key().cmp(&need.sort_key()).then_with(|| self.rank.cmp(&rank))
    }

    /// Computes the minima of the subtree from those of the children.
    fn sum_up(&mut self) {
        self.least_need = self.need;
        self.first_rank = self.rank;
        for child in [&self.left, &self.right].into_iter().flatten() {
            self.least_need.lower_to(&child.least_need);
            self.first_rank = self.first_rank.min(child.first_rank);
        }
    }

    /// Lowers `found` to the first rank in the subtree whose need fits.
    fn search(&self, fits: &dyn Fn(&Need) -> bool, found: &mut Option<Rank>) {
        if found.is_some_and(|found| found <= self.first_rank) || !fits(&self.least_need) {
            return;
        }
        if found.is_none_or(|found| self.rank < found) && fits(&self.need) {
            *found = Some(self.rank);
        }

        let mut children = [&self.left, &self.right];
        if let [Some(left), Some(right)] = children
            && right.first_rank < left.first_rank
        {
            children.reverse();
        }
        for child in children.into_iter().flatten() {
            child.search(fits, found);
        }
    }
}

fn insert<Rank: Copy + Ord>(tree: &mut Tree<Rank>, mut new: Box<Node<Rank>>) {
    match tree {
        Some(node) if node.weight >= new.weight => {
            node.least_need.lower_to(&new.need);
            node.first_rank = node.first_rank.min(new.rank);
            let is_before = node.compare(&new.need, new.rank).is_lt();
            insert(if is_before { &mut node.right } else { &mut node.left }, new);
        }
        Some(_) | None => {
            (new.left, new.right) = split(tree.take(), &new.need, new.rank);
            new.sum_up();
            *tree = Some(new);
        }
    }
}

fn remove<Rank: Copy + Ord>(tree: &mut Tree<Rank>, need: &Need, rank: Rank) {
    let node = tree.as_mut().expect("the rank is in the index");
    match node.compare(need, rank) {
        Ordering::Less => remove(&mut node.right, need, rank),
        Ordering::Greater => remove(&mut node.left, need, rank),
        Ordering::Equal => {
            *tree = join(node.left.take(), node.right.take());
            return;
        }
    }
    node.sum_up();
}

/// Returns the nodes before a need and rank, and those after.
fn split<Rank: Copy + Ord>(tree: Tree<Rank>, need: &Need, rank: Rank) -> (Tree<Rank>, Tree<Rank>) {
    let Some(mut node) = tree else { return (None, None) };
    if node.compare(need, rank).is_lt() {
        let (before, after) = split(node.right.take(), need, rank);
        node.right = before;
        node.sum_up();
        (Some(node), after)
    } else {
        let (before, after) = split(node.left.take(), need, rank);
        node.left = after;
        node.sum_up();
        (before, Some(node))
    }
}

/// Joins two trees. All nodes of `before` come before those of `after`.
fn join<Rank: Copy + Ord>(before: Tree<Rank>, after: Tree<Rank>) -> Tree<Rank> {
    match (before, after) {
        (tree, None) | (None, tree) => tree,
        (Some(mut before), Some(after)) if before.weight >= after.weight => {
            before.right = join(before.right.take(), Some(after));
            before.sum_up();
            Some(before)
        }
        (before, Some(mut after)) => {
            after.left = join(before, after.left.take());
            after.sum_up();
            Some(after)
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::collections::BTreeMap;

    use super::*;

    /// Returns one of 5 numbers of cores, with a memory request and a time of its own.
    fn need(seed: u64) -> Need {
        let cpu = 1 << (mix(seed) % 5);
        let ram = (mix(seed ^ 1 << 40) % 100_000).cast_signed();
        Need { duration_ms: mix(seed ^ 1 << 41) % 100_000, ..Need::of_task([cpu, ram, 0, 0, 0, 0]) }
    }

    fn is_within(need: &Need, limit: &Need) -> bool {
        need.task[0] <= limit.task[0]
            && need.task[1] <= limit.task[1]
            && need.duration_ms <= limit.duration_ms
    }

    #[test]
    fn the_index_finds_what_a_scan_finds() {
        let mut index = NeedIndex::default();
        let mut needs = BTreeMap::new();
        for step in 0..3000 {
            let rank = mix(step) % 300;
            match needs.remove(&rank) {
                Some(old) => index.remove(&old, rank),
                None => index.insert(*needs.entry(rank).or_insert(need(step)), rank),
            }

            let fits = |other: &Need| is_within(other, &need(step + 5000));
            let by_scan = needs.iter().find(|(_, need)| fits(need)).map(|(&rank, _)| rank);
            assert_eq!(index.first_that(&fits), by_scan);
            assert_eq!(index.first(), needs.keys().next().copied());
        }
    }

    #[test]
    fn sixteen_times_the_needs_take_less_than_three_times_the_comparisons() {
        let comparison_count = |need_count: u64| {
            let mut index = NeedIndex::default();
            for rank in 0..need_count {
                index.insert(need(rank), rank);
            }
            let count = Cell::new(0);
            for limit in (0..200).map(|query| need(need_count + query)) {
                index.first_that(&|need| {
                    count.set(count.get() + 1);
                    is_within(need, &limit)
                });
            }
            count.get()
        };
        assert!(comparison_count(16_000) < 3 * comparison_count(1000));
    }
}
