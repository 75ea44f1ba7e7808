//! In the style of Karpenter: rents the cheapest types that hold a batch of tasks, and consolidates. In this order it deletes
//! empty machines, replaces several by at most one that costs less, or does so with a single one.
//!
//! Source: its defaults, with `WhenEmptyOrUnderutilized` and `consolidateAfter: 0s`.

use super::fit::Fit;
use super::trial::{Drain, Trial};
use super::{Decision, Fleet, Proposal, ReturnCause, SCAN_US, SECOND_US, Situation};

/// `batch-idle-duration`: a batch ends this long after its last task.
const BATCH_IDLE_US: u64 = SECOND_US;
/// `batch-max-duration`: a batch ends at most this long after its first task.
const BATCH_MAX_US: u64 = 10 * SECOND_US;
/// The disruption budget is one in so many machines, rounded up.
const BUDGET_ONE_IN: usize = 10;
/// The maximum number of machines that are replaced together.
const GROUP_MAX: usize = 100;
/// Karpenter waits for so long before a consolidation, to validate it. Here the pause follows it, and a machine's start.
const PAUSE_US: u64 = 15 * SECOND_US;

pub(super) fn decide(
    fit: Fit<'_>,
    situation: &Situation<'_>,
    fleet: &mut Fleet,
    decision: &mut Decision,
) {
    let now_us = situation.now_us;
    let scan_us = now_us.max(fleet.pauses_until_us).next_multiple_of(SCAN_US);
    let batch_us = batch_ends_us(situation, fleet);
    let rents = batch_us.map_or(now_us.is_multiple_of(SCAN_US), |ends_us| ends_us <= now_us);
    for at_us in batch_us.into_iter().chain([scan_us]).filter(|&at_us| at_us > now_us) {
        decision.wake_at(at_us);
    }
    if !rents && scan_us > now_us {
        return;
    }

    let mut trial = Trial::new(fit, situation, fleet);
    if rents {
        fleet.batch_from_us = now_us + u64::from(batch_us.is_some());
        rent(fleet, &mut trial, decision);
    }
    if scan_us == now_us
        && decision.proposals.is_empty()
        && trial.rows_for_gangs.is_empty()
        && let Some(proposal) = consolidate(situation, fleet, &mut trial, decision)
    {
        decision.proposals.push(proposal);
        fleet.pauses_until_us = now_us + PAUSE_US;
    }
    if !decision.proposals.is_empty() {
        decision.wake_at((now_us + 1).next_multiple_of(SCAN_US));
    }
}

/// Returns the end of the open batch; `None` if no task has begun to wait since the last batch.
fn batch_ends_us(situation: &Situation<'_>, fleet: &Fleet) -> Option<u64> {
    let arrivals = || {
        let all = situation.tried().map(|waiting| waiting.since_us);
        all.filter(|&since_us| since_us >= fleet.batch_from_us)
    };
    Some((arrivals().max()? + BATCH_IDLE_US).min(arrivals().min()? + BATCH_MAX_US))
}

/// Rents machines for the unplaced tasks. To fill one machine after the other is first fit too.
fn rent(fleet: &mut Fleet, trial: &mut Trial<'_>, decision: &mut Decision) {
    let Trial { fit, stock, unplaced, rows_for_gangs, .. } = trial;
    decision.proposals.extend(rows_for_gangs.drain(..).map(|row| Proposal::Rent { row }));
    let types = stock.market.types();
    while let Some(largest) = unplaced.first() {
        let exhausted = (0..types.len()).find(|&of_type| {
            stock.next_row(of_type).is_none() && fit.type_holds(&types[of_type], largest)
        });
        if let Some(of_type) = exhausted {
            fleet.note_exhausted(&types[of_type]);
        }
        let Some(machine) = fit.fill_new(stock, 0..types.len(), unplaced) else { return };
        decision.proposals.push(Proposal::Rent { row: machine.bin.row });
    }
}

fn consolidate(
    situation: &Situation<'_>,
    fleet: &Fleet,
    trial: &mut Trial<'_>,
    decision: &mut Decision,
) -> Option<Proposal> {
    let snapshot = trial.fit.snapshot;
    let ready = || fleet.leases.iter().filter(|(_, lease)| lease.ready_us <= situation.now_us);
    let leaving_count = ready().filter(|(_, lease)| lease.leaves_us.is_some()).count();
    let budget = ready().count().div_ceil(BUDGET_ONE_IN).saturating_sub(leaving_count);
    if budget == 0 {
        return None;
    }

    let mut rows = Vec::new();
    for (&row, lease) in ready() {
        if lease.leaves_us.is_none() && !trial.needs(row) {
            match lease.ready_us + PAUSE_US {
                from_us if from_us > situation.now_us => decision.wake_at(from_us),
                _ => rows.push(row),
            }
        }
    }
    rows.sort_by_key(|&row| snapshot.tasks_on(row).len());
    if let count @ 1.. = rows.partition_point(|&row| snapshot.tasks_on(row).is_empty()) {
        rows.truncate(count.min(budget));
        return Some(Proposal::Return { rows, cause: ReturnCause::Empty });
    }

    let drainable = rows.iter().copied().filter(|&row| (situation.may_drain)(&[row]));
    let group: Vec<usize> = drainable.take(budget.min(GROUP_MAX)).collect();
    let mut counts = 2..=group.len();
    let mut best = None;
    while !counts.is_empty() {
        let count = usize::midpoint(*counts.start(), *counts.end());
        match replace(situation, fleet, trial, &group[..count]) {
            Some(proposal) => {
                best = Some(proposal);
                counts = count + 1..=*counts.end();
            }
            None => counts = *counts.start()..=count - 1,
        }
    }
    best.or_else(|| rows.iter().find_map(|&row| replace(situation, fleet, trial, &[row])))
}

/// Proposes to replace some machines by at most one cheaper machine. Spot machines are not replaced by spot machines.
fn replace(
    situation: &Situation<'_>,
    fleet: &Fleet,
    trial: &mut Trial<'_>,
    rows: &[usize],
) -> Option<Proposal> {
    let types = situation.market.types();
    let old_types = || rows.iter().map(|row| fleet.leases[row].of_type);
    let price = old_types().map(|old| types[old].price).sum::<f64>() * (1.0 - 1e-9);
    let are_spot = old_types().all(|old| types[old].is_spot);
    let cheaper = 0..types.partition_point(|machine_type| machine_type.price < price);
    let allowed = cheaper.filter(|&new| !(are_spot && types[new].is_spot));
    let proposal = match trial.simulate_drain(rows, allowed) {
        Drain::Fits => Proposal::Return { rows: rows.to_vec(), cause: ReturnCause::Underused },
        // Rather than a new machine of the same type, the old one stays.
        Drain::Needs(new) if old_types().all(|old| old != new.of_type) => {
            Proposal::Replace { rows: rows.to_vec(), new_row: new.bin.row }
        }
        Drain::Needs(_) | Drain::Impossible => return None,
    };
    (situation.may_drain)(rows).then_some(proposal)
}
