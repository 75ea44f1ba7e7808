//! The numbers of machines, by cutting planes (Kelley 1960).
//!
//! A certificate holds for any mix: the values of its machines have to reach the price of the tasks. So a small integer
//! program finds the cheapest mix that obeys all certificates so far, and those for that mix join them, until none is broken.

use std::collections::BTreeSet;

use good_lp::solvers::highs::highs;
use good_lp::{
    Expression, ProblemVariables, ResolutionError, Solution, SolutionStatus, SolverModel, variable,
};
use scheduler::Slot;

use super::{Market, Offer, does_not_fit};
use crate::bound::{Effort, volume};
use crate::certificate::verify;
use crate::proof::Proofs;
use crate::{interrupt, solver};

/// Our limits of work: rounds of cuts, and nodes of each program.
const ROUND_COUNT_MAX: usize = 16;
const NODE_COUNT_MAX: i32 = 2000;

/// Certificates are sought for a mix that is scaled to so many machines, with one more of each shape so that all get values.
const SCALED_COUNT: u64 = 5000;

/// Cuts are scaled by this, because the solver's tolerances are absolute.
const ROW_SCALE: f64 = 1e3;

pub(super) struct Mixes<'a> {
    market: &'a Market,
    /// For each cut, the share of the workload that a machine of each shape holds.
    cuts: Vec<Vec<f64>>,
    /// For each kind of task, whether each shape holds one.
    covers: BTreeSet<Vec<bool>>,
    pub bound: f64,
}

impl<'a> Mixes<'a> {
    /// Also returns the messages of solvers that failed.
    pub(super) fn search(
        market: &'a Market,
        effort: Effort,
    ) -> anyhow::Result<(Self, Vec<String>)> {
        let (model, mut failures) = (&market.model, Vec::new());
        let covers = (0..model.tasks.len())
            .map(|task| (0..model.machines.len()).map(|it| model.fits(task, it)).collect())
            .collect();
        let cuts = volume(model).iter().filter_map(|it| verify(model, it).ok()?.shares()).collect();
        let mut mixes = Self { market, cuts, covers, bound: 0.0 };
        for _ in 0..ROUND_COUNT_MAX {
            let Some(slots) = mixes.of_trial(0).filter(|_| !interrupt::is_interrupted()) else {
                break;
            };
            let (mix, scale) = (model.mix(&slots), SCALED_COUNT.div_ceil(slots.len() as u64));
            let scaled = market.model_of(mix.iter().map(|it| it * scale + 1));
            let is_broken =
                |proofs: &Proofs| proofs.all.iter().any(|it| it.verified.ratio(&mix) > 1.0 + 1e-4);
            let mut proofs = Proofs::search(&scaled, Effort { rounds: 0, ..effort });
            if !is_broken(&proofs) {
                proofs.add_configuration(&scaled, effort);
            }
            mixes.cuts.extend(proofs.all.last().and_then(|it| it.verified.shares()));
            failures.append(&mut proofs.failures);
            if !is_broken(&proofs) {
                break;
            }
        }
        let counts = match mixes.solve(0.0, 0.0, true) {
            Ok((counts, true)) => counts,
            Err(ResolutionError::Infeasible) => {
                return Err(does_not_fit("the workload needs more machines than `max` allows"));
            }
            _ => mixes.solve(0.0, 0.0, false)?.0,
        };
        mixes.bound =
            (counts.iter().zip(&market.offers).map(|(count, it)| count * it.price).sum::<f64>()
                * 1e9)
                .round()
                / 1e9;
        Ok((mixes, failures))
    }

    /// Returns the number of machines of each offer, with a share of spare room, and whether that is the optimum. A
    /// `surcharge` on the price of the smallest offer, and less on larger ones, prefers these, which pack better.
    fn solve(
        &self,
        margin: f64,
        surcharge: f64,
        is_whole: bool,
    ) -> Result<(Vec<f64>, bool), ResolutionError> {
        let (Market { offers, most, .. }, mut variables) = (self.market, ProblemVariables::new());
        let counts = variables.add_vector(
            if is_whole { variable().integer() } else { variable() }.min(0),
            offers.len(),
        );
        let sum = |of: &dyn Fn(&Offer) -> f64| {
            offers.iter().zip(&counts).map(|(it, &count)| of(it) * count).sum::<Expression>()
        };
        let smallest =
            offers.iter().map(|it| self.size(it)).filter(|&it| it > 0.0).fold(f64::MAX, f64::min);
        let unit = offers.iter().map(|it| it.price).filter(|&it| it > 0.0).fold(1e6, f64::min);
        let cost = sum(&|it| {
            it.price / unit
                + surcharge * (it.price / unit).max(0.01) * (smallest / self.size(it)).min(1.0)
        });
        let mut problem =
            solver::limited(variables.minimise(cost).using(highs), NODE_COUNT_MAX, None)
                .set_option("mip_rel_gap", 0.0);
        for cut in &self.cuts {
            problem.add_constraint(
                sum(&|it| (cut[it.shape] / (1.0 + margin)).min(1.0) * ROW_SCALE).geq(ROW_SCALE),
            );
        }
        for cover in &self.covers {
            problem.add_constraint(sum(&|it| cover[it.shape].into()).geq(1));
        }
        for needed in &self.market.needed {
            problem.add_constraint(sum(&|offer| needed[offer.slot.machine.index()].into()).geq(1));
        }
        for (of_type, &most) in most.iter().enumerate() {
            problem.add_constraint(sum(&|it| (it.of_type == of_type).into()).leq(most as f64));
        }
        let solution = problem.solve()?;
        let counts = counts
            .iter()
            .map(|&it| if is_whole { solution.value(it).round() } else { solution.value(it) });
        Ok((counts.collect(), matches!(solution.status(), SolutionStatus::Optimal)))
    }

    /// Returns the mean share of the workload that a machine holds.
    fn size(&self, offer: &Offer) -> f64 {
        self.cuts.iter().map(|it| it[offer.shape].min(1.0)).sum::<f64>()
            / self.cuts.len().max(1) as f64
    }

    pub(super) fn by_size(&self) -> Vec<Offer> {
        let mut offers = self.market.offers.clone();
        offers.sort_by(|a, b| self.size(b).total_cmp(&self.size(a)));
        offers
    }

    /// Returns the offers, those first that hold most for their price.
    pub(super) fn by_value(&self) -> Vec<Offer> {
        let mut offers = self.market.offers.clone();
        offers.sort_by_key(|it| {
            (it.price / self.cuts.last().map_or(1.0, |cut| cut[it.shape]).max(1e-12)).to_bits()
        });
        offers
    }

    /// Returns the machines with which a trial begins, the largest first. Those of a type take turns among its zones.
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "counts of machines"
    )]
    pub(super) fn of_trial(&self, trial: u64) -> Option<Vec<Slot>> {
        let (offers, step) = (&self.market.offers, trial as f64);
        let (counts, _) = self.solve(0.002 * step * step, 0.001 + 0.05 * step, true).ok()?;
        let mut mix: Vec<_> = offers.iter().zip(counts).collect();
        mix.sort_by(|a, b| self.size(b.0).total_cmp(&self.size(a.0)));
        let mut slots = Vec::new();
        for (offer, count) in mix {
            let zones =
                offers.iter().filter(|it| (it.of_type, it.shape) == (offer.of_type, offer.shape));
            slots.extend(zones.cycle().skip(slots.len()).take(count as usize).map(|it| it.slot));
        }
        Some(self.market.numbered(slots)).filter(|it| !it.is_empty())
    }
}
