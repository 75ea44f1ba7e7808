//! Why a replay has no valid result.

use std::fmt;

use warnings::Warning;

use crate::replayed::Replayed;
use crate::report::{Report, Unbalanced};

/// Error: a replay has no valid result.
#[derive(Debug)]
pub enum Failure {
    /// Tasks were lost or counted twice.
    Unbalanced(Unbalanced),
    /// The replay was stopped because it made no progress or broke an invariant.
    Stopped {
        /// The cause, for the user.
        message: String,
        /// The report up to the stop.
        report: Box<Replayed>,
    },
}

impl Failure {
    /// Converts the failure for the functions whose only error is [`Unbalanced`]. A stopped replay gives its report up to the
    /// stop, with the cause as the first warning.
    ///
    /// # Errors
    /// If tasks were lost or counted twice.
    pub fn into_partial_report(self) -> Result<Report, Unbalanced> {
        match self {
            Self::Unbalanced(error) => Err(error),
            Self::Stopped { message, report } => {
                let Replayed { report, mut warnings } = *report;
                warnings.insert(0, Warning::Stopped { cause: message });
                Ok(Replayed::new(report, warnings).report)
            }
        }
    }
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
            Self::Stopped { message, .. } => f.write_str(message),
        }
    }
}

impl std::error::Error for Failure {}
