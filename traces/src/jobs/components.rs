//! Heterogeneous jobs under GPU types. Their components become one gang, which has one set of constraints.

use std::collections::{BTreeMap, BTreeSet};

use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;

use super::mixed_nodes::WholeNodes;
use super::read::{JobRow, Jobs};
use super::rooms::Rooms;
use super::span::{self, Amounts, Part, Sizes};
use super::unequal_nodes;
use crate::machines::gpu_types::NO_GPUS;

/// The note about the jobs that lose their type.
pub(crate) const WITHOUT_TYPE: &str = "heterogeneous jobs whose components cannot all be held to one GPU type, and which may use any GPU";
const MERGED: &str = "heterogeneous jobs with few suitable machines, whose components are added up and divided again";

/// Returns the request that holds for all components: the one type of those with GPUs, and machines without GPUs for the others.
pub(crate) fn shared_gpu_type(components: &[&JobRow]) -> Option<Box<str>> {
    let mut with_gpus = components.iter().filter(|job| job.milli_gpu > 0);
    let request = with_gpus.next()?.gpu_type.as_ref()?;
    with_gpus.all(|job| job.gpu_type.as_ref() == Some(request)).then(|| {
        match components.iter().all(|job| job.milli_gpu > 0) {
            true => request.clone(),
            false => format!("{request}|{NO_GPUS}").into(),
        }
    })
}

/// Makes one row of the components of each job that GPU types could keep from ever starting. A policy places a gang task by
/// task, so with few suitable machines one component may take the only place of another. The parts of one row cannot do that.
pub(super) fn merge_cramped(
    jobs: &mut Jobs,
    rooms: &Rooms,
    whole_nodes: &WholeNodes,
    request_of: &dyn Fn(&JobRow) -> Amounts,
    examiner: &mut Examiner,
) {
    // The sum could not be divided again.
    if !jobs.spans {
        return;
    }

    let mut gangs: BTreeMap<u32, Vec<usize>> = BTreeMap::new();
    for (position, job) in jobs.rows.iter().enumerate().filter(|(_, job)| job.is_component) {
        gangs.entry(job.service).or_default().push(position);
    }
    let mut merged_away = BTreeSet::new();
    for positions in gangs.into_values() {
        let gang: Vec<JobRow> =
            positions.iter().map(|&position| jobs.rows.get(position).into_owned()).collect();
        let Some(room) = rooms.get(&gang[0]) else { continue };
        let sum = gang[1..].iter().fold(gang[0].clone(), plus);
        let parts = Vec::from_iter(
            gang.iter().flat_map(|job| span::evenly(request_of(job), job.nodes.max(1).into())),
        );
        let is_affected = sum.gpu_type.is_some()
            || room.sizes.iter().any(|(size, _)| whole_nodes.contains_key(size));
        if !is_affected || are_sure_to_start(&parts, request_of(&sum), &room.sizes) {
            continue;
        }

        let fitted = |job: JobRow| {
            let sizes = &rooms.get(&job)?.sizes;
            let least_count = u64::from(job.nodes).min(sizes.iter().map(|(_, count)| count).sum());
            let parts = unequal_nodes::among_few(request_of(&job), least_count, sizes)?;
            Some(JobRow { nodes: Part::count_all(&parts).try_into().ok()?, ..job })
        };
        let Some(merged) = fitted(sum.clone()).or_else(|| fitted(JobRow { gpu_type: None, ..sum }))
        else {
            continue;
        };
        jobs.remark(examiner, FindingKind::SplitJob, MERGED, &merged);
        if merged.gpu_type != gang[0].gpu_type {
            jobs.remark(examiner, FindingKind::OrphanConstraint, WITHOUT_TYPE, &merged);
        }
        jobs.rows.hold()[positions[0]] = merged;
        merged_away.extend(positions.into_iter().skip(1));
    }
    if !merged_away.is_empty() {
        let mut is_kept = (0..).map(|position| !merged_away.contains(&position));
        jobs.rows.retain_mut(|_| is_kept.next() == Some(true));
    }
}

/// Adds a component to a job, which then runs as long as the longer of the two.
fn plus(job: JobRow, other: &JobRow) -> JobRow {
    let both = |one: Option<u64>, other: Option<u64>| {
        one.into_iter().chain(other).reduce(u64::saturating_add)
    };
    JobRow {
        milli_cpu: both(job.milli_cpu, other.milli_cpu),
        ram: both(job.ram, other.ram),
        milli_gpu: job.milli_gpu.saturating_add(other.milli_gpu),
        disk: job.disk.saturating_add(other.disk),
        nodes: job.nodes.saturating_add(other.nodes),
        duration: job.duration.max(other.duration),
        end: job.end.max(other.end),
        ..job
    }
}

/// Whether the parts of all components can start on idle machines, wherever a policy puts each.
fn are_sure_to_start(parts: &[Part], sum: Amounts, sizes: &Sizes) -> bool {
    Part { count: 1, each: sum }.holder_count(sizes) > 0
        || parts.iter().all(|part| part.holder_count(sizes) >= Part::count_all(parts))
}
