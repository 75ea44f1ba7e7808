//! A long table that stays in its file, and is read from there in pieces of whole lines.
//!
//! That is done for UTF-8 text, plain or packed with gzip. Any other file, and any file with a fault, is read whole.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

use flate2::bufread::MultiGzDecoder;
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::packing::Packing;
use super::{foreign, label};
use crate::progress::{Step, Total};

/// The length of a piece, before its last line is completed.
pub(crate) const PIECE_BYTES: usize = 256 << 10;

/// A shorter text is held whole. Our choice.
const LONG_BYTES_MIN: u64 = 4 << 20;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

#[derive(Debug)]
pub(crate) struct LongText {
    path: PathBuf,
    /// The length of the file when it was opened. What a program appends later is not read.
    stored_length: u64,
    is_packed: bool,
    /// The length of the text, without a byte-order mark.
    length: u64,
    /// The hash of the text. Each pass opens the file again, and has to find the same text.
    hash: u128,
}

/// One pass over a text.
pub(crate) struct Pieces {
    input: Box<dyn BufRead>,
    read: Box<Xxh3>,
    /// `None` in the first pass.
    expected_hash: Option<u128>,
}

/// Whether a text that begins so has rows in lines, and needs no conversion.
fn is_plain_table(start: &[u8]) -> bool {
    let head = &start[..start.len().min(foreign::START_LENGTH)];
    Packing::of(head).is_none()
        && foreign::recognise(head).is_none()
        && !head.contains(&0)
        && !matches!(start.trim_ascii_start().first(), None | Some(b'{' | b'['))
        && start.contains(&b'\n')
}

fn changed() -> io::Error {
    io::Error::other("the file has changed while it was read")
}

impl LongText {
    /// Goes through a file once. Returns `None` if the file has to be read whole, as does a text of `bytes_max` or more.
    pub(super) fn survey(path: &Path, bytes_max: u64) -> Option<Self> {
        // Opening a pipe might block, and reading it would use it up.
        let stored_length = path.metadata().ok().filter(std::fs::Metadata::is_file)?.len();
        let mut magic = [0; 2];
        File::open(path).ok()?.read_exact(&mut magic).ok()?;
        let is_packed = Packing::of(&magic) == Some(Packing::Gzip);
        if stored_length >= bytes_max || stored_length < LONG_BYTES_MIN && !is_packed {
            return None;
        }

        let mut text = Self { path: path.to_owned(), stored_length, is_packed, length: 0, hash: 0 };
        let mut pieces = text.open(None).ok()?;
        let total = if is_packed { Total::Unknown("bytes") } else { Total::Known(stored_length) };
        let step = Step::begin(format!("checking {}", label(path)), total);
        let mut piece = Vec::new();
        while pieces.append_to(&mut piece).ok()? {
            let is_sound = piece.ends_with(b"\n") || piece.len() < 2 * PIECE_BYTES;
            let is_sound = is_sound && (text.length > 0 || is_plain_table(&piece));
            text.length += piece.len() as u64;
            if !is_sound || text.length >= bytes_max || str::from_utf8(&piece).is_err() {
                return None;
            }
            step.set(text.length);
            piece.clear();
        }
        text.hash = pieces.read.digest128();
        (text.length >= LONG_BYTES_MIN).then_some(text)
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) const fn length(&self) -> u64 {
        self.length
    }

    pub(super) const fn stored_length(&self) -> u64 {
        self.stored_length
    }

    /// Opens the bytes as they are stored.
    pub(super) fn stored(&self) -> io::Result<impl BufRead + use<>> {
        Ok(BufReader::with_capacity(64 << 10, File::open(&self.path)?.take(self.stored_length)))
    }

    pub(crate) fn pieces(&self) -> io::Result<Pieces> {
        self.open(Some(self.hash))
    }

    fn open(&self, expected_hash: Option<u128>) -> io::Result<Pieces> {
        let mut input: Box<dyn BufRead> = match self.is_packed {
            true => Box::new(BufReader::new(MultiGzDecoder::new(self.stored()?))),
            false => Box::new(self.stored()?),
        };
        if input.fill_buf()?.starts_with(BYTE_ORDER_MARK) {
            input.consume(BYTE_ORDER_MARK.len());
        }
        Ok(Pieces { input, read: Box::default(), expected_hash })
    }

    /// Whether some piece of the text from an offset on passes a test.
    pub(crate) fn any_piece(
        &self,
        mut offset: usize,
        test: &mut dyn FnMut(&[u8]) -> bool,
    ) -> io::Result<bool> {
        let mut pieces = self.pieces()?;
        let mut piece = Vec::new();
        while pieces.append_to(&mut piece)? {
            if test(piece.get(offset..).unwrap_or_default()) {
                return Ok(true);
            }
            offset = offset.saturating_sub(piece.len());
            piece.clear();
        }
        Ok(false)
    }

