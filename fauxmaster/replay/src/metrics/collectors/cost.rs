//! The bill, and a lower bound of it.

use serde::{Deserialize, Serialize};

use super::{Clock, Collector, Event, HOUR_US, Metric, Scope, Source, Unit, cell};
use crate::metrics::event::Billable;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Cost {
    price_us: i128,
    paid_for_us: Billable,
}

impl Collector for Cost {
    const METRICS: &[Metric] = &[
        Metric {
            key: "cost",
            label: "cost",
            unit: Unit::Number,
            negligible: 0.01,
            definition: "The total cost of the machines: Σ (hourly price × hours that the machine \
                is up or booting). Needs machine prices.",
            scope: Scope::Cell,
            compute: |of| cell(Some(of.all.cost.price_us as f64 / (1e9 * HOUR_US))),
        },
        Metric {
            key: "cost_lower_bound",
            label: "cost, lower bound",
            unit: Unit::Number,
            negligible: 0.01,
            definition: "The lowest price of any mix of machine-hours that covers the core-hours, \
                memory-hours and GPU-hours charged to running tasks, after subtracting what \
                machines without a price provide. The mix may use any number or fraction of \
                machines. Lost work is excluded. With a speed model, work counts as if it ran on \
                its fastest machine type.",
            scope: Scope::Cell,
            compute: |of| cell(Some(lower_bound(of))),
        },
    ];

    fn applies(to: &Source<'_>) -> bool {
        to.knows_jobs && to.cell.machines.iter().any(|it| it.terms().price.is_some())
    }

    #[inline]
    fn hear(&mut self, event: &Event<'_>, _: Clock) {
        if let Event::Metered(us, rates, _) = *event {
            self.price_us += rates.price * i128::from(us);
            self.paid_for_us.add(&rates.paid_for, us.into());
        } else if let Event::Wasted { us, charge } = *event {
            self.paid_for_us.add(&charge.into(), -i128::from(us));
        }
    }
}

/// Solves the dual of that linear program. For any weights of the three resources, a unit of money buys at most some weighted
/// share of the demand; that share is convex in the weights, and its inverse is a bound.
fn lower_bound(of: &Source<'_>) -> f64 {
    let shares = best_shares(of);
    let most = |weights: [f64; 3]| {
        shares
            .iter()
            .map(|it| it.iter().cycle().zip(weights).map(|(a, b)| a * b).sum())
            .fold(0.0, f64::max)
    };
    let share = least(1.0, |a| least(1.0 - a, |b| most([a, b, 1.0 - a - b])));
    // The search is not exact, so its last digits are noise.
    if share > 0.0 { (1e9 / share).round() / 1e9 } else { 0.0 }
}

/// Returns for each machine type the shares of the demand that a unit of money buys, of each resource that is in demand.
///
/// A type is left out if another one buys at least as much of everything, which leaves few types of even a long price list.
fn best_shares(of: &Source<'_>) -> Vec<Vec<f64>> {
    let Billable { milli_cpu, bytes, milli_gpu } = of.all.cost.paid_for_us;
    let demand = [milli_cpu, bytes, milli_gpu].map(|amount_us| amount_us.max(0) as f64 / HOUR_US);
    let covers = |better: &[f64], worse: &[f64]| better.iter().zip(worse).all(|(a, b)| a >= b);

    let mut best: Vec<Vec<f64>> = Vec::new();
    for machine in of.cell.machines.iter() {
        let Some(price) = machine.terms().price.filter(|&price| price > 0.0) else { continue };
        let size = &machine.capacity;
        let supply = [size.cpu.0, size.ram.0, u64::from(size.gpu_count) * 1000];
        let in_demand = supply.into_iter().zip(demand).filter(|&(_, demand)| demand > 0.0);
        let shares: Vec<f64> =
            in_demand.map(|(supply, demand)| supply as f64 / price / demand).collect();
        if !best.iter().any(|other| covers(other, &shares)) {
            best.retain(|other| !covers(&shares, other));
            best.push(shares);
        }
    }
    best
}

/// Returns the minimum of a convex function from 0 to `high`, by ternary search.
fn least(mut high: f64, of: impl Fn(f64) -> f64) -> f64 {
    let mut low = 0.0;
    for _ in 0..80 {
        let third = (high - low) / 3.0;
        if of(low + third) < of(high - third) { high -= third } else { low += third }
    }
    of(low)
}
