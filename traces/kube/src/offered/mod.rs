//! The nodes that the types of a catalogue would be in a cluster. `docs/reference/cheapest-cluster.md` has the rules.
//!
//! `pools` groups the present nodes, and `derive` makes a node of each type for each group, with the help of `sizes`,
//! `daemons` and `type_names`. `kept` finds the nodes that stay, `workload` prepares the pods that move,
//! and `cells` puts the offers into a cell.

mod cells;
mod daemons;
mod derive;
pub mod kept;
pub(super) mod pools;
mod sizes;
mod type_names;
mod workload;

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{Amounts, Node, Objects, Pod, ZONE};
use cell::{Cell, JobId, MachineId};
use traces_model::catalogue::{self, Listed};

use self::daemons::is_daemon;
use self::derive::Deriver;
use self::kept::{Kept, is_control_plane, is_virtual};
use self::pools::{ARCH, keys_read_by};
use super::node::unsigned;

/// What a catalogue offers to a cluster.
#[derive(Debug)]
pub struct Offering {
    /// The offers, in the order of the catalogue.
    pub nodes: Vec<OfferedNode>,
    /// The pods that start on some of them by themselves.
    pub daemons: Vec<Pod>,
    /// What no offer replaces.
    pub kept: Kept,
    /// The price of the nodes that are not kept, if the catalogue has all their types.
    pub present_cost: Option<f64>,
    /// What the user should know about the cluster as a whole.
    pub notes: Vec<String>,
    /// The labels on which the workload's rules depend.
    read_keys: Vec<String>,
    /// For some jobs, the labels of nodes that they stay away from although their rules allow them.
    pub avoided: BTreeMap<JobId, Vec<(String, String)>>,
}

/// A type in one pool and zone.
#[derive(Clone, Debug)]
pub struct OfferedNode {
    /// The node as it would join the cluster.
    pub node: Node,
    /// The position of its type in the catalogue.
    pub of_type: usize,
    /// A number for its pool and zone.
    pub group: usize,
    /// The name of its pool.
    pub pool: String,
    /// A present node from which it has its taints and labels.
    pub model: String,
    /// The present nodes of this type, pool and zone that are not kept.
    pub present: Vec<String>,
    /// Its positions in [`Offering::daemons`].
    pub daemons: Vec<usize>,
    daemon_requests: Amounts,
    /// Whether all nodes of its pool are cordoned.
    is_retired: bool,
    /// What neither the dump nor the catalogue says about it, as objects of "is assumed to have".
    pub assumptions: Vec<String>,
}

impl OfferedNode {
    /// Returns the most milli-cores, bytes and pods that daemons take on any of these nodes.
    pub fn most_for_daemons<'a>(offers: impl IntoIterator<Item = &'a Self>) -> [u64; 3] {
        offers.into_iter().fold([0; 3], |[cpu, memory, pods], offer| {
            let asked = &offer.daemon_requests;
            [
                cpu.max(unsigned(asked.cpu)),
                memory.max(unsigned(asked.memory)),
                pods.max(offer.daemons.len() as u64),
            ]
        })
    }

    /// Returns the node with the room that its daemons leave.
    fn without_daemons(&self) -> Node {
        sizes::room_left(&self.node, &self.daemon_requests, self.daemons.len())
    }
}

impl Offering {
    /// Derives the offers for a cell, if that is a cluster.
    #[must_use]
    pub fn of(types: &[Listed], cell: &Cell) -> Option<Self> {
        let kube = cell.kube.as_deref()?;
        let (mut kept, mut notes) = (Kept::default(), Vec::new());
        let models = model_nodes(kube, &mut kept, &mut notes);
        let read_keys = keys_of_workload(cell, kube);
        let all_models = Vec::from_iter(&models);
        let deriver = Deriver::new(types, cell, kube, &models, &all_models, &read_keys);
        let mut nodes = offers(types, &deriver, &mut notes);

        let nameless = Vec::from_iter(
            models.iter().map(|model| Node { name: String::new(), ..model.clone() }),
        );
        kept.complete(
            cell,
            kube,
            &Vec::from_iter(nameless.iter().chain(nodes.iter().map(|offer| &offer.node))),
            &mut notes,
        );
        // A present node counts for one offer, even if several rows have its type.
        let mut counted: BTreeSet<String> =
            kept.nodes.keys().map(|&machine| cell.machine(machine).name.clone()).collect();
        let present_cost = cost_without(&counted, types, cell, kube);
        for offer in &mut nodes {
            offer.present.retain(|name| counted.insert(name.clone()));
        }

        let daemons = deriver.daemons.pods;
        let mut offering = Self {
            avoided: BTreeMap::new(),
            nodes,
            daemons,
            kept,
            present_cost,
            notes,
            read_keys: read_keys.into_iter().chain([ARCH, pools::OS]).map(str::to_owned).collect(),
        };
        offering.avoid_untried_platforms(
            cell,
            kube,
            types.iter().any(|listed| listed.labels.contains_key(ARCH)),
        );
        Some(offering)
    }

