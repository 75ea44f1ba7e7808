//! The nodes that the types of a catalogue would be in a cluster.

use std::collections::BTreeSet;

use cell::kube::{HOSTNAME, Node, Objects, ZONE};
use cell::{Cell, Host, JobId, Machine, TaskState};

use crate::catalogue::INSTANCE_TYPE;

/// Marks the jobs of DaemonSets that only their pods tell of, and returns the most milli-cores, bytes and pods that such
/// jobs take on a node.
pub(crate) fn take_daemons(cell: &mut Cell, kube: &Objects) -> [u64; 3] {
    let daemons: BTreeSet<JobId> =
        kube.live.pods.iter().filter(|it| it.1.is_daemon).map(|it| it.0.job).collect();
    daemons.into_iter().for_each(|job| cell.jobs[job.index()].tied_to_machines = true);
    let mut sums = vec![[0; 3]; cell.machines.len()];
    for (_, job, task) in cell.tasks().filter(|it| it.1.tied_to_machines) {
        let row = match task.state {
            TaskState::Running { on: Some(Host::Machine(on)) } => Some(on.index()),
            TaskState::Running { .. } | TaskState::Pending => job
                .name
                .rsplit_once('@')
                .and_then(|(_, name)| cell.machines.iter().position(|it| it.name == name)),
        };
        if let Some(sum) = row.map(|it| &mut sums[it]) {
            *sum = [sum[0] + task.limit.cpu.0, sum[1] + task.limit.ram.0, sum[2] + 1];
        }
    }
    [0, 1, 2].map(|at| sums.iter().map(|it| it[at]).max().unwrap_or(0))
}

/// Returns a node of a type for each zone, with its machine. It has the labels that all present nodes of that type share, or
/// else all nodes, and their least storage unless the type states its own.
pub(crate) fn nodes(
    of_type: &Machine,
    present: &[Node],
    daemons: [u64; 3],
) -> Vec<(Node, Machine)> {
    let is_same =
        |it: &Node| it.labels.get(INSTANCE_TYPE).is_some_and(|it| it == of_type.machine_type());
    let has_same = present.iter().any(is_same);
    let peers: Vec<&Node> = present.iter().filter(|it| !has_same || is_same(it)).collect();
    let (mut node, size) = (Node::default(), &of_type.capacity);
    node.labels = peers.first().map(|it| it.labels.clone()).unwrap_or_default();
    node.labels.retain(|key, value| peers.iter().all(|it| it.labels.get(key) == Some(value)));
    node.labels.insert(INSTANCE_TYPE.to_owned(), of_type.machine_type().to_owned());
    node.labels.extend(of_type.attributes.clone());
    node.allocatable.cpu = Some(size.cpu.0.saturating_sub(daemons[0]).cast_signed());
    node.allocatable.memory = Some(size.ram.0.saturating_sub(daemons[1]).cast_signed());
    node.allocatable.ephemeral = size
        .disk
        .map(|it| it.0.cast_signed())
        .or(peers.iter().filter_map(|it| it.allocatable.ephemeral).min());
    node.allocatable
        .scalar
        .extend((size.gpu_count > 0).then(|| ("nvidia.com/gpu".to_owned(), size.gpu_count.into())));
    node.pods = (peers.iter().filter(|_| has_same).map(|it| it.pods).min().unwrap_or(node.pods)
        - daemons[2].cast_signed())
    .max(0);
    let zones: BTreeSet<_> =
        present.iter().map(|it| of_type.attributes.get(ZONE).or(it.labels.get(ZONE))).collect();
    let in_zone = |zone: Option<&String>| {
        let name =
            zone.map_or_else(|| of_type.name.clone(), |zone| format!("{}.{zone}", of_type.name));
        let mut node = Node { name: name.clone(), ..node.clone() };
        node.labels.extend(zone.map(|it| (ZONE.to_owned(), it.clone())));
        node.labels.insert(HOSTNAME.to_owned(), name);
        let (machine, _) = super::node::machine(&node);
        (node, machine)
    };
    zones.into_iter().map(in_zone).collect()
}
