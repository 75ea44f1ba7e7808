//! An upper bound on the total price of pending tasks whose demand is limited.
//!
//! Give each resource any rent per unit. The pending tasks pay at most the rent of the limits, so their price is at most
//! that rent plus what each task that may wait costs above its own rent. This is the Lagrangian relaxation of a knapsack.
//! Floats only choose the rents, and the bound is computed in integers.

use super::Certificate;
use crate::model::{Model, RESOURCE_COUNT};

/// Unit of the rents: 2^-RENT_LOG2 of a price.
const RENT_LOG2: u32 = 40;

type ByResource<T> = [T; RESOURCE_COUNT];

/// The tasks of one shape that may stay pending.
struct Waiting<'a> {
    demand: &'a [u64],
    price: u64,
    count: u64,
}

/// Returns a price that no set of pending tasks within these limits of CPU, RAM, disk and GPU exceeds.
pub(super) fn highest_price(
    model: &Model,
    certificate: &Certificate,
    [cpu, ram, disk, gpu]: [u128; 4],
) -> u128 {
    // No task is charged more than its limit, in the shared account or in that of production.
    let limits = [cpu, ram, disk, gpu, cpu, ram];
    let shapes = model.tasks.iter().zip(&certificate.tasks).filter(|it| it.0.picky_count > 0);
    let waiting: Vec<Waiting<'_>> = shapes
        .map(|(task, of)| Waiting {
            demand: &task.demand,
            price: of.price,
            count: task.picky_count,
        })
        .collect();

    // Each resource is tried alone, and all are tried with the weights that they have in the prices.
    let alone = |only| std::array::from_fn(|resource| f64::from(resource == only));
    let as_priced = std::array::from_fn(|resource| {
        let machines = model.machines.iter().zip(&certificate.machines);
        machines.map(|(shape, of)| shape.count as f64 * of.multipliers[resource] as f64).sum()
    });
    let weights = (0..RESOURCE_COUNT).map(alone).chain([as_priced]);
    weights
        .map(|weights| proven_price(&waiting, limits, best_rents(&waiting, limits, weights)))
        .fold(u128::MAX, u128::min)
}

/// Scales weights so that the first task which a fractional knapsack cannot take pays exactly its price.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "any rents give a bound"
)]
fn best_rents(
    waiting: &[Waiting<'_>],
    limits: ByResource<u128>,
    weights: ByResource<f64>,
) -> ByResource<u128> {
    let ratio_and_weight = |task: &Waiting<'_>| {
        let weight: f64 = weights.iter().zip(task.demand).map(|(of, &it)| of * it as f64).sum();
        (weight > 0.0).then(|| (task.price as f64 / weight, weight * task.count as f64))
    };
    let mut by_ratio: Vec<(f64, f64)> = waiting.iter().filter_map(ratio_and_weight).collect();
    by_ratio.sort_by(|a, b| b.0.total_cmp(&a.0));
    let mut room: f64 = weights.iter().zip(limits).map(|(of, limit)| of * limit as f64).sum();
    let overflowing = by_ratio.into_iter().find(|(_, weight)| {
        room -= weight;
        room < 0.0
    });
    let scale = overflowing.map_or(0.0, |(ratio, _)| ratio) * f64::from(RENT_LOG2).exp2();
    weights.map(|weight| (weight * scale).ceil() as u128)
}

fn proven_price(
    waiting: &[Waiting<'_>],
    limits: ByResource<u128>,
    rents: ByResource<u128>,
) -> u128 {
    let rent = |amounts: ByResource<u128>| {
        let parts =
            rents.into_iter().zip(amounts).map(|(rent, amount)| rent.saturating_mul(amount));
        parts.fold(0, u128::saturating_add)
    };
    let above_rent = waiting.iter().map(|task| {
        let own = rent(std::array::from_fn(|resource| task.demand[resource].into()));
        (u128::from(task.price) << RENT_LOG2).saturating_sub(own).saturating_mul(task.count.into())
    });
    match above_rent.fold(rent(limits), u128::saturating_add) {
        u128::MAX => u128::MAX,
        total => total >> RENT_LOG2,
    }
}
