//! Turns the pods of a dump into those that new nodes have to hold.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::{
    HOSTNAME, Node, NodeTerm, Objects, Operator, Pod, Requirement, Selector, UnsatisfiableAction,
};
use cell::{Bytes, Cell, GPU_DEVICE, GpuRequest, JobId, MilliCpu};

use super::Offering;
use super::daemons::{home, is_daemon};
use super::pools::{ARCH, OS, SPOT_LABELS};
use crate::admission::grow_to;
use crate::daemon::may_run;
use crate::node::{gpu_count, unsigned};

fn all_pods(kube: &mut Objects) -> impl Iterator<Item = &mut Pod> {
    kube.pods.iter_mut().chain(kube.live.specs.iter_mut().map(|spec| &mut spec.pod))
}

/// Keeps a pod off the nodes with a label.
fn avoid(pod: &mut Pod, key: &str, value: &str) {
    for term in pod.node_affinity.required.get_or_insert_with(|| vec![NodeTerm::default()]) {
        term.expressions
            .push(Requirement { operator: Operator::NotIn, ..Requirement::is_in(key, [value]) });
    }
}

impl Offering {
    /// Changes the pods of a cluster that still has its present nodes.
    pub(super) fn prepare_pods(&self, cell: &mut Cell, kube: &mut Objects) {
        self.grow_to_replacements(cell, kube);
        for (job, labels) in &self.avoided {
            kube.change_pods(*job, |pod| {
                labels.iter().for_each(|(key, value)| avoid(pod, key, value))
            });
        }
        let present = kube.nodes.clone();
        all_pods(kube).for_each(|pod| self.keep_domains(pod, &present));
    }

    /// Gives each pod that moves the larger of its own requests and its replacement's.
    fn grow_to_replacements(&self, cell: &mut Cell, kube: &mut Objects) {
        let live = &mut kube.live;
        for (task, pod) in
            live.pods.iter_mut().filter(|(task, _)| !self.kept.pods.contains_key(task))
        {
            let Some(wanted) = &pod.eviction.larger_request else { continue };
            let mut spec = live.specs[pod.spec].clone();
            grow_to(&mut spec.pod, wanted);
            let grown = spec.pod.requests();
            let limit = &mut cell.jobs[task.job.index()].tasks[task.position as usize].limit;
            limit.cpu = MilliCpu(unsigned(grown.cpu));
            limit.ram = Bytes(unsigned(grown.memory));
            limit.disk = Bytes(unsigned(grown.ephemeral));
            if let (count @ 1.., _) = gpu_count(&grown) {
                limit.gpu = GpuRequest { count, milli_each: GPU_DEVICE };
            }
            pod.spec = live.specs.len();
            live.specs.push(spec);
        }
    }

    /// Finds for each job the operating systems, architectures and spot nodes that its rules allow, but on which none of its pods
    /// runs. Nothing says that the job would work there.
    pub(super) fn avoid_untried_platforms(
        &mut self,
        cell: &Cell,
        kube: &Objects,
        may_change_architecture: bool,
    ) {
        let is_platform = |label: &(&str, &str)| {
            label.0 == OS
                || label.0 == ARCH && !may_change_architecture
                || SPOT_LABELS.contains(label)
        };
        let has = |node: &Node, (key, value): (&str, &str)| {
            node.labels.get(key).is_some_and(|own| own == value)
        };
        let offers = || self.nodes.iter().map(|offer| &offer.node);
        let labels = offers()
            .flat_map(|node| &node.labels)
            .map(|(key, value)| (key.as_str(), value.as_str()));
        let mut platforms: BTreeSet<_> = labels.filter(is_platform).collect();
        platforms.retain(|&label| !offers().all(|node| has(node, label)));

        let mut homes: BTreeMap<JobId, Vec<&Node>> = BTreeMap::new();
        for (task, ..) in cell.tasks().filter(|(task, ..)| !is_daemon(cell, kube, *task)) {
            homes
                .entry(task.job)
                .or_default()
                .extend(home(cell, task).map(|home| &kube.nodes[home.index()]));
        }
        for (job, homes) in homes.into_iter().filter(|_| !platforms.is_empty()) {
            let mut allowed =
                Vec::from_iter(offers().filter(|node| may_run(&kube.pods[job.index()], node)));
            for &label in &platforms {
                let is_untried = !homes.iter().any(|home| has(home, label))
                    && (!homes.is_empty() || label == (OS, "windows"));
                let count = allowed.iter().filter(|node| has(node, label)).count();
                if is_untried && (1..allowed.len()).contains(&count) {
                    allowed.retain(|node| !has(node, label));
                    self.avoided
                        .entry(job)
                        .or_default()
                        .push((label.0.to_owned(), label.1.to_owned()));
                }
            }
        }
    }

    /// Restates the rules about kept pods and daemons for a cell that has neither. Anti-affinity becomes a rule about nodes, and
    /// affinity and spread are left to the trials.
    pub(super) fn forget_kept_pods(&self, kube: &mut Objects, present: &[Node]) {
        let kept = self.kept.pods.iter().filter_map(|(&task, home)| {
            Some((kube.pod_of(task).clone(), &present[(*home)?.index()]))
        });
        let kept: Vec<(Pod, &Node)> = kept.collect();
        let selects = |selector: &Option<Selector>, pod: &Pod| {
            selector.as_ref().is_some_and(|selector| selector.matches(&pod.labels))
        };
        for pod in all_pods(kube) {
            let neighbours =
                Vec::from_iter(kept.iter().filter(|(other, _)| other.namespace == pod.namespace));
            pod.affinity.required.retain(|term| {
                !kept
                    .iter()
                    .map(|(other, _)| other)
                    .chain(&self.daemons)
                    .any(|other| selects(&term.selector, other))
            });
            pod.spread.retain(|spread| {
                !neighbours.iter().any(|(other, _)| selects(&spread.selector, other))
            });
            for term in pod
                .anti_affinity
                .required
                .clone()
                .into_iter()
                .filter(|term| term.namespaces.is_empty() && term.namespace_selector.is_none())
            {
                let taken = neighbours.iter().filter(|(other, _)| selects(&term.selector, other));
                taken
                    .filter_map(|(_, node)| node.labels.get(&term.topology_key))
                    .for_each(|domain| avoid(pod, &term.topology_key, domain));
            }
        }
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
