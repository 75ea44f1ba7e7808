//! Recounts the sums that a cluster keeps up to date. For tests.

use std::collections::{BTreeMap, BTreeSet};

use super::{Cluster, NodeIndex, NodeState, Template, Vector};

impl Cluster {
    /// Recomputes all sums from the pods and returns a description of the first difference, or
    /// `None` if all agree.
    #[must_use]
    pub fn check_sums(&self) -> Option<String> {
        let mut fresh = Self::new(
            {
                let mut by_source: Vec<&NodeState> = self.nodes.iter().collect();
                by_source.sort_by_key(|state| state.source);
                by_source.into_iter().map(|state| state.node.clone()).collect()
            },
            self.namespaces.clone(),
        )
        .of_release(self.release);
        for template in &self.templates {
            fresh.template_under(
                &template.pod,
                template.is_terminating,
                template.rule,
                &template.volumes,
            );
        }
        for pod in &self.pods {
            let index = fresh.create(&pod.name, pod.template, pod.start);
            if let Some(node) = pod.node {
                fresh.bind(index, node);
            }
        }
        for (mine, other) in self.nodes.iter().zip(&fresh.nodes) {
            let trim = |vector: &Vector| {
                let mut trimmed = vector.clone();
                while trimmed.scalar.last() == Some(&0) {
                    trimmed.scalar.pop();
                }
                trimmed
            };
            let same_pods = mine.pods.iter().collect::<BTreeSet<_>>()
                == other.pods.iter().collect::<BTreeSet<_>>();
            if trim(&mine.used) != trim(&other.used)
                || mine.used_non_zero != other.used_non_zero
                || !same_pods
                || !mine.pods.iter().map(|&pod| self.request_of(pod)).eq(mine.requests.clone())
            {
                return Some(format!(
                    "node {}: sums differ from those of its pods",
                    mine.node.name
                ));
            }
        }
        for (mine, other) in self.templates.iter().zip(&fresh.templates) {
            let by_node = |template: &Template| {
                let mut counts: BTreeMap<NodeIndex, i64> = BTreeMap::new();
                for &(node, change) in &template.journal {
                    *counts.entry(node).or_default() += change;
                }
                counts.retain(|_, count| *count != 0);
                counts
            };
            if by_node(mine) != by_node(other) {
                return Some("a template's counts by node differ from its pods".to_owned());
            }
        }
        None
    }
}
