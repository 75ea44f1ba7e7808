//! The allocatable resources and the pod limit of an offered node.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{Amounts, Container, Node, Objects, PODS_DEFAULT, Pod, sum_of_containers};
use traces_model::catalogue::{self, Listed};

use super::pools::{has_type, type_of};
use super::type_names::{amazon_pod_limit, has_amd_gpus};
use crate::node::{GPUS, gpu_count};

/// What the present nodes say about the sizes of new ones.
pub(super) struct Sizes<'a> {
    /// By name, the milli-cores and bytes of each node before reservations.
    nominal: BTreeMap<&'a str, [i64; 2]>,
    /// The extended resources that every node has, apart from GPUs.
    everywhere: BTreeMap<String, i64>,
    /// The extended resources that pods request.
    requested: BTreeSet<String>,
}

/// The size of an offered node.
pub(super) struct Size {
    pub allocatable: Amounts,
    pub pods: i64,
    /// What neither the dump nor the catalogue says, as objects of "is assumed to have".
    pub assumptions: Vec<String>,
}

fn cpu_and_memory(amounts: &Amounts) -> [i64; 2] {
    [amounts.cpu, amounts.memory].map(Option::unwrap_or_default)
}

fn listed_size(listed: &Listed) -> [i64; 2] {
    [listed.machine.capacity.cpu.0, listed.machine.capacity.ram.0].map(u64::cast_signed)
}

/// Returns `amount` times `new` over `old`.
fn scaled(amount: i64, new: i64, old: i64) -> i64 {
    i64::try_from(i128::from(amount) * i128::from(new) / i128::from(old.max(1))).unwrap_or(i64::MAX)
}

/// Returns the least that each of these nodes has. A device that some of them lack, as while its plugin starts, still counts.
fn least(nodes: &[&Node]) -> Amounts {
    let of = |amount: fn(&Amounts) -> Option<i64>| {
        nodes.iter().filter_map(|node| amount(&node.allocatable)).min()
    };
    let mut scalar = BTreeMap::new();
    for (name, &amount) in
        nodes.iter().flat_map(|node| &node.allocatable.scalar).filter(|(_, amount)| **amount > 0)
    {
        scalar
            .entry(name.clone())
            .and_modify(|least| *least = amount.min(*least))
            .or_insert(amount);
    }
    Amounts {
        cpu: of(|has| has.cpu),
        memory: of(|has| has.memory),
        ephemeral: of(|has| has.ephemeral),
        scalar,
    }
}

/// Returns the sum of the requests of some pods.
pub(super) fn total<'a>(pods: impl Iterator<Item = &'a Pod>) -> Amounts {
    let as_containers = Vec::from_iter(
        pods.map(|pod| Container { requests: pod.requests(), ..Container::default() }),
    );
    sum_of_containers(&as_containers, &[], |pod| pod.requests.clone())
}

/// Returns a node with the room that some pods leave, which is room for no pod if they do not fit.
pub(super) fn room_left(node: &Node, asked: &Amounts, pod_count: usize) -> Node {
    let mut node = node.clone();
    let has = &mut node.allocatable;
    let usual = [
        (&mut has.cpu, asked.cpu),
        (&mut has.memory, asked.memory),
        (&mut has.ephemeral, asked.ephemeral),
    ];
    let usual = usual.into_iter().filter_map(|(has, asked)| has.as_mut().zip(asked));
    let extended =
        has.scalar.iter_mut().filter_map(|(name, has)| Some((has, *asked.scalar.get(name)?)));
    for (has, asked) in usual.chain(extended) {
        node.pods *= i64::from(asked <= *has);
        *has = (*has - asked).max(0);
    }
    node.pods = node.pods.saturating_sub_unsigned(pod_count as u64).max(0);
    node
}

/// Returns the pod limit of a type at Amazon, judging by a present node whether the network interfaces decide it.
fn pod_limit_at_amazon(listed: &Listed, present: &Node) -> Option<i64> {
    let present_type = type_of(present)?;
    let (new, old) = (amazon_pod_limit(&listed.type_name)?, amazon_pod_limit(present_type)?);
    let is_small = [".nano", ".micro", ".small", ".medium", ".large", ".xlarge", ".2xlarge"]
        .iter()
        .any(|size| present_type.ends_with(size));
    Some(if is_small && [PODS_DEFAULT, 250].contains(&present.pods) {
        // The pool uses prefix delegation, or another network plugin.
        PODS_DEFAULT
    } else if present.pods < old {
        new.min(present.pods)
    } else {
        // Managed node groups stop at kubelet's default.
        new.min(present.pods.max(PODS_DEFAULT))
    })
}

fn has(node: &Node, resource: &str) -> bool {
    node.allocatable.scalar.get(resource).is_some_and(|amount| *amount > 0)
}

