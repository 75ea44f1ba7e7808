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
    pub(super) fn add(&mut self, before: &Snapshot<'_>, after: &Snapshot<'_>) {
        let kube = before.cell().kube.as_deref().expect("it is a cluster");
        for service in &kube.live.services {
            let is_on_several_nodes = |state: &Snapshot<'_>| {
                let pods = service.jobs.iter().flat_map(|&job| {
                    let positions = (0..).take(state.cell().job(job).tasks.len());
                    positions.map(move |position| TaskId { job, position })
                });
                let staying = pods.filter(|&pod| !state.is_terminating(pod));
                let mut rows = staying.filter_map(|pod| Some(state.placement(pod)?.row));
                rows.next().is_some_and(|first| rows.any(|row| row != first))
            };
            if !is_on_several_nodes(after) && is_on_several_nodes(before) {
                self.services_on_one_node.insert(service.name.clone());
            }
        }

        let left = zones_of_workers(after);
        self.zones_given_up.extend(zones_of_workers(before).difference(&left).copied().cloned());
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

/// Returns the zones that have an open node which is neither cordoned nor part of the control plane.
pub(super) fn zones_of_workers<'c>(state: &Snapshot<'c>) -> BTreeSet<&'c String> {
    let kube = state.cell().kube.as_deref().expect("it is a cluster");
    let is_worker = |&row: &usize| {
        let node = &kube.nodes[state.slot(row).machine.index()];
        !state.is_closed(row) && !node.unschedulable && !traces::internal::is_control_plane(node)
    };
    (0..state.machine_count()).filter(is_worker).filter_map(|row| zone_of(state, row)).collect()
}

fn listed(names: &BTreeSet<String>) -> String {
    let shown = Vec::from_iter(names.iter().take(NAME_COUNT_MAX).map(String::as_str)).join(", ");
    match names.len().saturating_sub(NAME_COUNT_MAX) {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}
