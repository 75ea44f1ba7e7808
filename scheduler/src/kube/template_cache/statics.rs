//! Properties of nodes for a template that do not depend on other pods. They change only when a node is opened or closed,
//! and templates that agree in them share them.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use cell::kube::{Pod, Volume};

use super::super::cluster::{BLOCK, Cluster, NodeIndex, RuleIndex, Template};
use super::super::profile::{Plugin, Profile};
use super::super::status::Rejection;
use super::super::{framework, node_affinity, taint_toleration, volumes};

/// The maximum number of [`Statics`] that are kept when a node is opened or closed. Our choice: 11 MB for ten thousand nodes.
const KEPT_MAX: usize = 64;

/// Rejections and raw scores of all nodes for a template, whatever pods they have.
#[derive(Clone, Debug)]
pub(crate) struct Statics {
    /// The plugin that rejects each node, if any does.
    rejecting: Vec<Option<Plugin>>,
    /// The number of nodes that each plugin rejects. No count is 0.
    rejected_counts: BTreeMap<Plugin, usize>,
    /// Whether all nodes of each block are rejected. That holds for most blocks of a catalogue's machines.
    is_block_out: Vec<bool>,
    /// Raw scores of taints and node affinity for each node.
    raw: Vec<(i64, i64)>,
    /// The nodes to which the pod's affinity narrows the search; `None` if it names none.
    narrowed_to: Option<Vec<NodeIndex>>,
    is_uniform: bool,
}

/// The inputs on which [`Statics`] depend.
pub(crate) type StaticsKey = (Pod, Option<RuleIndex>, Vec<Volume>);

/// Returns the part of a template that [`Statics`] read, with everything else at its default.
pub(crate) fn statics_key(template: &Template) -> StaticsKey {
    let pod = Pod {
        node_name: template.pod.node_name.clone(),
        node_selector: template.pod.node_selector.clone(),
        node_affinity: template.pod.node_affinity.clone(),
        tolerations: template.pod.tolerations.clone(),
        ..Pod::default()
    };
    (pod, template.rule, template.volumes.clone())
}

/// Returns a function that gives the first static rejection of a node.
fn filter(
    profile: &Profile,
    cluster: &Cluster,
    (pod, rule, bound): &StaticsKey,
) -> impl Fn(NodeIndex) -> Option<Rejection> {
    let alone = framework::filter_alone(profile, cluster, pod, *rule);
    move |node| alone(node).or_else(|| volumes::filter(bound, cluster.node(node)))
}

impl Statics {
    fn of(profile: &Profile, cluster: &Cluster, key: &StaticsKey) -> Self {
        let (pod, rule, _) = key;
        let rejections: Vec<_> =
            (0..cluster.node_count()).map(filter(profile, cluster, key)).collect();
        let rejecting: Vec<_> =
            rejections.iter().map(|rejection| rejection.as_ref().map(Rejection::plugin)).collect();
        let mut rejected_counts = BTreeMap::new();
        for &plugin in rejecting.iter().flatten() {
            *rejected_counts.entry(plugin).or_default() += 1;
        }
        let raw_of = |index: NodeIndex| {
            let node = cluster.node(index);
            let affinity = node_affinity::raw_score(&profile.added_affinity, pod, node);
            (taint_toleration::raw_score(pod, node), affinity + cluster.under(*rule, index).1)
        };
        let raw: Vec<(i64, i64)> = (0..cluster.node_count()).map(raw_of).collect();
        let is_named = |&node: &NodeIndex| rejections[node] != Some(Rejection::Narrowed);
        let named: Vec<NodeIndex> = (0..cluster.node_count()).filter(is_named).collect();
        Self {
            is_uniform: raw.windows(2).all(|pair| pair[0] == pair[1]),
            narrowed_to: (named.len() < cluster.node_count()).then_some(named),
            is_block_out: rejecting.chunks(BLOCK).map(|block| !block.contains(&None)).collect(),
            rejecting,
            rejected_counts,
            raw,
        }
    }

