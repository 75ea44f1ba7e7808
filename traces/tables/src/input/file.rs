//! One input file: its bytes as stored, and its text.
//!
//! The text is the same whether the file was packed, written as UTF-16, or begins with a
//! byte-order mark. The first bytes tell what a file is, not the name: browsers and proxies unpack
//! downloads and keep the name.

use std::borrow::Cow;
use std::fs::File;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use flate2::read::{GzDecoder, MultiGzDecoder};
use traces_model::error::{TraceError, one_line};
use warnings::Note;

use super::long_text::LongText;
use super::packing::Packing;
use super::{foreign, label, tar_archive, unreadable, watch, workbook};
use crate::progress::{Step, Total};

/// First bytes of a gzip file (RFC 1952 §2.3.1).
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

/// Maximum size of a file, packed and unpacked. The largest known input, a log of a parallel computer, has half a
/// gigabyte. A small packed file can hold any number of zeros.
const BYTES_MAX: u64 = 2 << 30;

/// Most bytes that are unpacked before the length of the whole is known.
const UNMEASURED_BYTES_MAX: u64 = 128 << 20;

/// Length of the pieces in which a long table is unpacked.
pub const PIECE_BYTES: u64 = 4 << 20;

/// Name of standard input in messages.
const STANDARD_INPUT: &str = "standard input";

/// A file as stored, compressed or not.
#[derive(Debug)]
pub struct InputFile {
    /// Name of the file in messages: the path as given.
    pub label: Arc<str>,
    /// Empty if the text is `long`.
    bytes: Cow<'static, [u8]>,
    long: Option<LongText>,
}

/// A file's text: unpacked, and converted to UTF-8 if the file shows its encoding.
#[derive(Debug)]
pub struct Text<'a> {
    /// The text, without a byte-order mark.
    pub bytes: Cow<'a, [u8]>,
    /// Why the text is incomplete, if a packed file is damaged or ends early.
    pub broken_off: Option<String>,
}

impl InputFile {
    /// Creates a file from bytes that are compiled into the program.
    pub fn embedded(label: &str, bytes: &'static [u8]) -> Self {
        Self { label: label.into(), bytes: Cow::Borrowed(bytes), long: None }
    }

    /// Creates a file from bytes in memory.
    pub fn of(label: &str, bytes: &[u8]) -> Self {
        Self { label: one_line(label).into(), bytes: Cow::Owned(bytes.to_vec()), long: None }
    }

    /// Reads a whole file; `-` is standard input.
    pub fn read(path: &Path) -> Result<Self, TraceError> {
        let file = Self::read_unwatched(path);
        watch::note_content(path, file.as_ref().ok().map(Self::bytes));
        file
    }

    /// Does the same, but leaves a long table in its file, from which [`Records`](crate::records::Records) reads the rows.
    pub fn read_table(path: &Path) -> Result<Self, TraceError> {
        let long = (path != Path::new("-")).then(|| LongText::survey(path, BYTES_MAX)).flatten();
        if long.is_none() {
            return Self::read(path);
        }
        watch::note(path, watch::Aspect::Content);
        Ok(Self { label: label(path).into(), bytes: Cow::Borrowed(&[]), long })
    }

    /// Whether the file is a long table of text, whose [whole text](InputFile::text) would have to be loaded first.
    pub const fn is_long_table(&self) -> bool {
        self.long.is_some()
    }

    pub(crate) const fn long_text(&self) -> Option<&LongText> {
        self.long.as_ref()
    }

    fn read_unwatched(path: &Path) -> Result<Self, TraceError> {
        if path == Path::new("-") {
            let mut bytes = Vec::new();
            let read = read_to_end(
                Counted::of(io::stdin().lock(), STANDARD_INPUT, None),
                BYTES_MAX,
                &mut bytes,
            );
            read.map_err(|error| unreadable(Path::new(STANDARD_INPUT), &error))?;
            return Ok(Self { label: STANDARD_INPUT.into(), bytes: Cow::Owned(bytes), long: None });
        }
        let mut bytes = Vec::new();
        let read = File::open(path).and_then(|file| {
            let length = file.metadata()?.len();
            if length >= BYTES_MAX {
                return Err(too_long(BYTES_MAX));
            }
            bytes.try_reserve_exact(usize::try_from(length).unwrap_or_default() + 1)?;
            read_to_end(Counted::of(file, &label(path), Some(length)), BYTES_MAX, &mut bytes)
        });
        read.map_err(|error| unreadable(path, &error))?;
        Ok(Self { label: label(path).into(), bytes: Cow::Owned(bytes), long: None })
    }

