//! Bounds the total price of one machine's filling, where the fillings are too many to go through.
//!
//! One resource stays a knapsack, and multipliers pay for the others. Dynamic programming in a grid solves it; the
//! result is an upper bound, and sometimes a filling that fits.

use crate::certificate::Knapsack;
use crate::fillings::Filling;
use crate::model::{Model, RESOURCE_COUNT, UNLIMITED};

/// Maximum number of units in a grid. Our choice: fine enough for single milli-cores on the
/// machines of the 2011 cell.
const UNITS_MAX: u64 = 1 << 15;

/// Steps of the search for a multiplier; each removes a third of its interval.
const TERNARY_STEPS: u32 = 60;

/// An upper bound on the total price of a machine's filling, with its proof.
#[derive(Clone, Debug)]
pub(crate) struct Relaxed {
    /// The bound, as a float; the certificate takes care of rounding errors.
    pub worth: f64,
    /// Multipliers by resource; 0 for the knapsack's resource.
    pub multipliers: Vec<f64>,
    pub knapsack: Option<Knapsack>,
    /// The relaxation's solution, if it fits in every resource.
    pub filling: Option<Filling>,
}

/// Returns the task shapes that have a price and fit on a machine of this shape.
fn candidates(model: &Model, shape: usize, prices: &[f64]) -> Vec<usize> {
    (0..model.tasks.len()).filter(|&task| prices[task] > 0.0 && model.fits(task, shape)).collect()
}

/// Computes the upper bound for a machine shape at these prices.
pub(crate) fn relax(model: &Model, shape: usize, prices: &[f64]) -> Relaxed {
    let capacity = &model.machines[shape].capacity;
    let tasks = candidates(model, shape, prices);
    let is_scarce = |r: &usize| {
        capacity[*r] != UNLIMITED
            && capacity[*r] > 0
            && tasks.iter().any(|&task| model.tasks[task].demand[*r] > 0)
    };
    let mut resources: Vec<usize> = (0..capacity.len()).filter(is_scarce).collect();
    // The work grows with the square of their number, and a bound holds without any of them.
    let loads = model.loads();
    resources.sort_by(|&a, &b| loads[b].total_cmp(&loads[a]));
    resources.truncate(RESOURCE_COUNT);
    let mut multipliers = vec![0.0; capacity.len()];
    let mut best: Option<(f64, usize, Vec<f64>)> = None;
    for &kept in &resources {
        multipliers = vec![0.0; capacity.len()];
        for _ in 0..2 {
            for &other in resources.iter().filter(|&&other| other != kept) {
                improve(model, shape, prices, &tasks, kept, other, &mut multipliers);
            }
        }
        let fractional = fractional(model, shape, prices, &tasks, kept, &multipliers);
        if best.as_ref().is_none_or(|it| fractional < it.0) {
            best = Some((fractional, kept, multipliers.clone()));
        }
    }
    let Some((_, kept, chosen)) = best else {
        // No resource is scarce, so everything fits.
        let filling: Filling = tasks.iter().map(|&task| (task, model.tasks[task].most)).collect();
        let worth = filling.iter().map(|&(task, count)| prices[task] * float(count)).sum();
        return Relaxed { worth, multipliers, knapsack: None, filling: Some(filling) };
    };
    let demands = tasks.iter().map(|&task| model.tasks[task].demand[kept]);
    let common = demands.fold(capacity[kept], gcd);
    let unit = common.max(capacity[kept].div_ceil(UNITS_MAX)).max(1);
    let (most, filling) = fill_grid(model, shape, prices, &tasks, kept, unit, &chosen);
    let paid: f64 = resources.iter().map(|&r| chosen[r] * float(capacity[r])).sum();
    Relaxed {
        worth: paid + most,
        multipliers: chosen,
        knapsack: Some(Knapsack { resource: kept, unit }),
        filling: fits(model, shape, &filling).then_some(filling),
    }
}

/// Sets the multiplier of `other` to the value that minimises the LP relaxation.
fn improve(
    model: &Model,
    shape: usize,
    prices: &[f64],
    tasks: &[usize],
    kept: usize,
    other: usize,
    multipliers: &mut [f64],
) {
    let most = tasks
        .iter()
        .filter(|&&task| model.tasks[task].demand[other] > 0)
        .map(|&task| prices[task] / float(model.tasks[task].demand[other]))
        .fold(0.0, f64::max);
    let (mut low, mut high) = (0.0, most);
    let mut at = |value: f64| {
        multipliers[other] = value;
        fractional(model, shape, prices, tasks, kept, multipliers)
    };
    for _ in 0..TERNARY_STEPS {
        let third = (high - low) / 3.0;
        if at(low + third) <= at(high - third) { high -= third } else { low += third }
    }
    // Most often the relaxation is flat near 0; then 0 is best.
    let middle = f64::midpoint(low, high);
    let value = if at(0.0) <= at(middle) { 0.0 } else { middle };
    multipliers[other] = value;
}

