//! Certificates of lower bounds, and their verifier, which trusts nothing but the workload and the
//! certificate's integers.
//!
//! A certificate gives each task shape a price and each machine shape a value. No set of tasks that
//! fits on one such machine has a total price above the machine's value. So machines whose values
//! add up to less than the price of all tasks cannot hold the tasks: at least as many machines are
//! needed as it takes, in their given order, for the values to reach the price. Tasks that may stay
//! pending are left out of the total, the most expensive first, so that the bound holds whichever
//! tasks wait; where their demand is limited, `pending` proves that less is left out. This is weak duality of the configuration LP (Gilmore and Gomory 1961); it holds for
//! any prices.
//!
//! The verifier proves each machine's value with multipliers, a price for each unit of each
//! resource. They reduce the knapsack over all resources to one over a single resource in a coarse
//! grid, which the verifier solves by dynamic programming. Where the multipliers alone cover the
//! price of every task, no knapsack is left to solve. Where few tasks fit on a machine, the verifier goes through its
//! fillings instead. All arithmetic is in integers.

mod enumeration;
mod pending;

use serde::{Deserialize, Serialize};

use crate::model::{Amounts, Model, UNLIMITED, WorthClass};

/// A proof that a workload needs at least a certain number of machines. Each certificate has its
/// own unit of price.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Certificate {
    /// Name of the method that found the prices.
    pub method: String,
    /// Unit of the multipliers: 2^-denominator_log2 of a price.
    pub denominator_log2: u32,
    /// Price of each task shape, in the model's order.
    pub tasks: Vec<TaskPrice>,
    /// Value of each machine shape, in the model's order.
    pub machines: Vec<MachineValue>,
}

/// The price of tasks of one shape.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskPrice {
    /// Charge of each task, by resource: milli-cores, bytes, bytes, milli-GPU, and for production
    /// milli-cores and bytes; then the further resources of the model.
    pub demand: Amounts,
    /// Hard constraints of the tasks, as text.
    pub constraints: Vec<String>,
    /// Price of one task.
    pub price: u64,
}

/// The highest total price of tasks that a machine of one shape can hold.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineValue {
    /// Capacity by resource; `null` where none is stated.
    pub capacity: Vec<Option<u64>>,
    /// The claimed value: no set of tasks that fits has a higher total price.
    pub value: u64,
    /// Price of each unit of each resource, in units of 2^-denominator_log2.
    pub multipliers: Amounts,
    /// The knapsack that remains to be solved; `None` where the multipliers suffice.
    pub knapsack: Option<Knapsack>,
    /// If given, the value is proven by enumeration instead, which these weights of the resources prune.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub enumeration: Option<Vec<u16>>,
}

/// A knapsack over one resource.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Knapsack {
    /// Position of the resource in [`Amounts`].
    pub resource: usize,
    /// Size of a unit of the grid. Charges are rounded down to whole units, which only loosens the
    /// bound.
    pub unit: u64,
}

/// Maximum number of units in a knapsack. Our choice: the table then takes 16 MiB.
pub const KNAPSACK_UNITS_MAX: u64 = 1 << 20;

/// Maximum price of a task.
pub(crate) const PRICE_MAX: u64 = 1 << 53;

/// Unit of prices in certificates that bound how much worth can be placed: 2^-WORTH_LOG2 of a
/// worth.
pub const WORTH_LOG2: u32 = 12;

/// Reason for which the verifier refuses a certificate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    /// The certificate belongs to another workload or another cell.
    #[error("the certificate belongs to another workload: {0}")]
    OtherModel(String),
    /// A number is outside its range.
    #[error("the certificate's {0} is out of range")]
    Range(String),
    /// The value claimed for a machine shape is lower than what the certificate proves.
    #[error(
        "machine shape {shape}: the certificate claims a value of {claimed} and proves {proven}"
    )]
    Value {
        /// Position of the machine shape in the model.
        shape: usize,
        /// Value that the certificate claims.
        claimed: u64,
        /// Value that the certificate's multipliers and knapsack prove.
        proven: u64,
    },
}

/// Total price and machine values of a certificate that passed [`verify`].
#[derive(Clone, Debug)]
pub struct Verified {
    /// Price of all tasks but the most expensive ones that may stay pending.
    total: u128,
    /// Value of each machine shape.
    values: Vec<u64>,
}

impl Verified {
    /// Raises the bounds for packings whose pending tasks have at most these limits of CPU, RAM, disk and GPU in all.
    /// `certificate` is the verified certificate.
    pub fn limit_pending(&mut self, model: &Model, certificate: &Certificate, limits: [u128; 4]) {
        let left_out = pending::highest_price(model, certificate, limits);
        self.total = self.total.max(total_price(model, certificate).saturating_sub(left_out));
    }

