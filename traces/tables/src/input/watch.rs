//! Notes which files and folders a reader looks at, so that the cache can tell whether they are still the same.
//!
//! Readers work on the caller's thread. Whatever in this crate opens a file of a trace or lists a folder reports here.

use std::cell::RefCell;
use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use super::{foreign, scope};

thread_local! {
    /// `None` if nobody watches, or if the reader has met something that cannot be read a second time.
    static SEEN: RefCell<Option<Vec<Seen>>> = const { RefCell::new(None) };
}

/// The part of a file or folder that a result depends on.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Aspect {
    /// All bytes of a file.
    Content,
    /// The bytes by which a format is recognised.
    Start,
    /// Whether it exists, what it is, and for a folder the same of its entries.
    Listing,
}

/// A file or folder as a reader found it.
#[derive(Debug, Serialize, Deserialize)]
pub struct Seen {
    path: PathBuf,
    aspect: Aspect,
    hash: u128,
}

impl Seen {
    /// Looks again. Times of modification say too little: `cp -p`, `rsync` and `tar` keep them.
    pub fn is_unchanged(&self) -> bool {
        hash_of(&self.path, self.aspect) == Some(self.hash)
    }

    /// Tells a study about a file whose content comes from the cache.
    pub fn note_as_input(&self) {
        if matches!(self.aspect, Aspect::Content) {
            scope::note_input(&self.path);
        }
    }
}

/// Runs a reader, and returns what it saw; `None` if it read a stream or failed to read something.
pub fn watched<T>(read: impl FnOnce() -> T) -> (T, Option<Vec<Seen>>) {
    SEEN.set(Some(Vec::new()));
    (read(), SEEN.take())
}

/// Notes a file or folder before it is read.
pub fn note(path: &Path, aspect: Aspect) {
    if matches!(aspect, Aspect::Content) {
        scope::note_input(path);
    }
    add(path, aspect, || hash_of(path, aspect));
}

/// Notes the bytes that a file had; `None` if it could not be read.
pub(super) fn note_content(path: &Path, bytes: Option<&[u8]>) {
    scope::note_input(path);
    let is_file = || path != Path::new("-") && path.is_file();
    add(path, Aspect::Content, || bytes.filter(|_| is_file()).map(xxh3_128));
}

fn add(path: &Path, aspect: Aspect, hash: impl FnOnce() -> Option<u128>) {
    if let Some(mut seen) = SEEN.take()
        && let Some(hash) = hash()
    {
        seen.push(Seen { path: path.to_owned(), aspect, hash });
        SEEN.set(Some(seen));
    }
}

fn hash_of(path: &Path, aspect: Aspect) -> Option<u128> {
    let mut hasher = Xxh3::new();
    let length = match aspect {
        Aspect::Content => u64::MAX,
        Aspect::Start => foreign::START_LENGTH as u64,
        Aspect::Listing => {
            let mut paths = vec![path.to_owned()];
            if path.is_dir() {
                paths.extend(super::listing::entries(path).ok()?.into_iter().map(|it| it.1));
            }
            for path in paths {
                hasher.update(path.as_os_str().as_encoded_bytes());
                let kind = [path.exists(), path.is_dir(), path.is_file(), path.is_symlink()];
                hasher.update(&kind.map(u8::from));
            }
            return Some(hasher.digest128());
        }
    };
    // Opening a pipe might block.
    fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    let (mut file, mut buffer) = (File::open(path).ok()?.take(length), vec![0; 1 << 16]);
    loop {
        match file.read(&mut buffer).ok()? {
            0 => return Some(hasher.digest128()),
            count => hasher.update(&buffer[..count]),
        }
    }
}
