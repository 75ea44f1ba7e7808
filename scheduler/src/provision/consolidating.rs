//! In the style of Karpenter: rents the cheapest types that hold a batch of tasks, and consolidates. In this order it deletes
//! empty machines, replaces several by at most one that costs less, or does so with a single one.
//!
//! Source: its defaults, with `WhenEmptyOrUnderutilized` and `consolidateAfter: 0s`.

use super::trial::{Bin, Need, Trial};
use super::{Decision, Fleet, Order, SCAN_US, SECOND_US, Situation};

/// A batch ends so long after its last task, or after its first.
const BATCH_US: [u64; 2] = [SECOND_US, 10 * SECOND_US];
/// The disruption budget is one in so many machines, rounded up.
const BUDGET_ONE_IN: usize = 10;
/// Most machines that are replaced together.
const GROUP_MAX: usize = 100;
/// Karpenter waits for so long before a consolidation, to validate it. Here the pause follows it, and a machine's start.
const PAUSE_US: u64 = 15 * SECOND_US;

/// A machine that is to come, as each type that holds its tasks, the cheapest first.
struct Claim(Vec<(usize, Bin)>);

impl Claim {
    fn new(cell: &Situation<'_>, is_allowed: impl Fn(usize) -> bool) -> Self {
        Self(
            (0..cell.types.len())
                .filter(|&it| is_allowed(it))
                .map(|it| (it, Bin::of_type(cell, it)))
                .collect(),
        )
    }

    fn take(&mut self, cell: &Situation<'_>, need: &Need) -> bool {
        let fits = self.0.iter().rev().any(|it| it.1.fit(cell.snapshot, need).is_some());
        if fits {
            self.0.retain_mut(|it| it.1.take(cell.snapshot, need));
        }
        fits
    }
}

pub(super) fn decide(cell: &Situation<'_>, fleet: &mut Fleet, decision: &mut Decision) {
    let scan_us = cell.now_us.max(fleet.pauses_until_us).next_multiple_of(SCAN_US);
    let fresh = || cell.waiting.iter().map(|it| it.1).filter(|&it| it >= fleet.batch_from_us);
    let batch_us = fresh()
        .max()
        .zip(fresh().min())
        .map(|(last, first)| (last + BATCH_US[0]).min(first + BATCH_US[1]));
    let rents = batch_us.map_or(cell.now_us.is_multiple_of(SCAN_US), |it| it <= cell.now_us);
    [batch_us, Some(scan_us)]
        .into_iter()
        .flatten()
        .filter(|&it| it > cell.now_us)
        .for_each(|it| decision.wake_at(it));
    if !rents && scan_us > cell.now_us {
        return;
    }
    let mut trial = Trial::of(cell, fleet);
    if rents {
        fleet.batch_from_us = cell.now_us + u64::from(batch_us.is_some());
        rent(cell, fleet, &trial.unplaced, decision);
    }
    if scan_us == cell.now_us
        && decision.orders.is_empty()
        && let Some(order) = consolidate(cell, fleet, &mut trial, decision)
    {
        decision.orders.push(order);
        fleet.pauses_until_us = cell.now_us + PAUSE_US;
    }
    if !decision.orders.is_empty() {
        decision.wake_at((cell.now_us + 1).next_multiple_of(SCAN_US));
    }
}

fn rent(cell: &Situation<'_>, fleet: &mut Fleet, needs: &[Need], decision: &mut Decision) {
    let mut spare_counts: Vec<usize> = cell.types.iter().map(|it| it.spare_count).collect();
    // To fill one machine after the other is first fit too.
    let mut needs = needs.to_vec();
    while !needs.is_empty() {
        let (mut claim, count) = (Claim::new(cell, |it| spare_counts[it] > 0), needs.len());
        if let Some(&(of_type, _)) = Claim::new(cell, |it| spare_counts[it] == 0)
            .0
            .iter()
            .find(|it| it.1.fit(cell.snapshot, &needs[0]).is_some())
        {
            fleet.note_exhausted(cell, of_type);
        }
        needs.retain(|it| !claim.take(cell, it));
        if needs.len() == count {
            return;
        }
        spare_counts[claim.0[0].0] -= 1;
        decision.orders.push(Order::Rent(claim.0[0].0));
    }
}

fn consolidate(
    cell: &Situation<'_>,
    fleet: &Fleet,
    trial: &mut Trial<'_>,
    decision: &mut Decision,
) -> Option<Order> {
    let ready = || fleet.leases.iter().filter(|it| it.1.ready_us <= cell.now_us);
    let leaving_count = ready().filter(|it| it.1.leaves_us.is_some()).count();
    let budget =
        ready().count().div_ceil(BUDGET_ONE_IN).checked_sub(leaving_count).filter(|&it| it > 0)?;
    let mut rows = Vec::new();
    for (&row, lease) in ready().filter(|it| it.1.leaves_us.is_none() && !trial.needs(*it.0)) {
        match lease.ready_us + PAUSE_US {
            from_us if from_us > cell.now_us => decision.wake_at(from_us),
            _ => rows.push(row),
        }
    }
    rows.sort_by_key(|&row| cell.snapshot.tasks_on(row).len());
    if let count @ 1.. = rows.partition_point(|&row| cell.snapshot.tasks_on(row).is_empty()) {
        return Some(Order::Return(rows[..count.min(budget)].to_vec(), None));
    }
    let group: Vec<usize> = rows
        .iter()
        .copied()
        .filter(|&row| (cell.may_drain)(&[row]))
        .take(budget.min(GROUP_MAX))
        .collect();
    let (mut least, mut most, mut best) = (2, group.len(), None);
    while least <= most {
        let count = least.midpoint(most);
        match replace(cell, fleet, trial, &group[..count]) {
            Some(order) => (least, best) = (count + 1, Some(order)),
            None => most = count - 1,
        }
    }
    best.or_else(|| rows.iter().find_map(|&row| replace(cell, fleet, trial, &[row])))
}

/// Spot machines are not replaced by spot machines, as by default.
fn replace(
    cell: &Situation<'_>,
    fleet: &Fleet,
    trial: &mut Trial<'_>,
    rows: &[usize],
) -> Option<Order> {
    let old = || rows.iter().map(|row| fleet.leases[row].of_type);
    let price = old().map(|it| cell.types[it].price).sum::<f64>() * (1.0 - 1e-9);
    let is_spot = old().all(|it| cell.types[it].is_spot);
    let is_allowed = |at: usize| {
        cell.types[at].price < price
            && cell.types[at].spare_count > 0
            && !(is_spot && cell.types[at].is_spot)
    };
    let mut claim = None;
    let fits = trial.drain(rows, rows, false, |it| {
        claim.get_or_insert_with(|| Claim::new(cell, is_allowed)).take(cell, it)
    });
    let new = claim.and_then(|it| Some(it.0.first()?.0));
    // Rather than a new machine of the same type, the old one stays.
    (fits && old().all(|it| Some(it) != new) && (cell.may_drain)(rows))
        .then(|| Order::Return(rows.to_vec(), new))
}