    /// Drops each new offer for which its pool and zone have one that is as cheap, as large and unlimited in number. Most types of
    /// a price list go. So do the offers of a wholly cordoned pool, if another pool can take over.
    pub fn drop_dominated(&mut self, types: &[Listed]) {
        let rooms = Vec::from_iter(self.nodes.iter().map(OfferedNode::without_daemons));
        let prices = Vec::from_iter(
            self.nodes.iter().map(|offer| types[offer.of_type].machine.terms().price),
        );
        let dominates = |better: usize, worse: usize| {
            let (large, small) = (&rooms[better], &rooms[worse]);
            let (has, needs) = (&large.allocatable, &small.allocatable);
            let takes_over = self.nodes[worse].is_retired
                && !self.nodes[better].is_retired
                && large.taints == small.taints
                && !pools::is_spot(large);
            (self.nodes[better].group == self.nodes[worse].group
                && self.nodes[worse].present.is_empty()
                || takes_over)
                && prices[better] <= prices[worse]
                && has.cpu >= needs.cpu
                && has.memory >= needs.memory
                && has.ephemeral >= needs.ephemeral
                && large.pods >= small.pods
                && needs.scalar.iter().all(|(name, amount)| has.scalar.get(name) >= Some(amount))
                && types[self.nodes[better].of_type].most.is_none()
                && self.nodes[better].daemons == self.nodes[worse].daemons
                && self.read_keys.iter().all(|key| large.labels.get(key) == small.labels.get(key))
        };
        let mut stays = vec![true; rooms.len()];
        for worse in (0..rooms.len()).rev() {
            stays[worse] = !(0..rooms.len())
                .any(|better| better != worse && stays[better] && dominates(better, worse));
        }
        let mut stays = stays.into_iter();
        self.nodes.retain(|_| stays.next() == Some(true));
    }
}

/// Returns the price of the nodes other than the `kept` ones; `None` if one of them has no price.
fn cost_without(
    kept: &BTreeSet<String>,
    types: &[Listed],
    cell: &Cell,
    kube: &Objects,
) -> Option<f64> {
    let price = |(machine, node): (&cell::Machine, &Node)| {
        catalogue::price_of(types, machine)
            .or_else(|| catalogue::find(types, pools::type_of(node)?)?.machine.terms().price)
    };
    cell.machines
        .iter()
        .zip(&kube.nodes)
        .filter(|(_, node)| !kept.contains(&node.name))
        .map(price)
        .sum()
}

/// Returns the nodes on which offers are modelled, and keeps the virtual nodes and the control plane.
fn model_nodes(kube: &Objects, kept: &mut Kept, notes: &mut Vec<String>) -> Vec<Node> {
    let mut models = Vec::new();
    let has_workers = kube.nodes.iter().any(|node| !is_control_plane(node) && !is_virtual(node));
    for (position, node) in kube.nodes.iter().enumerate() {
        let mut keep = |reason: &str| {
            _ = kept.nodes.insert(MachineId::from_index(position), reason.to_owned())
        };
        if is_virtual(node) {
            keep("it is a virtual node");
        } else if is_control_plane(node) && has_workers {
            keep("it is part of the control plane");
        } else {
            models.push(pools::as_model(node));
        }
    }
    if models.iter().any(is_control_plane) {
        notes.push("the cluster has no workers, so the mix replaces its control plane and ignores etcd's quorum".to_owned());
    }
    // A node that is still joining has not reported its size.
    if models.iter().any(|node| node.pods > 0) {
        models.retain(|node| node.pods > 0);
    }
    models
}

/// Returns the offers of all types that have room for a pod next to their daemons.
fn offers(types: &[Listed], deriver: &Deriver<'_>, notes: &mut Vec<String>) -> Vec<OfferedNode> {
    let (mut nodes, mut unsuited) = (Vec::new(), Vec::new());
    for (of_type, listed) in types.iter().enumerate().filter(|(_, listed)| listed.most != Some(0)) {
        let offers = deriver.nodes(of_type, listed);
        unsuited.extend(offers.is_empty().then_some(&listed.machine.name));
        nodes.extend(offers.into_iter().filter(|offer| offer.without_daemons().pods > 0));
    }
    if let [first, others @ ..] = &unsuited[..] {
        let others =
            if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        notes.push(format!("types of another architecture are left out, unless their `labels` state {ARCH}: {first}{others}"));
    }
    nodes
}

/// Returns the labels that matter to the pods that are no daemons.
pub(super) fn keys_of_workload<'a>(cell: &'a Cell, kube: &'a Objects) -> BTreeSet<&'a str> {
    let mut keys = BTreeSet::from([ZONE]);
    for (task, job, _) in cell.tasks().filter(|(task, ..)| !is_daemon(cell, kube, *task)) {
        keys.extend(keys_read_by(
            kube.pod_of(task),
            kube.spec_of(task).map_or(&[], |spec| &spec.volumes),
        ));
        keys.extend(job.constraints.iter().map(|constraint| constraint.attribute.as_str()));
    }
    keys.remove(cell::kube::HOSTNAME);
    keys
}
