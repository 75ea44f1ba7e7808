//! Input files: finds them, reads and unpacks them, and hashes them.
//!
//! In: paths as users write them. Out: bytes and text, however the file was saved or packed.
//! Whatever concerns all formats alike is here, so that each reader gets clean text.

mod file;
mod foreign;
mod hash;
mod listing;
mod packing;
pub(crate) mod scope;
pub(crate) mod watch;
mod workbook;

use std::path::Path;
use std::sync::Arc;

use crate::error::{TraceError, one_line};

pub(crate) use file::{InputFile, PIECE_BYTES, Text};
pub(crate) use hash::InputHash;
pub(crate) use listing::{Reach, documents, files_in, find_table, listed};
pub(crate) use packing::unpacked;
pub(crate) use scope::path;

/// A line of a file. The default is no line of any.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Place {
    /// The file, as messages name it.
    pub(crate) file: Arc<str>,
    /// The line, from 1.
    pub(crate) line: u64,
}

impl Place {
    /// Returns an error about one field of this line.
    pub(crate) fn field(&self, field: impl Into<String>, problem: impl Into<String>) -> TraceError {
        TraceError::Field {
            file: self.file.to_string(),
            line: self.line,
            field: field.into(),
            problem: problem.into(),
        }
    }
}

/// Returns a path as messages name it.
pub(crate) fn label(path: &Path) -> String {
    one_line(&path.to_string_lossy())
}

/// Returns the error for a file or folder that cannot be read.
pub(crate) fn unreadable(path: &Path, error: &std::io::Error) -> TraceError {
    TraceError::Unreadable { file: label(path), problem: format!("cannot read: {error}") }
}

/// Returns a hint to append to a YAML parser's message about `line`, or an empty text. Text copied
/// from a web page may contain no-break spaces, which YAML takes for letters; the error then
/// appears on the same or a later line.
pub(crate) fn odd_blank(text: &str, line: u64) -> String {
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
    fn a_leading_tilde_is_the_home_folder() {
        let home = std::env::home_dir().unwrap();
        assert_eq!(path("~/cells/a.yaml"), home.join("cells/a.yaml"));
        assert_eq!(path("~"), home);
        for plain in ["a/~/b", "~ann/b", "-", "/a", ""] {
            assert_eq!(path(plain), Path::new(plain));
        }
    }
}
