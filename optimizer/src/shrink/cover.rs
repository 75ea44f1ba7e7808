//! Gives the solver the packing as a set-covering problem: which fillings to use, and how often.
//!
//! At any prices, the fillings of a packing fall short of the dearest ones by no more in all than the machines' value
//! exceeds the price of the tasks. At the prices of a tight bound few fillings are that good, and the program gets them
//! all. Otherwise it gets the best of the configuration bound's. Its solution is carried out under all rules, and tasks
//! that these refuse wait.

use std::collections::{BTreeMap, BTreeSet};

use good_lp::solvers::highs::highs;
use good_lp::{
    Expression, ProblemVariables, ResolutionError, Solution, SolverModel, constraint, variable,
};

use super::board::{Bin, Board};
use super::quick::first_fit;
use crate::budget::Meter;
use crate::fillings::{Column, Fillings};
use crate::proof::Proofs;
use crate::solver::limited;

/// Most columns of a program, and most nodes of its solve.
const COLUMNS_MAX: usize = 3000;
const NODES: i32 = 100;

/// Work of listing the fillings, in looks at a task, and the steps that it counts as.
const LISTING_WORK: u64 = 20_000_000;
const LISTING_STEPS: u64 = 5000;

/// A solve counts as a step for so many cells of its matrix.
const CELLS_A_STEP: usize = 4;

/// Share of a task's price that its size makes up, so that every task has one and waste in any resource counts.
const SHARE_OF_SIZE: f64 = 0.02;

/// Most seconds of a solve under a budget of time, for which ctrl-c may have to wait.
const SECONDS_MAX: f64 = 5.0;

/// Packs the board's items anew on its first `count` bins, if the solver finds a way within the budget. Returns whether
/// it did; some items may wait all the same.
pub(super) fn cover(
    board: &mut Board<'_, '_>,
    count: usize,
    proofs: &Proofs,
    meter: &mut Meter,
) -> Result<bool, ResolutionError> {
    let model = board.problem.model;
    let (mut items, mut rows) =
        (vec![Vec::new(); model.tasks.len()], vec![Vec::new(); model.machines.len()]);
    board.to_place().into_iter().for_each(|it| items[board.items[it].shape].push(it));
    (0..count).for_each(|row| rows[board.bins[row].shape].push(row));
    if !meter.spend(LISTING_STEPS) {
        return Ok(false);
    }
    let columns = columns(board, &items, &rows, proofs);
    if columns.is_empty() || !meter.spend((columns.len() * items.len() / CELLS_A_STEP) as u64) {
        return Ok(false);
    }
    let seconds = meter.time_left().map(|left| (left.as_secs_f64() / 3.0).min(SECONDS_MAX));
    let Some(chosen) = solve(&columns, &items, &rows, seconds)? else { return Ok(false) };
    board.reset(board.bins[..count].iter().map(Bin::emptied).collect(), Vec::new());
    for Column { shape, filling } in chosen {
        let Some(row) = rows[*shape].pop() else { continue };
        for &(task, count) in filling {
            items[task]
                .extract_if(.., |it| board.try_put(*it, row))
                .take(usize::try_from(count).unwrap_or(usize::MAX))
                .for_each(drop);
        }
    }
    board.waiting = items.concat();
    first_fit(board);
    Ok(true)
}

/// Returns the price of each task shape; those of all tasks add up to 1.
fn prices(board: &Board<'_, '_>, items: &[Vec<usize>], proofs: &Proofs) -> Vec<f64> {
    let certificate = proofs.all.last().map_or(board.problem.prices, |it| &it.certificate);
    let duals: Vec<f64> = certificate.tasks.iter().map(|it| it.price as f64).collect();
    let sizes: Vec<f64> = items
        .iter()
        .map(|it| it.first().map_or(0.0, |&it| board.shares(it).sum::<f64>().max(1e-9)))
        .collect();
    let [all_duals, all_sizes] = [&duals, &sizes].map(|of| total(of, items).max(f64::MIN_POSITIVE));
    let price = |at: usize| {
        (1.0 - SHARE_OF_SIZE) * duals[at] / all_duals + SHARE_OF_SIZE * sizes[at] / all_sizes
    };
    (0..items.len()).map(|at| if items[at].is_empty() { 0.0 } else { price(at) }).collect()
}

