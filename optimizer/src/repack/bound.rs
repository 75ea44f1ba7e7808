//! Upper bounds on the number of machines that any plan can free.
//!
//! - *moves*: the cheapest machines to empty, as many as the limit pays for.
//! - *volume*: the machines in use, less the minimum that the running tasks need by a certificate
//!   of [`crate::bound`]. It proves nothing for an over-committed state and is then left out.
//! - *prices*: let E be the set of emptied machines. Emptying machine m takes w(m) of the limit L.
//!   The tasks of E must fit into the free room of the other machines, however tasks move between
//!   those. So for each resource r the sum of a(m, r) over E is at most F(r), where a(m, r) is the
//!   capacity of m that is used or free, and F(r) the free room of all machines in use. For any
//!   prices p ≥ 0 the size of E is therefore at most p(0) L + Σ p(r) F(r) + Σ over machines of
//!   max(0, 1 − p(0) w(m) − Σ p(r) a(m, r)). The prices are an LP's duals. The bound is computed
//!   from them in integers and holds whatever the solver returns.

use good_lp::{
    DualValues, Expression, ProblemVariables, SolutionWithDual, SolverModel, constraint,
    solvers::highs::highs, variable,
};
use optimizer_search::repack::board::Board;
use scheduler::Slot;

use crate::bound::{BoundError, volume};
use crate::certificate::verify;
use crate::model::RESOURCE_COUNT;

/// Scale of prices: 2^SCALE_LOG2 stands for 1. A machine's sum stays far below 2^127 for amounts
/// below 2^63.
const SCALE_LOG2: u32 = 60;

/// Upper bounds on the number of machines freed.
#[derive(Clone, Debug)]
pub(crate) struct Bounds {
    pub by_moves: usize,
    pub by_volume: Option<usize>,
    pub by_prices: Option<usize>,
    pub failures: Vec<String>,
}

impl Bounds {
    /// Returns the smallest bound.
    pub(crate) fn least(&self) -> usize {
        let others = [self.by_volume, self.by_prices];
        others.into_iter().flatten().fold(self.by_moves, usize::min)
    }
}

/// Computes the bounds for a board without moves. `candidates` are the machines that may be
/// emptied, each after the part of the limit that it takes, the cheapest first.
pub(crate) fn bounds(board: &Board<'_>, candidates: &[(u64, usize)]) -> Bounds {
    let mut left = u128::from(board.limit_left());
    let by_moves = candidates
        .iter()
        .take_while(|&&(weight, _)| {
            let fits = u128::from(weight) <= left;
            left = left.saturating_sub(u128::from(weight));
            fits
        })
        .count();
    let mut failures = Vec::new();
    if board.opens_machines() {
        return Bounds { by_moves, by_volume: None, by_prices: None, failures };
    }
    let by_prices = by_prices(board, candidates).map_or_else(
        |error| {
            failures.push(error.to_string());
            None
        },
        Some,
    );
    Bounds { by_moves, by_volume: by_volume(board), by_prices, failures }
}

fn by_volume(board: &Board<'_>) -> Option<usize> {
    let rows = 0..board.row_count();
    // Pods that go with their node need no room, and a node that is kept takes pods although it has none.
    if rows.clone().any(|row| {
        board.tasks_on(row).count() < board.snapshot().tasks_on(row).len()
            || board.receives(row) != board.is_in_use(row)
    }) || rows.clone().any(|row| board.is_overloaded(row))
    {
        return None;
    }
    let in_use = rows.filter(|&row| board.is_in_use(row)).count();
    let model = &board.model;
    let needed = volume(model).into_iter().filter_map(|certificate| {
        let verified = verify(model, &certificate).ok()?;
        let mut order: Vec<usize> =
            Slot::all(board.cell).iter().map(|&slot| model.machine_shape(slot)).collect();
        // The bound must hold whichever machines stay in use, so the most capable come first.
        order.sort_by_key(|&shape| std::cmp::Reverse(certificate.machines[shape].value));
        verified.machines_needed(order.into_iter())
    });
    Some(in_use.saturating_sub(needed.max().unwrap_or(0)))
}

/// Constraint of the LP: an amount for each candidate, and the maximum sum over the emptied ones.
struct Row {
    amounts: Vec<u64>,
    most: u128,
}

