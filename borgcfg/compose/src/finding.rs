//! Findings and errors of an import, each on one line.

use std::fmt;

use serde::Serialize;

/// How much of a field's meaning a job has, from all to none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Level {
    /// The job does what the field says.
    Kept,
    /// The program should work as before, but there is something to know.
    Noted,
    /// The job behaves differently, or somebody has to act before it runs.
    Changed,
    /// A cell cannot do what the field says.
    Impossible,
}

impl fmt::Display for Level {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Kept => "kept",
            Self::Noted => "noted",
            Self::Changed => "changed",
            Self::Impossible => "impossible",
        })
    }
}

/// The outcome for one field of an imported file. Shown as `FILE:LINE: FIELD: TEXT`, without the level.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// How much of the field's meaning is left.
    pub level: Level,
    /// File that has the field.
    pub file: String,
    /// Line of the field, from 1.
    pub line: u64,
    /// Path of the field, such as `services.web.ports[0]`.
    pub field: String,
    /// Outcome in words. It never quotes a value of a service's environment.
    pub text: String,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}: {}: {}", self.file, self.line, self.field, self.text)
    }
}

/// Reason why there is no result, on one line.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// A mistake at some place of a file.
    #[error("{file}:{line}: {field}{}{problem}", if field.is_empty() { "" } else { ": " })]
    At {
        /// File that has the mistake.
        file: String,
        /// Line of the mistake, from 1.
        line: u64,
        /// Path of the field; empty for a mistake outside of all fields.
        field: String,
        /// Description of the mistake.
        problem: String,
    },
    /// A whole file or an option that is of no use.
    #[error("{subject}: {problem}")]
    About {
        /// The file or the option.
        subject: String,
        /// Description of the problem.
        problem: String,
    },
}

impl Error {
    pub(crate) fn at(file: &str, line: u64, field: &str, problem: impl fmt::Display) -> Self {
        Self::At { file: one_line(file), line, field: one_line(field), problem: one_line(problem) }
    }

    pub(crate) fn about(subject: impl fmt::Display, problem: impl fmt::Display) -> Self {
        Self::About { subject: one_line(subject), problem: one_line(problem) }
    }
}

/// Returns whether a character could end a line, steer a terminal, or is not allowed in YAML.
pub(crate) fn is_unprintable(c: char) -> bool {
    c.is_control() || matches!(c, '\u{2028}'..='\u{202e}' | '\u{feff}' | '\u{fffe}' | '\u{ffff}')
}

/// Returns a text as one printable line, which is safe in a message and in a comment.
pub(crate) fn one_line(text: impl fmt::Display) -> String {
    /// Longest part of a message. Our own limit: only quoted input gets longer.
    const CHARS_MAX: usize = 1000;
    let printable = |c| if is_unprintable(c) { ' ' } else { c };
    text.to_string().chars().take(CHARS_MAX).map(printable).collect()
}
