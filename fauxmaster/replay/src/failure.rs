//! Why a replay has no valid result.

use std::fmt;

use crate::report::Unbalanced;

/// Error: a replay has no valid result.
#[derive(Debug)]
pub enum Failure {
    /// Tasks were lost or counted twice.
    Unbalanced(Unbalanced),
    /// The replay was stopped because it made no progress or broke an invariant. The text gives the user the cause.
    Stopped(String),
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
            Self::Stopped(message) => f.write_str(message),
        }
    }
}

impl std::error::Error for Failure {}
