//! A task that has waited for its limit gets the cheapest machine that holds it. The machine is returned when the task ends.
//!
//! Sources: Eva (EuroSys '25) for one machine per task; Starburst (ATC '24) for the limits.

use cell::Cell;

use super::fit::Fit;
use super::market::Size;
use super::outlook::fits_shared_machines;
use super::racks::Site;
use super::stock::Stock;
use super::{
    Binding, Decision, Fleet, MachineType, Proposal, ReturnCause, Situation, WaitingTask,
    requires_one_rack,
};

/// How long a gang or a single task waits before machines are rented for it: the sum of three parts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct WaitLimit {
    base_us: u64,
    per_core_us: u64,
    per_gpu_us: u64,
}

impl From<[u64; 3]> for WaitLimit {
    fn from([base_us, per_core_us, per_gpu_us]: [u64; 3]) -> Self {
        Self { base_us, per_core_us, per_gpu_us }
    }
}

impl WaitLimit {
    /// Returns the time at which a group has waited long enough.
    fn ends_us(self, cell: &Cell, group: &[WaitingTask]) -> u64 {
        let base_ends_us = group[0].since_us.saturating_add(self.base_us);
        if self.per_core_us == 0 && self.per_gpu_us == 0 {
            return base_ends_us;
        }
        let by_size = group.iter().map(|waiting| {
            let limit = cell.task(waiting.task).limit;
            self.per_core_us.saturating_mul(limit.cpu.0) / 1000
                + self.per_gpu_us.saturating_mul(limit.gpu.total().0) / 1000
        });
        by_size.fold(base_ends_us, u64::saturating_add)
    }
}

/// A machine for each task of a group, and the plan after renting them.
pub(super) struct Choice<'a> {
    bindings: Vec<Binding>,
    price: f64,
    fit: Fit<'a>,
    stock: Stock<'a>,
}

pub(super) fn decide<'a>(
    mut fit: Fit<'a>,
    situation: &Situation<'a>,
    fleet: &mut Fleet,
    limit: WaitLimit,
    decision: &mut Decision,
) {
    let mut stock = Stock::now(situation.market, situation.now_us);

    // A machine that the replay began with stays for any waiting task that it holds.
    let mut kept = Vec::new();
    for &row in situation.vacant {
        let bin = fit.empty_bin(row);
        let holds = |waiting: &WaitingTask| fit.holds(&bin, &fit.need(waiting.task));
        if !fleet.leases[&row].is_dedicated && situation.waiting.iter().any(holds) {
            kept.push(row);
        } else {
            stock.give_back(row);
            decision
                .proposals
                .push(Proposal::Return { rows: vec![row], cause: ReturnCause::Empty });
        }
    }

    // Once `max` is reached and reported, thousands of tasks may wait, and most find no machine that is large enough.
    let is_short = fleet.exhausted.is_some() && kept.is_empty();
    let bound_of = |stock: &Stock<'_>| if is_short { stock.size_bound() } else { Some(Size::MAX) };
    let mut size_bound = bound_of(&stock);
    if size_bound.is_none() && limit == WaitLimit::default() {
        return;
    }
    fit.count_running(situation.waiting);
    for binding in situation.bound {
        fit.count_planned(binding.task.job, binding.row);
    }

    for group in due_groups(fit.snapshot.cell, situation, limit, decision) {
        let Some(bound) = size_bound else { break };
        if !bound.covers(Size::of(fit.snapshot.demand(group[0].task).charge)) {
            continue;
        }
        let mut choice = choose(&fit, &stock, group, &mut |wanted| fleet.note_exhausted(wanted));
        // The kept machines count against `max`, so they could block a gang for ever that is too large for them.
        if choice.is_none()
            && group.len() > 1
            && !kept.is_empty()
            && !fits_shared_machines(&fit, situation.market, fleet, group)
        {
            let mut larger_stock = stock.clone();
            for &row in &kept {
                larger_stock.give_back(row);
            }
            choice = choose(&fit, &larger_stock, group, &mut |_| {});
            if choice.is_some() {
                let rows = std::mem::take(&mut kept);
                decision.proposals.push(Proposal::Return { rows, cause: ReturnCause::Empty });
            }
        }
        if let Some(choice) = choice {
            fit = choice.fit;
            stock = choice.stock;
            decision.proposals.push(Proposal::Dedicate(choice.bindings));
        } else {
            size_bound = bound_of(&stock);
        }
    }
}

/// Returns the groups that have waited long enough, in the order in which their waits ended. Asks for a call for the others.
fn due_groups<'a>(
    cell: &Cell,
    situation: &Situation<'a>,
    limit: WaitLimit,
    decision: &mut Decision,
) -> Vec<&'a [WaitingTask]> {
    let mut due = Vec::new();
    for group in WaitingTask::groups(situation.waiting) {
        if group.iter().all(|waiting| waiting.is_tried) {
            match limit.ends_us(cell, group) {
                ends_us if ends_us > situation.now_us => decision.wake_at(ends_us),
                ends_us => due.push((ends_us, group)),
            }
        }
    }
    due.sort_by_key(|&(ends_us, group)| (ends_us, group[0].turn));
    due.into_iter().map(|(_, group)| group).collect()
}

/// Chooses the cheapest machines for all tasks of a group. Calls `exhausted` for each type that it wanted in vain.
pub(super) fn choose<'a>(
    fit: &Fit<'a>,
    stock: &Stock<'a>,
    group: &[WaitingTask],
    exhausted: &mut dyn FnMut(&MachineType),
) -> Option<Choice<'a>> {
    if !requires_one_rack(group) {
        return choose_among(0..stock.market.types().len(), fit, stock, group, exhausted);
    }
    Site::racks(fit, &[], stock.market)
        .iter()
        .filter(|rack| !rack.is_single_machine)
        .filter_map(|rack| choose_among(rack.types.iter().copied(), fit, stock, group, exhausted))
        .min_by(|a, b| a.price.total_cmp(&b.price))
}

/// Gives each task of a group a machine of the first of `types` that holds it and is in stock.
fn choose_among<'a>(
    types: impl Iterator<Item = usize> + Clone,
    fit: &Fit<'a>,
    stock: &Stock<'a>,
    group: &[WaitingTask],
    exhausted: &mut dyn FnMut(&MachineType),
) -> Option<Choice<'a>> {
    let all_types = stock.market.types();
    let mut choice =
        Choice { bindings: Vec::new(), price: 0.0, fit: fit.clone(), stock: stock.clone() };
    for &WaitingTask { task, .. } in group {
        let need = fit.need(task);
        let size = need.size();
        let mut large_enough =
            types.clone().filter(|&of_type| stock.market.sizes[of_type].covers(size));
        let (of_type, row) = large_enough.find_map(|of_type| {
            let Some(row) = choice.stock.next_row(of_type) else {
                if choice.fit.type_holds(&all_types[of_type], &need) {
                    exhausted(&all_types[of_type]);
                }
                return None;
            };
            choice.fit.place(&mut fit.empty_bin(row), &need).then_some((of_type, row))
        })?;
        choice.stock.take(of_type);
        choice.price += all_types[of_type].price;
        choice.bindings.push(Binding { task, row });
    }
    Some(choice)
}
