//! Chooses the store that keeps a replica's data, and opens it.
//!
//! The files in a folder say which store it has. `CURRENT` is a file of RocksDB, the only store of
//! early versions.

use std::fmt;
use std::fs::{File, TryLockError};
use std::path::Path;

use anyhow::ensure;
use borgmaster_embedded::RedbEngine;
use borgmaster_replica::engine::{Engine, StorageError};
use clap::ValueEnum;

/// Keeps a replica's folder for this process until the file is dropped. Open stores have locks of
/// their own, but `convert` closes them before it is done.
///
/// # Errors
/// If another process has the folder.
pub(crate) fn lock(data: &Path) -> anyhow::Result<File> {
    let (folder, place) = (File::open(data)?, data.display().to_string());
    match folder.try_lock() {
        Ok(()) => Ok(folder),
        Err(TryLockError::WouldBlock) => Err(StorageError::Locked { place }.into()),
        Err(TryLockError::Error(error)) => {
            Err(StorageError::Io { place, what: error.to_string() }.into())
        }
    }
}

/// A kind of store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Store {
    /// RocksDB, for cells of any size
    Rocksdb,
    /// A single redb file, which needs no C++ compiler to build
    Embedded,
}

impl fmt::Display for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Rocksdb => "rocksdb",
            Self::Embedded => "embedded",
        })
    }
}

impl Default for Store {
    fn default() -> Self {
        if cfg!(feature = "rocksdb") { Self::Rocksdb } else { Self::Embedded }
    }
}

impl Store {
    /// Returns the store that a folder has; `None` if it has none yet.
    pub(crate) fn of(folder: &Path) -> Option<Self> {
        // First, because an early version that was started here by mistake has left files of
        // RocksDB, without any data.
        if folder.join(borgmaster_embedded::FILE).exists() {
            return Some(Self::Embedded);
        }
        folder.join("CURRENT").exists().then_some(Self::Rocksdb)
    }

    /// Chooses the store for a folder: the one that it has, or for a new folder the wanted one.
    ///
    /// # Errors
    /// If the folder has another store than the wanted one.
    pub(crate) fn choose(folder: &Path, wanted: Option<Self>) -> anyhow::Result<Self> {
        let found = Self::of(folder);
        if let (Some(found), Some(wanted)) = (found, wanted) {
            ensure!(
                found == wanted,
                "--store {wanted}: {} has the store {found}: leave the option out, or move the data with \
                 `borgmaster convert --data {} --to {wanted}`",
                folder.display(),
                folder.parent().unwrap_or(folder).display()
            );
        }
        Ok(found.or(wanted).unwrap_or_default())
    }

    /// Opens the store in a folder, or creates it.
    ///
    /// # Errors
    /// If this program was built without the store, or the store cannot be opened.
    pub(crate) fn open(self, folder: &Path) -> anyhow::Result<Box<dyn Engine + Send>> {
        match self {
            #[cfg(feature = "rocksdb")]
            Self::Rocksdb => Ok(Box::new(borgmaster_store::RocksEngine::open(folder)?)),
            #[cfg(not(feature = "rocksdb"))]
            Self::Rocksdb => anyhow::bail!(
                "{} needs the store rocksdb, which this program was built without: build it with \
                 `cargo build --release -p borgmaster`",
                folder.display()
            ),
            Self::Embedded => Ok(Box::new(RedbEngine::open(folder)?)),
        }
    }
}
