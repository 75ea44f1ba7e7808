//! A lower bound for the loss of a preemption on each host, by which a search finds the promising hosts.
//!
//! A victim's loss only grows until its next checkpoint. An old bound therefore holds until then, or until the host's tasks change,
//! and a host needs a new bound only if its old one looks promising.

use cell::{JobId, Priority};

use super::Loss;
use super::objective::stake_of;
use super::prices::Prices;
use super::space::Space;

/// What a preemption has to achieve on one host.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Need {
    /// The CPU, RAM, disk and milli-GPU that are missing.
    pub lack: [i64; 4],
    /// The priority that victims have to be below.
    pub priority: Priority,
    /// The maximum loss that is of interest.
    pub limit: Loss,
}

/// The victims of each row, with their losses at some earlier time.
#[derive(Debug, Default)]
pub(crate) struct Floors(Vec<Floor>);

#[derive(Debug, Default)]
struct Floor {
    computed_ms: u64,
    /// The first time at which a loss may fall.
    expires_ms: u64,
    /// The lowest loss of any victim, which rules most hosts out without a look at their victims.
    least: Loss,
    /// Ordered by the lowest loss.
    victims: Vec<Victim>,
}

/// A task, or the tasks of one gang.
#[derive(Clone, Copy, Debug)]
struct Victim {
    priority: Priority,
    gang: Option<JobId>,
    amounts: [i64; 4],
    eviction: Loss,
    /// The loss of a move, or of an eviction if that is lower.
    lowest: Loss,
}

impl Floors {
    /// Has to be called when the tasks on a row or their charges have changed.
    pub(crate) fn forget(&mut self, row: usize) {
        if let Some(floor) = self.0.get_mut(row) {
            floor.expires_ms = 0;
        }
    }

    /// Returns a bound that is at most that of [`Floors::present`]; `None` if no victims on the row can meet the need.
    #[inline]
    pub(crate) fn earlier(
        &mut self,
        prices: &mut Prices<'_, '_>,
        row: usize,
        need: Need,
    ) -> Option<Loss> {
        if self.0.len() <= row {
            self.0.resize_with(prices.snapshot.hosts.len(), Floor::default);
        }
        let floor = &mut self.0[row];
        if floor.expires_ms <= prices.now_ms {
            floor.compute(prices, row);
        }
        floor.bound(prices, need)
    }

    /// Returns the bound by the present losses. Has to follow a call of [`Floors::earlier`] in the same decision.
    pub(crate) fn present(
        &mut self,
        prices: &mut Prices<'_, '_>,
        row: usize,
        need: Need,
    ) -> Option<Loss> {
        let floor = &mut self.0[row];
        if floor.computed_ms != prices.now_ms {
            floor.compute(prices, row);
        }
        floor.bound(prices, need)
    }
}

impl Floor {
    /// Prices each missing resource at the best rate of any victim that is affordable by itself.
    #[inline]
    fn bound(&self, prices: &Prices<'_, '_>, need: Need) -> Option<Loss> {
        if self.least > need.limit && need.lack.iter().any(|&lack| lack > 0) {
            return None;
        }

        let mut freed = [0; 4];
        let mut lowest = [Loss::INFINITY; 4];
        for victim in self.victims.iter().take_while(|victim| victim.lowest <= need.limit) {
            if victim.priority >= need.priority {
                continue;
            }
            // This and all later victims cost at least `victim.lowest`, so they cannot lower a rate that is below that.
            let is_settled = |resource: usize| {
                need.lack[resource] <= 0
                    || freed[resource] >= need.lack[resource] && lowest[resource] <= victim.lowest
            };
            if (0..4).all(is_settled) {
                break;
            }

            let moves = victim.lowest < victim.eviction && prices.may_have_room_for(victim.amounts);
            let loss = if moves { victim.lowest } else { victim.eviction };
            for (resource, amount) in victim.amounts.into_iter().enumerate() {
                if amount > 0 && need.lack[resource] > 0 && loss <= need.limit {
                    let times = (need.lack[resource] as f64 / amount as f64).max(1.0);
                    freed[resource] += amount;
                    lowest[resource] = lowest[resource].min(loss * times);
                }
            }
        }

        let mut bound: Loss = 0.0;
        for resource in (0..4).filter(|&resource| need.lack[resource] > 0) {
            if freed[resource] < need.lack[resource] {
                return None;
            }
            // The margin is for rounding errors.
            bound = bound.max(lowest[resource] * (1.0 - 1e-9));
        }
        (bound <= need.limit).then_some(bound)
    }

    fn compute(&mut self, prices: &mut Prices<'_, '_>, row: usize) {
        let (objective, snapshot) = (prices.objective, prices.snapshot);
        self.computed_ms = prices.now_ms;
        self.expires_ms = u64::MAX;
        self.victims.clear();
        for &task in snapshot.tasks_on(row) {
            let priority = snapshot.cell.job(task.job).priority;
            if priority.band().is_prod() {
                continue;
            }
            let stake = stake_of(snapshot, task);
            if let Some(interval_ms) = stake.checkpoint_every_ms {
                let left_ms = interval_ms.get() - stake.unsaved_ms(self.computed_ms);
                self.expires_ms = self.expires_ms.min(self.computed_ms + left_ms);
            }
            // The loss of a gang also depends on other hosts.
            if stake.gang_min > 0 {
                self.expires_ms = 0;
            }

            let amounts = Space::held_by(snapshot, task).totals();
            if let Some(member) =
                self.victims.iter_mut().find(|victim| victim.gang == Some(task.job))
            {
                member.amounts =
                    std::array::from_fn(|resource| member.amounts[resource] + amounts[resource]);
                continue;
            }
            let of_gang = prices.of_gang(task.job, stake.gang_min);
            let eviction = of_gang.unwrap_or_else(|| objective.of_eviction(snapshot, task, &stake));
            let lowest = objective
                .of_move(snapshot, task, &stake)
                .map_or(eviction, |loss| loss.min(eviction));
            self.victims.push(Victim {
                priority,
                gang: of_gang.map(|_| task.job),
                amounts,
                eviction,
                lowest,
            });
        }
        self.victims.sort_unstable_by_key(|victim| victim.lowest.to_bits());
        self.least = self.victims.first().map_or(Loss::INFINITY, |victim| victim.lowest);
    }
}
