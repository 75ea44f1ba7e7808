//! The order of jobs that follow each other.

use std::collections::{BTreeMap, BTreeSet};

/// Returns a key that can never begin, because what it follows does so in a cycle.
pub fn in_a_cycle<K: Copy + Ord>(before: &BTreeMap<K, Vec<K>>) -> Option<K> {
    let ordered = BTreeSet::from_iter(in_order(before));
    before.keys().copied().find(|it| !ordered.contains(it))
}

/// Returns the keys in topological order: each after those that it follows. Those that wait for a cycle are left out.
pub fn in_order<K: Copy + Ord>(before: &BTreeMap<K, Vec<K>>) -> Vec<K> {
    let mut after: BTreeMap<K, Vec<K>> = BTreeMap::new();
    let mut left: BTreeMap<K, usize> = BTreeMap::new();
    for (&key, others) in before {
        let others = others.iter().filter(|other| before.contains_key(other));
        left.insert(key, others.map(|&other| after.entry(other).or_default().push(key)).count());
    }
    let mut free: Vec<K> = left.iter().filter(|it| *it.1 == 0).map(|it| *it.0).collect();
    let mut ordered = Vec::with_capacity(before.len());
    while let Some(key) = free.pop() {
        ordered.push(key);
        for next in after.get(&key).into_iter().flatten() {
            let count = left.entry(*next).or_default();
            *count -= 1;
            free.extend((*count == 0).then_some(*next));
        }
    }
    ordered
}
