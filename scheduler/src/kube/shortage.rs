//! Templates for which no node has room.
//!
//! After a pod leaves, kube-scheduler tries all waiting pods that fit its node, and mostly the first takes the room. Each of the
//! others failed on all nodes before, so only the nodes that have changed since then can decide otherwise.

use std::collections::BTreeSet;

use super::cluster::{Cluster, TemplateIndex};
use super::fit;
use super::profile::{Plugin, Profile};

/// The last shortage of each template. It has to be forgotten when a node opens or closes.
#[derive(Debug, Default)]
pub(super) struct Shortages(Vec<Option<Shortage>>);

#[derive(Debug)]
struct Shortage {
    /// The position in the cluster's journal at which all nodes rejected the template.
    seen: usize,
    rejected_by: BTreeSet<Plugin>,
}

impl Shortages {
    /// Notes that each node rejects a template, whatever runs on other nodes.
    pub(super) fn note(
        &mut self,
        cluster: &Cluster,
        template: TemplateIndex,
        rejected_by: BTreeSet<Plugin>,
    ) {
        if template >= self.0.len() {
            self.0.resize_with(template + 1, || None);
        }
        self.0[template] = Some(Shortage { seen: cluster.journal.len(), rejected_by });
    }

    /// Returns the plugins that reject a template if its shortage lasts; `None` if a search has to decide.
    pub(super) fn lasting(
        &mut self,
        profile: &Profile,
        cluster: &Cluster,
        template: TemplateIndex,
    ) -> Option<&BTreeSet<Plugin>> {
        let known = self.0.get_mut(template)?;
        let changed = &cluster.journal[known.as_ref()?.seen..];
        let has_room = |&node: &u32| {
            let node = node as usize;
            fit::fits(
                profile,
                cluster,
                &cluster.templates[template],
                node,
                &cluster.nodes[node].used,
            )
        };
        if changed.len() > cluster.node_count() || changed.iter().any(has_room) {
            *known = None;
        }

        let shortage = known.as_mut()?;
        shortage.seen = cluster.journal.len();
        Some(&shortage.rejected_by)
    }
}