/// Returns the bound with divisible tasks: the knapsack over `kept`, plus what the multipliers pay
/// for the other resources.
fn fractional(
    model: &Model,
    shape: usize,
    prices: &[f64],
    tasks: &[usize],
    kept: usize,
    multipliers: &[f64],
) -> f64 {
    let capacity = &model.machines[shape].capacity;
    let (mut best, mut weightless) = (0.0_f64, 0.0);
    for &task in tasks {
        let worth = reduced(model, prices, task, multipliers);
        if worth <= 0.0 {
            continue;
        }
        match model.tasks[task].demand[kept] {
            0 => weightless += worth * float(model.tasks[task].most),
            size => best = best.max(worth / float(size)),
        }
    }
    let paid: f64 = (0..model.resources.len())
        .filter(|&r| multipliers[r] > 0.0)
        .map(|r| multipliers[r] * float(capacity[r]))
        .sum();
    paid + weightless + best * float(capacity[kept])
}

/// Returns a task's price less the price of its resources at the multipliers.
fn reduced(model: &Model, prices: &[f64], task: usize, multipliers: &[f64]) -> f64 {
    let demand = &model.tasks[task].demand;
    prices[task]
        - (0..model.resources.len()).map(|r| multipliers[r] * float(demand[r])).sum::<f64>()
}

/// Returns the filling with the highest total price in the grid, by dynamic programming, after that
/// price.
fn fill_grid(
    model: &Model,
    shape: usize,
    prices: &[f64],
    tasks: &[usize],
    kept: usize,
    unit: u64,
    multipliers: &[f64],
) -> (f64, Filling) {
    let units = index(model.machines[shape].capacity[kept] / unit);
    let mut best = vec![0.0_f64; units + 1];
    let mut filling = Vec::new();
    let mut weightless = 0.0;
    // Bundles: task shape, tasks in the bundle (1, 2, 4 and so on), width in units, whether the
    // bundle may be repeated, and a bit for each amount of room where taking it is best.
    let mut bundles: Vec<(usize, u64, usize, bool, Vec<u64>)> = Vec::new();
    for &task in tasks {
        let worth = reduced(model, prices, task, multipliers);
        if worth <= 0.0 {
            continue;
        }
        let count = model.tasks[task].most;
        let size = index(model.tasks[task].demand[kept] / unit);
        if size == 0 {
            weightless += worth * float(count);
            filling.push((task, count));
            continue;
        }
        if size > units {
            continue;
        }
        let is_enough = count >= (units / size) as u64;
        let mut left = count;
        let mut bundle = 1;
        while left > 0 {
            let of = if is_enough { 1 } else { bundle.min(left) };
            let width = size.saturating_mul(index(of));
            let mut taken = vec![0_u64; units / 64 + 1];
            let mut try_at = |have: usize| {
                let with = best[have - width] + worth * float(of);
                if with > best[have] {
                    best[have] = with;
                    taken[have / 64] |= 1 << (have % 64);
                }
            };
            if width <= units {
                if is_enough {
                    (width..=units).for_each(&mut try_at);
                } else {
                    (width..=units).rev().for_each(&mut try_at);
                }
                bundles.push((task, of, width, is_enough, taken));
            }
            if is_enough {
                break;
            }
            left -= of;
            bundle *= 2;
        }
    }
    let mut have = units;
    for (task, of, width, is_repeated, taken) in bundles.iter().rev() {
        let is_taken = |have: usize| taken[have / 64] >> (have % 64) & 1 == 1;
        let mut count = 0;
        while is_taken(have) {
            count += of;
            have -= width;
            if !is_repeated {
                break;
            }
        }
        if count > 0 {
            match filling.iter_mut().find(|(other, _)| other == task) {
                Some((_, of)) => *of += count,
                None => filling.push((*task, count)),
            }
        }
    }
    (weightless + best[units], filling)
}

/// Returns whether a filling fits on a machine and uses no more tasks than there are.
fn fits(model: &Model, shape: usize, filling: &Filling) -> bool {
    let capacity = &model.machines[shape].capacity;
    (0..model.resources.len()).all(|r| {
        let used = filling
            .iter()
            .map(|&(task, count)| u128::from(model.tasks[task].demand[r]) * u128::from(count));
        used.sum::<u128>() <= u128::from(capacity[r])
    }) && filling
        .iter()
        .all(|&(task, count)| count <= model.tasks[task].most && model.fits(task, shape))
}

fn gcd(a: u64, b: u64) -> u64 {
    if b == 0 { a } else { gcd(b, a % b) }
}

fn index(units: u64) -> usize {
    usize::try_from(units).unwrap_or(usize::MAX)
}

#[expect(
    clippy::cast_precision_loss,
    reason = "a relaxation in floats; certificates are in integers"
)]
fn float(amount: u64) -> f64 {
    amount as f64
}
