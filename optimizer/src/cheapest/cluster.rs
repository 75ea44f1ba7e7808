//! A Kubernetes cluster with the nodes that a catalogue offers to it.

use cell::Cell;
use fauxmaster::kube::move_limits::limit_moves;
use fauxmaster::kube::rollouts::add_next_revisions;
use traces::catalogue::Catalogue;
use traces::kube::Offering;

use super::trials::Counts;

/// The part of a [`Market`](super::Market) that only a cluster has.
#[derive(Debug)]
pub(super) struct Cluster {
    pub offering: Offering,
    /// The cell for the trials, which also has the pods of the next rollouts.
    pub cell: Cell,
    /// The cell of the dump.
    pub dumped: Cell,
    pub type_names: Vec<String>,
    /// The `max` of each type.
    most: Vec<Option<u64>>,
}

impl Cluster {
    /// Puts the offers in the place of a cell's nodes, if the cell is a cluster.
    pub(super) fn furnish(cell: &mut Cell, catalogue: &Catalogue) -> Option<Self> {
        limit_moves(cell);
        let mut offering = Offering::of(&catalogue.types, cell)?;
        offering.drop_dominated(&catalogue.types);
        let (dumped, mut for_trials) = (cell.clone(), cell.clone());
        add_next_revisions(&mut for_trials);
        offering.furnish_for_trials(&mut for_trials);
        offering.furnish_for_packing(cell, true);
        let types = || catalogue.types.iter();
        Some(Self {
            offering,
            cell: for_trials,
            dumped,
            type_names: types().map(|listed| listed.machine.name.clone()).collect(),
            most: types().map(|listed| listed.most).collect(),
        })
    }

    /// Whether `max` allows so many more nodes of an offer.
    pub(super) fn can_add(&self, counts: &[usize], offer: usize, added: usize) -> bool {
        let nodes = &self.offering.nodes;
        let of_type =
            nodes.iter().zip(counts).filter(|(other, _)| other.of_type == nodes[offer].of_type);
        self.most[nodes[offer].of_type].is_none_or(|most| {
            (of_type.map(|(_, count)| count).sum::<usize>() + added) as u64 <= most
        })
    }

    /// Returns the present mix, if the catalogue offers all its nodes.
    pub(super) fn present_counts(&self) -> Option<Counts> {
        let counts: Counts = self.offering.nodes.iter().map(|offer| offer.present.len()).collect();
        let is_complete = counts.iter().sum::<usize>() + self.offering.kept.nodes.len()
            == self.dumped.machines.len();
        (is_complete && (0..counts.len()).all(|offer| self.can_add(&counts, offer, 0)))
            .then_some(counts)
    }

    /// Returns the nodes that stay, each with the reason.
    pub(super) fn kept(&self) -> Vec<(String, String)> {
        let nodes = self.offering.kept.nodes.iter();
        nodes
            .map(|(&node, reason)| (self.dumped.machine(node).name.clone(), reason.clone()))
            .collect()
    }
}
