//! Where something is in a file.

use std::sync::Arc;

use warnings::Problem;

use crate::error::TraceError;

/// A line of a file. The default is no line of any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// The file, as messages name it.
    pub file: Arc<str>,
    /// The line, from 1.
    pub line: u64,
}

impl Place {
    /// Returns an error about one field of this line.
    pub fn field(&self, field: impl Into<String>, problem: impl Into<Problem>) -> TraceError {
        TraceError::Field {
            file: self.file.to_string(),
            line: self.line,
            field: field.into(),
            problem: problem.into(),
        }
    }
}
