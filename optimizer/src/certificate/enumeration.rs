//! Proves the value of a machine by branch and bound over its fillings.
//!
//! The *size* of a task is the weighted sum of its shares of the machine, rounded down. The sizes of a filling add up to
//! at most that of the machine, so no further tasks bring more than the room that is left, at their best price for a size.

use super::{Certificate, Flaw, PRICE_MAX};
use crate::model::Model;

/// A whole resource, as a share.
const WHOLE: u128 = 1 << 24;

/// Most tasks that are looked at, and most task shapes in one filling: a certificate that needs more is refused.
const LOOKS_MAX: usize = 400_000_000;
const DEPTH_MAX: usize = 500;

struct Task {
    demand: Vec<u64>,
    price: u128,
    size: u128,
    most: u64,
}

struct Enumeration {
    free: Vec<u64>,
    best: u128,
    looks_left: usize,
}

pub(super) fn highest_price(
    model: &Model,
    certificate: &Certificate,
    shape: usize,
    weights: &[u16],
) -> Result<u64, Flaw> {
    let range = |what: &str| Flaw::Range(what.to_owned());
    let capacity = &model.machines[shape].capacity;
    if weights.len() != capacity.len() {
        return Err(range("enumeration"));
    }
    // To leave out a resource without a weight only lets more fillings fit.
    let counted = || (0..weights.len()).filter(|&r| weights[r] > 0 && capacity[r] > 0);
    let size = |amounts: &[u64]| -> u128 {
        counted()
            .map(|r| {
                u128::from(weights[r]) * WHOLE * u128::from(amounts[r]) / u128::from(capacity[r])
            })
            .sum()
    };
    let mut tasks = Vec::new();
    for (at, (task, of)) in model.tasks.iter().zip(&certificate.tasks).enumerate() {
        if of.price > PRICE_MAX {
            return Err(range("price"));
        }
        if of.price > 0 && model.fits(at, shape) {
            let demand = counted().map(|r| task.demand[r]).collect();
            tasks.push(Task {
                demand,
                price: of.price.into(),
                size: size(&task.demand),
                most: task.most,
            });
        }
    }
    tasks.sort_by(|a, b| (b.price * a.size).cmp(&(a.price * b.size)));
    let mut all = Enumeration {
        free: counted().map(|r| capacity[r]).collect(),
        best: 0,
        looks_left: LOOKS_MAX,
    };
    all.extend(&tasks.iter().collect::<Vec<_>>(), 0, size(capacity), DEPTH_MAX)
        .ok_or_else(|| range("enumeration"))?;
    u64::try_from(all.best).map_err(|_| range("value"))
}

impl Enumeration {
    fn fits(&self, task: &Task) -> bool {
        task.demand.iter().zip(&self.free).fold(true, |fits, (asked, free)| fits & (asked <= free))
    }

    /// Adds tasks to a filling of this price in every way that may beat the best. `None`: a limit was reached.
    fn extend(
        &mut self,
        tasks: &[&Task],
        price: u128,
        room: u128,
        depth_left: usize,
    ) -> Option<()> {
        self.best = self.best.max(price);
        let is_hopeless = |best: u128, next: &Task| {
            next.size > 0 && next.price * room <= (best - price).saturating_mul(next.size)
        };
        self.looks_left = self.looks_left.checked_sub(1)?;
        if tasks.first().is_none_or(|next| is_hopeless(self.best, next)) {
            return Some(());
        }
        self.looks_left = self.looks_left.checked_sub(tasks.len())?;
        let tasks: Vec<&Task> = tasks.iter().copied().filter(|task| self.fits(task)).collect();
        let mut rest: u128 = tasks.iter().map(|task| task.price * u128::from(task.most)).sum();
        for (at, task) in tasks.iter().enumerate() {
            if price + rest <= self.best || is_hopeless(self.best, task) {
                break;
            }
            rest -= task.price * u128::from(task.most);
            let fitting = task
                .demand
                .iter()
                .zip(&self.free)
                .filter_map(|(&asked, free)| free.checked_div(asked));
            let most = fitting.fold(task.most, u64::min);
            self.free.iter_mut().zip(&task.demand).for_each(|(free, asked)| *free -= most * asked);
            for count in (1..=u128::from(most)).rev() {
                let depth_left = depth_left.checked_sub(1)?;
                self.extend(
                    &tasks[at + 1..],
                    price + count * task.price,
                    room - count * task.size,
                    depth_left,
                )?;
                self.free.iter_mut().zip(&task.demand).for_each(|(free, asked)| *free += asked);
            }
        }
        Some(())
    }
}
