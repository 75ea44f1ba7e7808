//! Formats that this crate does not read, recognised by a file's first bytes.
//!
//! In: the beginning of a file, as stored or unpacked. Out: what the file is and what to do about
//! it, for a message; or `None` if the file may be readable. The name plays no part: downloads keep
//! theirs.
//!
//! Source: the formats' specifications, and `magic(5)` of the `file` program.

/// Number of bytes that [`recognise`] needs. The mark of a tar archive is the last one and ends at
/// byte 262.
pub(crate) const START_LENGTH: usize = 512;

pub(super) const SQLITE_MARK: &[u8] = b"SQLite format 3\0";

/// First bytes of each format, with what the file is and what to do about it.
const MARKS: &[(&[u8], &str)] = &[
    (b"\xfd7zXZ\0", "an xz archive: unpack it first (`xz -d`)"),
    (b"(\xb5/\xfd", "a zstd archive: unpack it first (`zstd -d`)"),
    (b"BZh", "a bzip2 archive: unpack it first (`bzip2 -d`)"),
    (b"\x04\x22\x4d\x18", "an lz4 archive: unpack it first (`lz4 -d`)"),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive: unpack it first"),
    (b"Rar!\x1a\x07", "a rar archive: unpack it first"),
    (b"\x1f\x9d", "packed by `compress`: unpack it first (`gzip -d`)"),
    (b"PAR1", "a parquet file: write it as csv first"),
    (b"ARROW1", "an Arrow file: write it as csv first"),
    (b"FEA1", "a Feather file: write it as csv first"),
    (b"Obj\x01", "an Avro file: write it as csv first"),
    (b"\x89HDF", "an HDF5 file: write it as csv first"),
    (SQLITE_MARK, "an SQLite database: write its tables as csv first"),
    (b"\xd0\xcf\x11\xe0", "an Excel workbook (.xls): save the sheet as csv"),
    (b"{\\rtf", "rich text (RTF): save it as plain text"),
    (b"%PDF", "a PDF document, not the data"),
    (b"\0\x05\x16\x07", "a Mac's notes about another file, not the file: delete it"),
    (b"\xff\xfe\0\0", "UTF-32 text: save it as UTF-8"),
    (b"\0\0\xfe\xff", "UTF-32 text: save it as UTF-8"),
    (b"version https://git-lfs", "a Git LFS pointer, not the file: fetch it with `git lfs pull`"),
    (b"/annex/objects/", "a git-annex pointer, not the file: fetch it with `git annex get`"),
    (b"404: Not Found", "a server's refusal (404), not the file: download it again"),
];

/// Returns what the file is and what to do about it, if it has a known format that is not read.
pub(crate) fn recognise(start: &[u8]) -> Option<&'static str> {
    let mark = MARKS.iter().find(|(mark, _)| start.starts_with(mark));
    if let Some((_, what)) = mark {
        return Some(what);
    }
    if start.starts_with(b"PK\x03\x04") || start.starts_with(b"PK\x05\x06") {
        let holds = |name: &[u8]| start.windows(name.len()).any(|bytes| bytes == name);
        let is_workbook = holds(b"[Content_Types].xml") || holds(b"xl/") || holds(b"opendocument");
        return Some(if is_workbook {
            "a workbook (.xlsx or .ods): save the sheet as csv"
        } else {
            "a zip archive (or a workbook): unpack it first, or save the sheet as csv"
        });
    }
    if is_tar(start) {
        return Some("a tar archive: unpack it first (`tar -xf`)");
    }
    let text = start.strip_prefix(b"\xef\xbb\xbf").unwrap_or(start).trim_ascii_start();
    match text {
        // A YAML file may begin with `<<`, a merge key. `<` before a letter, `?` or `!` begins no
        // file that this crate reads.
        [b'<', b'?' | b'!' | b'a'..=b'z' | b'A'..=b'Z', ..] => {
            let is_page = text.len() >= 5
                && (text[..5].eq_ignore_ascii_case(b"<html")
                    || text[..5].eq_ignore_ascii_case(b"<!doc"));
            Some(if is_page {
                "an HTML page, not the file: download the file itself (on GitHub by `Raw`)"
            } else {
                "XML or HTML, not the file: download the file itself"
            })
        }
        _ => None,
    }
}

pub(super) fn is_tar(start: &[u8]) -> bool {
    start.get(257..262) == Some(b"ustar")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_are_recognised_by_their_first_bytes() {
        let check = |start: &[u8], expected: &str| {
            let said = recognise(start).unwrap_or_else(|| panic!("{start:?} is not recognised"));
            assert!(said.contains(expected), "{said}");
        };
        check(b"\xfd7zXZ\0\0\x04", "xz -d");
        check(b"PK\x03\x04\x14\0\x06\0\x08\0\0\0!\0[Content_Types].xml", "workbook (.xlsx");
        check(b"PK\x03\x04\x14\0\0\0\0\0nodes.csv", "a zip archive");
        check(b"\n  <!doctype HTML>", "an HTML page");
        check(b"<?xml version='1.0'?><Error><Code>AccessDenied", "XML or HTML");
        check(&[&[b'a'; 257][..], b"ustar\0"].concat(), "tar -xf");
    }

    #[test]
    fn readable_files_are_not_taken_for_foreign_formats() {
        for start in ["", "a,b\n1,2\n", "version: 1\n", "{\"version\": 1}", "<<: *a", "%YAML 1.2"] {
            assert_eq!(recognise(start.as_bytes()), None, "{start}");
        }
    }
}
