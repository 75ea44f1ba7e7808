//! The pods that would start on an offered node by themselves: those of DaemonSets, and static pods.

use std::collections::BTreeMap;

use cell::kube::{Node, NodeAffinity, Objects, Pod};
use cell::{Cell, Host, MachineId, TaskId, TaskState};

use crate::daemon::may_run;

/// Whether a pod exists for its node alone.
pub(super) fn is_daemon(cell: &Cell, kube: &Objects, task: TaskId) -> bool {
    cell.job(task.job).tied_to_machines
        || kube.live.pods.get(&task).is_some_and(|pod| pod.is_daemon)
}

/// Returns the node on which a pod runs.
pub(super) fn home(cell: &Cell, task: TaskId) -> Option<MachineId> {
    match cell.task(task).state {
        TaskState::Running { on: Some(Host::Machine(machine)) } => Some(machine),
        TaskState::Running { .. } | TaskState::Pending => None,
    }
}

/// A daemon on a present node.
struct Running<'a> {
    /// Its DaemonSet, if that is in the dump.
    set: Option<&'a str>,
    /// Its position in [`Daemons::pods`].
    pod: usize,
}

pub(super) struct Daemons<'a> {
    /// The templates of the dump's DaemonSets, and then each other daemon once.
    pub pods: Vec<Pod>,
    /// The milli-cores and bytes of each.
    sizes: Vec<[i64; 2]>,
    sets: &'a BTreeMap<String, Pod>,
    by_node: BTreeMap<&'a str, Vec<Running<'a>>>,
}

impl<'a> Daemons<'a> {
    pub(super) fn of(cell: &'a Cell, kube: &'a Objects) -> Self {
        let sets = &kube.live.daemon_sets;
        let mut pods: Vec<Pod> = sets.values().cloned().collect();
        let (mut positions, mut by_node) = (BTreeMap::new(), BTreeMap::<&str, Vec<_>>::new());
        for (task, job, _) in cell.tasks().filter(|(task, ..)| is_daemon(cell, kube, *task)) {
            let Some(home) = home(cell, task) else { continue };
            let unpinned = Pod {
                node_name: None,
                node_affinity: NodeAffinity::default(),
                ..kube.pod_of(task).clone()
            };
            let pod = *positions.entry(unpinned).or_insert_with_key(|pod| {
                pods.push(pod.clone());
                pods.len() - 1
            });
            let set = job.name.split('@').next().filter(|name| sets.contains_key(*name));
            by_node.entry(&cell.machine(home).name).or_default().push(Running { set, pod });
        }
        let sizes = pods
            .iter()
            .map(Pod::requests)
            .map(|asked| [asked.cpu, asked.memory].map(Option::unwrap_or_default))
            .collect();
        Self { pods, sizes, sets, by_node }
    }

    /// Returns the daemons of a new node that is modelled on some present ones, and may have the labels of any of `guesses`.
    pub(super) fn on(&self, guesses: &[&Node], models: &[&Node]) -> Vec<usize> {
        let running = || models.iter().filter_map(|model| self.by_node.get(model.name.as_str()));
        // Nothing says which nodes the daemons without a DaemonSet select, so the model with the most of them counts.
        let others = running().map(|daemons| {
            Vec::from_iter(
                daemons.iter().filter(|daemon| daemon.set.is_none()).map(|daemon| daemon.pod),
            )
        });
        let total = |pods: &[usize]| {
            [0, 1].map(|resource| {
                pods.iter().map(|&pod| i128::from(self.sizes[pod][resource])).sum::<i128>()
            })
        };
        let mut daemons = others.max_by_key(|pods| (total(pods), pods.len())).unwrap_or_default();
        for (position, (name, template)) in self.sets.iter().enumerate() {
            if guesses.iter().any(|node| may_run(template, node)) {
                // A webhook may have made the pods larger than their template.
                let pods = running()
                    .flatten()
                    .filter(|daemon| daemon.set == Some(name))
                    .map(|daemon| daemon.pod);
                daemons.extend(pods.chain([position]).max_by_key(|&pod| self.sizes[pod]));
            }
        }
        daemons
    }
}
