//! Tar archives of one file, in which some traces publish each table.

use std::io::Cursor;
use std::ops::Range;

use super::foreign;

/// Returns where the only file of a tar archive is, apart from hidden files such as those that a Mac adds; `None` for
/// other bytes, and for an archive of several files. The range reaches beyond an archive that ends early.
pub(super) fn only_file(bytes: &[u8]) -> Option<Range<usize>> {
    if !foreign::is_tar(bytes) {
        return None;
    }

    let mut archive = tar::Archive::new(Cursor::new(bytes));
    let mut only = None;
    for entry in archive.entries_with_seek().ok()? {
        let entry = entry.ok()?;
        let path = entry.path_bytes();
        let is_hidden = path.rsplit(|&byte| byte == b'/').next()?.starts_with(b".");
        if is_hidden || !entry.header().entry_type().is_file() {
            continue;
        }
        let start = usize::try_from(entry.raw_file_position()).ok()?;
        let end = start.checked_add(usize::try_from(entry.size()).ok()?)?;
        if only.replace(start..end).is_some() {
            return None;
        }
    }
    only
}

#[cfg(test)]
mod tests {
    use crate::input::InputFile;
    use crate::testing::{gzip, tar};

    const TEXT: &str = "a,b\n1,2\n";

    fn text(bytes: &[u8]) -> Result<String, String> {
        InputFile::of("f", bytes).whole_text().map(Into::into).map_err(|error| error.to_string())
    }

    #[test]
    fn the_only_file_of_an_archive_is_its_text() {
        let archive = tar(&[("d/._jobs.csv", "x"), ("d/jobs.csv", TEXT)]);
        assert_eq!(text(&archive).unwrap(), TEXT);
        assert_eq!(text(&gzip(&archive)).unwrap(), TEXT);
    }

    #[test]
    fn an_archive_of_several_files_has_to_be_unpacked() {
        let archive = gzip(&tar(&[("a.csv", TEXT), ("b.csv", TEXT)]));
        assert_eq!(
            text(&archive).unwrap_err(),
            "f: this is a tar archive: unpack it first (`tar -xf`)"
        );
    }

    #[test]
    fn an_archive_that_ends_early_is_damaged() {
        let rows: String = (0..2000).map(|number| format!("{number},1\n")).collect();
        let archive = tar(&[("jobs.csv", &rows)]);
        for whole in [gzip(&archive), archive] {
            let error = text(&whole[..whole.len() / 2]).unwrap_err();
            assert!(error.contains("damaged, or ends early"), "{error}");
        }
    }
}
