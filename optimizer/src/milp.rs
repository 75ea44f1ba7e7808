//! Solves a part of the online pass as a MILP: decides which of a few tasks go to which machines,
//! and which tasks leave.
//!
//! Binary variable x(i, m): task i is placed on machine m, one of a handful of candidates for each
//! task. Binary variable z(v): running task v, which is on one of these machines, leaves.
//!
//! - *room*: on each machine, the placed tasks less the evicted ones take no more than is free, for
//!   each resource.
//! - *different machines, spread*: a machine gets at most one task of such a job, and a failure
//!   domain no more than its limit.
//! - *priority*: z(v) is at most the number of tasks of higher priority that are placed on its
//!   machine.
//! - *disruption*: evictions stay within the remaining limits on disruption, and within the limit
//!   on evictions.
//!
//! The objective is that of [`crate::objective`], with weights that floats can represent. The
//! solution is a proposal: the caller carries it out with exact checks, and keeps it only if the
//! exact objective is better.

use std::collections::BTreeMap;

use cell::JobId;
use good_lp::{
    Expression, ProblemVariables, ResolutionError, Solution, SolverModel, Variable, constraint,
    solvers::highs::highs, variable,
};
use optimizer_search::part::{Part, Proposal, SolveLimit};
use optimizer_search::room::Signed;
use rayon::prelude::*;

use crate::objective::{BAND_COUNT, ByBand};
use crate::solver::limited;

/// Maximum factor between a level's weight and the next, so that floats can represent both.
const LEVEL_FACTOR_MAX: f64 = 1e4;

/// Solves parts in parallel.
pub(crate) fn solve_all(
    parts: &[Part],
    limit: SolveLimit,
) -> Vec<Result<Option<Proposal>, String>> {
    parts.par_iter().map(|part| solve(part, limit).map_err(|error| error.to_string())).collect()
}

/// Returns a weight for each level: enough to outweigh everything on the levels below, as far
/// as floats allow.
fn level_weights(part: &Part) -> [f64; BAND_COUNT] {
    let mut sums = ByBand::default();
    let mut least = [u64::MAX; BAND_COUNT];
    let items = part.items.iter().map(|item| (item.level, item.worth));
    let evictable = part.evictable.iter().map(|of| (of.level, of.worth));
    for (level, worth) in items.chain(evictable) {
        sums[level] += worth;
        least[level] = least[level].min(worth);
    }
    let mut weights = [0.0; BAND_COUNT];
    let mut weight = 1.0;
    let mut below: Option<u64> = None;
    for level in (0..BAND_COUNT).rev().filter(|&level| sums[level] > 0) {
        if let Some(below) = below {
            let wanted = 1.0 + float(below) / float(least[level].max(1));
            weight *= wanted.min(LEVEL_FACTOR_MAX);
        }
        weights[level] = weight;
        below = Some(sums[level]);
    }
    weights
}