    /// Returns the file's name without its folder.
    pub fn name(&self) -> &str {
        self.label.rsplit('/').next().unwrap_or(&self.label)
    }

    /// Returns the bytes as stored, unless the file is a long table.
    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Says which part of the file is its text, if it has several.
    pub fn choice(&self) -> Option<Note> {
        workbook::choice(&self.bytes)
    }

    /// Whether the file is a spreadsheet.
    pub fn is_workbook(&self) -> bool {
        workbook::is_one(&self.bytes)
    }

    /// Returns the sheets of a workbook that are not empty, the visible ones first.
    pub(crate) fn sheets(&self) -> Vec<String> {
        workbook::sheet_names(&self.bytes)
    }

    /// Returns a sheet as csv.
    pub(crate) fn text_of_sheet(&self, sheet: &str) -> Result<Text<'_>, TraceError> {
        let csv = workbook::as_csv(&self.bytes, Some(sheet))
            .map_err(|error| self.is(&error.to_string()))?;
        Ok(Text { bytes: csv.into(), broken_off: None })
    }

    /// Returns the text, as far as it can be unpacked.
    ///
    /// # Errors
    /// If the file has a format that this crate does not read.
    pub fn text(&self) -> Result<Text<'_>, TraceError> {
        if let Some(long) = &self.long {
            let bytes = long.whole().map_err(|error| unreadable(long.path(), &error))?;
            return Ok(Text { bytes: bytes.into(), broken_off: None });
        }
        let (mut bytes, mut broken_off) = self.unpacked();
        if let Some(file) = tar_archive::only_file(&bytes) {
            if file.end > bytes.len() {
                broken_off.get_or_insert_with(|| io::ErrorKind::UnexpectedEof.into());
            }
            bytes.to_mut().truncate(file.end);
            bytes.to_mut().drain(..file.start);
        }
        self.refuse_foreign(&bytes)?;
        if bytes.starts_with(&GZIP_MAGIC) {
            return Err(self.is("packed twice: unpack it once (`gzip -d`)"));
        }
        if let Some(error) = &broken_off {
            if matches!(error.kind(), io::ErrorKind::FileTooLarge | io::ErrorKind::Unsupported) {
                return Err(self.is(&error.to_string()));
            }
            if error.kind() == io::ErrorKind::OutOfMemory {
                return Err(self.is(super::TOO_LONG));
            }
        }
        let broken_off = broken_off.map(|error| one_line(&error.to_string()));
        Ok(Text { bytes: in_utf_8(bytes), broken_off })
    }

    /// Returns the complete text in UTF-8.
    ///
    /// # Errors
    /// If the file has a format that this crate does not read, is damaged, or is not UTF-8. In the
    /// last two cases the error names the line.
    pub fn whole_text(&self) -> Result<Cow<'_, str>, TraceError> {
        let Text { bytes, broken_off } = self.text()?;
        let file = || self.label.to_string();
        if let Some(problem) = broken_off {
            let problem = format!("damaged, or ends early: {problem}");
            let line = line_at(&bytes, bytes.len());
            return Err(TraceError::BrokenOff { file: file(), line, problem: problem.into() });
        }
        let text = match bytes {
            Cow::Borrowed(bytes) => str::from_utf8(bytes)
                .map(Cow::Borrowed)
                .map_err(|error| line_at(bytes, error.valid_up_to())),
            Cow::Owned(bytes) => String::from_utf8(bytes)
                .map(Cow::Owned)
                .map_err(|error| line_at(error.as_bytes(), error.utf8_error().valid_up_to())),
        };
        text.map_err(|line| TraceError::Row { file: file(), line, problem: "not UTF-8".into() })
    }

    fn refuse_foreign(&self, bytes: &[u8]) -> Result<(), TraceError> {
        let start = &bytes[..bytes.len().min(foreign::START_LENGTH)];
        foreign::recognise(start).map_or(Ok(()), |what| Err(self.is(what)))
    }

    fn is(&self, what: &str) -> TraceError {
        TraceError::Unreadable {
            file: self.label.to_string(),
            problem: one_line(&format!("this is {what}")).into(),
        }
    }

    /// Returns the bytes of a Parquet file, even if it is packed; `None` if it is none.
    pub fn parquet(&self) -> Result<Option<Vec<u8>>, TraceError> {
        let mut start = [0; 4];
        let packing = Packing::of(&self.bytes).filter(|_| !workbook::is_one(&self.bytes));
        let is_read =
            packing.is_some_and(|it| it.read(&self.bytes, |it| it.read_exact(&mut start)).is_ok());
        let is_inside = is_read && &start == b"PAR1";
        match (is_inside || self.bytes.starts_with(b"PAR1")).then(|| self.unpacked()) {
            Some((_, Some(error))) => Err(self.is(&format!("damaged: {error}"))),
            unpacked => Ok(unpacked.map(|(bytes, _)| bytes.into_owned())),
        }
    }

    /// Returns up to `length` bytes from the beginning of an SQLite database, even if it is packed; `None` if it is none.
    pub fn database_start(&self, length: usize) -> Option<Vec<u8>> {
        let mut start = Vec::new();
        let mut read = |input: &mut dyn Read| input.take(length as u64).read_to_end(&mut start);
        match Packing::of(&self.bytes) {
            Some(_) if self.is_workbook() => return None,
            Some(packing) => packing.read(&self.bytes, read).ok()?,
            None => read(&mut self.bytes()).ok()?,
        };
        start.starts_with(foreign::SQLITE_MARK).then_some(start)
    }

    /// Returns the bytes of an SQLite database, even if it is packed; `None` if it is none.
    pub fn database(&self) -> Result<Option<Cow<'_, [u8]>>, TraceError> {
        match self.database_start(foreign::SQLITE_MARK.len()).map(|_| self.unpacked()) {
            Some((_, Some(error))) => Err(self.is(&format!("damaged: {error}"))),
            unpacked => Ok(unpacked.map(|(bytes, _)| bytes)),
        }
    }

    /// Returns the first piece of a long packed text in plain ASCII or UTF-8, and a reader of the rest.
    pub(crate) fn first_piece(&self) -> Option<(Vec<u8>, impl Read)> {
        let (mut rest, mut piece) = (MultiGzDecoder::new(&*self.bytes), Vec::new());
        let length = rest.by_ref().take(PIECE_BYTES).read_to_end(&mut piece).ok()?;
        let is_plain =
            || self.refuse_foreign(&piece).is_ok() && piece[..4].iter().all(u8::is_ascii_graphic);
        (length as u64 == PIECE_BYTES && is_plain()).then_some((piece, rest))
    }

    /// Unpacks the file. A long text is measured first, so that too long a one takes no memory.
    fn unpack(&self, packing: Packing, text: &mut Vec<u8>) -> io::Result<()> {
        packing.read(&self.bytes, |first| {
            first.take(UNMEASURED_BYTES_MAX).read_to_end(text)?;
            if (text.len() as u64) < UNMEASURED_BYTES_MAX {
                return Ok(());
            }
            let length = packing.read(&self.bytes, |second| {
                let mut counted = second.take(BYTES_MAX);
                // The first reading meets the same damage.
                let _ = io::copy(&mut counted, &mut io::sink());
                Ok(BYTES_MAX - counted.limit())
            })?;
            if length == BYTES_MAX {
                return Err(too_long(BYTES_MAX));
            }
            text.try_reserve_exact(usize::try_from(length).unwrap_or_default() + 1 - text.len())?;
            first.read_to_end(text).map(drop)
        })
    }

    /// Returns the bytes, unpacked as far as possible, and the error that stopped the unpacking.
    fn unpacked(&self) -> (Cow<'_, [u8]>, Option<io::Error>) {
        let mut text = Vec::new();
        let end = if self.bytes.is_empty() && self.label.to_ascii_lowercase().ends_with(".gz") {
            // `MultiGzDecoder` accepts an empty file as one without members. But every gzip file
            // has at least a header, so this file was cut off, and `GzDecoder` says so.
            read_to_end(GzDecoder::new(&*self.bytes), BYTES_MAX, &mut text)
        } else if let Some(packing) = Packing::of(&self.bytes) {
            self.unpack(packing, &mut text)
        } else {
            return (Cow::Borrowed(&self.bytes), None);
        };
        (Cow::Owned(text), end.err())
    }
}