    fn set_rejecting(&mut self, node: NodeIndex, plugin: Option<Plugin>) {
        if let Some(new) = plugin {
            *self.rejected_counts.entry(new).or_default() += 1;
        }
        if let Some(old) = std::mem::replace(&mut self.rejecting[node], plugin) {
            self.rejected_counts.entry(old).and_modify(|count| *count -= 1);
            self.rejected_counts.retain(|_, count| *count > 0);
        }
        let block = node / BLOCK;
        self.is_block_out[block] =
            self.rejecting[block * BLOCK..].iter().take(BLOCK).all(Option::is_some);
    }

    /// Whether a node cannot take the pod, whatever pods leave.
    #[inline(always)]
    pub(crate) fn is_out(&self, node: NodeIndex) -> bool {
        self.rejecting[node].is_some()
    }

    /// Whether all nodes of a block are out.
    pub(super) fn is_block_out(&self, block: usize) -> bool {
        self.is_block_out[block]
    }

    /// Iterates over the nodes that are not out, in the cluster's order.
    pub(crate) fn allowed_nodes(&self) -> impl Iterator<Item = NodeIndex> {
        let blocks = (0..self.is_block_out.len()).filter(|&block| !self.is_block_out(block));
        let nodes =
            blocks.flat_map(|block| block * BLOCK..((block + 1) * BLOCK).min(self.rejecting.len()));
        nodes.filter(|&node| !self.is_out(node))
    }

    /// Returns the plugins that reject any node.
    pub(super) fn rejected_by(&self) -> BTreeSet<Plugin> {
        self.rejected_counts.keys().copied().collect()
    }

    /// Returns the raw scores of taints and of node affinity.
    pub(super) fn raw(&self, node: NodeIndex) -> (i64, i64) {
        self.raw[node]
    }

    /// Whether all nodes have the same raw scores.
    pub(super) fn is_uniform(&self) -> bool {
        self.is_uniform
    }

    /// Returns the nodes to which the search is narrowed, if the pod's affinity names some.
    pub(crate) fn narrowed_to(&self) -> Option<&[NodeIndex]> {
        self.narrowed_to.as_deref()
    }
}

/// The [`Statics`] of all templates. After nodes were opened or closed, only those nodes are filtered again.
#[derive(Debug, Default)]
pub(crate) struct StaticsStore {
    kept: BTreeMap<StaticsKey, Kept>,
    /// The nodes that were opened or closed, in that order.
    journal: Vec<NodeIndex>,
}

#[derive(Debug)]
struct Kept {
    statics: Rc<Statics>,
    /// The position in the store's journal up to which `statics` is current.
    seen: usize,
}

impl StaticsStore {
    /// Has to be called when a node is opened or closed. Statics that were given out before are outdated then.
    pub(crate) fn node_changed(&mut self, node: NodeIndex, cluster: &Cluster) {
        self.journal.push(node);
        if self.journal.len() > cluster.node_count() || self.kept.len() > KEPT_MAX {
            *self = Self::default();
        }
    }

    /// Returns the current statics of a template.
    pub(crate) fn of(
        &mut self,
        profile: &Profile,
        cluster: &Cluster,
        template: &Template,
    ) -> Rc<Statics> {
        let key = statics_key(template);
        let Some(kept) = self.kept.get_mut(&key) else {
            let statics = Rc::new(Statics::of(profile, cluster, &key));
            self.kept.insert(key, Kept { statics: Rc::clone(&statics), seen: self.journal.len() });
            return statics;
        };

        if kept.seen < self.journal.len() {
            let rejection_of = filter(profile, cluster, &key);
            let statics = Rc::make_mut(&mut kept.statics);
            for &node in &self.journal[kept.seen..] {
                statics.set_rejecting(node, rejection_of(node).as_ref().map(Rejection::plugin));
            }
            kept.seen = self.journal.len();
        }
        Rc::clone(&kept.statics)
    }
}
