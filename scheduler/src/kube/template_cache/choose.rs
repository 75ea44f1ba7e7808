//! Searches for the best node: finds the feasible nodes and the highest total, and draws one of
//! several equal nodes.

use std::collections::BTreeSet;
use std::ops::Range;

use super::super::cluster::{BLOCK, NodeIndex};
use super::super::profile::{Plugin, Profile, Version};
use super::draw::draw;
use super::groups::GroupIndex;
use super::keys::{Key, Sum, score_of};
use super::{TemplateCache, View};

/// The order in which a search visits nodes: all of them or some, from a start position on and
/// wrapping around at the end.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SearchOrder<'a> {
    nodes: Option<&'a [NodeIndex]>,
    node_count: usize,
    start: usize,
}

impl<'a> SearchOrder<'a> {
    /// Makes an order of all nodes, from `start` on.
    pub(crate) fn all(node_count: usize, start: usize) -> Self {
        Self { nodes: None, node_count, start: start % node_count.max(1) }
    }

    /// Makes an order of the given nodes, from position `start` on.
    pub(crate) fn few(nodes: &'a [NodeIndex], start: usize) -> Self {
        Self { nodes: Some(nodes), node_count: nodes.len(), start: start % nodes.len().max(1) }
    }

    /// Returns the number of nodes to visit.
    pub(crate) fn len(&self) -> usize {
        self.node_count
    }

    /// Returns the node that is visited after `visited_count` others.
    #[inline(always)]
    fn node(&self, visited_count: usize) -> NodeIndex {
        let position = self.start + visited_count;
        let position =
            if position < self.node_count { position } else { position - self.node_count };
        self.nodes.map_or(position, |nodes| nodes[position])
    }

    /// Returns the number of nodes that are visited before this one, in an order of all nodes.
    fn position(&self, node: NodeIndex) -> usize {
        if node >= self.start { node - self.start } else { node + self.node_count - self.start }
    }

    /// Returns the nodes that are visited next, as far as they are consecutive, in one block, and
    /// within the first `visited_max` of the order.
    #[inline(always)]
    fn next(&self, visited_count: usize, visited_max: usize) -> Range<NodeIndex> {
        let node = self.node(visited_count);
        let left = visited_max - visited_count;
        let neighbours = match self.nodes {
            Some(_) => 1,
            None => (self.node_count - node).min(BLOCK - node % BLOCK),
        };
        node..node + neighbours.min(left)
    }
}

/// The result of a search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// A node with the highest total, if any is feasible.
    pub node: Option<NodeIndex>,
    /// Number of nodes visited.
    pub visited: usize,
}

/// The state of a group in one decision.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Standing {
    /// Whether the group passes the filters that look at pods on other nodes; `None` until the
    /// search meets one of its nodes.
    passes: Option<bool>,
    /// Number of feasible nodes of the group that were visited.
    pub(super) count: u32,
    /// The best key among these nodes.
    best: Key,
    /// The raw score that is being normalised; `None` if the plugin does not score the group.
    pub(super) raw: Option<i64>,
    /// The scores that all nodes of the group share, summed by weight.
    pub(super) bonus: i64,
    /// Whether the group's best nodes are among the best of all.
    wins: bool,
}

impl TemplateCache {
    /// Finds the best of the first `limit` feasible nodes. `seed` draws one of several
    /// that are equally good.
    pub(crate) fn find(
        &mut self,
        view: &View<'_>,
        order: &SearchOrder<'_>,
        limit: usize,
        seed: u64,
        by_index: bool,
    ) -> Found {
        self.standings.clear();
        if by_index && order.nodes.is_none() {
            if self.groups.is_one() {
                return self.find_by_blocks(view, order, limit, seed);
            }
            if self.groups.is_ranked() {
                return self.find_by_ranks(view.profile, order, seed);
            }
        }
        let visited = self.stand_one_by_one(view, order, limit);
        self.find_winners(view.profile);
        let winners = self.standings.iter().filter(|standing| standing.wins);
        let Some(least) = winners.map(|standing| standing.best).min() else {
            return Found { node: None, visited };
        };
        self.draw(order, visited, seed, least, |node| self.is_winner(node))
    }

