//! The nodes on which preemption might help a pod that fits nowhere.
//!
//! For most pods these are the nodes that its static rules allow and that are large enough, whatever
//! runs there. Such lists are kept, so that a preemption does not filter all nodes again.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::cluster::{Cluster, NodeIndex, PodIndex, Vector};
use super::profile::Profile;
use super::template_cache::{StaticsKey, TemplateCache, statics_key};

/// Maximum number of kept lists. Our choice: 20 MB for ten thousand nodes.
const LISTS_MAX: usize = 256;

/// Lists of nodes, by static rules and by which sizes of nodes hold the pod.
#[derive(Debug, Default)]
pub(super) struct Potentials {
    /// One node of each size.
    sizes: Vec<NodeIndex>,
    lists: BTreeMap<(StaticsKey, Vec<bool>), Rc<[NodeIndex]>>,
}

impl Potentials {
    /// Has to be called when static rules allow other nodes.
    pub(super) fn forget(&mut self) {
        self.lists.clear();
    }

    /// Returns the same as [`potential`] for a pod that fits on no node.
    pub(super) fn of(
        &mut self,
        profile: &Profile,
        cluster: &Cluster,
        cache: &TemplateCache,
        pod: PodIndex,
    ) -> Rc<[NodeIndex]> {
        if !cache.is_always_resolvable() {
            return potential(profile, cluster, cache, pod).into();
        }
        if self.sizes.is_empty() {
            let nodes =
                (0..cluster.node_count()).map(|node| (&cluster.nodes[node].allocatable, node));
            self.sizes = nodes.collect::<BTreeMap<&Vector, _>>().into_values().collect();
        }
        if self.lists.len() >= LISTS_MAX {
            self.forget();
        }
        let holds = |node| !cache.is_too_small(profile, cluster, node);
        let key = (
            statics_key(cluster.template_of(pod)),
            self.sizes.iter().copied().map(holds).collect(),
        );
        let list = || cache.statics.allowed_nodes().filter(|&node| holds(node)).collect();
        let list = Rc::clone(self.lists.entry(key).or_insert_with(list));
        debug_assert_eq!(*list, potential(profile, cluster, cache, pod));
        list
    }
}

/// Returns the nodes where preemption might help a pod that fits nowhere, in the cluster's order.
pub(super) fn potential(
    profile: &Profile,
    cluster: &Cluster,
    cache: &TemplateCache,
    pod: PodIndex,
) -> Vec<NodeIndex> {
    let fits_when_empty = cluster.smallest_node_holds(cluster.template_of(pod));
    (0..cluster.node_count())
        .filter(|&node| cache.may_be_resolved(profile, cluster, node, Some(pod), fits_when_empty))
        .collect()
}
