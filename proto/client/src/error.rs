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
    #[error("{0}; the change may have been made or not")]
    Unknown(String),
    /// The replica does not know the caller, or does not let the caller ask this.
    #[error("{0}")]
    Refused(String),
    /// Any other failure.
    #[error("{0}")]
    Failed(String),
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
