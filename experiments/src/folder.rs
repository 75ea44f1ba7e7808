//! Writes and removes the files in a report's folder. A file is replaced as a whole, and never if it is an input.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Beginning of the names of temporary files and folders.
pub(crate) const DRAFT: &str = ".experiments-";

/// A file cannot be written or removed.
#[derive(Debug, thiserror::Error)]
#[error("cannot write to `{path}`")]
pub(crate) struct FolderError {
    path: PathBuf,
    source: io::Error,
}

/// Writes one file by way of a temporary one beside it, and makes its folder if that is missing. A replaced file keeps
/// its mode.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> Result<(), FolderError> {
    replace_with_mode(path, bytes, 0o666)
}

/// Does the same with these permissions for a new file, less the umask.
pub(crate) fn replace_with_mode(path: &Path, bytes: &[u8], mode: u32) -> Result<(), FolderError> {
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let write = || {
        user_files::check_output(path)?;
        fs::create_dir_all(folder)?;
        let mut draft = tempfile::Builder::new()
            .prefix(DRAFT)
            .permissions(fs::Permissions::from_mode(if path.is_file() { 0o600 } else { mode }))
            .tempfile_in(folder)?;
        user_files::keep_mode(path, draft.as_file())?;
        draft.write_all(bytes)?;
        draft.persist(path).map(drop).map_err(|error| error.error)
    };
    write().map_err(|source| FolderError { path: path.to_owned(), source })
}

/// Removes a file if it exists.
pub(crate) fn remove(path: &Path) -> Result<(), FolderError> {
    match user_files::check_output(path).and_then(|()| fs::remove_file(path)) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(source) => Err(FolderError { path: path.to_owned(), source }),
    }
}