    /// Searches as [`find`](Self::find) does, among all nodes. For ranked nodes.
    fn find_by_ranks(&mut self, profile: &Profile, order: &SearchOrder<'_>, seed: u64) -> Found {
        self.stand_by_ranks();
        self.find_winners(profile);
        let visited = order.node_count;
        let tops = || {
            let standings = self.standings.iter().zip(&self.groups.all);
            let winners = standings.filter(|(standing, _)| standing.wins);
            winners.filter_map(|(_, group)| group.top()).map(|(_, nodes)| nodes)
        };
        let nth = |rank: usize| {
            let mut nodes: Vec<usize> =
                tops().flatten().map(|&node| order.position(node as usize)).collect();
            let (_, &mut position, _) = nodes.select_nth_unstable(rank);
            Some(order.node(position))
        };
        let node = draw(
            seed,
            visited,
            |position| order.node(position),
            |node| self.is_winner(node),
            || tops().map(<[u32]>::len).sum(),
            nth,
        );
        Found { node, visited }
    }

    /// Searches as [`find`](Self::find) does, a block at a time. For templates to which nodes
    /// differ only in their keys.
    fn find_by_blocks(
        &mut self,
        view: &View<'_>,
        order: &SearchOrder<'_>,
        limit: usize,
        seed: u64,
    ) -> Found {
        let (mut best, mut left, mut visited) = (0, limit, 0);
        while visited < order.node_count {
            let nodes = order.next(visited, order.node_count);
            let block = nodes.start / BLOCK;
            self.freshen(view, block);
            let Sum { feasible_count, top } = if nodes == self.keys.nodes_of(block) {
                self.keys.sum(block)
            } else {
                Sum::of(self.keys.slice(nodes.clone()))
            };
            if feasible_count <= left {
                left -= feasible_count;
                best = top.max(best);
                visited += nodes.len();
                continue;
            }
            for &key in self.keys.slice(nodes) {
                if key > 0 {
                    if left == 0 {
                        break;
                    }
                    left -= 1;
                    best = key.max(best);
                }
                visited += 1;
            }
            break;
        }
        if best == 0 {
            return Found { node: None, visited };
        }
        self.draw(order, visited, seed, best, |node| self.keys.get(node) == best)
    }

    /// Draws one of the best visited nodes. None of them has a key below `least`.
    #[inline(always)]
    fn draw(
        &self,
        order: &SearchOrder<'_>,
        visited: usize,
        seed: u64,
        least: Key,
        is_best: impl Fn(NodeIndex) -> bool,
    ) -> Found {
        let count_in = |nodes: Range<NodeIndex>| {
            if self.keys.sum(nodes.start / BLOCK).top < least {
                return 0;
            }
            nodes.map(|node| usize::from(is_best(node))).sum::<usize>()
        };
        let count = || {
            let (mut count, mut position) = (0, 0);
            while position < visited {
                let nodes = order.next(position, visited);
                position += nodes.len();
                count += count_in(nodes);
            }
            count
        };
        let nth = |mut rank: usize| {
            let mut position = 0;
            while position < visited {
                let nodes = order.next(position, visited);
                position += nodes.len();
                let count = count_in(nodes.clone());
                if rank < count {
                    return nodes.clone().filter(|&node| is_best(node)).nth(rank);
                }
                rank -= count;
            }
            None
        };
        Found { node: draw(seed, visited, |at| order.node(at), &is_best, count, nth), visited }
    }

    /// Fills in the standings of all groups from their ranked nodes.
    fn stand_by_ranks(&mut self) {
        for group in &self.groups.all {
            let passes =
                (group.ranked_count > 0).then(|| self.group_rejection(&group.signature).is_none());
            let best = group.top().filter(|_| passes == Some(true));
            self.standings.push(Standing {
                passes,
                count: if best.is_some() { group.ranked_count } else { 0 },
                best: best.map_or(0, |(key, _)| key),
                ..Standing::default()
            });
        }
    }

