//! Errors from reading a trace. Each message is one line that names the file, the line and the
//! field.

use std::fmt;

pub use warnings::quoted;

/// An error from reading a trace.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TraceError {
    /// The source names an unknown format.
    UnknownFormat {
        /// The source as given.
        given: String,
        /// The names of all formats.
        known: Vec<&'static str>,
    },
    /// The source names a format, but lacks what the format needs.
    BadSource {
        /// The source as given.
        given: String,
        /// The problem, in most cases with the right form of such a source.
        problem: String,
    },
    /// A file or folder cannot be read at all.
    Unreadable {
        /// The file or folder.
        file: String,
        /// The problem.
        problem: String,
    },
    /// A file is damaged or ends early, so that the rest of it cannot be read.
    BrokenOff {
        /// The file.
        file: String,
        /// The line at which reading stopped, from 1.
        line: u64,
        /// The problem.
        problem: String,
    },
    /// A line, row or entry is wrong.
    Row {
        /// The file.
        file: String,
        /// The line, from 1.
        line: u64,
        /// The problem.
        problem: String,
    },
    /// A field is wrong.
    Field {
        /// The file.
        file: String,
        /// The line, from 1.
        line: u64,
        /// The field's name.
        field: String,
        /// The problem.
        problem: String,
    },
    /// A field of a named machine, alloc set, job or Kubernetes object is wrong.
    Entry {
        /// The file.
        file: String,
        /// The line, from 1.
        line: u64,
        /// The entry: its kind and name.
        entry: String,
        /// The field's path in the entry.
        field: String,
        /// The problem.
        problem: String,
    },
    /// The trace has no machine or no job, so there is nothing to pack.
    Empty {
        /// The source as given.
        given: String,
        /// The missing kind of object, in the singular.
        what: &'static str,
    },
}

impl fmt::Display for TraceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let message = match self {
            Self::UnknownFormat { given, known } => {
                format!("unknown trace format in {given:?}; known are `{}`", known.join("`, `"))
            }
            Self::BadSource { given, problem } => format!("trace {given:?}: {problem}"),
            Self::Unreadable { file, problem } => format!("{file}: {problem}"),
            Self::BrokenOff { file, line, problem } | Self::Row { file, line, problem } => {
                format!("{file}:{line}: {problem}")
            }
            Self::Field { file, line, field, problem } => {
                format!("{file}:{line}: field `{field}`: {problem}")
            }
            Self::Entry { file, line, entry, field, problem } => {
                format!("{file}:{line}: {entry}: field `{field}`: {problem}")
            }
            Self::Empty { given, what } => format!("trace {given:?} is empty: it has no {what}"),
        };
        // Any part may repeat what a file says, and control characters must not reach a terminal.
        f.write_str(&one_line(&message))
    }
}

/// Replaces control characters, which file names and parsers' messages may contain, by spaces.
pub fn one_line(text: &str) -> String {
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).collect()
}

/// Returns a hint to append to a YAML parser's message about `line`, or an empty text. Text copied
/// from a web page may contain no-break spaces, which YAML takes for letters; the error then
/// appears on the same or a later line.
pub fn odd_blank(text: &str, line: u64) -> String {
    let count = usize::try_from(line).unwrap_or(usize::MAX);
    let mut lines = (1..).zip(text.lines()).take(count);
    match lines.find(|(_, line)| line.contains('\u{a0}')) {
        None => String::new(),
        Some((line, _)) => {
            format!("; line {line} has a no-break space (U+00A0) where YAML wants a plain one")
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quoted_texts_stay_short_and_on_one_line() {
        let check = |text: &str, expected: &str| assert_eq!(quoted(text), expected);
        check("-0.5", r#""-0.5""#);
        check("a\nb", r#""a\nb""#);
        assert_eq!(quoted(&"ä".repeat(1000)).chars().count(), 60 + 3);
        assert_eq!(one_line("a\r\nb"), "a  b");
    }
}
