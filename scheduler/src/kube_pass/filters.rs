//! Where kube-scheduler's filters are stricter than the hard rules that all policies share.

use cell::kube::Pod;
use cell::{Cell, GPU_DEVICE, JobId, TaskId};

use super::World;
use crate::kube::{Plugin, node_affinity};
use crate::stage::Filters;
use crate::state::rule_summary::machine_limit;
use crate::state::snapshot::{Demand, Gpus, Snapshot};

impl Filters for World<'_> {
    /// Kubernetes counts GPU devices, so a share takes a whole one.
    fn demand(&self, snapshot: &Snapshot<'_>, task: TaskId) -> Demand {
        let mut demand = snapshot.demand(task);
        if demand.gpu.count > 0 {
            demand.gpu.milli_each = GPU_DEVICE;
        }
        demand
    }

    fn free_gpus(&self, snapshot: &Snapshot<'_>, row: usize) -> Gpus {
        let gpus = snapshot.gpus(row);
        if gpus.tally.shares == 0 {
            return gpus;
        }
        let used = snapshot.tasks_on(row).iter().map(|&task| snapshot.demand(task).gpu.count);
        Gpus::new(gpus.count.saturating_sub(used.sum()))
    }

    fn task_limit(&self, row: usize) -> usize {
        let profile = self.scheduler.profile();
        let state = &self.scheduler.cluster().nodes[self.node(row)];
        let is_excluded = profile.added_affinity.required.is_some()
            && profile.has_filter(Plugin::NodeAffinity)
            && node_affinity::filter(&profile.added_affinity, &Pod::default(), &state.node)
                .is_some();
        if is_excluded { 0 } else { usize::try_from(state.allocatable.pods).unwrap_or(0) }
    }

    /// A node without a rack or a power domain is a domain of its own, so each limit per domain holds on every node.
    fn job_limit(&self, cell: &Cell, job: JobId) -> Option<u32> {
        let per_domain = cell.job(job).spread.iter().filter_map(|spread| spread.max_per_domain);
        per_domain.chain(machine_limit(cell, job)).min()
    }
}
