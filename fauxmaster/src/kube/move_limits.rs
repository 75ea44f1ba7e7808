//! States a cluster's limits on volumes and on failed pods in terms that every policy and search obeys.

use std::collections::{BTreeMap, BTreeSet};

use cell::kube::Objects;
use cell::kube::eviction::JobRetries;
use cell::{Cell, JobId};
use traces::{Doctor, FindingKind};

use super::eviction::{Consent, evictions_allowed};

/// More volumes than any node attaches.
const NO_ATTACH_LIMIT: i64 = 1 << 30;

/// Returns a cluster in which no pod preempts, and whose limits on volumes and on failed pods hold for every policy and search.
pub(super) fn for_draining(cell: &Cell) -> Cell {
    let mut cell = super::without_preemption(cell);
    limit_moves(&mut cell);
    cell
}

/// Lets the search for moves exceed the disruption budgets that only set the pace of the moves.
pub fn pace_budgets(cell: &mut Cell, consent: &Consent) {
    let Some(kube) = cell.kube.as_deref_mut() else { return };
    let allowed = evictions_allowed(kube, consent);
    for (budget, allowed) in kube.budgets.iter_mut().zip(allowed) {
        budget.allowed = allowed;
    }
}

/// States a cluster's attach limits as extended resources, and the retries of its Jobs as limits on disruption.
pub fn limit_moves(cell: &mut Cell) {
    let Some(kube) = cell.kube.as_deref_mut() else { return };
    count_attached_volumes(kube);

    let mut jobs_of: BTreeMap<&JobRetries, BTreeSet<JobId>> = BTreeMap::new();
    for (task, pod) in &kube.live.pods {
        if let Some(retries) = &pod.eviction.job {
            jobs_of.entry(retries).or_default().insert(task.job);
        }
    }
    // Pods of one Job that ask for different things are several jobs of the cell, which share its retries.
    for (retries, jobs) in jobs_of {
        let share = retries.left / u32::try_from(jobs.len()).unwrap_or(u32::MAX);
        for job in jobs {
            let limit = &mut cell.jobs[job.index()].max_disrupted;
            *limit = Some(limit.map_or(share, |limit| limit.min(share)));
        }
    }
}

fn count_attached_volumes(kube: &mut Objects) {
    let resource = |driver: &str| format!("attachable-volumes-csi-{driver}");
    let live = &mut kube.live;
    let mut drivers = BTreeSet::new();
    let mut new_specs = BTreeMap::new();
    for pod in live.pods.values_mut().filter(|pod| !pod.eviction.attached.is_empty()) {
        let attached = &pod.eviction.attached;
        drivers.extend(attached.keys().cloned());
        pod.spec = *new_specs.entry((pod.spec, attached.clone())).or_insert_with(|| {
            let mut spec = live.specs[pod.spec].clone();
            for pod in std::iter::once(&mut spec.pod).chain(spec.desired.as_deref_mut()) {
                pod.overhead
                    .scalar
                    .extend(attached.iter().map(|(driver, count)| (resource(driver), *count)));
            }
            live.specs.push(spec);
            live.specs.len() - 1
        });
    }
    for node in &mut kube.nodes {
        for driver in &drivers {
            let limit =
                live.drained_nodes.get(&node.name).and_then(|node| node.attach_limits.get(driver));
            node.allocatable
                .scalar
                .insert(resource(driver), limit.copied().unwrap_or(NO_ATTACH_LIMIT));
        }
    }
}

/// Takes `CSINode` off the list of unread kinds, for the commands that apply attach limits.
pub fn count_csi_nodes_as_read(doctor: &mut Doctor) {
    let count = doctor.unread_kinds.remove("CSINode").unwrap_or(0);
    doctor.findings.retain_mut(|finding| {
        if finding.kind == FindingKind::UnreadKind {
            finding.count = finding.count.saturating_sub(count);
        }
        finding.count > 0
    });
}
