//! Errors from reading a trace. Each message is one line that names the file, the line and the
//! field.

use std::fmt;

use warnings::{Problem, problem};
pub use warnings::{one_line, quoted};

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
        problem: Problem,
    },
    /// A file or folder cannot be read at all.
    Unreadable {
        /// The file or folder.
        file: String,
        /// The problem.
        problem: Problem,
    },
    /// A file is damaged or ends early, so that the rest of it cannot be read.
    BrokenOff {
        /// The file.
        file: String,
        /// The line at which reading stopped, from 1.
        line: u64,
        /// The problem.
        problem: Problem,
    },
    /// A line, row or entry is wrong.
    Row {
        /// The file.
        file: String,
        /// The line, from 1.
        line: u64,
        /// The problem.
        problem: Problem,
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
        problem: Problem,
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
        problem: Problem,
    },
    /// The trace has no machine or no job, so there is nothing to pack.
    Empty {
        /// The source as given.
        given: String,
        /// The missing kind of object, in the singular.
        what: &'static str,
    },
}

impl From<TraceError> for Problem {
    fn from(error: TraceError) -> Self {
        let problem = match error {
            TraceError::UnknownFormat { given, known } => problem!(
                UnknownFormat,
                "unknown trace format in {trace:#?}; known are `{formats}`",
                trace = given,
                formats = known.join("`, `")
            ),
            TraceError::BadSource { given, problem } => {
                problem!(BadSource, "trace {trace:#?}: {problem}", trace = given, problem)
            }
            TraceError::Unreadable { file, problem } => {
                problem!(Unreadable, "{file}: {problem}", file, problem)
            }
            TraceError::BrokenOff { file, line, problem } => {
                problem!(BrokenOff, "{file}:{line}: {problem}", file, line, problem)
            }
            TraceError::Row { file, line, problem } => {
                problem!(BadRow, "{file}:{line}: {problem}", file, line, problem)
            }
            TraceError::Field { file, line, field, problem } => {
                problem!(
                    BadField,
                    "{file}:{line}: field `{field}`: {problem}",
                    file,
                    line,
                    field,
                    problem
                )
            }
            TraceError::Entry { file, line, entry, field, problem } => problem!(
                BadField,
                "{file}:{line}: {entry}: field `{field}`: {problem}",
                file,
                line,
                entry,
                field,
                problem
            ),
            TraceError::Empty { given, what } => {
                problem!(
                    EmptyTrace,
                    "trace {trace:#?} is empty: it has no {what}",
                    trace = given,
                    what
                )
            }
        };
        problem.on_one_line()
    }
}

impl fmt::Display for TraceError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Problem::from(self.clone()).fmt(f)
    }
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
