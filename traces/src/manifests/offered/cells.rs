//! The two cells that have offered nodes: one for packing, and one for trials under the cluster's scheduler.

use std::collections::BTreeSet;

use cell::kube::{HOSTNAME, Node, Objects, Pod, UnsatisfiableAction};
use cell::{Bytes, Cell, Job, JobId, JobKind, MilliCpu, Priority, Resources, Task, UserId};

use super::daemons::is_daemon;
use super::{OfferedNode, Offering};
use crate::catalogue::set_machines;
use crate::manifests::daemon::may_run;
use crate::manifests::node::{machine, unsigned};

fn all_pods(kube: &mut Objects) -> impl Iterator<Item = &mut Pod> {
    kube.pods.iter_mut().chain(kube.live.specs.iter_mut().map(|spec| &mut spec.pod))
}

impl Offering {
    /// Gives a cluster one machine for each offer, from which the requests of its daemons are subtracted.
    pub fn furnish_for_packing(&self, cell: &mut Cell) {
        let kube =
            self.replace_nodes(cell, self.nodes.iter().map(OfferedNode::without_daemons).collect());
        // This cell has neither daemons nor kept pods, so an affinity to them could never be met. The trials check it.
        let absent: BTreeSet<_> = self
            .kept
            .pods
            .keys()
            .map(|&task| kube.pod_of(task))
            .chain(&self.daemons)
            .map(|pod| pod.labels.clone())
            .collect();
        for pod in all_pods(kube) {
            pod.affinity.required.retain(|term| {
                term.selector
                    .as_ref()
                    .is_none_or(|selector| !absent.iter().any(|labels| selector.matches(labels)))
            });
        }
    }

    /// Gives a cluster one whole node for each offer, followed by the kept nodes. Its last jobs are the [`daemons`](Self::daemons), with one task each.
    pub fn furnish_for_trials(&self, cell: &mut Cell) {
        let present = &cell.kube.as_ref().expect("it is a cluster").nodes;
        let kept = self.kept.nodes.keys().map(|machine| &present[machine.index()]);
        let nodes = self.nodes.iter().map(|offer| &offer.node).chain(kept).cloned().collect();
        self.replace_nodes(cell, nodes).pods.extend(self.daemons.iter().cloned());
        // The daemons of the replaced nodes would only cost time.
        let kept_jobs: BTreeSet<JobId> = self.kept.pods.keys().map(|task| task.job).collect();
        for (position, job) in cell.jobs.iter_mut().enumerate() {
            if job.tied_to_machines && !kept_jobs.contains(&JobId::from_index(position)) {
                job.tasks = std::iter::empty::<Task>().collect();
            }
        }
        for (number, daemon) in self.daemons.iter().enumerate() {
            cell.jobs.push(daemon_job(number, daemon));
        }
    }

    fn replace_nodes<'c>(&self, cell: &'c mut Cell, nodes: Vec<Node>) -> &'c mut Objects {
        let mut kube = cell.kube.take().expect("it is a cluster");
        let daemons: BTreeSet<JobId> = kube
            .live
            .pods
            .keys()
            .filter(|&&task| is_daemon(cell, &kube, task))
            .map(|task| task.job)
            .collect();
        daemons.into_iter().for_each(|job| cell.jobs[job.index()].tied_to_machines = true);
        set_machines(cell, nodes.iter().map(|node| machine(node).0).collect());
        let present = std::mem::replace(&mut kube.nodes, nodes);
        kube.live.pods.values_mut().for_each(|pod| pod.nominated = None);
        all_pods(&mut kube).for_each(|pod| self.keep_domains(pod, &present));
        cell.kube.insert(kube)
    }

    /// Makes a pod's hard spread constraints count the present zones even if a mix has no node in them. A mix with one zone would
    /// otherwise satisfy them all.
    fn keep_domains(&self, pod: &mut Pod, present: &[Node]) {
        for position in 0..pod.spread.len() {
            let spread = &pod.spread[position];
            if spread.when_unsatisfiable != UnsatisfiableAction::DoNotSchedule
                || spread.topology_key == HOSTNAME
            {
                continue;
            }
            let domain = |node: &Node| node.labels.get(&spread.topology_key).cloned();
            let allowed =
                self.nodes.iter().map(|offer| &offer.node).filter(|node| may_run(pod, node));
            let offered: BTreeSet<String> = allowed.filter_map(domain).collect();
            let count = offered.intersection(&present.iter().filter_map(domain).collect()).count();
            pod.spread[position].min_domains =
                spread.min_domains.max(i64::try_from(count).unwrap_or(1));
        }
    }
}

fn daemon_job(number: usize, pod: &Pod) -> Job {
    let asked = pod.requests();
    let limit = Resources {
        cpu: MilliCpu(unsigned(asked.cpu)),
        ram: Bytes(unsigned(asked.memory)),
        disk: Bytes(unsigned(asked.ephemeral)),
        ..Resources::default()
    };
    Job {
        name: format!("daemon-{number}"),
        kind: JobKind::Job,
        user: UserId::from_index(0),
        priority: Priority::MAX,
        constraints: Vec::new(),
        different_machines: false,
        spread: Vec::new(),
        packages: BTreeSet::new(),
        ports: Vec::new(),
        alloc_set: None,
        tied_to_machines: true,
        max_disrupted: None,
        tasks: std::iter::once(Task::new(0, limit)).collect(),
    }
}
