//! Derives the nodes of a machine type from the present nodes of each pool and zone.

use std::collections::BTreeSet;

use cell::Cell;
use cell::kube::{HOSTNAME, Labels, Node, Objects, ZONE};
use traces_model::catalogue::{INSTANCE_TYPE, Listed};

use super::daemons::Daemons;
use super::pools::{
    ARCH, Group, OLD_INSTANCE_TYPE, describes_hardware, groups, has_gpus, has_type, keys_read_by,
    shared_labels, type_of,
};
use super::sizes::{Sizes, total};
use super::{OfferedNode, type_names};

pub(super) struct Deriver<'a> {
    pub models: &'a [&'a Node],
    pub groups: Vec<Group<'a>>,
    pub sizes: Sizes<'a>,
    pub daemons: Daemons<'a>,
    /// Labels in which present nodes differ, and that the catalogue states for some type. They belong to types, not to pools.
    pub keys_of_types: BTreeSet<&'a str>,
    /// The labels on which the workload's rules depend.
    pub read_keys: &'a BTreeSet<&'a str>,
}

impl<'a> Deriver<'a> {
    /// Groups the model nodes of a cluster. `all_models` refers to each of the `models`.
    pub(super) fn new(
        types: &'a [Listed],
        cell: &'a Cell,
        kube: &'a Objects,
        models: &'a [Node],
        all_models: &'a [&'a Node],
        read_keys: &'a BTreeSet<&'a str>,
    ) -> Self {
        let keys_of_daemons = kube.live.daemon_sets.values().flat_map(|pod| keys_read_by(pod, &[]));
        let on_all = shared_labels(all_models);
        let stated = types.iter().flat_map(|listed| listed.labels.keys()).map(String::as_str);
        Self {
            models: all_models,
            groups: groups(models, &read_keys.iter().copied().chain(keys_of_daemons).collect()),
            sizes: Sizes::of(types, kube, all_models),
            daemons: Daemons::of(cell, kube),
            keys_of_types: stated
                .filter(|key| ![ARCH, ZONE].contains(key) && !on_all.contains_key(*key))
                .collect(),
            read_keys,
        }
    }

    /// Returns the nodes of the type at this position of the catalogue.
    pub(super) fn nodes(&self, of_type: usize, listed: &Listed) -> Vec<OfferedNode> {
        let peers =
            Vec::from_iter(self.models.iter().copied().filter(|node| has_type(node, listed)));
        let groups = self.groups_for(listed, &peers);
        let has_several_pools = groups
            .iter()
            .any(|&group| self.groups[group].pool_name != self.groups[groups[0]].pool_name);
        let mut names = BTreeSet::new();
        let mut offers = Vec::new();
        for group in groups {
            let mut offer = self.node(of_type, listed, group, &peers);
            let parts = [
                Some(&listed.machine.name),
                has_several_pools.then_some(&offer.pool),
                offer.node.labels.get(ZONE),
            ];
            let mut name =
                Vec::from_iter(parts.into_iter().flatten().map(String::as_str)).join(".");
            if !names.insert(name.clone()) {
                name = format!("{name}.like-{}", offer.model);
            }
            offer.node.labels.insert(HOSTNAME.to_owned(), name.clone());
            offer.node.name = name;
            offers.push(offer);
        }
        offers
    }

    /// Returns the groups that could have nodes of a type.
    fn groups_for(&self, listed: &Listed, peers: &[&Node]) -> Vec<usize> {
        let mut groups = Vec::from_iter(0..self.groups.len());
        let has_type = |group: &Group<'_>| group.pool.iter().any(|node| has_type(node, listed));
        // Nothing says that a pool's images run on another architecture, unless the catalogue's labels ask for that.
        if let Some(arch) =
            known_architecture(listed, peers).filter(|_| !listed.labels.contains_key(ARCH))
        {
            groups.retain(|&group| {
                has_type(&self.groups[group])
                    || self.groups[group].labels.get(ARCH).is_none_or(|own| own == arch)
            });
        }
        let mut prefer = |suits: &dyn Fn(&Group<'_>) -> bool| {
            if groups.iter().any(|&group| suits(&self.groups[group])) {
                groups.retain(|&group| suits(&self.groups[group]));
            }
        };
        let is_gpu_type =
            listed.machine.capacity.gpu_count > 0 || peers.iter().any(|node| has_gpus(node));
        prefer(&|group| has_type(group) || has_gpus(group.nodes[0]) == is_gpu_type);
        for (key, value) in listed.labels.iter().filter(|(key, _)| !describes_hardware(key)) {
            prefer(&|group| group.labels.get(key) == Some(value));
        }
        groups
    }

    fn node(
        &self,
        of_type: usize,
        listed: &Listed,
        group_number: usize,
        peers: &[&Node],
    ) -> OfferedNode {
        let group = &self.groups[group_number];
        let in_group =
            Vec::from_iter(group.nodes.iter().copied().filter(|node| has_type(node, listed)));
        let models = if in_group.is_empty() { &group.nodes } else { &in_group };
        let size = self.sizes.of_type(listed, &group.pool, peers);
        let node = Node {
            labels: self.labels(listed, group, if in_group.is_empty() { peers } else { &in_group }),
            taints: models[0].taints.clone(),
            allocatable: size.allocatable,
            pods: size.pods,
            ..Node::default()
        };

        let mut assumptions = size.assumptions;
        let mut with_pools_hardware = node.clone();
        if peers.is_empty() {
            with_pools_hardware.labels =
                group.labels.clone().into_iter().chain(node.labels.clone()).collect();
            let is_assumed = |key: &str| match key {
                ARCH => known_architecture(listed, peers).is_none(),
                _ => {
                    self.read_keys.contains(key)
                        && !key.contains("/zone")
                        && !describes_hardware(key)
                }
            };
            let assumed = node
                .labels
                .iter()
                .filter(|(key, _)| is_assumed(key) && !listed.labels.contains_key(*key));
            assumptions.extend(assumed.map(|(key, value)| format!("the label {key}={value}")));
            let unknown = self
                .read_keys
                .iter()
                .filter(|key| describes_hardware(key) && !node.labels.contains_key(**key));
            assumptions.extend(unknown.map(|key| format!("no label {key}")));
            if !node.labels.contains_key(ARCH) && known_architecture(listed, peers) == Some("arm64")
            {
                assumptions
                    .push("an architecture that suits the pods, although it is Arm".to_owned());
            }
        }
        let daemons = self.daemons.on(&[&node, &with_pools_hardware], models);

        OfferedNode {
            node,
            of_type,
            group: group_number,
            pool: group.pool_name.clone(),
            model: models[0].name.clone(),
            present: in_group.iter().map(|node| node.name.clone()).collect(),
            daemon_requests: total(daemons.iter().map(|&daemon| &self.daemons.pods[daemon])),
            is_retired: group.pool.iter().all(|node| node.unschedulable),
            daemons,
            assumptions,
        }
    }

    fn labels(&self, listed: &Listed, group: &Group<'_>, peers: &[&Node]) -> Labels {
        let is_of_type = |key: &str| describes_hardware(key) || self.keys_of_types.contains(key);
        let mut labels = group.labels.clone();
        labels.retain(|key, _| !is_of_type(key));
        labels.extend(shared_labels(peers).into_iter().filter(|(key, _)| is_of_type(key)));
        labels.extend(
            [INSTANCE_TYPE, OLD_INSTANCE_TYPE]
                .map(|key| (key.to_owned(), listed.type_name.clone())),
        );
        // A DaemonSet may ask whether this label exists. Its value is the node's name, which is not known yet.
        labels.insert(HOSTNAME.to_owned(), String::new());
        // Pods may select a type or a GPU model by the catalogue's own attributes. A pool may use `type` for something else.
        for (key, value) in
            listed.machine.attributes.iter().filter(|(key, _)| !key.starts_with("terms/"))
        {
            if labels.get(key).is_none_or(|own| type_of(group.nodes[0]) == Some(own)) {
                labels.insert(key.clone(), value.clone());
            }
        }
        labels.extend(listed.labels.clone());
        labels
    }
}

fn known_architecture<'a>(listed: &Listed, peers: &[&'a Node]) -> Option<&'a str> {
    peers
        .iter()
        .find_map(|node| node.labels.get(ARCH))
        .map(String::as_str)
        .or_else(|| type_names::architecture(&listed.type_name))
}
