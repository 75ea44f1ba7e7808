//! In the style of Karpenter: rents the cheapest types that hold a batch of tasks, consolidates, and lets machines expire.
//!
//! Source: the defaults of `kubernetes-sigs/karpenter` at 2266468 (August 2026), with one node pool,
//! `WhenEmptyOrUnderutilized` and `consolidateAfter: 0s`.

use super::disruption::Candidates;
use super::fit::Fit;
use super::trial::Trial;
use super::{Decision, Fleet, Lease, Proposal, ReturnCause, SCAN_US, SECOND_US, Situation};

/// `batch-idle-duration`: a batch ends this long after its last task.
const BATCH_IDLE_US: u64 = SECOND_US;
/// `batch-max-duration`: a batch ends at most this long after its first task.
const BATCH_MAX_US: u64 = 10 * SECOND_US;
/// `expireAfter`.
pub const MACHINE_LIFETIME_US: u64 = 720 * 3600 * SECOND_US;
/// The pause after a consolidation. Karpenter makes none; ours lets the policy place the evicted tasks first.
const PAUSE_US: u64 = SECOND_US;

pub(super) fn decide(
    fit: Fit<'_>,
    situation: &Situation<'_>,
    fleet: &mut Fleet,
    decision: &mut Decision,
) {
    let now_us = situation.now_us;
    let next_scan_us = (now_us + 1).next_multiple_of(SCAN_US);
    let expired = expired_rows(situation, fleet);
    if !expired.is_empty() {
        decision.proposals.push(Proposal::Return { rows: expired, cause: ReturnCause::Expired });
        return decision.wake_at(next_scan_us);
    }

    let is_scan = now_us.is_multiple_of(SCAN_US);
    let batch_us = batch_ends_us(situation, fleet);
    let rents = batch_us.map_or(is_scan, |ends_us| ends_us <= now_us);
    let consolidates = match &fleet.command {
        Some(command) => command.validates_at_us <= now_us,
        None => now_us == fleet.pauses_until_us || is_scan && now_us > fleet.pauses_until_us,
    };
    if rents {
        fleet.batch_from_us = now_us + u64::from(batch_us.is_some());
    }
    let has_demand = || {
        !situation.waiting.is_empty()
            || fleet.leases.values().any(|lease| lease.leaves_us.is_some())
    };
    if consolidates || rents && has_demand() {
        let mut trial = Trial::new(fit, situation, fleet);
        if rents {
            rent(fleet, &mut trial, decision);
        }
        if consolidates {
            consolidate(situation, fleet, trial, decision);
        }
    }
    if !is_scan || !decision.proposals.is_empty() {
        decision.wake_at(next_scan_us);
    }
}

/// Asks for the calls that are due even if the cell does not change.
pub(super) fn set_timers(situation: &Situation<'_>, fleet: &Fleet, decision: &mut Decision) {
    let is_ahead = |&at_us: &u64| at_us > situation.now_us;
    let timers = [
        batch_ends_us(situation, fleet),
        fleet.command.as_ref().map(|command| command.validates_at_us),
        Some(fleet.pauses_until_us),
    ];
    for at_us in timers.into_iter().flatten().filter(is_ahead) {
        decision.wake_at(at_us);
    }
    if !fleet.leases.is_empty() {
        let next_expiry_us = || fleet.leases.values().map(expiry_us).filter(is_ahead).min();
        decision.expiry_at_us =
            Some(fleet.first_expiry_us).filter(is_ahead).or_else(next_expiry_us);
    }
}

fn expiry_us(lease: &Lease) -> u64 {
    lease.requested_us.unwrap_or(lease.ready_us) + MACHINE_LIFETIME_US
}

/// Returns the expired machines that may be drained now. They wait for no replacement, and their number has no budget.
fn expired_rows(situation: &Situation<'_>, fleet: &mut Fleet) -> Vec<usize> {
    if situation.now_us < fleet.first_expiry_us {
        return Vec::new();
    }
    fleet.first_expiry_us = fleet.leases.values().map(expiry_us).min().unwrap_or(0);

    let mut rows = Vec::new();
    for (&row, lease) in &fleet.leases {
        if expiry_us(lease).max(lease.ready_us) <= situation.now_us {
            rows.push(row);
            if !(situation.may_drain)(&rows) {
                rows.pop();
            }
        }
    }
    rows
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
            stock.market.sizes[of_type].covers(largest.size())
                && stock.next_row(of_type).is_none()
                && fit.type_holds(&types[of_type], largest)
        });
        if let Some(of_type) = exhausted {
            fleet.note_exhausted(&types[of_type]);
        }
        let Some(machine) = fit.fill_new(stock, 0..types.len(), unplaced) else { return };
        decision.proposals.push(Proposal::Rent { row: machine.bin.row });
    }
}

/// Validates the command that is due. If there is none or it no longer holds, looks for the next command.
fn consolidate(
    situation: &Situation<'_>,
    fleet: &mut Fleet,
    trial: Trial<'_>,
    decision: &mut Decision,
) {
    let due = fleet.command.take();
    let due_method = due.as_ref().map(|command| command.method);
    if due.is_some() {
        decision.wake_at((situation.now_us + 1).next_multiple_of(SCAN_US));
    }
    // Until the batch ends, the trial has room on a gang's machines that are not rented yet.
    if !trial.rows_for_gangs.is_empty() {
        return;
    }

    let mut candidates = Candidates::new(situation, fleet, trial, decision);
    if let Some(proposal) = due.and_then(|command| candidates.validate(command)) {
        decision.proposals.push(proposal);
        fleet.pauses_until_us = situation.now_us + PAUSE_US;
    } else if decision.proposals.is_empty() {
        fleet.command = candidates.find(due_method);
    }
}
