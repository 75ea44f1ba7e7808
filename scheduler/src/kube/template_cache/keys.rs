//! Local keys of a template cache's nodes, computed a block at a time when a search
//! reaches the block.
//!
//! A search that samples visits a small part of the nodes, and a template usually has few pods, so
//! most keys are never needed.

use std::ops::Range;

use super::super::cluster::{BLOCK, Cluster, NodeIndex};

/// A node's local score plus one; 0 if the node cannot take the pod.
pub(super) type Key = u64;

/// Returns the key of a feasible node.
pub(super) fn key_of(score: i64) -> Key {
    u64::try_from(score).expect("scores are not negative") + 1
}

/// Returns the score of a key other than 0.
pub(super) fn score_of(key: Key) -> i64 {
    i64::try_from(key).expect("scores are small") - 1
}

/// A summary of several nodes.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Sum {
    /// Number of feasible nodes.
    pub(super) feasible_count: usize,
    /// The best key.
    pub(super) top: Key,
}

impl Sum {
    #[inline(always)]
    pub(super) fn of(keys: &[Key]) -> Self {
        keys.iter().fold(Self::default(), |sum, &key| Self {
            feasible_count: sum.feasible_count + usize::from(key != 0),
            top: key.max(sum.top),
        })
    }
}

#[derive(Debug, Default)]
pub(crate) struct Keys {
    keys: Vec<Key>,
    /// Summary of each block.
    sums: Vec<Sum>,
    /// Time on the cluster's clock when the keys of each block were last computed; 0: never.
    seen: Vec<u32>,
}

impl Keys {
    pub(super) fn new(node_count: usize) -> Self {
        let block_count = node_count.div_ceil(BLOCK);
        Self {
            keys: vec![0; node_count],
            sums: vec![Sum::default(); block_count],
            seen: vec![0; block_count],
        }
    }

    /// Reuses the memory for another template and marks all keys as not computed. The old keys stay
    /// in place until then. With `is_asked_before`, keys may be read earlier, so they are set to 0.
    pub(super) fn cleared(mut self, is_asked_before: bool) -> Self {
        self.seen.fill(0);
        if is_asked_before {
            self.keys.fill(0);
        }
        self
    }

    pub(super) fn node_count(&self) -> usize {
        self.keys.len()
    }

    pub(super) fn block_count(&self) -> usize {
        self.seen.len()
    }

    #[inline(always)]
    pub(super) fn get(&self, node: NodeIndex) -> Key {
        self.keys[node]
    }

    #[inline(always)]
    pub(super) fn slice(&self, nodes: Range<NodeIndex>) -> &[Key] {
        &self.keys[nodes]
    }

    /// Returns the keys of a block for replacement. [`sum_up`](Self::sum_up) has to follow.
    pub(super) fn block_mut(&mut self, block: usize) -> &mut [Key] {
        let nodes = self.nodes_of(block);
        &mut self.keys[nodes]
    }

    /// Replaces a key. [`sum_up`](Self::sum_up) has to follow.
    #[inline(always)]
    pub(super) fn set(&mut self, node: NodeIndex, key: Key) {
        self.keys[node] = key;
    }

    /// Returns the summary of a block, whose keys have to be current.
    #[inline(always)]
    pub(super) fn sum(&self, block: usize) -> Sum {
        self.sums[block]
    }

    /// Returns the nodes of a block.
    #[inline(always)]
    pub(super) fn nodes_of(&self, block: usize) -> Range<NodeIndex> {
        block * BLOCK..((block + 1) * BLOCK).min(self.keys.len())
    }

    /// Returns the time from which on changes to a block's nodes have not been applied, or `None`
    /// if there are no such changes. 0 means that all keys have to be computed.
    #[inline(always)]
    pub(super) fn stale_since(&self, block: usize, cluster: &Cluster) -> Option<u32> {
        let seen = self.seen[block];
        (seen <= cluster.block_changed_at(block)).then_some(seen)
    }

    /// Summarises a block's keys and marks them as current.
    pub(super) fn sum_up(&mut self, block: usize, cluster: &Cluster) {
        self.sums[block] = Sum::of(&self.keys[self.nodes_of(block)]);
        self.confirm(block, cluster);
    }

    /// Marks the keys of a block as current, none of which has changed.
    pub(super) fn confirm(&mut self, block: usize, cluster: &Cluster) {
        self.seen[block] = cluster.clock();
    }
}