    /// Returns the share of the tasks' price that a machine of each shape holds at most; `None` if they have no price.
    pub(crate) fn shares(&self) -> Option<Vec<f64>> {
        (self.total > 0)
            .then(|| self.values.iter().map(|&it| it as f64 / self.total as f64).collect())
    }

    /// Returns how many machines are needed at least if they are taken in this order, or `None` if
    /// all of them are too few. `shapes` holds the shape of each machine.
    #[must_use]
    pub fn machines_needed(&self, shapes: impl Iterator<Item = usize>) -> Option<usize> {
        let mut have = 0_u128;
        let mut count = 0;
        for shape in shapes {
            if have >= self.total {
                break;
            }
            have += u128::from(self.values[shape]);
            count += 1;
        }
        (have >= self.total).then_some(count)
    }

    /// Returns an upper bound on the worth that can be placed on a mix of machines (a count for
    /// each shape): the worth of all tasks above their prices, plus the price that the machines can
    /// hold. `certificate` is the verified certificate, with prices in units of 2^-[`WORTH_LOG2`].
    #[must_use]
    pub fn most_worth(
        &self,
        certificate: &Certificate,
        classes: &[WorthClass],
        mix: &[u64],
    ) -> u64 {
        let above = classes.iter().map(|class| {
            let worth = u128::from(class.worth) << WORTH_LOG2;
            let price = u128::from(certificate.tasks[class.shape].price);
            u128::from(class.count) * worth.saturating_sub(price)
        });
        let held =
            mix.iter().zip(&self.values).map(|(&n, &value)| u128::from(n) * u128::from(value));
        let most = (above.sum::<u128>() + held.sum::<u128>()) >> WORTH_LOG2;
        let all: u128 =
            classes.iter().map(|class| u128::from(class.count) * u128::from(class.worth)).sum();
        u64::try_from(most.min(all)).unwrap_or(u64::MAX)
    }

    /// Returns the price of all tasks divided by the value of a mix of machines. This is a lower
    /// bound on the share of the mix that is needed; 1.0 is all of it. Infinite if tasks have a
    /// price and the machines have no value.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "a ratio to be shown or searched by")]
    pub fn ratio(&self, mix: &[u64]) -> f64 {
        let have: u128 = mix
            .iter()
            .zip(&self.values)
            .map(|(&n, &value)| u128::from(n) * u128::from(value))
            .sum();
        if self.total == 0 { 0.0 } else { self.total as f64 / have as f64 }
    }
}

/// Checks a certificate against a workload; uses nothing but these two.
///
/// # Errors
/// The first [`Flaw`] found.
pub fn verify(model: &Model, certificate: &Certificate) -> Result<Verified, Flaw> {
    same_model(model, certificate)?;
    if certificate.denominator_log2 > 62 {
        return Err(Flaw::Range("denominator_log2".to_owned()));
    }
    let values = certificate
        .machines
        .iter()
        .enumerate()
        .map(|(shape, machine)| {
            let proven = proven_value(model, certificate, shape)?;
            if machine.value < proven {
                return Err(Flaw::Value { shape, claimed: machine.value, proven });
            }
            Ok(machine.value)
        })
        .collect::<Result<_, Flaw>>()?;
    let prices = || model.tasks.iter().zip(&certificate.tasks);
    // Whichever tasks stay pending, their total price is at most that of the most expensive tasks
    // that may.
    let mut waiting: Vec<(u64, u64)> =
        prices().map(|(task, of)| (of.price, task.picky_count)).collect();
    waiting.sort_unstable_by(|a, b| b.cmp(a));
    let (mut left_out, mut allowed) = (0_u128, model.pending_allowed);
    for (price, count) in waiting {
        let taken = count.min(allowed);
        left_out += u128::from(price) * u128::from(taken);
        allowed -= taken;
    }
    Ok(Verified { total: total_price(model, certificate) - left_out, values })
}

fn total_price(model: &Model, certificate: &Certificate) -> u128 {
    let prices = model.tasks.iter().zip(&certificate.tasks);
    prices.map(|(task, of)| u128::from(task.count) * u128::from(of.price)).sum()
}

