//! Storage of a replica: a small trait, an engine in memory for the simulation, and the parts that
//! all engines share. The engines on disk are crates of their own: `borgmaster-store` on RocksDB, and
//! `borgmaster-embedded` on redb.

pub mod conformance;
pub mod memory;
pub mod record;

use crate::types::{Loaded, Write};

/// Stores the log, the hard state and the newest snapshot of one replica.
pub trait Engine {
    /// Loads everything that is stored, and checks it.
    ///
    /// # Errors
    /// If the storage is damaged, was written by a newer version, or cannot be read.
    fn load(&mut self) -> Result<Loaded, StorageError>;

    /// Writes all of `write` or nothing. The write is not on disk before [`Engine::sync`].
    ///
    /// # Errors
    /// If there is no space or the disk fails; then nothing is written.
    fn write(&mut self, write: &Write) -> Result<(), StorageError>;

    /// Puts all writes so far on disk before it returns.
    ///
    /// # Errors
    /// If the writes may not be on disk.
    fn sync(&mut self) -> Result<(), StorageError>;
}

impl<E: Engine + ?Sized> Engine for Box<E> {
    fn load(&mut self) -> Result<Loaded, StorageError> {
        (**self).load()
    }

    fn write(&mut self, write: &Write) -> Result<(), StorageError> {
        (**self).write(write)
    }

    fn sync(&mut self) -> Result<(), StorageError> {
        (**self).sync()
    }
}

/// Reasons why a replica's storage does not work.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The storage is damaged.
    #[error(
        "{place} is damaged: {what}; remove the whole folder, and let the replica join the cell again, {how}: \
         it will get the state from the other replicas. If the cell has only this replica, rebuild it \
         from the last cell file with `borgmaster recover --from`, for which you should first save the folder's key.pem",
        how = crate::JOIN_AGAIN
    )]
    Corrupt {
        /// The folder. It must be removed as a whole, not in part.
        place: String,
        /// Damaged record or file, and what is wrong with it.
        what: String,
    },
    /// A newer version wrote the storage.
    #[error(
        "{place} has format {found}, but this version reads only up to {supported}: use a newer version"
    )]
    TooNew {
        /// File or folder.
        place: String,
        /// Format that was found.
        found: u32,
        /// Newest format that this version reads.
        supported: u32,
    },
    /// The disk is full.
    #[error("no space is left on the disk of {place}")]
    Full {
        /// File or folder.
        place: String,
    },
    /// Another process uses the storage.
    #[error("{place} is in use by another process")]
    Locked {
        /// The folder.
        place: String,
    },
    /// The disk fails.
    #[error("{place}: {what}")]
    Io {
        /// File or folder.
        place: String,
        /// Error message of the system.
        what: String,
    },
}
