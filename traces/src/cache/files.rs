//! Temporary files that are too long to be held in memory.
//!
//! They are parts of one file without a name, so they take one descriptor, and even a killed process leaves nothing.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use flate2::Compression;
use flate2::bufread::DeflateDecoder;
use flate2::write::DeflateEncoder;
use serde::{Deserialize, Serialize};
use traces_model::error::TraceError;
use traces_tables::input::label;
use warnings::problem;

/// Some bytes of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Block(Range<u64>);

/// Returns the error about a temporary file.
fn on_disk(error: &io::Error) -> TraceError {
    if error.kind() == io::ErrorKind::OutOfMemory {
        let problem = problem!(
            TooLarge,
            "the memory has run out while a long trace was read from here; cut the trace with {--from} and {--for}, or part:N:TRACE"
        );
        return TraceError::Unreadable {
            file: label(&std::env::temp_dir()),
            problem: problem.to_owned(),
        };
    }
    let problem = format!(
        "cannot keep a long trace in temporary files: {error}; make room there, or name another folder in TMPDIR"
    );
    TraceError::Unreadable { file: label(&std::env::temp_dir()), problem: problem.into() }
}

#[derive(Debug, Default)]
pub(crate) struct Files {
    whole: Mutex<Option<File>>,
    /// Where each part ends.
    ends: Vec<u64>,
}

impl Files {
    /// Adds the content of a temporary file.
    pub(crate) fn push(&mut self, mut part: File) -> io::Result<()> {
        let whole = self.whole.get_mut().unwrap_or_else(PoisonError::into_inner);
        let whole = match whole {
            Some(whole) => {
                part.rewind()?;
                whole.seek(SeekFrom::End(0))?;
                io::copy(&mut part, whole)?;
                whole
            }
            None => whole.insert(part),
        };
        self.ends.push(whole.metadata()?.len());
        Ok(())
    }

    /// Adds bytes to the last part.
    pub(crate) fn add_plain(&mut self, bytes: &[u8]) -> Result<Block, TraceError> {
        let whole = self.whole.get_mut().unwrap_or_else(PoisonError::into_inner);
        let start = self.ends.last().copied().unwrap_or(0);
        let mut write = || {
            let file = match whole {
                Some(file) => file,
                None => whole.insert(tempfile::tempfile()?),
            };
            file.seek(SeekFrom::Start(start))?;
            file.write_all(bytes)
        };
        write().map_err(|error| on_disk(&error))?;
        let end = start + bytes.len() as u64;
        self.ends.pop();
        self.ends.push(end);
        Ok(Block(start..end))
    }

    /// Does the same, and compresses the bytes.
    pub(crate) fn add_block(&mut self, bytes: &[u8]) -> Result<Block, TraceError> {
        let mut encoder = DeflateEncoder::new(Vec::new(), Compression::fast());
        let packed = encoder.write_all(bytes).and_then(|()| encoder.finish());
        self.add_plain(&packed.map_err(|error| on_disk(&error))?)
    }

    /// Reads what [`Files::add_plain`] has added.
    pub(crate) fn read_plain(&self, Block(range): &Block) -> Result<Vec<u8>, TraceError> {
        self.read_range(range.clone())
    }

    /// Reads any bytes of a file to which only [`Files::add_plain`] has added.
    pub(crate) fn read_range(&self, range: Range<u64>) -> Result<Vec<u8>, TraceError> {
        let mut bytes =
            vec![0; usize::try_from(range.end - range.start).expect("it was in memory")];
        let read = Part { files: self, left: range }.read_exact(&mut bytes);
        read.map(|()| bytes).map_err(|error| on_disk(&error))
    }

    /// Reads what [`Files::add_block`] has added.
    pub(crate) fn read_block(&self, block: &Block) -> Result<Vec<u8>, TraceError> {
        let mut bytes = Vec::new();
        let read = DeflateDecoder::new(&*self.read_plain(block)?).read_to_end(&mut bytes);
        read.map(|_| bytes).map_err(|error| on_disk(&error))
    }

    /// Takes a file whose parts end at these positions.
    pub(super) fn of(whole: File, ends: Vec<u64>) -> Self {
        Self { whole: Mutex::new(Some(whole)), ends }
    }

    pub(super) fn ends(&self) -> &[u64] {
        &self.ends
    }

    pub(crate) fn count(&self) -> u64 {
        self.ends.len() as u64
    }

    /// Reads a part; one that does not exist is empty. Several threads may do so at once.
    pub(crate) fn open(&self, number: u64) -> impl Read {
        let end = |number: u64| self.ends.get(usize::try_from(number).ok()?).copied();
        let left = number.checked_sub(1).and_then(end).unwrap_or(0)..end(number).unwrap_or(0);
        Part { files: self, left }
    }
}

struct Part<'a> {
    files: &'a Files,
    left: Range<u64>,
}

impl Read for Part<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut whole = self.files.whole.lock().unwrap_or_else(PoisonError::into_inner);
        let Some(whole) = whole.as_mut().filter(|_| !self.left.is_empty()) else { return Ok(0) };
        whole.seek(SeekFrom::Start(self.left.start))?;
        let count = whole.take(self.left.end - self.left.start).read(buffer)?;
        self.left.start += count as u64;
        Ok(count)
    }
}