    /// Visits nodes until `limit` feasible ones were found, and adds these to their groups'
    /// standings. Returns the number of nodes visited.
    fn stand_one_by_one(
        &mut self,
        view: &View<'_>,
        order: &SearchOrder<'_>,
        limit: usize,
    ) -> usize {
        let (mut visited, mut left) = (0, limit);
        while visited < order.node_count {
            let nodes = order.next(visited, order.node_count);
            let block = nodes.start / BLOCK;
            self.freshen(view, block);
            if self.keys.sum(block).feasible_count == 0 {
                visited += nodes.len();
                continue;
            }
            for node in nodes {
                let key = self.keys.get(node);
                if key > 0 {
                    let group = self.group_of(node);
                    if self.passes(group) {
                        if left == 0 {
                            return visited;
                        }
                        left -= 1;
                        let standing = &mut self.standings[group];
                        standing.count += 1;
                        standing.best = key.max(standing.best);
                    }
                }
                visited += 1;
            }
        }
        visited
    }

    /// Whether a group passes the filters that look at pods on other nodes. Computed
    /// once in each decision.
    #[inline(always)]
    fn passes(&mut self, group: GroupIndex) -> bool {
        if group >= self.standings.len() {
            self.standings.resize(self.groups.all.len(), Standing::default());
        }
        if let Some(passes) = self.standings[group].passes {
            return passes;
        }
        let passes = self.group_rejection(&self.groups.all[group].signature).is_none();
        self.standings[group].passes = Some(passes);
        passes
    }

    /// Marks the groups whose best nodes have the highest total.
    fn find_winners(&mut self, profile: &Profile) {
        self.add_bonuses(profile);
        let total = |standing: &Standing| score_of(standing.best) + standing.bonus;
        let standing = self.standings.iter().filter(|standing| standing.count > 0);
        let Some(best) = standing.map(total).max() else { return };
        for standing in self.standings.iter_mut().filter(|standing| standing.count > 0) {
            standing.wins = total(standing) == best;
        }
    }

    /// Whether a visited node has the highest total.
    #[inline(always)]
    fn is_winner(&self, node: NodeIndex) -> bool {
        let key = self.keys.get(node);
        key > 0
            && self.groups.of(node).is_some_and(|group| {
                let standing = &self.standings[group];
                standing.wins && standing.best == key
            })
    }

    /// Returns the plugins that rejected nodes, after a search that found no feasible node.
    pub(crate) fn rejected_by(&self) -> BTreeSet<Plugin> {
        let mut plugins = self.statics.rejected_by();
        if self.statics.allowed_nodes().any(|node| self.keys.get(node) == 0) {
            plugins.insert(Plugin::NodeResourcesFit);
            if self.local.wants_ports {
                plugins.insert(Plugin::NodePorts);
            }
        }
        for (group, standing) in self.groups.all.iter().zip(&self.standings) {
            if standing.passes == Some(false) {
                plugins.extend(self.group_rejection(&group.signature).map(|of| of.plugin()));
            }
        }
        plugins
    }

    /// Returns the total of each feasible node, in the cluster's order.
    pub(crate) fn totals(&mut self, view: &View<'_>) -> Vec<(NodeIndex, i64)> {
        self.standings.clear();
        let node_count = self.keys.node_count();
        self.stand_one_by_one(view, &SearchOrder::all(node_count, 0), node_count);
        self.find_winners(view.profile);
        let constant = self.constant(view.profile);
        let of = |node: NodeIndex| {
            let key = self.keys.get(node);
            let standing = self.standings.get(self.groups.of(node).filter(|_| key > 0)?)?;
            (standing.passes == Some(true))
                .then(|| (node, score_of(key) + standing.bonus + constant))
        };
        (0..node_count).filter_map(of).collect()
    }

    /// Returns the part of the total that is the same for every node.
    fn constant(&self, profile: &Profile) -> i64 {
        let mut constant = 100 * profile.weight(Plugin::NodePreferAvoidPods);
        if profile.version == Version::V1_20 && self.constraints.soft.is_empty() {
            constant += 100 * profile.weight(Plugin::PodTopologySpread);
        }
        constant
    }
}
