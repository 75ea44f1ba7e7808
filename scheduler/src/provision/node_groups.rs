//! In the style of Kubernetes' Cluster Autoscaler, with a node group for each type.
//!
//! Source: Cluster Autoscaler 1.36.1, with the defaults that the constants name and the expander `least-waste`.

use super::fit::{Bin, Fit};
use super::trial::Trial;
use super::{Decision, Fleet, Lease, Proposal, ReturnCause, SCAN_US, SECOND_US, Situation};
use crate::state::snapshot::Snapshot;

/// `unschedulablePodTimeBuffer`: the minimum age of the oldest unplaced task.
const AGE_MIN_US: u64 = 2 * SECOND_US;
/// `unschedulablePodWithGpuTimeBuffer`: the minimum age of the oldest unplaced task with GPUs.
const GPU_AGE_MIN_US: u64 = 30 * SECOND_US;
/// `scale-down-utilization-threshold`.
const UTILIZATION_MAX: f64 = 0.5;
/// `scale-down-unneeded-time`.
const UNNEEDED_US: u64 = 600 * SECOND_US;
/// `scale-down-delay-after-add`.
const DELAY_AFTER_ADD_US: u64 = 600 * SECOND_US;
/// `unremovable-node-recheck-timeout`.
const RECHECK_US: u64 = 300 * SECOND_US;
/// `max-scale-down-parallelism`. Only one of these machines may have tasks.
const RETURN_COUNT_MAX: usize = 10;

/// The machines by which one node group would grow.
struct Expansion {
    rows: Vec<usize>,
    /// The mean over the machines of the unused share of CPU plus that of memory.
    waste: f64,
}

/// A machine whose utilization is low enough to return it.
struct Candidate<'f> {
    row: usize,
    has_tasks: bool,
    unneeded_us: u64,
    lease: &'f mut Lease,
}

pub(super) fn decide(
    fit: Fit<'_>,
    situation: &Situation<'_>,
    fleet: &mut Fleet,
    decision: &mut Decision,
) {
    let now_us = situation.now_us;
    if !now_us.is_multiple_of(SCAN_US) {
        return decision.wake_at(now_us.next_multiple_of(SCAN_US));
    }
    let mut trial = Trial::new(fit, situation, fleet);
    if are_tasks_too_new(&trial, now_us) {
        // More tasks may follow, so this scan neither rents nor returns.
        fleet.pauses_until_us = fleet.pauses_until_us.max(now_us + SCAN_US);
        decision.wake_at(now_us + SCAN_US);
    } else {
        scale_up(now_us, fleet, &trial, decision);
    }
    scale_down(situation, fleet, &mut trial, decision);
    if !decision.proposals.is_empty() {
        decision.wake_at(now_us + SCAN_US);
    }
}

fn are_tasks_too_new(trial: &Trial<'_>, now_us: u64) -> bool {
    trial.oldest.since_us.is_some_and(|since_us| now_us < since_us + AGE_MIN_US)
        || trial.oldest.gpu_since_us.is_some_and(|since_us| now_us < since_us + GPU_AGE_MIN_US)
}

/// Grows the node group that wastes least; of equal groups, the cheapest.
fn scale_up(now_us: u64, fleet: &mut Fleet, trial: &Trial<'_>, decision: &mut Decision) {
    let mut rows = trial.rows_for_gangs.clone();
    if !trial.unplaced.is_empty() {
        let best = (0..trial.stock.market.types().len())
            .filter_map(|of_type| expand(trial, of_type, fleet))
            .min_by(|a, b| a.waste.total_cmp(&b.waste));
        rows.extend(best.into_iter().flat_map(|expansion| expansion.rows));
    }
    for row in rows {
        decision.proposals.push(Proposal::Rent { row });
        fleet.pauses_until_us = now_us + DELAY_AFTER_ADD_US;
    }
}

