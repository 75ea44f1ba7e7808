//! A cache of everything about placing one template's pods that is worth keeping from
//! one pod to the next.
//!
//! Scores of kube-scheduler depend on the feasible nodes as a whole: raw scores of taints,
//! affinity, spread and other pods are normalised over them. These raw scores take few
//! distinct values, which makes it possible to decide without looking at every node. A
//! cache therefore holds:
//!
//! - A **local key** for each node: whether ports and resources are free, and the weighted sum of
//!   the scores that depend on that node alone (fit, balance, images). It is computed when a search
//!   reaches the node.
//! - **Tables** with the number of relevant pods in each domain: one for each spread
//!   constraint, and one for each node label that affinity terms use. They are updated from the
//!   templates' journals.
//! - **Groups** of nodes that agree in everything else: the raw scores of taints and node
//!   affinity, and for each table the domain. If each node is a domain of its own, the count takes
//!   the place of the domain.
//!
//! Filters and normalised scores are computed once for each group. Within a group the best node is
//! the one with the best local key. [`super::framework`] has the plugins in their plain form, node
//! by node; tests compare the two.

mod bonuses;
mod check;
mod choose;
mod counts;
mod draw;
mod groups;
mod keys;
mod local;
mod statics;
mod tables;

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::cluster::{BLOCK, Cluster, ListIndex, ListName, NodeIndex, PodIndex, TemplateIndex};
use super::profile::{Plugin, Profile};
use super::status::Verdict;
use super::topology_spread::{self, Constraints};
use super::{fit, inter_pod_affinity};
pub(crate) use choose::SearchOrder;
use choose::Standing;
use counts::{Counts, NONE, Role};
use groups::{GroupIndex, Groups, Signature};
pub(crate) use keys::Keys;
use keys::{Key, key_of};
use local::Local;
pub(crate) use local::NodeRow;
use statics::Statics;
pub(crate) use statics::{StaticsKey, StaticsStore, statics_key};
use tables::Followed;

/// The parts of the scheduler that a template cache reads.
#[derive(Clone, Copy, Debug)]
pub(crate) struct View<'a> {
    pub profile: &'a Profile,
    pub cluster: &'a Cluster,
    pub rows: &'a [NodeRow],
}

/// The cache of one template; see the module's documentation.
#[derive(Debug)]
pub(crate) struct TemplateCache {
    template: TemplateIndex,
    priority: i32,
    pub(crate) statics: Rc<Statics>,
    local: Local,
    constraints: Constraints,
    selects_itself: Vec<bool>,
    selects_itself_near: bool,
    /// The tables: those of hard spread constraints, of soft ones, and then the others.
    counts: Vec<Counts>,
    followed: BTreeMap<TemplateIndex, Followed>,
    /// Lists of templates whose pods may count in the tables, each with the number of
    /// entries read so far.
    lists: Vec<(ListIndex, usize)>,
    /// Templates whose effects on the tables have been determined.
    met: BTreeSet<TemplateIndex>,
    keys: Keys,
    groups: Groups,
    /// Whether the groups match the present list of tables.
    is_grouped: bool,
    standings: Vec<Standing>,
    /// Nodes whose keys were set to 0 for one decision only.
    dirty: Vec<NodeIndex>,
    /// Whether each decision considers all nodes, which an index then ranks.
    is_ranked: bool,
    pub(crate) failure: Option<Failure>,
}

/// An attempt that found neither a node nor a candidate. Those of other pods end the same while nothing changes.
#[derive(Debug)]
pub(crate) struct Failure {
    /// The time on the cluster's clock, and whether preemption was tried.
    pub when: (u32, bool),
    pub rejected_by: BTreeSet<Plugin>,
}

impl TemplateCache {
    pub(crate) fn new(
        profile: &Profile,
        cluster: &mut Cluster,
        template: TemplateIndex,
        statics: Rc<Statics>,
        is_ranked: bool,
        spare: Option<Keys>,
    ) -> Self {
        let pod = cluster.templates[template].pod.clone();
        let mut constraints = Constraints::of(profile, &pod);
        if !profile.has_filter(Plugin::PodTopologySpread) {
            constraints.hard.clear();
        }
        if profile.weight(Plugin::PodTopologySpread) == 0 {
            constraints.soft.clear();
        }
        let mut cache = Self {
            template,
            priority: pod.priority,
            local: Local::of(profile, cluster, template),
            selects_itself: constraints
                .hard
                .iter()
                .map(|constraint| topology_spread::selects_itself(constraint, &pod))
                .collect(),
            selects_itself_near: inter_pod_affinity::all_required_select(
                &pod,
                &pod,
                &cluster.namespaces,
            ),
            statics,
            counts: Vec::new(),
            followed: BTreeMap::new(),
            lists: ListName::concerning(&pod, &constraints)
                .into_iter()
                .map(|name| (cluster.list_index(name), 0))
                .collect(),
            met: BTreeSet::new(),
            keys: match spare {
                Some(spare) => spare.cleared(is_ranked),
                None => Keys::new(cluster.node_count()),
            },
            groups: Groups::default(),
            is_grouped: false,
            standings: Vec::new(),
            dirty: Vec::new(),
            is_ranked,
            failure: None,
            constraints,
        };
        cache.add_own_tables(profile, cluster, &pod);
        cache
    }

