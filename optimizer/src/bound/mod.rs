//! Lower bounds on the number of machines. Each method searches for prices; the module
//! [`certificate`](crate::certificate) describes what prices prove.
//!
//! - *volume*: a task's price is its charge of a single resource.
//! - *transport*: prices are the duals of an LP that spreads task shapes over machine shapes as
//!   fluids.
//! - *configuration*: prices are the duals of an LP over complete fillings of a machine, found by
//!   column generation.
//! - *worth*: bounds how much worth can be placed on given machines, not the number of machines.

mod configuration;
mod master;
mod round;
mod transport;
mod volume;
mod worth;

pub use configuration::Effort;
pub(crate) use configuration::{configuration, has_few_fillings};
pub use transport::transport;
pub use volume::volume;
pub use worth::{classes, worth};

use good_lp::ResolutionError;

use crate::infeasible::{self, Blame};
use crate::model::Model;

/// Reason for which a search found no bound.
#[derive(Debug, thiserror::Error)]
pub enum BoundError {
    /// A task fits on no machine.
    #[error("no {what} bound: some tasks fit on no machine, {blame}")]
    Infeasible {
        /// Name of the method whose LP has no solution.
        what: &'static str,
        /// Constraints that keep the tasks off all machines.
        blame: Blame,
    },
    /// The solver failed.
    #[error("no {what} bound: the solver failed: {source}")]
    Solver {
        /// Name of the method whose LP was not solved.
        what: &'static str,
        /// The solver's error.
        source: ResolutionError,
    },
}

impl BoundError {
    /// Makes the error for the LP `what` over a mix of machines, which the solver failed to solve.
    fn of(model: &Model, mix: &[u64], what: &'static str, source: ResolutionError) -> Self {
        match (&source, infeasible::of_model(model, mix)) {
            (ResolutionError::Infeasible, Some(blame)) => Self::Infeasible { what, blame },
            _ => Self::Solver { what, source },
        }
    }
}
