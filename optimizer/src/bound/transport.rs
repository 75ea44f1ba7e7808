//! The transport bound: task shapes are spread over machine shapes as fluids.
//!
//! The LP minimises z. Variable x(s, t) is the number of tasks of shape s on machines of shape t.
//! All tasks of s go to machines on which they could run. The tasks on machines of shape t take at
//! most z times what these machines have, for each resource.

use good_lp::{
    Constraint, DualValues, Expression, ProblemVariables, Solution, SolutionWithDual, SolverModel,
    constraint, solvers::highs::highs, variable,
};

use super::BoundError;
use super::round::{Prices, ValueProof, certificate};
use crate::certificate::Certificate;
use crate::model::{Model, UNLIMITED};

/// Returns the certificate for a mix of machines (a count for each shape). It is tightest for this
/// mix and holds for any.
///
/// # Errors
/// If the solver fails, as it does if a task fits on no machine of the mix.
pub fn transport(model: &Model, mix: &[u64]) -> Result<Certificate, BoundError> {
    let mut variables = ProblemVariables::new();
    let z = variables.add(variable().min(0));
    let machines: Vec<usize> = (0..mix.len()).filter(|&t| mix[t] > 0).collect();
    let mut placed: Vec<Expression> = vec![Expression::default(); model.tasks.len()];
    let mut used = vec![vec![Expression::default(); model.resources.len()]; mix.len()];
    // Amounts are fractions of what the machines of a shape have, and tasks are fractions of their
    // shape, so that all coefficients are near 1.
    for (s, task) in model.tasks.iter().enumerate() {
        for &t in machines.iter().filter(|&&t| model.fits(s, t)) {
            let share = variables.add(variable().min(0));
            placed[s].add_mul(1.0, share);
            for r in constrained(model, t) {
                let amount = float(task.demand[r]) * float(task.count);
                let have = float(model.machines[t].capacity[r]) * float(mix[t]);
                if amount > 0.0 {
                    used[t][r].add_mul(amount / have, share);
                }
            }
        }
    }
    let mut problem = variables.minimise(z).using(highs).set_threads(1);
    let all_placed: Vec<_> =
        placed.into_iter().map(|shares| problem.add_constraint(constraint!(shares >= 1))).collect();
    let mut capacities = Vec::new();
    for &t in &machines {
        for r in constrained(model, t) {
            let within: Constraint = constraint!(std::mem::take(&mut used[t][r]) <= z);
            capacities.push((t, r, problem.add_constraint(within)));
        }
    }
    let solved = problem.solve();
    let mut solution = solved.map_err(|source| BoundError::of(model, mix, "transport", source))?;
    let _ = solution.value(z);
    let duals = solution.compute_dual();
    let mut prices = Prices {
        tasks: all_placed
            .into_iter()
            .zip(&model.tasks)
            .map(|(row, task)| duals.dual(row) / float(task.count))
            .collect(),
        multipliers: vec![vec![0.0; model.resources.len()]; mix.len()],
        proofs: vec![ValueProof::Multipliers; mix.len()],
    };
    for (t, r, row) in capacities {
        let have = float(model.machines[t].capacity[r]) * float(mix[t]);
        // In a minimisation the dual of a capacity is not positive.
        prices.multipliers[t][r] = -duals.dual(row) / have;
    }
    price_absent(model, mix, &mut prices);
    Ok(certificate(model, "transport", &prices))
}

/// Returns the resources of which a machine shape states a positive amount.
pub(super) fn constrained(model: &Model, machine: usize) -> impl Iterator<Item = usize> {
    let capacity = &model.machines[machine].capacity;
    (0..capacity.len()).filter(move |&r| capacity[r] != UNLIMITED && capacity[r] > 0)
}

/// Sets the multipliers of machine shapes that the mix lacks, so that the certificate holds for any
/// order of machines. Each task's price falls on the resource of which it takes the largest part of
/// such a machine; a resource's multiplier is the highest such price per unit.
fn price_absent(model: &Model, mix: &[u64], prices: &mut Prices) {
    for t in (0..mix.len()).filter(|&t| mix[t] == 0) {
        for (s, task) in model.tasks.iter().enumerate().filter(|&(s, _)| model.fits(s, t)) {
            let dearest = constrained(model, t).filter(|&r| task.demand[r] > 0).max_by(|&a, &b| {
                let part = |r: usize| float(task.demand[r]) / float(model.machines[t].capacity[r]);
                part(a).total_cmp(&part(b))
            });
            if let Some(r) = dearest {
                let unit = prices.tasks[s] / float(task.demand[r]);
                prices.multipliers[t][r] = prices.multipliers[t][r].max(unit);
            }
        }
    }
}

#[expect(clippy::cast_precision_loss, reason = "a solver computes in floats")]
fn float(amount: u64) -> f64 {
    amount as f64
}