    /// Drops the cache, except for the memory that [`TemplateCache::new`] can use again.
    pub(crate) fn into_spare(self) -> Keys {
        self.keys
    }

    /// Updates the tables from the cluster's journals; if all nodes are ranked, also their keys.
    pub(crate) fn sync(&mut self, profile: &Profile, cluster: &mut Cluster, rows: &[NodeRow]) {
        let mut regroup: Vec<NodeIndex> = Vec::new();
        self.meet_new_templates(profile, cluster);
        for (&other, followed) in &mut self.followed {
            let journal = &cluster.templates[other].journal;
            for &(node, change) in &journal[followed.seen..] {
                let mut moves = false;
                for &(index, weight) in &followed.effects {
                    moves |= self.counts[index].add(node, weight * change);
                }
                if moves {
                    regroup.push(node);
                }
            }
            followed.seen = journal.len();
        }
        let view = View { profile, cluster, rows };
        if self.is_grouped {
            regroup.into_iter().for_each(|node| self.regroup(node));
        } else {
            self.group_afresh();
        }
        for node in std::mem::take(&mut self.dirty) {
            self.freshen(&view, node / BLOCK);
            self.put(node, self.key(&view, node));
            self.keys.sum_up(node / BLOCK, cluster);
        }
        if self.is_ranked {
            (0..self.keys.block_count()).for_each(|block| self.freshen(&view, block));
        }
    }

    /// Makes new groups, because a new table changes every signature.
    fn group_afresh(&mut self) {
        self.is_grouped = true;
        let node_count = self.keys.node_count();
        if self.statics.is_uniform() && self.counts.is_empty() {
            self.groups =
                Groups::one(if node_count > 0 { self.signature(0) } else { Signature::default() });
            return;
        }
        self.groups = Groups::unknown(node_count, self.is_ranked);
        if self.is_ranked {
            for node in 0..node_count {
                self.group_of(node);
                let key = self.keys.get(node);
                if key > 0 {
                    self.groups.rank(node, key);
                }
            }
        }
    }

    fn signature(&self, node: NodeIndex) -> Signature {
        let (taint_raw, affinity_raw) = self.statics.raw(node);
        let marks: Vec<i64> = self.counts.iter().map(|counts| counts.mark(node)).collect();
        let lacks_label =
            |(counts, &mark): (&Counts, &i64)| matches!(counts.role, Role::Soft(_)) && mark == NONE;
        let is_ignored =
            self.constraints.is_strict && self.counts.iter().zip(&marks).any(lacks_label);
        Signature { taint_raw, affinity_raw, is_ignored, marks }
    }

    /// Whether a node has this signature. Cheaper than [`signature`](Self::signature).
    fn has_signature(&self, node: NodeIndex, signature: &Signature) -> bool {
        let (taint_raw, affinity_raw) = self.statics.raw(node);
        let marks = self.counts.iter().zip(&signature.marks);
        taint_raw == signature.taint_raw
            && affinity_raw == signature.affinity_raw
            // Marks also show missing labels, which decide whether the node is ignored.
            && marks.into_iter().all(|(counts, &mark)| counts.mark(node) == mark)
    }

    /// Returns the group of a node.
    #[inline(always)]
    fn group_of(&mut self, node: NodeIndex) -> GroupIndex {
        self.groups.of(node).unwrap_or_else(|| self.find_group(node))
    }

    fn find_group(&mut self, node: NodeIndex) -> GroupIndex {
        // Most nodes are usually in one of the first groups, and comparing costs less
        // than looking up.
        const TRIED_COUNT: usize = 4;
        let first = self.groups.all.iter().take(TRIED_COUNT);
        let known = first.map(|group| &group.signature);
        match known.into_iter().position(|signature| self.has_signature(node, signature)) {
            Some(group) => self.groups.put(node, group),
            None => self.groups.assign(node, self.signature(node)),
        }
    }

    /// Moves a node whose marks changed to its new group.
    fn regroup(&mut self, node: NodeIndex) {
        if !self.is_ranked {
            self.groups.forget(node);
            return;
        }
        let key = self.keys.get(node);
        if key > 0 {
            self.groups.unrank(node, key);
        }
        self.find_group(node);
        if key > 0 {
            self.groups.rank(node, key);
        }
    }