fn total(amounts: &[f64], members: &[Vec<usize>]) -> f64 {
    amounts.iter().zip(members).map(|(amount, members)| amount * members.len() as f64).sum()
}

/// Returns the fillings that a packing of these items on these bins may use, both given by shape.
fn columns(
    board: &Board<'_, '_>,
    items: &[Vec<usize>],
    rows: &[Vec<usize>],
    proofs: &Proofs,
) -> Vec<Column> {
    let (prices, work) = (prices(board, items, proofs), LISTING_WORK / rows.len() as u64);
    let mut all: Vec<Fillings> =
        (0..rows.len()).map(|shape| Fillings::new(board.problem.model, shape, &prices)).collect();
    let (mut values, mut is_complete) = (vec![0.0; rows.len()], true);
    for (fillings, value) in all.iter_mut().zip(&mut values) {
        is_complete &= fillings.visit(fillings.branches(), 0.0, work, &mut |price, _| {
            *value = price;
            price * (1.0 + 1e-12)
        });
    }
    let slack = total(&values, rows) - total(&prices, items) + 1e-9;
    let mut found = Vec::new();
    for (shape, fillings) in all.iter_mut().enumerate().filter(|it| !rows[it.0].is_empty()) {
        let floor = values[shape] - slack;
        is_complete = is_complete
            && fillings.visit(fillings.branches(), floor, work, &mut |_, filling| {
                found.push(Column { shape, filling });
                if found.len() > COLUMNS_MAX { f64::INFINITY } else { floor }
            });
    }
    if is_complete && found.len() <= COLUMNS_MAX {
        return found;
    }
    let loss = |it: &Column| {
        values[it.shape]
            - it.filling.iter().map(|&(task, count)| prices[task] * count as f64).sum::<f64>()
    };
    let known: BTreeSet<Column> = proofs
        .columns
        .iter()
        .cloned()
        .chain(board.bins.iter().map(|bin| column_of(board, bin)))
        .collect();
    let mut known: Vec<Column> =
        known.into_iter().filter(|it| !rows[it.shape].is_empty() && loss(it) <= slack).collect();
    known.sort_by(|a, b| loss(a).total_cmp(&loss(b)));
    known.truncate(COLUMNS_MAX);
    known
}

fn column_of(board: &Board<'_, '_>, bin: &Bin) -> Column {
    let mut counts = BTreeMap::new();
    bin.items.iter().for_each(|&it| *counts.entry(board.items[it].shape).or_default() += 1);
    Column { shape: bin.shape, filling: counts.into_iter().collect() }
}

/// Returns a filling for each bin that is used; `None` if the solver found no cover.
fn solve<'a>(
    columns: &'a [Column],
    items: &[Vec<usize>],
    rows: &[Vec<usize>],
    seconds: Option<f64>,
) -> Result<Option<Vec<&'a Column>>, ResolutionError> {
    let mut variables = ProblemVariables::new();
    let uses = variables.add_vector(variable().integer().min(0), columns.len());
    let (mut placed, mut filled) =
        (vec![Expression::default(); items.len()], vec![Expression::default(); rows.len()]);
    for (column, &used) in columns.iter().zip(&uses) {
        filled[column.shape].add_mul(1.0, used);
        column.filling.iter().for_each(|&(task, count)| placed[task].add_mul(count as f64, used));
    }
    let problem = variables.minimise(uses.iter().sum::<Expression>()).using(highs);
    let mut problem = limited(problem, NODES, seconds).set_option("mip_max_improving_sols", 1);
    for (placed, items) in placed.into_iter().zip(items) {
        problem.add_constraint(constraint!(placed >= items.len() as f64));
    }
    for (filled, rows) in filled.into_iter().zip(rows) {
        problem.add_constraint(constraint!(filled <= rows.len() as f64));
    }
    let solution = match problem.solve() {
        Err(ResolutionError::Infeasible | ResolutionError::Other("NoSolutionFound")) => {
            return Ok(None);
        }
        solved => solved?,
    };
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a count of machines"
    )]
    let repeated =
        |(column, used)| std::iter::repeat_n(column, solution.value(used).round() as usize);
    Ok(Some(columns.iter().zip(uses).flat_map(repeated).collect()))
}