/// An input whose reading shows as progress.
struct Counted<R> {
    input: R,
    step: Step,
}

impl<R> Counted<R> {
    fn of(input: R, label: &str, length: Option<u64>) -> Self {
        let total =
            length.filter(|&length| length > 0).map_or(Total::Unknown("bytes"), Total::Known);
        Self { input, step: Step::begin(format!("loading {label}"), total) }
    }
}

impl<R: Read> Read for Counted<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.input.read(buffer).inspect(|&count| self.step.add(count as u64))
    }
}

/// Reads everything, up to a limit.
fn read_to_end(input: impl Read, most: u64, into: &mut Vec<u8>) -> io::Result<()> {
    input.take(most).read_to_end(into)?;
    if (into.len() as u64) < most {
        return Ok(());
    }
    Err(too_long(most))
}

fn too_long(most: u64) -> io::Error {
    io::Error::new(io::ErrorKind::FileTooLarge, format!("longer than {} MiB", most >> 20))
}

/// Returns the line, from 1, that contains the byte at offset `at`.
fn line_at(bytes: &[u8], at: usize) -> u64 {
    1 + bytes[..at].iter().filter(|byte| **byte == b'\n').count() as u64
}

/// Converts a text to UTF-8 according to its byte-order mark, and removes the mark. Without a mark,
/// the text is taken for UTF-16 if every other of its first four bytes is zero, and otherwise left
/// as it is.
fn in_utf_8(bytes: Cow<'_, [u8]>) -> Cow<'_, [u8]> {
    let encoding = Encoding::for_bom(&bytes).or(match bytes.get(..4) {
        Some([1..=255, 0, 1..=255, 0]) => Some((UTF_16LE, 0)),
        Some([0, 1..=255, 0, 1..=255]) => Some((UTF_16BE, 0)),
        _ => None,
    });
    match encoding {
        None => bytes,
        Some((encoding, mark_length)) if encoding == UTF_8 => match bytes {
            Cow::Borrowed(bytes) => Cow::Borrowed(&bytes[mark_length..]),
            Cow::Owned(mut bytes) => {
                bytes.drain(..mark_length);
                Cow::Owned(bytes)
            }
        },
        Some((encoding, mark_length)) => {
            let (text, _) = encoding.decode_without_bom_handling(&bytes[mark_length..]);
            Cow::Owned(text.into_owned().into_bytes())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{gzip, utf_16};

    fn said(name: &str, bytes: &[u8]) -> Result<String, String> {
        let file = InputFile::of(name, bytes);
        file.whole_text().map(Cow::into_owned).map_err(|error| error.to_string())
    }

    #[test]
    fn a_text_is_the_same_however_it_was_saved() {
        let text = "näme: 1\r\nb: 2\n";
        let little = utf_16(text, u16::to_le_bytes);
        let big = utf_16(text, u16::to_be_bytes);
        let marked = format!("\u{feff}{text}");
        let saved = [
            text.as_bytes(),
            marked.as_bytes(),
            &little,
            &big,
            &gzip(text.as_bytes()),
            &gzip(marked.as_bytes()),
            &gzip(&little),
        ];
        for bytes in saved {
            for name in ["a.yaml", "a.yaml.gz", "A.YAML.GZ"] {
                assert_eq!(said(name, bytes), Ok(text.to_owned()), "{name}: {bytes:?}");
            }
        }
        // UTF-16 without a mark is recognised if the text begins with ASCII.
        assert_eq!(said("a", &utf_16("a: ü\n", u16::to_le_bytes)[2..]), Ok("a: ü\n".to_owned()));
    }

    #[test]
    fn too_long_a_file_is_read_up_to_the_limit() {
        let zeros = gzip(&vec![0; 3 << 20]);
        let mut read = Vec::new();
        let error = read_to_end(GzDecoder::new(&*zeros), 2 << 20, &mut read).unwrap_err();
        assert_eq!((error.to_string().as_str(), read.len()), ("longer than 2 MiB", 2 << 20));
        read.clear();
        read_to_end(GzDecoder::new(&*zeros), 4 << 20, &mut read).unwrap();
        assert_eq!(read.len(), 3 << 20);
    }

    #[test]
    fn files_that_are_not_text_are_named() {
        let check =
            |bytes: &[u8], expected: &str| assert_eq!(said("a", bytes).unwrap_err(), expected);
        check(b"a\nb\nna\xefve\n", "a:3: not UTF-8");
        check(b"PAR1\x15", "a: this is a parquet file: write it as csv first");
        check(&gzip(b"PAR1\x15"), "a: this is a parquet file: write it as csv first");
        check(&gzip(&gzip(b"a")), "a: this is packed twice: unpack it once (`gzip -d`)");
        let packed = gzip(b"a\nb\n");
        let error = said("a", &packed[..packed.len() - 8]).unwrap_err();
        assert!(error.starts_with("a:3: damaged, or ends early: "), "{error}");
        let error = said("a.gz", b"").unwrap_err();
        assert!(error.starts_with("a.gz:1: damaged, or ends early: "), "{error}");
    }
}
