//! Turns errors of redb and of files into errors of the storage trait.

use std::io::{self, ErrorKind};
use std::path::Path;

use borgmaster_replica::engine::StorageError;

use crate::engine::FILE;

pub(crate) fn corrupt(folder: &Path, what: String) -> StorageError {
    StorageError::Corrupt { place: folder.display().to_string(), what }
}

/// Returns the storage error for an error of redb. `folder` is the database's.
#[allow(clippy::wildcard_enum_match_arm, reason = "redb may add errors")]
pub(crate) fn classify(folder: &Path, error: redb::Error) -> StorageError {
    match error {
        redb::Error::DatabaseAlreadyOpen | redb::Error::LockProtocolMismatch => {
            StorageError::Locked { place: folder.display().to_string() }
        }
        redb::Error::Io(error) => classify_io(folder, &error),
        redb::Error::Corrupted(_)
        | redb::Error::TableTypeMismatch(_)
        | redb::Error::TableIsMultimap(_)
        | redb::Error::TypeDefinitionChanged(_)
        | redb::Error::TableDoesNotExist(_) => corrupt(folder, format!("{FILE}: {error}")),
        other => StorageError::Io { place: folder.display().to_string(), what: other.to_string() },
    }
}

/// Returns the storage error for an error of a file in the folder.
pub(crate) fn classify_io(folder: &Path, error: &io::Error) -> StorageError {
    let place = folder.display().to_string();
    #[expect(clippy::wildcard_enum_match_arm, reason = "every other error keeps its own words")]
    match error.kind() {
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge => {
            StorageError::Full { place }
        }
        // redb's words for a file that is no database, and for one that ends within its header.
        ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
            corrupt(folder, format!("{FILE}: {error}"))
        }
        _ => StorageError::Io { place, what: error.to_string() },
    }
}
