//! The CPU of an overcommitted machine, as the borglet's cgroups share it: weighted max-min fairness.

use cell::Band;

/// The kernel's weight of an idle group, which the free band is, where a limit of one core has 1,000.
const IDLE_WEIGHT: u64 = 3;

/// Returns the weight of a task with a limit in milli-cores. `cpu.weight` goes from a hundredth of a core to a hundred.
pub(crate) fn weight(band: Band, limit: u64) -> u64 {
    if band == Band::Free || limit == 0 { IDLE_WEIGHT } else { limit.clamp(10, 100_000) }
}

/// Returns the most milli-cores that a task gets for each unit of its weight; infinity if all get their demand.
/// `tasks` are demands with their weights.
pub(crate) fn fair_level(capacity: u64, tasks: &mut [(u64, u64)]) -> f64 {
    if tasks.iter().map(|it| it.0).sum::<u64>() <= capacity {
        return f64::INFINITY;
    }
    let product = |a: u64, b: u64| u128::from(a) * u128::from(b);
    tasks.sort_unstable_by(|a, b| product(a.0, b.1).cmp(&product(b.0, a.1)));
    let (mut left, mut weights) = (capacity, tasks.iter().map(|it| it.1).sum::<u64>());
    for &(demand, weight) in &*tasks {
        if product(demand, weights) > product(left, weight) {
            break;
        }
        (left, weights) = (left - demand, weights - weight);
    }
    left as f64 / weights as f64
}