fn same_model(model: &Model, certificate: &Certificate) -> Result<(), Flaw> {
    let other = |what: &str| Err(Flaw::OtherModel(format!("its {what} differ")));
    if model.tasks.len() != certificate.tasks.len() {
        return other("task shapes");
    }
    for (shape, price) in model.tasks.iter().zip(&certificate.tasks) {
        if shape.demand != price.demand || constraints(model, shape.rules) != price.constraints {
            return other("task shapes");
        }
    }
    if model.machines.len() != certificate.machines.len() {
        return other("machine shapes");
    }
    for (shape, value) in model.machines.iter().zip(&certificate.machines) {
        if capacity(&shape.capacity) != value.capacity
            || value.multipliers.len() != model.resources.len()
        {
            return other("machine shapes");
        }
    }
    Ok(())
}

/// Returns a set of hard constraints as text, in the form that certificates use.
#[must_use]
pub(crate) fn constraints(model: &Model, rules: usize) -> Vec<String> {
    model.rules[rules].iter().map(ToString::to_string).collect()
}

/// Returns a capacity in the form that certificates use.
#[must_use]
pub(crate) fn capacity(amounts: &[u64]) -> Vec<Option<u64>> {
    amounts.iter().map(|&amount| (amount != UNLIMITED).then_some(amount)).collect()
}

/// Returns the highest total price of tasks on one machine of this shape, as far as the
/// certificate's multipliers and knapsack prove it.
pub(crate) fn proven_value(
    model: &Model,
    certificate: &Certificate,
    shape: usize,
) -> Result<u64, Flaw> {
    let machine = &certificate.machines[shape];
    if let Some(weights) = &machine.enumeration {
        return enumeration::highest_price(model, certificate, shape, weights);
    }
    let have = &model.machines[shape].capacity;
    let mut covered = 0_i128;
    for (resource, &multiplier) in machine.multipliers.iter().enumerate() {
        if multiplier == 0 {
            continue;
        }
        if have[resource] == UNLIMITED || multiplier > 1 << 62 {
            return Err(Flaw::Range(format!("multiplier of {}", model.resources[resource])));
        }
        // No task that fits asks for more, so the sums below cannot overflow either.
        let paid = covered.checked_add(i128::from(multiplier) * i128::from(have[resource]));
        covered =
            paid.filter(|&it| it < 1 << 120).ok_or_else(|| Flaw::Range("value".to_owned()))?;
    }
    let mut left: Vec<(u64, i128, u64)> = Vec::new();
    for (task, (of, price)) in model.tasks.iter().zip(&certificate.tasks).enumerate() {
        if !model.fits(task, shape) {
            continue;
        }
        if price.price > PRICE_MAX {
            return Err(Flaw::Range("price".to_owned()));
        }
        let resources =
            (0..have.len()).map(|r| i128::from(machine.multipliers[r]) * i128::from(of.demand[r]));
        let reduced =
            (i128::from(price.price) << certificate.denominator_log2) - resources.sum::<i128>();
        if reduced > 0 {
            let size = match &machine.knapsack {
                Some(Knapsack { resource, unit }) if *resource < have.len() && *unit > 0 => {
                    of.demand[*resource] / unit
                }
                _ => 0,
            };
            left.push((size, reduced, of.most));
        }
    }
    let units = match &machine.knapsack {
        Some(Knapsack { resource, unit }) => {
            let units = have.get(*resource).and_then(|amount| amount.checked_div(*unit));
            units.filter(|&units| units <= KNAPSACK_UNITS_MAX)
        }
        None => Some(0),
    };
    let units = units.ok_or_else(|| Flaw::Range("knapsack".to_owned()))?;
    let most = covered + best_fill(units, &left);
    let proven = most >> certificate.denominator_log2;
    u64::try_from(proven).map_err(|_| Flaw::Range("value".to_owned()))
}

/// Returns the highest total worth of items `(size, worth, count)` that fit into a knapsack of
/// `units`.
fn best_fill(units: u64, items: &[(u64, i128, u64)]) -> i128 {
    let mut weightless = 0;
    let mut best = vec![0_i128; usize::try_from(units).expect("below KNAPSACK_UNITS_MAX") + 1];
    for &(size, worth, count) in items {
        if size == 0 {
            weightless += worth * i128::from(count);
            continue;
        }
        // Takes as many items as fit, in bundles of 1, 2, 4 and so on, which add up to any number.
        let mut left = count.min(units / size);
        let mut bundle = 1;
        while left > 0 {
            let of = bundle.min(left);
            let width = usize::try_from(size * of).expect("at most so many units");
            for have in (width..best.len()).rev() {
                best[have] = best[have].max(best[have - width] + worth * i128::from(of));
            }
            left -= of;
            bundle *= 2;
        }
    }
    weightless + best.last().copied().unwrap_or(0)
}