/// Solves the part. Returns `None` if the solver found nothing within the limit.
fn solve(part: &Part, limit: SolveLimit) -> Result<Option<Proposal>, ResolutionError> {
    // HiGHS accepts no initial solution for a model without variables.
    if part.items.iter().all(|item| item.candidates.is_empty()) {
        return Ok(None);
    }
    let weights = level_weights(part);
    // Work lost and preferences only break ties: all of them together count less than the
    // smallest task.
    let lost = part.evictable.iter().fold(0, |sum: u64, of| sum.saturating_add(of.lost));
    let per_lost = 50.0 / float(lost.max(1));
    let per_preference = 10.0 / (3.0 * float(part.items.len().max(1) as u64));
    let mut variables = ProblemVariables::new();
    let mut gain = Expression::default();
    let mut used: BTreeMap<usize, [Expression; 6]> = BTreeMap::new();
    let mut apart: BTreeMap<(JobId, usize), Expression> = BTreeMap::new();
    let mut higher: BTreeMap<usize, Vec<(u16, Variable)>> = BTreeMap::new();
    let mut start: Vec<(Variable, f64)> = Vec::new();
    let mut placed: Vec<Vec<(usize, Variable)>> = Vec::with_capacity(part.items.len());
    for item in &part.items {
        let value = weights[item.level] * float(item.worth);
        let mut of_item = Vec::with_capacity(item.candidates.len());
        for &(row, preference) in &item.candidates {
            let x = variables.add(variable().binary());
            let worth = value + per_preference * preference;
            gain.add_mul(worth, x);
            // Tasks placed on an over-committed machine also have to make up for its deficit.
            let over = part.room[&row].map(|room| room.min(0));
            let mut charge = item.charge;
            for (amount, over) in charge.iter_mut().zip(over).filter(|(amount, _)| **amount > 0) {
                *amount -= over;
            }
            add_charge(used.entry(row).or_default(), &charge, 1.0, x);
            if let Some(job) = item.apart {
                apart.entry((job, row)).or_default().add_mul(1.0, x);
            }
            higher.entry(row).or_default().push((item.priority, x));
            start.push((x, if item.now == Some(row) { 1.0 } else { 0.0 }));
            of_item.push((row, x));
        }
        placed.push(of_item);
    }
    let mut evicted = Vec::with_capacity(part.evictable.len());
    for of in &part.evictable {
        let z = variables.add(variable().binary());
        let worth = weights[of.level] * float(of.worth);
        gain.add_mul(-(worth + per_lost * float(of.lost) + EVICTION), z);
        add_charge(used.entry(of.row).or_default(), &of.charge, -1.0, z);
        start.push((z, 0.0));
        evicted.push(z);
    }
    let problem = limited(variables.maximise(gain).using(highs), limit.nodes, limit.seconds);
    let mut problem = good_lp::WithInitialSolution::with_initial_solution(problem, start);
    for of_item in &placed {
        let once: Expression = of_item.iter().map(|&(_, x)| x).sum();
        problem.add_constraint(constraint!(once <= 1));
    }
    for (row, used) in used {
        let room = &part.room[&row];
        for (r, sum) in used.into_iter().enumerate() {
            if room[r] != i64::MAX && !is_empty(&sum) {
                let unit = float(room[r].unsigned_abs().max(1));
                let most = signed(room[r].max(0)) / unit;
                problem.add_constraint(constraint!(sum * (1.0 / unit) <= most));
            }
        }
    }
    for (_, sum) in apart {
        problem.add_constraint(constraint!(sum <= 1));
    }
    for domain in &part.domains {
        let inside = domain.items.iter().flat_map(|&item| &placed[item]);
        let sum: Expression =
            inside.filter(|(row, _)| domain.rows.contains(row)).map(|&(_, x)| x).sum();
        problem.add_constraint(constraint!(sum <= f64::from(domain.left)));
    }
    for (of, &z) in part.evictable.iter().zip(&evicted) {
        let on = higher.get(&of.row).map_or(&[][..], Vec::as_slice);
        let higher: Expression =
            on.iter().filter(|&&(priority, _)| priority > of.priority).map(|&(_, x)| x).sum();
        problem.add_constraint(constraint!(z <= higher));
    }
    for (&limit, &left) in &part.disruptions {
        let all = part.evictable.iter().zip(&evicted);
        let sum: Expression =
            all.filter(|(of, _)| of.limits.contains(&limit)).map(|(_, &z)| z).sum();
        problem.add_constraint(constraint!(sum <= float(left)));
    }
    if let Some(left) = part.evictions_left {
        let sum: Expression = evicted.iter().sum();
        problem.add_constraint(constraint!(sum <= float(left)));
    }
    let solution = match problem.solve() {
        Ok(solution) => solution,
        Err(ResolutionError::Other("NoSolutionFound")) => return Ok(None),
        Err(error) => return Err(error),
    };
    let is_set = |variable: Variable| solution.value(variable) > 0.5;
    Ok(Some(Proposal {
        rows: placed
            .iter()
            .map(|of| of.iter().find(|&&(_, x)| is_set(x)).map(|&(row, _)| row))
            .collect(),
        evicted: part
            .evictable
            .iter()
            .zip(&evicted)
            .filter(|&(_, &z)| is_set(z))
            .map(|(of, _)| of.task)
            .collect(),
    }))
}

/// Cost of an eviction in addition to the worth and work lost, in the same unit: a tie-break.
const EVICTION: f64 = 0.1;

fn add_charge(used: &mut [Expression; 6], charge: &Signed, sign: f64, variable: Variable) {
    for (sum, &amount) in used.iter_mut().zip(charge) {
        if amount > 0 {
            sum.add_mul(sign * signed(amount), variable);
        }
    }
}

fn is_empty(sum: &Expression) -> bool {
    good_lp::IntoAffineExpression::linear_coefficients(sum).next().is_none()
}

#[expect(clippy::cast_precision_loss, reason = "a solver computes in floats")]
fn float(amount: u64) -> f64 {
    amount as f64
}

#[expect(clippy::cast_precision_loss, reason = "a solver computes in floats")]
fn signed(amount: i64) -> f64 {
    amount as f64
}
