//! The victims of a gang under [`least-loss`](crate::loss).
//!
//! Each of a few orders of the possible victims gives a plan, and the plan that loses least wins, unless waiting loses less.

use std::collections::BTreeMap;

use cell::TaskId;
use cell::queue::Rack;

use super::fit::{Rooms, open_rows, rack_of};
use super::jobs::Queued;
use super::round::Round;
use super::victims::GangPlan;
use crate::loss::gang::{Victim, victims_by_machine};
use crate::loss::prices::Prices;
use crate::loss::{Loss, Objective, alternatives};
use crate::state::feasible::HardRules;
use crate::state::stakes::Outcome;

/// Makes a plan from as few of the first victims as it can; `None` if all together are too few.
pub(super) type PlanFrom<'a> = &'a dyn Fn(Vec<Vec<TaskId>>) -> Option<GangPlan>;

struct Offer {
    plan: GangPlan,
    loss: Loss,
}

impl Round<'_, '_, '_> {
    /// Returns the plan that loses least; `None` if the gang should wait. `by_kueue` is the plan from `victims` in their own order.
    pub(super) fn least_loss_plan(
        &self,
        objective: &Objective,
        id: Queued,
        victims: &[Vec<TaskId>],
        by_kueue: GangPlan,
        plan_from: PlanFrom<'_>,
    ) -> Option<GangPlan> {
        let snapshot = self.snapshot();
        let gang = &self.queue.entry(id).tasks;
        let mut prices = Prices::new(objective, snapshot, &[]);
        let mut price = |tasks: &Vec<TaskId>| {
            let first = prices.of(tasks[0]);
            let loss = if first.is_of_gang {
                first.eviction
            } else {
                tasks.iter().map(|&task| prices.of(task).lowest()).sum()
            };
            Victim { tasks: tasks.clone(), loss }
        };
        let priced: Vec<Victim> = victims.iter().map(&mut price).collect();

        let mut plans = vec![by_kueue];
        for rows in self.areas(id) {
            let Some(first) = victims_by_machine(snapshot, gang, &rows, &priced) else { continue };
            // The other victims follow, in case the gang's hard rules need more room.
            let others = (0..victims.len()).filter(|position| !first.contains(position));
            let order = first.iter().copied().chain(others);
            plans.extend(plan_from(order.map(|position| victims[position].clone()).collect()));
        }

        let bill = |mut plan: GangPlan| {
            plan.victims.sort_unstable();
            let loss = prices.bill(&plan.victims, &|row| uses(&plan.rooms, row)).loss;
            Offer { plan, loss }
        };
        let mut offers: Vec<Offer> = plans.into_iter().map(bill).collect();
        offers.sort_by_key(|offer| offer.loss.to_bits());
        offers.dedup_by(|later, earlier| later.plan.victims == earlier.plan.victims);

        let is_worth_it = offers[0].loss <= objective.limit(snapshot, gang);
        let outcome = if is_worth_it { Outcome::MakesRoom } else { Outcome::Waits };
        if alternatives::are_wanted(snapshot, gang[0], outcome) {
            let way = |Offer { plan, loss }: &Offer| {
                alternatives::way(
                    snapshot,
                    plan.rooms.iter().map(|&(row, _)| row),
                    plan.victims.clone(),
                    *loss,
                )
            };
            alternatives::report(
                objective,
                snapshot,
                gang,
                offers.iter().take(2).map(way).collect(),
            );
        }
        is_worth_it.then(|| offers.swap_remove(0).plan)
    }

    /// Returns the sets of machines within which a gang may run: each rack if it needs one, and otherwise all machines.
    fn areas(&self, id: Queued) -> Vec<Vec<usize>> {
        let snapshot = self.snapshot();
        let entry = self.queue.entry(id);
        let task = entry.tasks[0];
        let of_task = snapshot.cell.task(task);
        let job = snapshot.cell.job(task.job);
        let rules =
            HardRules { job, task, avoid: &of_task.avoid, only_on: of_task.only_on, placed: None };

        let mut areas: BTreeMap<_, Vec<usize>> = BTreeMap::new();
        for row in open_rows(snapshot).filter(|&row| rules.allow(snapshot, row)) {
            let rack = (entry.shape.rack == Some(Rack::Required)).then(|| rack_of(snapshot, row));
            areas.entry(rack).or_default().push(row);
        }
        areas.into_values().collect()
    }
}

fn uses(rooms: &Rooms, row: usize) -> bool {
    rooms.iter().any(|&(used, _)| used == row)
}
