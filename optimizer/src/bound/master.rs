//! The master LP of column generation, which keeps its basis while it gains columns.
//!
//! It minimises the number z of machines. Variable x(t, f) is the number of machines of shape t with filling f. All tasks
//! are in some filling, and each shape has at most its share of z.

use std::collections::BTreeSet;

use good_lp::ResolutionError;
use highs::{ColProblem, HighsModelStatus, Row, Sense};

use crate::fillings::Column;
use crate::model::Model;

/// HiGHS's number for the primal simplex method, whose basis stays feasible when columns are added.
const PRIMAL_SIMPLEX: i32 = 4;

pub(super) struct Master {
    /// `None` after a failure.
    lp: Option<highs::Model>,
    tasks: Vec<Row>,
    machines: Vec<Row>,
    known: BTreeSet<Column>,
}

/// A solution of the dual LP, in machines.
#[derive(Clone, Debug)]
pub(super) struct Duals {
    /// By task shape.
    pub prices: Vec<f64>,
    /// By machine shape.
    pub values: Vec<f64>,
}

impl Master {
    /// Begins with fillings of a single task shape each, which give the LP a solution.
    pub(super) fn new(model: &Model, shares: &[f64]) -> Self {
        let mut problem = ColProblem::default();
        let tasks = model.tasks.iter().map(|task| problem.add_row(task.count as f64..)).collect();
        let machines: Vec<Row> = shares.iter().map(|_| problem.add_row(..=0.0)).collect();
        problem.add_column(
            1.0,
            0.0..,
            machines.iter().zip(shares).map(|(&row, share)| (row, -share)),
        );
        let mut lp = problem.optimise(Sense::Minimise);
        lp.set_option("threads", 1);
        lp.set_option("simplex_strategy", PRIMAL_SIMPLEX);
        let mut master = Self { lp: Some(lp), tasks, machines, known: BTreeSet::new() };
        for (task, of) in model.tasks.iter().enumerate() {
            for shape in
                (0..shares.len()).filter(|&shape| shares[shape] > 0.0 && model.fits(task, shape))
            {
                let fitting = model.machines[shape]
                    .capacity
                    .iter()
                    .zip(&of.demand)
                    .filter_map(|(has, &asked)| has.checked_div(asked));
                master
                    .add(Column { shape, filling: vec![(task, fitting.fold(of.most, u64::min))] });
            }
        }
        master
    }

    /// Adds a column; returns whether it is new.
    pub(super) fn add(&mut self, column: Column) -> bool {
        if let Some(lp) = self.lp.as_mut().filter(|_| !self.known.contains(&column)) {
            let tasks =
                column.filling.iter().map(|&(task, count)| (self.tasks[task], count as f64));
            lp.add_col(0.0, 0.0.., tasks.chain([(self.machines[column.shape], 1.0)]));
        }
        self.known.insert(column)
    }

    /// Solves the LP; `None` if that takes more than the work that is left.
    pub(super) fn solve(&mut self, work_left: &mut u64) -> Result<Option<Duals>, ResolutionError> {
        let Some(mut lp) = self.lp.take() else { return Ok(None) };
        // The work of an iteration, in looks at a task. Measured on vector packing.
        let each = (20 * self.tasks.len() + 4 * self.known.len()) as u64;
        lp.set_option(
            "simplex_iteration_limit",
            i32::try_from(*work_left / each.max(1)).unwrap_or(i32::MAX),
        );
        let solved =
            lp.try_solve().map_err(|status| ResolutionError::Str(format!("{status:?}")))?;
        *work_left =
            work_left.saturating_sub(each * solved.simplex_iteration_count().unsigned_abs());
        let status = solved.status();
        if status == HighsModelStatus::ReachedIterationLimit {
            return Ok(None);
        } else if status == HighsModelStatus::Infeasible {
            return Err(ResolutionError::Infeasible);
        } else if status != HighsModelStatus::Optimal {
            return Err(ResolutionError::Str(format!("{status:?}")));
        }
        let solution = solved.get_solution();
        self.lp = Some(solved.into());
        let (prices, values) = solution.dual_rows().split_at(self.tasks.len());
        let [prices, values] = [(prices, 1.0), (values, -1.0)]
            .map(|(all, sign)| all.iter().map(|it| (it * sign).max(0.0)).collect());
        Ok(Some(Duals { prices, values }))
    }

    pub(super) fn into_columns(self) -> Vec<Column> {
        self.known.into_iter().collect()
    }
}
