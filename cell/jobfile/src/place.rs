//! Places of entries, as messages name them.

use std::fmt;

use cell::spec::SpecError;

use crate::Lines;

/// Place of an entry, which messages show as `FILE:LINE: job NAME`.
#[derive(Clone, Debug)]
pub enum Place {
    /// In a file that was read.
    InFile {
        /// Name of the file.
        file: String,
        /// Lines of the entry.
        lines: Lines,
        /// Kind and name of the entry, such as `job web`.
        entry: String,
    },
    /// Known by this text alone, such as from a saved plan.
    Named(String),
}

impl Place {
    /// Returns the place with the line of a field.
    #[must_use]
    pub fn of(&self, field: &str) -> String {
        self.at(|lines| lines.of(field))
    }

    fn at(&self, line: impl Fn(&Lines) -> u64) -> String {
        match self {
            Self::InFile { file, lines, entry } => format!("{file}:{}: {entry}", line(lines)),
            Self::Named(name) => name.clone(),
        }
    }

    /// Returns the message about a field's mistake.
    pub(crate) fn message(&self, SpecError { field, problem }: SpecError) -> String {
        format!("{}: field `{field}`: {problem}", self.of(&field))
    }
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.at(Lines::first))
    }
}
