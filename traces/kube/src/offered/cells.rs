//! The two cells that have offered nodes: one for packing, and one for trials under the cluster's scheduler.

use std::collections::BTreeSet;

use cell::kube::{Node, Objects, Pod};
use cell::{Bytes, Cell, Job, JobId, JobKind, MilliCpu, Priority, Resources, Task, UserId};
use traces_model::catalogue::set_machines;

use super::daemons::is_daemon;
use super::{OfferedNode, Offering};
use crate::node::{machine, unsigned};

impl Offering {
    /// Gives a cluster one machine for each offer, from which the requests of its daemons are subtracted. If `has_kept_nodes`, the
    /// free room of each kept node follows as a machine.
    pub fn furnish_for_packing(&self, cell: &mut Cell, has_kept_nodes: bool) {
        let kube = cell.kube.as_deref().expect("it is a cluster");
        let present = kube.nodes.clone();
        let kept = self
            .kept
            .nodes
            .keys()
            .filter(|_| has_kept_nodes)
            .map(|&machine| self.kept.free_room(kube, machine));
        let nodes = self.nodes.iter().map(OfferedNode::without_daemons).chain(kept).collect();
        self.forget_kept_pods(self.replace_nodes(cell, nodes), &present);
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
        self.prepare_pods(cell, &mut kube);
        kube.nodes = nodes;
        kube.live.pods.values_mut().for_each(|pod| pod.nominated = None);

        cell.kube.insert(kube)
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
        service: None,
        tasks: std::iter::once(Task::new(0, limit)).collect(),
    }
}
