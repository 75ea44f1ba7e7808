//! Failures, each with what the user can do about it.
//!
//! A failure is printed on one line and has an exit code: 1 if the cell refuses or does not answer,
//! 2 if the input is bad.

use std::process::ExitCode;

use cell::live::Rejected;
use proto::reply::Unserved;

use crate::show;

const RECOVERY_HINT: &str = "if most replicas are lost for good, see `borgmaster recover --help`";

/// Reason why a command failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Failure {
    /// The user's input is bad.
    #[error("{0}")]
    BadInput(String),
    /// The cell was asked and rejected the request.
    #[error("{}", rejection(.0))]
    Rejected(Rejected),
    /// The log of the replica does not hold the index that was asked for.
    #[error("{0}")]
    NotInLog(Unserved),
    /// No replica can be reached, or none answers in time; or the same of a machine.
    #[error("{0}")]
    Unanswered(String),
    /// A job that the command has waited for did not succeed. The command ends with the job's exit code.
    #[error("{message}")]
    OfJob { message: String, code: u8 },
    /// Any other failure.
    #[error("{0}")]
    Failed(String),
}

impl Failure {
    /// Returns the exit code of the program.
    pub(crate) fn exit_code(&self) -> ExitCode {
        match self {
            Self::BadInput(_) => ExitCode::from(2),
            Self::OfJob { code, .. } => ExitCode::from(*code),
            Self::Rejected(_) | Self::NotInLog(_) | Self::Unanswered(_) | Self::Failed(_) => {
                ExitCode::from(1)
            }
        }
    }

    /// Appends a consequence of the failure.
    pub(crate) fn and(self, more: &str) -> Self {
        let text = format!("{self}; {more}");
        match self {
            Self::BadInput(_) => Self::BadInput(text),
            Self::OfJob { code, .. } => Self::OfJob { message: text, code },
            Self::Rejected(_) | Self::NotInLog(_) | Self::Unanswered(_) | Self::Failed(_) => {
                Self::Failed(text)
            }
        }
    }

    /// Prefixes the failure with the name of what it is about.
    pub(crate) fn about(self, what: &str) -> Self {
        match self {
            Self::Rejected(rejected) => Self::Failed(format!("{what}: {}", rejection(&rejected))),
            Self::Failed(problem) => Self::Failed(format!("{what}: {problem}")),
            Self::BadInput(problem) => Self::BadInput(format!("{what}: {problem}")),
            Self::NotInLog(_) | Self::Unanswered(_) | Self::OfJob { .. } => self,
        }
    }
}

/// Adds to an error of the client what the user can do.
impl From<client::Error> for Failure {
    fn from(error: client::Error) -> Self {
        use client::Error;
        match error {
            Error::BadInput(problem) => Self::BadInput(problem),
            Error::Rejected(rejected) => Self::Rejected(rejected),
            Error::NotInLog(unserved) => Self::NotInLog(unserved),
            Error::NobodyThere { .. } => Self::Unanswered(format!(
                "{error}; is a master running? `borgmaster --data DIR` starts one, \
                 --cell HOST:PORT or $BORGCFG_CELL tells borgcfg where it listens; {RECOVERY_HINT}"
            )),
            Error::TimedOut { .. } => Self::Unanswered(format!(
                "{error}; a larger --timeout waits longer; {RECOVERY_HINT}"
            )),
            Error::Unknown(_) => Self::Failed(format!(
                "{error}: see `borgcfg status` and `borgcfg replicas` before you repeat it; {RECOVERY_HINT}"
            )),
            Error::Refused(problem) | Error::Failed(problem) => Self::Failed(problem),
        }
    }
}

/// Reports a value from the user's input that is too large or malformed for a request.
impl From<proto::WireError> for Failure {
    fn from(error: proto::WireError) -> Self {
        Self::BadInput(error.to_string())
    }
}

/// Describes a rejection in units that people read, with what the user can do.
fn rejection(rejected: &Rejected) -> String {
    match rejected {
        Rejected::Quota { user, band, resource, asked, granted, used } => {
            let [asked, granted, used] =
                [asked, granted, used].map(|amount| show::amount(resource, *amount));
            format!(
                "user {user:?} has too little {resource} quota in the {band} band: {asked} more asked for, \
                 {granted} granted, {used} used; `borgcfg quota set {user} {band} …` grants it, \
                 and a priority below 100 needs none"
            )
        }
        Rejected::MoreThanTheCell { resource, asked, capacity } => {
            let [asked, capacity] = [asked, capacity].map(|amount| show::amount(resource, *amount));
            format!(
                "production quota of all users together would be {asked} of {resource}, and the cell has \
                 only {capacity}; `borgcfg quota` lists it by user"
            )
        }
        Rejected::Forbidden { .. } => format!(
            "{rejected}; an administrator can grant it with `borgcfg permissions`, \
             and --user NAME acts as another user"
        ),
        Rejected::Invalid { .. }
        | Rejected::Unknown { .. }
        | Rejected::NameTaken(_)
        | Rejected::Ended(_)
        | Rejected::InUse { .. }
        | Rejected::NothingToUndo(_)
        | Rejected::NoSession(_)
        | Rejected::Answered(_)
        | Rejected::TooManyAnswers(_) => rejected.to_string(),
    }
}
