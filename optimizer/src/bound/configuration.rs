//! The configuration bound: an LP over complete fillings of a machine, solved by column generation.
//!
//! New columns are the fillings with the highest total price at the duals (Gilmore and Gomory 1961). The prices used lie
//! between the best so far and the duals (Wentges 1997), which keeps them from oscillating. Any prices give a bound, so
//! the search may stop at any time.

use super::BoundError;
use super::master::{Duals, Master};
use super::round::{Prices, ValueProof, certificate};
use crate::certificate::Certificate;
use crate::fillings::{Column, Fillings, weights};
use crate::interrupt;
use crate::knapsack::relax;
use crate::model::Model;

/// Limits of the search for prices.
#[derive(Clone, Copy, Debug)]
pub struct Effort {
    /// Maximum number of rounds of column generation.
    pub rounds: usize,
    /// Whether the search ends after about a second's work, and is left out where that cannot be enough.
    pub is_cheap: bool,
}

impl Default for Effort {
    fn default() -> Self {
        Self { rounds: 60, is_cheap: false }
    }
}

/// All work of a cheap search, and that of each round of another, in looks at a task.
const WORK: u64 = 120_000_000;

/// Work of a round for finding columns, and for proving that there is no better one.
const FINDING_WORK: u64 = 2_000_000;
const PROVING_WORK: u64 = 20_000_000;

/// Work of a relaxed knapsack for each task shape: about the cells of its table.
const KNAPSACK_WORK: u64 = 30_000;

/// Most columns that a round adds.
const COLUMNS_A_ROUND: usize = 400;

/// Relative gap at which the search ends: between the bound and what the known fillings need.
const TOLERANCE: f64 = 1e-4;

/// Returns whether a model has few enough fillings to work with: few shapes, or few tasks on a machine. Our choice.
pub(crate) fn has_few_fillings(model: &Model) -> bool {
    let tasks: u64 = model.tasks.iter().map(|it| it.count).sum();
    let machines: u64 = model.machines.iter().map(|it| it.count).sum();
    let filled = model.loads().into_iter().fold(0.0, f64::max) * machines as f64;
    let size = model.tasks.len() * model.machines.len();
    size <= 64 || (size <= 1200 && tasks as f64 <= 5.0 * filled)
}

/// Returns the certificate for a mix of machines, and the columns that were found. It is never worse than `start`, whose
/// prices the search begins with.
///
/// # Errors
/// If the solver fails, as it does if a task fits on no machine of the mix.
pub(crate) fn configuration(
    model: &Model,
    mix: &[u64],
    start: &Certificate,
    effort: Effort,
) -> Result<(Certificate, Vec<Column>), BoundError> {
    interrupt::monitor();
    let shares: Vec<f64> =
        mix.iter().map(|&it| it as f64 / mix.iter().sum::<u64>() as f64).collect();
    let work_left = if effort.is_cheap { WORK } else { WORK.saturating_mul(effort.rounds as u64) };
    let mut search = Search {
        model,
        master: Master::new(model, &shares),
        shares,
        work_left,
        has_new_columns: false,
    };
    let (mut best, mut proven, mut share_of_best) = (search.scaled(duals_of(start)), None, 0.5);
    for _ in 0..effort.rounds {
        let solved = search.master.solve(&mut search.work_left);
        let Some(duals) =
            solved.map_err(|source| BoundError::of(model, mix, "configuration", source))?
        else {
            break;
        };
        let (least, most) = (search.total(&best), search.total(&duals));
        let is_whole_number = mix.len() == 1 && model.pending_allowed == 0;
        let is_settled = is_whole_number && most <= (least - TOLERANCE).ceil() + TOLERANCE;
        if is_settled
            || most <= least * (1.0 + TOLERANCE)
            || search.work_left == 0
            || interrupt::is_interrupted()
        {
            break;
        }
        let between = |old: &[f64], new: &[f64]| {
            old.iter()
                .zip(new)
                .map(|(old, new)| share_of_best * old + (1.0 - share_of_best) * new)
                .collect()
        };
        let smoothed = Duals {
            prices: between(&best.prices, &duals.prices),
            values: between(&best.values, &duals.values),
        };
        if let Some((better, prices)) = search.price(smoothed, least) {
            (best, proven) = (better, Some(prices));
        }
        share_of_best = match std::mem::take(&mut search.has_new_columns) {
            true => 0.5,
            false if share_of_best > 0.0 => 0.0,
            false => break,
        };
    }
    let method = "configuration";
    let machines = |it: &Certificate| search.total(&search.scaled(duals_of(it)));
    let found = proven
        .map(|prices| certificate(model, method, &prices))
        .filter(|it| machines(it) >= machines(start));
    let found = found.unwrap_or_else(|| Certificate { method: method.to_owned(), ..start.clone() });
    Ok((found, search.master.into_columns()))
}

