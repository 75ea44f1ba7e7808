//! What the rows of all kinds of files have in common: values, names and limits.

use std::borrow::Cow;

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;

/// Stands between the items of a list in a text.
pub const LIST_SEPARATOR: char = '\u{1f}';

/// A field of a row.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'a> {
    /// No value.
    Missing,
    /// A text, which may stand for a number.
    Text(&'a str),
    /// A whole number.
    Int(i64),
    /// Any other number.
    Float(f64),
    /// Microseconds since 1970.
    Instant(i64),
    /// Seconds, whatever the name of the column says.
    Duration(f64),
}

impl<'a> Value<'a> {
    /// Returns the value as a name. `none` may well be one.
    #[inline]
    pub fn text(self) -> Option<Cow<'a, str>> {
        match self {
            Self::Missing => None,
            Self::Text(text) => Some(Cow::Borrowed(text)),
            Self::Int(number) | Self::Instant(number) => Some(number.to_string().into()),
            Self::Float(number) | Self::Duration(number) => {
                (!number.is_nan()).then(|| number.to_string().into())
            }
        }
    }

    /// Takes any tool's notation of a missing value for that.
    #[inline]
    pub fn stated(self) -> Self {
        match self {
            Self::Text(text) if is_missing(text.as_bytes()) => Self::Missing,
            Self::Float(number) if number.is_nan() => Self::Missing,
            Self::Missing
            | Self::Text(_)
            | Self::Int(_)
            | Self::Float(_)
            | Self::Instant(_)
            | Self::Duration(_) => self,
        }
    }

    /// Quotes the value for a message.
    pub fn quoted(self) -> String {
        quoted(&self.text().unwrap_or_default())
    }
}

/// What finds the header of a csv file.
pub struct Layout<'a> {
    /// Whether a text is the name of a column that the reader expects.
    pub is_known: &'a dyn Fn(&str) -> bool,
    /// The columns of a file that is published without a header.
    pub without_header: &'a [&'a str],
}

/// The rows of one kind of file.
pub trait Rows {
    /// Returns the names of the columns.
    fn names(&self) -> &[String];

    /// Says that a column will be read. Others may be missing.
    fn want(&mut self, _column: usize) {}

    /// Goes to the next row. After a wrong row there may be more.
    fn advance(&mut self) -> Option<Result<(), TraceError>>;

    /// Returns a field of the current row.
    fn get(&self, column: usize) -> Value<'_>;

    /// Returns the line of the current row.
    fn line(&self) -> u64;

    /// Returns how often the header is repeated above the current row.
    fn repeated_header_count(&self) -> u64 {
        0
    }

    /// Returns the next row without going there; nothing for a kind of file that cannot have a row of units.
    fn peek(&mut self) -> Vec<String> {
        Vec::new()
    }

    /// Whether one of these texts may be part of the rows that follow.
    fn may_contain(&self, _texts: &[String]) -> bool {
        true
    }

    /// Returns a bound for the bytes of any field of the row.
    fn length_bound(&self) -> usize {
        usize::MAX
    }

    /// Parses a number in the file's notation.
    fn number(&self, text: &str) -> Option<f64> {
        text.parse().ok()
    }

    /// Returns the number of rows, if the file states it.
    fn stated_count(&self) -> Option<u64> {
        None
    }

    /// Returns the bytes that have been read, up to the length of the text, if the file is a text that is read in order.
    fn bytes_read(&self) -> Option<std::ops::Range<usize>> {
        None
    }

    /// Whether the file states the type of each column, so that digits in a column of text are meant as text.
    fn has_types(&self) -> bool {
        false
    }

    /// Whether a field that is 0 may have been left out, as JSON from Protocol Buffers does.
    fn omits_zeros(&self) -> bool {
        false
    }

    /// Reports skipped lines.
    fn report(&mut self, _examiner: &mut Examiner) {}
}

/// Most bytes of a field that is read. Our own limit, which holds a list of 100,000 dependencies.
pub const FIELD_BYTES_MAX: usize = 1 << 20;

/// No name of a column that is recognised is longer.
pub(crate) const KNOWN_NAME_BYTES_MAX: usize = 1000;

/// Completes a sentence about a value that is too long.
pub fn too_long(text: &str, bytes_max: usize) -> String {
    format!("{} has {} bytes, more than the limit of {bytes_max}", quoted(text), text.len())
}

/// Returns a name without signs, in lower case.
pub fn plain(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Returns the nearest integer.
#[expect(
    clippy::cast_possible_truncation,
    reason = "the cast saturates, and callers check the range"
)]
#[inline]
pub fn rounded(number: f64) -> i64 {
    (number + 0.5_f64.copysign(number)) as i64
}

/// Splits a list, as any tool writes one. Blanks may be part of an item.
pub fn items(list: &str) -> impl Iterator<Item = &str> {
    let is_separator = |c: char| ",;|\n[]'\"".contains(c) || c == LIST_SEPARATOR;
    list.split(is_separator).map(str::trim).filter(|item| !item.is_empty())
}

/// Notations of a missing value, in lower case, as used by R, pandas, Python, SQL dumps,
/// spreadsheets, SAS and people.
pub const MISSING: &[&[u8]] = &[
    b"", b"na", b"n/a", b"nan", b"-nan", b"nat", b"none", b"null", b"nil", b"missing", b"<na>",
    b"#n/a", b"#na", b"\\n", b".", b"-", b"--",
];

/// Length of the longest entry of [`MISSING`].
pub const LONGEST_MISSING: usize = 7;

/// Returns whether a field, given without surrounding white space, stands for a missing value.
#[inline]
pub(crate) fn is_missing(field: &[u8]) -> bool {
    field.len() <= LONGEST_MISSING
        && !field.first().is_some_and(u8::is_ascii_digit)
        && MISSING.iter().any(|missing| missing.eq_ignore_ascii_case(field))
}

/// What to say about a Parquet file in a build without the feature `parquet`.
pub const NO_PARQUET: &str = "this build has no Parquet: `make build` makes one that has";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_values_are_known_in_any_tools_spelling() {
        let missing = [
            "", "NA", "N/A", "n/a", "nan", "NaN", "NAN", "None", "none", "NULL", "null", "#N/A",
            "<NA>", "\\N", "-",
        ];
        for text in missing {
            assert!(is_missing(text.as_bytes()), "{text}");
        }
        for text in ["0", "T4", "nano", "A", "-1", "0.0"] {
            assert!(!is_missing(text.as_bytes()), "{text}");
        }
        assert_eq!(MISSING.iter().map(|text| text.len()).max(), Some(LONGEST_MISSING));
    }
}
