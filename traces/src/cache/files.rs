//! Temporary files that are too long to be held in memory.
//!
//! They are parts of one file without a name, so they take one descriptor, and even a killed process leaves nothing.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;
use std::sync::{Mutex, PoisonError};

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
