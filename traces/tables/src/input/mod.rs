//! Input files: finds them, reads and unpacks them, and hashes them.
//!
//! In: paths as users write them. Out: bytes and text, however the file was saved or packed.
//! Whatever concerns all formats alike is here, so that each reader gets clean text.

mod file;
mod foreign;
mod hash;
mod listing;
pub(crate) mod long_text;
mod packing;
pub mod scope;
mod tar_archive;
pub mod watch;
mod workbook;

use std::path::Path;

use traces_model::error::{TraceError, one_line};

pub use file::{InputFile, PIECE_BYTES, Text};
pub use hash::InputHash;
pub use listing::{Reach, documents, files_in, find_table, listed};
pub use packing::unpacked;
pub use scope::path;

/// What a file is whose text does not fit the memory.
const TOO_LONG: &str = "too long for the memory that is left, which has to hold all of it once: cut it into a file with fewer rows";

/// Returns a path as messages name it.
pub fn label(path: &Path) -> String {
    one_line(&path.to_string_lossy())
}

/// Returns the error for a file or folder that cannot be read.
pub fn unreadable(path: &Path, error: &std::io::Error) -> TraceError {
    let problem = if error.kind() == std::io::ErrorKind::OutOfMemory {
        format!("this is {TOO_LONG}")
    } else {
        format!("cannot read: {error}")
    };
    TraceError::Unreadable { file: label(path), problem: problem.into() }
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
