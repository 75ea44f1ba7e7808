//! How a drain leaves a cluster more fragile: services on one node, zones without a node, and pods that no headroom protects.

use std::collections::BTreeSet;

use cell::{Cell, TaskId};
use scheduler::Snapshot;
use serde::Serialize;

use super::headroom::{Headroom, zone_of};
use super::rollouts::Rollout;
use super::shown_name;

/// The text names so many of each kind, and JSON has all.
const NAME_COUNT_MAX: usize = 10;

/// What the user should know about the state after a drain.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct WeakSpots {
    /// The controllers whose replicas run on several nodes now, and all on one node afterwards.
    services_on_one_node: BTreeSet<String>,
    zones_given_up: BTreeSet<String>,
    /// The pods that a failure under `--headroom` leaves pending, whichever nodes stay.
    pub(super) exposed_pods: BTreeSet<String>,
    /// The Deployments with a pod that is not modelled.
    unchecked_rollouts: BTreeSet<String>,
}

impl WeakSpots {
    /// Returns the weak spots that every drain of a cluster has, because nobody knows which nodes could run some pods.
    pub(super) fn of_unmodelled(cell: &Cell, rollouts: &[Rollout], headroom: &[Headroom]) -> Self {
        let pods = &cell.kube.as_deref().expect("it is a cluster").live.pods;
        let is_unmodelled = |pod: &TaskId| {
            !cell.is_tied(*pod)
                && pods
                    .get(pod)
                    .is_some_and(|pod| !pod.is_daemon && pod.eviction.unmodelled.is_some())
        };
        let unchecked =
            rollouts.iter().filter(|rollout| rollout.old_pods.iter().any(is_unmodelled));
        let exposed = pods.keys().filter(|pod| !headroom.is_empty() && is_unmodelled(pod));
        Self {
            unchecked_rollouts: unchecked.map(|rollout| rollout.name.clone()).collect(),
            exposed_pods: exposed.map(|&pod| shown_name(cell, pod)).collect(),
            ..Self::default()
        }
    }

    /// Returns the lines that say what still works after the drain, with a line break before each.
    pub(super) fn assurances(&self, headroom: &[Headroom]) -> String {
        let mut text = String::new();
        if self.unchecked_rollouts.is_empty() {
            text += "\nevery Deployment that can roll out now can do so afterwards";
        }
        if let Some(lost) = Headroom::in_words(headroom).filter(|_| self.exposed_pods.is_empty()) {
            text += &format!("\nall pods find room after losing {lost}");
        }
        text
    }

    /// Adds the weak spots of one outcome of a drain, in which the drained nodes are closed.
    pub(super) fn add(&mut self, before: &Redundancy<'_>, after: &Snapshot<'_>) {
        let stacked = before.services.iter().filter(|service| !service.is_on_several_nodes(after));
        self.services_on_one_node.extend(stacked.map(|service| service.name.to_owned()));
        let left = zones_of_workers(after);
        self.zones_given_up.extend(before.zones.difference(&left).copied().cloned());
    }

    /// Returns one line for each kind, with a line break before each. `end` is the verb for the replicas, such as "may end".
    pub(crate) fn text(&self, end: &str, headroom: &[Headroom]) -> String {
        let mut text = String::new();
        if !self.zones_given_up.is_empty() {
            text +=
                &format!("\nzones that lose their last worker: {}", listed(&self.zones_given_up));
        }
        if !self.services_on_one_node.is_empty() {
            let services = listed(&self.services_on_one_node);
            text += &format!("\nservices that {end} on one node: {services}");
        }
        if !self.unchecked_rollouts.is_empty() {
            let names = listed(&self.unchecked_rollouts);
            text +=
                &format!("\nrollouts that may hang, because their pods are not modelled: {names}");
        }
        if let Some(lost) = Headroom::in_words(headroom)
            && !self.exposed_pods.is_empty()
        {
            let pods = listed(&self.exposed_pods);
            text += &format!(
                "\nthe headroom is incomplete: after losing {lost}, volumes or rules may strand {pods}"
            );
        }
        text
    }
}

/// What a drain could take away from a cluster.
#[derive(Debug)]
pub(super) struct Redundancy<'c> {
    /// The services that run on several nodes.
    services: Vec<Replicas<'c>>,
    /// The zones with workers.
    pub(super) zones: BTreeSet<&'c String>,
}

/// The pods of a service, without the terminating ones.
#[derive(Debug)]
struct Replicas<'c> {
    name: &'c str,
    pods: Vec<TaskId>,
}

impl<'c> Redundancy<'c> {
    pub(super) fn of(state: &Snapshot<'c>) -> Self {
        let cell = state.cell();
        let mut services = Vec::new();
        for service in &cell.kube.as_deref().expect("it is a cluster").live.services {
            let pods = service.jobs.iter().flat_map(|&job| {
                let positions = (0..).take(cell.job(job).tasks.len());
                positions.map(move |position| TaskId { job, position })
            });
            let pods = pods.filter(|&pod| !state.is_terminating(pod)).collect();
            services.push(Replicas { name: &service.name, pods });
        }
        services.retain(|service| service.is_on_several_nodes(state));
        Self { services, zones: zones_of_workers(state) }
    }
}

impl Replicas<'_> {
    fn is_on_several_nodes(&self, state: &Snapshot<'_>) -> bool {
        let mut rows = self.pods.iter().filter_map(|&pod| Some(state.placement(pod)?.row));
        rows.next().is_some_and(|first| rows.any(|row| row != first))
    }
}

/// Returns the zones that have an open node which is neither cordoned nor part of the control plane.
fn zones_of_workers<'c>(state: &Snapshot<'c>) -> BTreeSet<&'c String> {
    let kube = state.cell().kube.as_deref().expect("it is a cluster");
    let is_worker = |row: usize| {
        let node = &kube.nodes[state.slot(row).machine.index()];
        !state.is_closed(row) && !node.unschedulable && !traces::kube::is_control_plane(node)
    };
    let mut zones = BTreeSet::new();
    for row in 0..state.machine_count() {
        if let Some(zone) = zone_of(state, row)
            && !zones.contains(zone)
            && is_worker(row)
        {
            zones.insert(zone);
        }
    }
    zones
}

fn listed(names: &BTreeSet<String>) -> String {
    let shown = Vec::from_iter(names.iter().take(NAME_COUNT_MAX).map(String::as_str)).join(", ");
    match names.len().saturating_sub(NAME_COUNT_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
