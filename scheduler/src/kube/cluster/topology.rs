//! The domains into which a label divides the nodes.

use std::collections::BTreeMap;

use super::{NodeIndex, NodeState};

/// The domains of a node label.
#[derive(Clone, Debug)]
pub(crate) struct Topology {
    /// Domain of each node, or [`NO_DOMAIN`].
    domain_of: Vec<u32>,
    pub domain_count: usize,
    /// Whether no two nodes are in the same domain.
    pub is_single: bool,
}

/// Marks a node without the label.
const NO_DOMAIN: u32 = u32::MAX;

impl Topology {
    /// Makes a domain for each value of the label.
    pub(super) fn of(nodes: &[NodeState], key: &str) -> Self {
        let mut numbers: BTreeMap<&String, u32> = BTreeMap::new();
        let mut is_single = true;
        let mut number = |value| {
            let next = u32::try_from(numbers.len()).expect("fewer values than nodes");
            let number = *numbers.entry(value).or_insert(next);
            is_single &= number == next;
            number
        };
        let labels = nodes.iter().map(|state| state.node.labels.get(key));
        let domain_of = labels.map(|value| value.map_or(NO_DOMAIN, &mut number)).collect();
        let topology = Self { domain_of, domain_count: numbers.len(), is_single };
        if !is_single && topology.joins_only_states(nodes) {
            Self::by_node(nodes, key)
        } else {
            topology
        }
    }

    /// Whether each domain has only the states of one recorded node, which are never present together.
    fn joins_only_states(&self, nodes: &[NodeState]) -> bool {
        let mut names = vec![None; self.domain_count];
        nodes.iter().enumerate().all(|(node, state)| {
            self.domain(node).is_none_or(|domain| {
                *names[domain].get_or_insert(&state.node.name) == &state.node.name
            })
        })
    }

    /// Makes a domain for each node that has the label, whatever its value.
    pub(crate) fn by_node(nodes: &[NodeState], key: &str) -> Self {
        let has_label = |state: &NodeState| state.node.labels.contains_key(key);
        let numbers = (0..).zip(nodes);
        let domain_of = numbers
            .map(|(number, state)| if has_label(state) { number } else { NO_DOMAIN })
            .collect();
        Self { domain_of, domain_count: nodes.len(), is_single: true }
    }

    /// Returns the domain of a node, or `None` if it lacks the label.
    #[inline]
    pub(crate) fn domain(&self, node: NodeIndex) -> Option<usize> {
        let domain = self.domain_of[node];
        (domain != NO_DOMAIN).then_some(domain as usize)
    }
}