fn rows(board: &Board<'_>, candidates: &[(u64, usize)]) -> Vec<Row> {
    let mut rows = vec![Row {
        amounts: candidates.iter().map(|&(weight, _)| weight).collect(),
        most: u128::from(board.limit_left()),
    }];
    let in_use: Vec<usize> = (0..board.row_count()).filter(|&row| board.receives(row)).collect();
    for r in 0..RESOURCE_COUNT {
        let free = |row: usize| u64::try_from(board.free(row)[r]).unwrap_or(0);
        // A machine that does not state the resource takes any amount.
        if in_use.iter().any(|&row| board.free(row)[r] == i64::MAX) {
            continue;
        }
        let used = |row: usize| -> u64 {
            board
                .tasks_on(row)
                .map(|task| u64::try_from(board.info(task).demand[r]).unwrap_or(0))
                .sum()
        };
        if in_use.iter().all(|&row| used(row) == 0) {
            continue;
        }
        rows.push(Row {
            amounts: candidates.iter().map(|&(_, row)| used(row) + free(row)).collect(),
            most: in_use.iter().map(|&row| u128::from(free(row))).sum(),
        });
    }
    rows
}

fn by_prices(board: &Board<'_>, candidates: &[(u64, usize)]) -> Result<usize, BoundError> {
    let rows = rows(board, candidates);
    let mut variables = ProblemVariables::new();
    let emptied: Vec<_> =
        candidates.iter().map(|_| variables.add(variable().min(0).max(1))).collect();
    let all: Expression = emptied.iter().sum();
    let mut problem = variables.maximise(all).using(highs).set_threads(1);
    let mut constraints = Vec::new();
    // Each row is divided by its maximum, so that the LP's numbers are near 1.
    for row in &rows {
        let mut sum = Expression::default();
        for (&amount, &emptied) in row.amounts.iter().zip(&emptied) {
            sum.add_mul(float(amount.into()) / float(row.most.max(1)), emptied);
        }
        constraints.push(problem.add_constraint(constraint!(sum <= 1)));
    }
    if candidates.is_empty() {
        return Ok(0);
    }
    let solved = problem.solve();
    let mut solution = solved.map_err(|source| BoundError::Solver { what: "repacking", source })?;
    let duals = solution.compute_dual();
    let prices: Vec<u128> = rows
        .iter()
        .zip(constraints)
        .map(|(row, constraint)| {
            let price = duals.dual(constraint).abs() / float(row.most.max(1));
            whole(price * float(1 << SCALE_LOG2))
        })
        .collect();
    Ok(proven(&rows, &prices, candidates.len()))
}

/// Returns the bound that prices, in units of 2^-SCALE_LOG2, prove.
fn proven(rows: &[Row], prices: &[u128], count: usize) -> usize {
    let one = 1_u128 << SCALE_LOG2;
    let mut sum = rows
        .iter()
        .zip(prices)
        .fold(0_u128, |sum, (row, price)| sum.saturating_add(row.most.saturating_mul(*price)));
    for candidate in 0..count {
        let taken = rows.iter().zip(prices).fold(0_u128, |taken, (row, price)| {
            taken.saturating_add(u128::from(row.amounts[candidate]).saturating_mul(*price))
        });
        sum = sum.saturating_add(one.saturating_sub(taken));
    }
    usize::try_from(sum >> SCALE_LOG2).unwrap_or(usize::MAX).min(count)
}

#[expect(clippy::cast_precision_loss, reason = "a solver computes in floats")]
fn float(amount: u128) -> f64 {
    amount as f64
}

/// Returns the whole part of a float that is not negative.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "saturates")]
fn whole(value: f64) -> u128 {
    value as u128
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_prices_prove_a_valid_bound() {
        // The machines take 2, 3 and 4 of a limit of 5. A price of 1/3 proves 5/3 + 1/3 = 2
        // machines.
        let rows = [Row { amounts: vec![2, 3, 4], most: 5 }];
        let third = (1_u128 << SCALE_LOG2).div_ceil(3);
        assert_eq!(proven(&rows, &[third], 3), 2);
        // A price of 0 proves 3, all machines. Too high a price gives a worse bound, never a wrong
        // one.
        assert_eq!(proven(&rows, &[0], 3), 3);
        assert_eq!(proven(&rows, &[1 << SCALE_LOG2], 3), 3);
    }
}
