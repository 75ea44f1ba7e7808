//! Why a replay has no valid result.

use std::fmt;

use warnings::Problem;

use crate::report::Unbalanced;

/// Error: a replay has no valid result.
#[derive(Debug)]
pub enum Failure {
    /// Tasks were lost or counted twice.
    Unbalanced(Unbalanced),
    /// The replay was stopped because it made no progress or broke an invariant.
    Stopped(Problem),
}

impl From<Unbalanced> for Failure {
    fn from(error: Unbalanced) -> Self {
        Self::Unbalanced(error)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unbalanced(error) => error.fmt(f),
            Self::Stopped(problem) => problem.fmt(f),
        }
    }
}

impl std::error::Error for Failure {}
