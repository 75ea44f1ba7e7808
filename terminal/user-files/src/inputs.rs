//! The files that the running command has read.
//!
//! The list belongs to the process, because a command reads and writes on many threads.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Identifies a regular file, whatever its name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct FileId {
    device: u64,
    inode: u64,
}

impl FileId {
    /// Returns `None` for anything but a regular file. Writing to a pipe or a terminal destroys nothing.
    fn of(path: &Path) -> Option<Self> {
        let metadata = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
        Some(Self { device: metadata.dev(), inode: metadata.ino() })
    }
}

struct Inputs {
    protection_count: usize,
    /// The absolute paths under which each file was read.
    paths: BTreeMap<FileId, BTreeSet<PathBuf>>,
}

static INPUTS: Mutex<Inputs> = Mutex::new(Inputs { protection_count: 0, paths: BTreeMap::new() });

fn inputs() -> MutexGuard<'static, Inputs> {
    INPUTS.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Protects the files that are read from now on, until the last value of this type is dropped.
///
/// A program holds one for its whole run. The Python package holds one for each call, so that a later call may replace a
/// file that an earlier call has read.
#[derive(Debug)]
#[must_use = "the protection ends when the value is dropped"]
pub struct Protection(());

impl Protection {
    /// Begins a command.
    pub fn begin() -> Self {
        inputs().protection_count += 1;
        Self(())
    }
}

impl Drop for Protection {
    fn drop(&mut self) {
        let mut inputs = inputs();
        inputs.protection_count -= 1;
        if inputs.protection_count == 0 {
            inputs.paths.clear();
        }
    }
}

/// Protects a file that is read without [`open`], or that will be read later. `-` stands for standard input.
pub fn note_input(path: &Path) {
    let path = if path == Path::new("-") { Path::new("/dev/stdin") } else { path };
    let (Some(id), Ok(path)) = (FileId::of(path), std::path::absolute(path)) else { return };

    let mut inputs = inputs();
    if inputs.protection_count > 0 {
        inputs.paths.entry(id).or_default().insert(path);
    }
}

/// Allows a file that was read to be replaced, because the caller has made sure that this loses nothing.
pub fn forget_input(path: &Path) {
    if let Some(id) = FileId::of(path) {
        inputs().paths.remove(&id);
    }
}

/// Returns the path under which the file at `path` was read, if the file is protected.
pub(crate) fn input_at(path: &Path) -> Option<PathBuf> {
    let id = FileId::of(path)?;
    let paths = inputs().paths.get(&id)?.clone();
    // The inode of a deleted input may now belong to another file.
    paths.into_iter().find(|input| FileId::of(input) == Some(id))
}

/// Opens an input file for reading.
///
/// # Errors
/// As [`File::open`].
pub fn open(path: impl AsRef<Path>) -> io::Result<File> {
    note_input(path.as_ref());
    File::open(path)
}

/// Reads a whole input file.
///
/// # Errors
/// As [`fs::read`].
pub fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    note_input(path.as_ref());
    fs::read(path)
}

/// Reads a whole input file as UTF-8.
///
/// # Errors
/// As [`fs::read_to_string`].
pub fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    note_input(path.as_ref());
    fs::read_to_string(path)
}