    pub(super) fn whole(&self) -> io::Result<Vec<u8>> {
        let mut text = Vec::new();
        text.try_reserve_exact(usize::try_from(self.length).unwrap_or_default() + 1)?;
        self.pieces()?.input.take(self.length + 1).read_to_end(&mut text)?;
        if xxh3_128(&text) == self.hash { Ok(text) } else { Err(changed()) }
    }
}

impl Pieces {
    /// Appends the next piece, and returns whether there was one. It ends within a line only if that line is longer than a
    /// piece.
    pub(crate) fn append_to(&mut self, text: &mut Vec<u8>) -> io::Result<bool> {
        let mut count = self.input.by_ref().take(PIECE_BYTES as u64).read_to_end(text)?;
        count += self.input.by_ref().take(PIECE_BYTES as u64).read_until(b'\n', text)?;
        self.read.update(&text[text.len() - count..]);
        if count == 0 && self.expected_hash.is_some_and(|hash| hash != self.read.digest128()) {
            return Err(changed());
        }
        Ok(count > 0)
    }
}

#[cfg(test)]
mod tests {
    use std::fmt::Write;
    use std::fs;

    use traces_model::doctor::ReadOptions;
    use traces_model::examiner::Examiner;

    use crate::input::{InputFile, InputHash};
    use crate::records::Records;
    use crate::rows::Layout;
    use crate::testing::{folder_with, gzip, utf_16};

    const LAYOUT: Layout<'_> =
        Layout { is_known: &|name| ["id", "size"].contains(&name), without_header: &[] };

    /// Returns a table of 4.5 MB. Its rows have two lines, and only its last row shows what the point in `1.024` is.
    fn table() -> String {
        let note = "ü".repeat(1100);
        let mut table = "a title\r\nid;size;note\r\n".to_owned();
        for id in 0..2000 {
            let stray = if id % 700 == 1 { "\r\n\r\nshort\r\n" } else { "" };
            write!(table, "{stray}{id};1.024;\"{note}\r\nend\"\r\n").unwrap();
        }
        table + "Total;0,5;"
    }

    /// Returns all that a lenient reader finds out about a file.
    fn outcome(file: &InputFile) -> Vec<String> {
        let mut hash = InputHash::default();
        hash.add("name", file);
        let mut records = Records::open(file, &LAYOUT).unwrap();
        let may_contain =
            ["Total", "title"].map(|text| records.rows.may_contain(&[text.to_owned()]));
        let mut lines = vec![hash.finish(), format!("{may_contain:?}")];
        let mut examiner = Examiner::new(ReadOptions { lenient: true });
        let read = records.for_each(&mut examiner, |records, _| {
            let Records { rows, .. } = records;
            let size = records.number(Some(1))?;
            lines.push(format!(
                "{} {size:?} {:?}",
                rows.line(),
                rows.get(2).text().map(|note| note.len())
            ));
            Ok(())
        });
        lines.push(format!("{read:?} {:?}", examiner.finish()));
        lines
    }

    #[test]
    fn a_table_in_pieces_is_the_same_as_a_whole_one() {
        let text = table();
        let marked = format!("\u{feff}{text}");
        for bytes in [text.as_bytes(), &gzip(marked.as_bytes())] {
            let folder = folder_with(&[("table", bytes)]);
            let path = folder.path().join("table");
            let long = InputFile::read_table(&path).unwrap();
            assert!(long.is_long_table());
            let lines = outcome(&long);
            assert_eq!(lines[1..3], ["[true, false]", "3 Some(1024.0) Some(2205)"]);
            assert_eq!(lines, outcome(&InputFile::read(&path).unwrap()));
            assert!(long.whole_text().unwrap() == text);
        }
    }

    #[test]
    fn other_files_are_read_whole() {
        let text = table();
        let packed = gzip(text.as_bytes());
        for bytes in [
            "id,size\n1,2\n".as_bytes(),
            format!("[\n{text}").as_bytes(),
            text.replace('\n', "").as_bytes(),
            &[text.as_bytes(), b"\xfc"].concat(),
            &utf_16(&text, u16::to_le_bytes),
            &packed[..packed.len() - 8],
        ] {
            let folder = folder_with(&[("table", bytes)]);
            assert!(!InputFile::read_table(&folder.path().join("table")).unwrap().is_long_table());
        }
    }

    #[test]
    fn rows_that_are_appended_later_are_left_out_and_other_changes_are_an_error() {
        let text = table();
        let folder = folder_with(&[("table", text.as_bytes())]);
        let path = folder.path().join("table");
        let file = InputFile::read_table(&path).unwrap();
        let before = outcome(&file);
        fs::write(&path, format!("{text}\n1;2;3\n")).unwrap();
        assert_eq!(outcome(&file), before);

        let other = text.replace("1.024", "2.048");
        for bytes in [&text.as_bytes()[..text.len() / 2], other.as_bytes()] {
            fs::write(&path, bytes).unwrap();
            assert!(outcome(&file).pop().unwrap().contains("has changed while it was read"));
            assert!(file.text().is_err());
        }
    }
}
