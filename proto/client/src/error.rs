//! Failures of requests.

use std::time::Duration;

use cell::live::Rejected;
use proto::WireError;
use proto::reply::Unserved;

/// Reason why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A value of the request is malformed or too long, or an address is not `HOST:PORT`.
    #[error("{0}")]
    BadInput(String),
    /// The cell rejected the request.
    #[error("{0}")]
    Rejected(Rejected),
    /// The log of the replica does not hold the index that was asked for.
    #[error("{0}")]
    NotInLog(Unserved),
    /// No replica can be reached.
    #[error("no replica answers at {at}: {why}")]
    NobodyThere {
        /// Addresses that were tried.
        at: String,
        /// Reason why the last attempt failed.
        why: String,
    },
    /// No answer came in time.
    #[error("no answer within {timeout:?}; last attempt: {why}")]
    TimedOut {
        /// Time that was allowed.
        timeout: Duration,
        /// Reason why the last attempt failed.
        why: String,
    },
    /// Nobody knows whether the request was carried out, and it may not be sent again.
    #[error("{0}; the change may have been made or not, and may still take effect later")]
    Unknown(String),
    /// The replica does not know the caller, or does not let the caller ask this.
    #[error("{0}")]
    Refused(String),
    /// Any other failure.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    /// Turns the error of a change that was sent, but got no verdict of the cell, into [`Error::Unknown`]. A replica may have
    /// the change in its log, and commit it once it has room on its disk or a majority again.
    #[must_use]
    pub fn of_sent_change(self) -> Self {
        match self {
            Self::NobodyThere { .. } | Self::TimedOut { .. } | Self::Failed(_) => {
                Self::Unknown(self.to_string())
            }
            Self::BadInput(_)
            | Self::Rejected(_)
            | Self::NotInLog(_)
            | Self::Unknown(_)
            | Self::Refused(_) => self,
        }
    }
}

/// Reports a value that is too large or malformed for a request.
impl From<WireError> for Error {
    fn from(error: WireError) -> Self {
        Self::BadInput(error.to_string())
    }
}

/// Returns the error for an answer that does not match the question.
#[must_use]
pub fn wrong_answer() -> Error {
    Error::Failed(
        "the answer does not match the request; the master may be of another version".to_owned(),
    )
}