/// Packs the unplaced tasks on new machines of one type by first fit; `None` if that helps no task.
fn expand(trial: &Trial<'_>, of_type: usize, fleet: &mut Fleet) -> Option<Expansion> {
    let machine_type = &trial.stock.market.types()[of_type];
    let mut fit = trial.fit.clone();
    let mut stock = trial.stock.clone();
    let mut bins: Vec<Bin> = Vec::new();
    for equal_needs in trial.unplaced.chunk_by(|a, b| a == b) {
        if !stock.market.sizes[of_type].covers(equal_needs[0].size())
            || !fit.type_holds(machine_type, &equal_needs[0])
        {
            continue;
        }
        let mut position = 0;
        for need in equal_needs {
            while position < bins.len() && !fit.place(&mut bins[position], need) {
                position += 1;
            }
            if position < bins.len() {
                continue;
            }
            let Some(row) = stock.next_row(of_type) else {
                if bins.is_empty() {
                    fleet.note_exhausted(machine_type);
                    return None;
                }
                break;
            };
            let mut bin = fit.empty_bin(row);
            if fit.place(&mut bin, need) {
                stock.take(of_type);
                bins.push(bin);
            }
        }
    }

    let capacity = fit.snapshot.hosts[bins.first()?.row].capacity;
    let waste = |bin: &Bin| share(bin.free.cpu, capacity.cpu) + share(bin.free.ram, capacity.ram);
    Some(Expansion {
        rows: bins.iter().map(|bin| bin.row).collect(),
        waste: bins.iter().map(waste).sum::<f64>() / bins.len() as f64,
    })
}

fn share(amount: i64, capacity: i64) -> f64 {
    amount as f64 / capacity.max(1) as f64
}

/// Returns the larger requested share of CPU and memory, or the share of GPUs on a machine with any.
fn utilization(snapshot: &Snapshot<'_>, row: usize) -> f64 {
    let host = &snapshot.hosts[row];
    let used = |free: i64, capacity: i64| share(capacity - free, capacity);
    match host.gpus.count {
        0 => used(host.free.cpu, host.capacity.cpu).max(used(host.free.ram, host.capacity.ram)),
        count => used(host.gpus.free_total().into(), i64::from(count) * 1000),
    }
}

/// Finds the machines that are not needed, and returns those for which that has been so for long enough.
fn scale_down(
    situation: &Situation<'_>,
    fleet: &mut Fleet,
    trial: &mut Trial<'_>,
    decision: &mut Decision,
) {
    let now_us = situation.now_us;
    let snapshot = trial.fit.snapshot;
    let mut candidates = Vec::new();
    for (&row, lease) in &mut fleet.leases {
        let unneeded_us = lease.unneeded_us.take().unwrap_or(now_us);
        if lease.ready_us <= now_us && utilization(snapshot, row) < UTILIZATION_MAX {
            let has_tasks = snapshot.workload_count(row) > 0;
            candidates.push(Candidate { row, has_tasks, unneeded_us, lease });
        }
    }
    candidates.sort_by_key(|candidate| (candidate.has_tasks, candidate.unneeded_us));

    let mut unneeded = Vec::new();
    let mut has_drained = false;
    for Candidate { row, has_tasks, unneeded_us, lease } in candidates {
        if lease.retry_us > now_us {
            // If the cell has not changed since the last check, the next one would fail too.
            if fleet.changed_us + RECHECK_US >= lease.retry_us {
                decision.wake_at(lease.retry_us);
            }
            continue;
        }
        unneeded.push(row);
        if trial.needs(row) || !(situation.may_drain)(&[row]) || !trial.drain(row, &unneeded) {
            unneeded.pop();
            lease.retry_us = now_us + RECHECK_US;
            continue;
        }

        lease.unneeded_us = Some(unneeded_us);
        let due_us = fleet.pauses_until_us.max(unneeded_us + UNNEEDED_US);
        if due_us > now_us {
            decision.wake_at(due_us);
        } else if decision.proposals.len() < RETURN_COUNT_MAX && !has_drained {
            let cause = if has_tasks { ReturnCause::Underused } else { ReturnCause::Empty };
            decision.proposals.push(Proposal::Return { rows: vec![row], cause });
            has_drained = has_tasks;
        }
    }
}
