//! Rounds a solver's prices, which are floats, to the integers of a certificate.

use crate::certificate::{
    Certificate, Knapsack, MachineValue, PRICE_MAX, TaskPrice, capacity, constraints, proven_value,
};
use crate::model::{Amounts, Model, UNLIMITED};

/// The highest price of a task is scaled to 2^PRICE_LOG2.
const PRICE_LOG2: u32 = 36;

/// Multipliers are in units of 2^-DENOMINATOR_LOG2.
const DENOMINATOR_LOG2: u32 = 30;

/// Prices and multipliers before rounding.
#[derive(Clone, Debug)]
pub(crate) struct Prices {
    /// Price of each task shape, not negative.
    pub tasks: Vec<f64>,
    /// Price of each unit of each resource on each machine shape, not negative.
    pub multipliers: Vec<Vec<f64>>,
    /// The proof for each machine shape.
    pub proofs: Vec<ValueProof>,
}

/// How the verifier proves the value of a machine shape.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ValueProof {
    Multipliers,
    Knapsack(Knapsack),
    /// With the weights of the resources.
    Enumeration(Vec<u16>),
}

/// Rounds prices to a certificate and computes the machine values that they prove. On machine
/// shapes with multipliers alone, each price is lowered to what the multipliers cover.
pub(crate) fn certificate(model: &Model, method: &str, prices: &Prices) -> Certificate {
    let dearest = prices.tasks.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
    debug_assert_eq!(PRICE_LOG2, 36);
    certificate_in(model, method, prices, f64::from(2_u32).powi(36) / dearest)
}

/// Does the same as [`certificate`], with prices multiplied by `scale` instead of scaled to
/// [`PRICE_LOG2`].
pub(crate) fn certificate_in(
    model: &Model,
    method: &str,
    prices: &Prices,
    scale: f64,
) -> Certificate {
    let unit = f64::from(1 << DENOMINATOR_LOG2);
    let multipliers: Vec<Amounts> = model
        .machines
        .iter()
        .zip(&prices.multipliers)
        .map(|(machine, of)| {
            let mut rounded = vec![0; of.len()];
            for r in 0..of.len() {
                if machine.capacity[r] != UNLIMITED {
                    rounded[r] = whole(of[r].max(0.0) * scale * unit).min(1 << 62);
                }
            }
            rounded
        })
        .collect();
    let mut certificate = Certificate {
        method: method.to_owned(),
        denominator_log2: DENOMINATOR_LOG2,
        tasks: model
            .tasks
            .iter()
            .zip(&prices.tasks)
            .map(|(task, price)| TaskPrice {
                demand: task.demand.clone(),
                constraints: constraints(model, task.rules),
                price: whole(price.max(0.0) * scale).min(PRICE_MAX),
            })
            .collect(),
        machines: model
            .machines
            .iter()
            .zip(multipliers)
            .zip(&prices.proofs)
            .map(|((machine, multipliers), proof)| MachineValue {
                capacity: capacity(&machine.capacity),
                value: u64::MAX,
                multipliers,
                knapsack: if let ValueProof::Knapsack(it) = proof {
                    Some(it.clone())
                } else {
                    None
                },
                enumeration: if let ValueProof::Enumeration(it) = proof {
                    Some(it.clone())
                } else {
                    None
                },
            })
            .collect(),
    };
    for (shape, proof) in prices.proofs.iter().enumerate() {
        if *proof == ValueProof::Multipliers {
            lower_prices(model, &mut certificate, shape);
        }
    }
    for shape in 0..model.machines.len() {
        // An enumeration that is too long for the verifier proves nothing.
        certificate.machines[shape].value =
            proven_value(model, &certificate, shape).unwrap_or(u64::MAX);
    }
    certificate
}

/// Lowers task prices to what the multipliers of a machine shape cover.
fn lower_prices(model: &Model, certificate: &mut Certificate, shape: usize) {
    let multipliers = &certificate.machines[shape].multipliers;
    for task in (0..model.tasks.len()).filter(|&task| model.fits(task, shape)) {
        let demand = &model.tasks[task].demand;
        let covered: u128 =
            (0..demand.len()).map(|r| u128::from(multipliers[r]) * u128::from(demand[r])).sum();
        let most = u64::try_from(covered >> DENOMINATOR_LOG2).unwrap_or(u64::MAX);
        let price = &mut certificate.tasks[task].price;
        *price = (*price).min(most);
    }
}

/// Returns the whole part of a float that is not negative.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
fn whole(value: f64) -> u64 {
    value as u64
}
