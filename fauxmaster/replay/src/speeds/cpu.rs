//! The CPU of an overcommitted machine, as the borglet's cgroups share it: weighted max-min fairness.

use cell::Band;

/// The kernel's weight of an idle group, which the free band is, where a limit of one core has 1,000.
const IDLE_WEIGHT: u64 = 3;

/// Returns the weight of a task with a limit in milli-cores. `cpu.weight` goes from a hundredth of a core to a hundred.
pub(crate) fn weight(band: Band, limit: u64) -> u64 {
    if band == Band::Free || limit == 0 { IDLE_WEIGHT } else { limit.clamp(10, 100_000) }
}

/// The CPU that a task wants and may have, with its weight.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Claim {
    pub milli_cpu: u64,
    pub weight: u64,
}

/// Returns the maximum milli-cores that a task gets per unit of its weight; infinity if every task gets what it claims.
pub(crate) fn fair_level(capacity: u64, claims: &mut [Claim]) -> f64 {
    if claims.iter().map(|claim| claim.milli_cpu).sum::<u64>() <= capacity {
        return f64::INFINITY;
    }

    let product = |a: u64, b: u64| u128::from(a) * u128::from(b);
    claims.sort_unstable_by(|a, b| {
        product(a.milli_cpu, b.weight).cmp(&product(b.milli_cpu, a.weight))
    });
    let mut cpu_left = capacity;
    let mut weight_left: u64 = claims.iter().map(|claim| claim.weight).sum();
    for claim in claims {
        if product(claim.milli_cpu, weight_left) > product(cpu_left, claim.weight) {
            break;
        }
        cpu_left -= claim.milli_cpu;
        weight_left -= claim.weight;
    }
    cpu_left as f64 / weight_left as f64
}
