//! In the style of Kubernetes' Cluster Autoscaler, with a node group for each type.
//!
//! Source: the defaults of its flags, which the constants name, and the expander `least-waste`.

use super::trial::{Bin, Need, Trial};
use super::{Decision, Fleet, Order, SCAN_US, SECOND_US, Situation};

/// `scale-down-utilization-threshold`.
const UTILIZATION_MAX: f64 = 0.5;
/// `scale-down-unneeded-time`, and `scale-down-delay-after-add`.
const DELAY_US: u64 = 600 * SECOND_US;
/// `unremovable-node-recheck-timeout`.
const RECHECK_US: u64 = 300 * SECOND_US;
/// `max-scale-down-parallelism`, of which one may have tasks.
const RETURN_COUNT_MAX: usize = 10;

pub(super) fn decide(cell: &Situation<'_>, fleet: &mut Fleet, decision: &mut Decision) {
    if !cell.now_us.is_multiple_of(SCAN_US) {
        return decision.wake_at(cell.now_us.next_multiple_of(SCAN_US));
    }
    let mut trial = Trial::of(cell, fleet);
    if let Some((of_type, count)) = least_waste(cell, fleet, &trial.unplaced) {
        decision.orders.resize(count, Order::Rent(of_type));
        fleet.pauses_until_us = cell.now_us + DELAY_US;
    }
    scale_down(cell, fleet, &mut trial, decision);
    if !decision.orders.is_empty() {
        decision.wake_at(cell.now_us + SCAN_US);
    }
}

/// Returns the type that leaves least CPU and memory unused by the tasks that it holds, the cheapest of equals, and the count.
fn least_waste(cell: &Situation<'_>, fleet: &mut Fleet, needs: &[Need]) -> Option<(usize, usize)> {
    let options = (0..cell.types.len()).filter_map(|of_type| {
        let (empty, mut bins) = (Bin::of_type(cell, of_type), Vec::<Bin>::new());
        let (mut is_short, mut at, mut last) = (false, 0, None);
        for need in needs.iter().filter(|it| empty.fit(cell.snapshot, it).is_some()) {
            at = if last.replace(need) == Some(need) { at } else { 0 };
            at += bins[at..].iter().take_while(|it| it.fit(cell.snapshot, need).is_none()).count();
            if at == bins.len() && at < cell.types[of_type].spare_count {
                bins.push(empty.clone());
            }
            is_short |= !bins.get_mut(at).is_some_and(|it| it.take(cell.snapshot, need));
        }
        if is_short && bins.is_empty() {
            fleet.note_exhausted(cell, of_type);
        }
        let waste = bins.iter().map(|it| it.waste(cell.snapshot)).sum::<f64>() / bins.len() as f64;
        (!bins.is_empty()).then_some((waste, of_type, bins.len()))
    });
    options.min_by(|a, b| a.0.total_cmp(&b.0)).map(|it| (it.1, it.2))
}

/// Returns the larger requested share of CPU and memory, or that of GPUs on a machine with any.
fn utilization(cell: &Situation<'_>, row: usize) -> f64 {
    let (free, all) = (cell.snapshot.free(row), cell.snapshot.capacities(row));
    let share = |at: usize| (all[at] - free[at] as f64) / all[at].max(1.0);
    if all[3] > 0.0 { share(3) } else { share(0).max(share(1)) }
}

fn scale_down(
    cell: &Situation<'_>,
    fleet: &mut Fleet,
    trial: &mut Trial<'_>,
    decision: &mut Decision,
) {
    let is_busy = |row| !cell.snapshot.tasks_on(row).is_empty();
    let mut candidates = Vec::new();
    for (&row, lease) in &mut fleet.leases {
        let since_us = lease.unneeded_us.take().unwrap_or(cell.now_us);
        if lease.ready_us <= cell.now_us && utilization(cell, row) < UTILIZATION_MAX {
            candidates.push((is_busy(row), since_us, row, lease));
        }
    }
    candidates.sort_by_key(|it| (it.0, it.1));
    let (mut unneeded, mut has_drained) = (Vec::new(), false);
    for (is_busy, since_us, row, lease) in candidates {
        if lease.retry_us > cell.now_us {
            decision.wake_at(lease.retry_us);
            continue;
        }
        unneeded.push(row);
        if trial.needs(row)
            || !(cell.may_drain)(&[row])
            || !trial.drain(&[row], &unneeded, true, |_| false)
        {
            unneeded.pop();
            lease.retry_us = cell.now_us + RECHECK_US;
            continue;
        }
        lease.unneeded_us = Some(since_us);
        let due_us = fleet.pauses_until_us.max(since_us + DELAY_US);
        if due_us > cell.now_us {
            decision.wake_at(due_us);
        } else if decision.orders.len() < RETURN_COUNT_MAX && !has_drained {
            decision.orders.push(Order::Return(vec![row], None));
            has_drained = is_busy;
        }
    }
}