fn duals_of(certificate: &Certificate) -> Duals {
    Duals {
        prices: certificate.tasks.iter().map(|it| it.price as f64).collect(),
        values: certificate.machines.iter().map(|it| it.value as f64).collect(),
    }
}

struct Search<'a> {
    model: &'a Model,
    /// The share of each shape among the machines.
    shares: Vec<f64>,
    master: Master,
    work_left: u64,
    has_new_columns: bool,
}

impl Search<'_> {
    /// Scales duals so that the mean machine has the value 1.
    fn scaled(&self, mut duals: Duals) -> Duals {
        let mean: f64 =
            duals.values.iter().zip(&self.shares).map(|(value, share)| value * share).sum();
        duals
            .prices
            .iter_mut()
            .chain(&mut duals.values)
            .for_each(|it| *it = if mean > 0.0 { *it / mean } else { 0.0 });
        duals
    }

    /// Returns the price of all tasks: for scaled duals, the machines that they need.
    fn total(&self, duals: &Duals) -> f64 {
        self.model
            .tasks
            .iter()
            .zip(&duals.prices)
            .map(|(task, price)| task.count as f64 * price)
            .sum()
    }

    /// Adds fillings whose price is above their machine's value. Returns the duals with the true values and their
    /// proofs, if they need more machines than `to_beat`.
    fn price(&mut self, mut duals: Duals, to_beat: f64) -> Option<(Duals, Prices)> {
        let (model, shape_count) = (self.model, self.shares.len());
        let are_exact: Vec<bool> =
            (0..shape_count).map(|shape| self.find_columns(shape, &mut duals)).collect();
        let mut prices = Prices {
            tasks: duals.prices.clone(),
            multipliers: vec![vec![0.0; model.resources.len()]; shape_count],
            proofs: (0..shape_count)
                .map(|shape| ValueProof::Enumeration(weights(model, shape)))
                .collect(),
        };
        for shape in (0..shape_count).filter(|&shape| !are_exact[shape]) {
            if self.total(&self.scaled(duals.clone())) <= to_beat {
                return None;
            }
            if !self.find_best(shape, &mut duals) {
                self.work_left =
                    self.work_left.saturating_sub(KNAPSACK_WORK * model.tasks.len() as u64);
                let relaxed = relax(model, shape, &duals.prices);
                (duals.values[shape], prices.multipliers[shape]) =
                    (relaxed.worth, relaxed.multipliers);
                prices.proofs[shape] =
                    relaxed.knapsack.map_or(ValueProof::Multipliers, ValueProof::Knapsack);
                if let Some(mut filling) = relaxed.filling {
                    filling.sort_unstable();
                    self.has_new_columns |= self.master.add(Column { shape, filling });
                }
            }
        }
        let duals = self.scaled(duals);
        (self.total(&duals) > to_beat).then_some((duals, prices))
    }

    /// Adds the best filling of each branch, so that the new columns differ, and raises the shape's value to the best
    /// of all. Returns whether there is no better one.
    fn find_columns(&mut self, shape: usize, duals: &mut Duals) -> bool {
        let mut fillings = Fillings::new(self.model, shape, &duals.prices);
        let count = fillings.branches().len();
        let work = (FINDING_WORK / (count * self.shares.len()).max(1) as u64).max(8 * count as u64);
        let (floor, mut found, mut is_exact) =
            (duals.values[shape] * (1.0 + 1e-7), Vec::new(), true);
        for branch in fillings.branches() {
            let mut best = None;
            is_exact &= fillings.visit(branch..branch + 1, floor, work, &mut |price, filling| {
                best.insert((price, filling)).0
            });
            found.extend(best);
        }
        self.work_left = self.work_left.saturating_sub(fillings.work);
        found.sort_by(|a, b| b.0.total_cmp(&a.0));
        for (price, filling) in found.into_iter().take(COLUMNS_A_ROUND.div_ceil(self.shares.len()))
        {
            duals.values[shape] = duals.values[shape].max(price);
            self.has_new_columns |= self.master.add(Column { shape, filling });
        }
        is_exact
    }

    /// Does the same with more work, for the best filling alone.
    fn find_best(&mut self, shape: usize, duals: &mut Duals) -> bool {
        let (mut fillings, mut best) = (Fillings::new(self.model, shape, &duals.prices), None);
        let (floor, work) = (duals.values[shape], PROVING_WORK / self.shares.len() as u64);
        let is_exact = fillings.visit(fillings.branches(), floor, work, &mut |price, filling| {
            best.insert((price, filling)).0
        });
        self.work_left = self.work_left.saturating_sub(fillings.work);
        if let Some((price, filling)) = best {
            duals.values[shape] = price;
            self.has_new_columns |= self.master.add(Column { shape, filling });
        }
        is_exact
    }
}