    /// Updates the keys of a block for nodes that changed.
    #[inline(always)]
    fn freshen(&mut self, view: &View<'_>, block: usize) {
        if let Some(since) = self.keys.stale_since(block, view.cluster) {
            self.renew(view, block, since);
        }
    }

    fn renew(&mut self, view: &View<'_>, block: usize, since: u32) {
        // The summary may be that of another template, but if it has no feasible node then all keys are 0.
        if self.statics.is_block_out(block) && self.keys.sum(block).feasible_count == 0 {
            return self.keys.confirm(block, view.cluster);
        }
        let nodes = self.keys.nodes_of(block);
        let is_quick = self.local.is_quick && view.cluster.nominated.is_empty();
        // In a full cluster most nodes that change stay infeasible, and the block's summary holds.
        let mut differs = since == 0;
        // After so many changes most keys are stale, and computing all of them without branches is cheaper than picking them.
        let is_mostly_stale =
            since == 0 || (view.cluster.clock() - since) as usize > 2 * self.keys.node_count();
        if is_mostly_stale && is_quick && !self.groups.is_ranked() {
            differs = true;
            let (local, statics) = (&self.local, &self.statics);
            for (node, key) in nodes.zip(self.keys.block_mut(block)) {
                *key = if statics.is_out(node) { 0 } else { local.quick_key(view, node) };
            }
        } else {
            for node in nodes.filter(|&node| view.cluster.changed_at(node) >= since) {
                let key = self.key(view, node);
                differs |= key != self.keys.get(node);
                self.put(node, key);
            }
        }
        if differs {
            self.keys.sum_up(block, view.cluster);
        } else {
            self.keys.confirm(block, view.cluster);
        }
    }

    /// Replaces the key of a node, and its rank if nodes are ranked.
    fn put(&mut self, node: NodeIndex, key: Key) {
        let old = self.keys.get(node);
        if old == key {
            return;
        }
        self.keys.set(node, key);
        if self.groups.is_ranked() {
            if old > 0 {
                self.groups.unrank(node, old);
            }
            if key > 0 {
                self.groups.rank(node, key);
            }
        }
    }

    /// Computes the key of a node.
    fn key(&self, view: &View<'_>, node: NodeIndex) -> Key {
        let View { profile, cluster, rows } = *view;
        if self.local.is_quick {
            let key = if self.statics.is_out(node) { 0 } else { self.local.quick_key(view, node) };
            if key == 0 || !rows[node].has_nominated {
                return key;
            }
            let template = &cluster.templates[self.template];
            let mut used = cluster.nodes[node].used.clone();
            let awaiting = cluster.nominated_before(node, self.priority, None);
            awaiting.for_each(|pod| used.change(cluster.template_of(pod), 1));
            let fits =
                !self.local.has_fit_filter || fit::fits(profile, cluster, template, node, &used);
            return if fits { key } else { 0 };
        }
        // Pods that wait for the node count as if they were on it. For resources and ports, the
        // check without them is weaker and need not be made.
        let awaiting: Vec<PodIndex> = cluster.nominated_before(node, self.priority, None).collect();
        if self.own_verdict(profile, cluster, node, &[], &awaiting) != Verdict::Success {
            return 0;
        }
        let template = &cluster.templates[self.template];
        key_of(self.local.score_slow(profile, cluster, template, node))
    }

    /// Whether some filter of this template looks at pods on other nodes.
    pub(crate) fn has_cross_node_filters(&self) -> bool {
        self.counts.iter().any(|counts| counts.role.is_filter())
    }

    /// Excludes nodes from the coming decision if the pods that wait for them would make a filter
    /// about other pods reject them.
    pub(crate) fn apply_nominations(&mut self, view: &View<'_>) {
        if !self.has_cross_node_filters() {
            return;
        }
        let mut nodes: BTreeSet<NodeIndex> = BTreeSet::new();
        for (template, followed) in &self.followed {
            if followed.effects.iter().any(|&(index, _)| self.counts[index].role.is_filter())
                && let Some(pods) = view.cluster.nominated.get(template)
            {
                nodes.extend(pods.iter().filter_map(|&pod| view.cluster.pods[pod].nominated));
            }
        }
        for node in nodes {
            self.freshen(view, node / BLOCK);
            if self.keys.get(node) > 0
                && self.check(view.profile, view.cluster, node, None, &[]) != Verdict::Success
            {
                self.put(node, 0);
                self.dirty.push(node);
            }
        }
    }

    /// Returns the approximate memory use in bytes.
    pub(crate) fn bytes(&self) -> usize {
        let node_count = self.keys.node_count();
        let tables: usize = self.counts.iter().map(|c| 4 * node_count + 9 * c.sums.len()).sum();
        8 * node_count + if self.groups.is_one() { 0 } else { 8 * node_count } + tables
    }
}