impl<'a> Sizes<'a> {
    pub(super) fn of(types: &[Listed], kube: &Objects, models: &[&'a Node]) -> Self {
        let nominal = |node: &Node| {
            let capacity = kube.live.node_capacities.get(&node.name).unwrap_or(&node.allocatable);
            type_of(node)
                .and_then(|name| catalogue::find(types, name))
                .map_or(cpu_and_memory(capacity), listed_size)
        };
        let mut everywhere = least(models).scalar;
        everywhere
            .retain(|name, _| !name.contains("gpu") && models.iter().all(|node| has(node, name)));
        let pods = kube.pods.iter().chain(kube.live.specs.iter().map(|spec| &spec.pod));
        Self {
            nominal: models.iter().map(|node| (node.name.as_str(), nominal(node))).collect(),
            everywhere,
            requested: pods.flat_map(|pod| pod.requests().scalar.into_keys()).collect(),
        }
    }

    /// Returns the size of a type in a pool. `peers` are the type's present nodes in any pool.
    pub(super) fn of_type(&self, listed: &Listed, pool: &[&Node], peers: &[&Node]) -> Size {
        let capacity = &listed.machine.capacity;
        let in_pool = Vec::from_iter(pool.iter().copied().filter(|node| has_type(node, listed)));
        let least_pods = |nodes: &[&Node]| nodes.iter().map(|node| node.pods).min();
        let mut size = match least_pods(&in_pool) {
            Some(pods) => Size { allocatable: least(&in_pool), pods, assumptions: Vec::new() },
            None => self.estimate(listed, pool),
        };
        // A pool may have its own reservations and pod limit, so the type's nodes in other pools only lower the estimate.
        let known = least(if in_pool.is_empty() { peers } else { &in_pool });
        let lowest = |amounts: [Option<i64>; 3]| amounts.into_iter().flatten().min();
        let ([cpu, memory], allocatable) = (listed_size(listed), &mut size.allocatable);
        allocatable.cpu = lowest([allocatable.cpu, known.cpu, Some(cpu)]);
        allocatable.memory = lowest([allocatable.memory, known.memory, Some(memory)]);
        if let Some(disk) = capacity.disk {
            allocatable.ephemeral = Some(disk.0.cast_signed());
        }
        let is_partitioned = allocatable.scalar.keys().any(|name| name.starts_with("nvidia.com/"));
        if capacity.gpu_count > 0 && gpu_count(allocatable).0 == 0 && !is_partitioned {
            let name = GPUS
                .into_iter()
                .find(|name| has(peers.first().unwrap_or(&pool[0]), name))
                .unwrap_or(GPUS[0]);
            let name = if listed.machine.attributes.values().any(|name| has_amd_gpus(name)) {
                GPUS[1]
            } else {
                name
            };
            size.assumptions
                .push(format!("{} {name} of a model that suits the pods", capacity.gpu_count));
            allocatable.scalar.insert(name.to_owned(), capacity.gpu_count.into());
        }
        if in_pool.is_empty() {
            size.pods = listed.pods.unwrap_or(size.pods.min(least_pods(peers).unwrap_or(i64::MAX)));
            size.assumptions
                .extend(listed.pods.is_none().then(|| format!("a limit of {} pods", size.pods)));
            if cpu_and_memory(allocatable) != [cpu, memory] || peers.is_empty() {
                let [cpu, memory] = cpu_and_memory(allocatable);
                size.assumptions
                    .insert(0, format!("{cpu}m CPU and {} MiB allocatable", memory >> 20));
            }
        } else {
            size.pods = size.pods.min(listed.pods.unwrap_or(i64::MAX));
        }
        size
    }

    /// Derives the size of a type that a pool does not have from the pool's node of the nearest size.
    fn estimate(&self, listed: &Listed, pool: &[&Node]) -> Size {
        let new = listed_size(listed);
        let nominal = |node: &Node| self.nominal[node.name.as_str()];
        let nearest = pool.iter().min_by_key(|node| {
            [1, 0].map(|resource| nominal(node)[resource].abs_diff(new[resource]))
        });
        let nearest = nearest.expect("a pool has nodes");
        let old = nominal(nearest);
        // Providers reserve more on a larger type, but a smaller share of it. Taking the greater of the two errs on the safe side.
        let [cpu, memory] = [0, 1].map(|resource| {
            let reserved = (old[resource] - cpu_and_memory(&nearest.allocatable)[resource]).max(0);
            Some(
                (new[resource] - reserved.max(scaled(reserved, new[resource], old[resource])))
                    .max(0),
            )
        });
        // Any other limit than kubelet's default may come from the type's network interfaces, of which a smaller type has fewer.
        let shares = [0, 1].map(|resource| scaled(nearest.pods, new[resource], old[resource]));
        let pods = if let Some(limit) = pod_limit_at_amazon(listed, nearest) {
            limit
        } else if nearest.pods == PODS_DEFAULT {
            PODS_DEFAULT
        } else {
            shares.into_iter().fold(nearest.pods, i64::min)
        };
        let requested = self.everywhere.keys().filter(|name| self.requested.contains(*name));
        Size {
            allocatable: Amounts {
                cpu,
                memory,
                ephemeral: least(pool).ephemeral,
                scalar: self.everywhere.clone(),
            },
            pods,
            assumptions: requested.map(|name| format!("the present nodes' {name}")).collect(),
        }
    }
}
