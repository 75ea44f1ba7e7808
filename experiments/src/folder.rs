//! The folder of a report. A report is written as a whole or not at all.
//!
//! A folder that holds anything but an earlier report is refused, and so is one in which a file of the report would
//! replace an input. The files are first written to a
//! temporary folder and moved to their place once all are complete. The manifest is moved last, so
//! a folder with a manifest holds a whole report.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::interrupt::Unfinished;
use crate::output::{MANIFEST, Output, names};
use crate::presets::UNFINISHED;

/// Beginning of the names of temporary files and folders.
pub(crate) const DRAFT: &str = ".experiments-";

/// Reason why a report cannot be written.
#[derive(Debug, thiserror::Error)]
pub enum FolderError {
    /// The path names a file.
    #[error("`{0}` is not a folder")]
    NotAFolder(PathBuf),
    /// The folder holds something else than a report.
    #[error(
        "`{}` is not empty and holds no report of this command, but {}; choose another folder", .0.display(), contents(.0)
    )]
    Foreign(PathBuf),
    /// The folder cannot be read or written.
    #[error("cannot write to `{path}`")]
    Write {
        /// Path of the file or folder that failed.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
}

/// Says what a folder holds that a command refuses to write to.
pub(crate) fn contents(folder: &Path) -> &'static str {
    if crate::study::is_study(folder) {
        "a study or a benchmark"
    } else if folder.join(MANIFEST).is_file() {
        "the report of `experiments compare`, `replay` or `gpu`"
    } else {
        "other files"
    }
}

/// Checks that a report can be written to `folder`, without changing anything.
///
/// # Errors
/// If no report can be written there.
pub fn check(folder: &Path) -> Result<(), FolderError> {
    let _unfinished = Unfinished::begin();
    begin(folder).map(drop)
}

/// Writes all files to `folder`, in place of an earlier report.
///
/// # Errors
/// If a file cannot be written. An earlier report is then still whole, unless moving the complete
/// files failed; in that case there is no manifest.
pub fn write(folder: &Path, outputs: &[Output]) -> Result<(), FolderError> {
    let _unfinished = Unfinished::begin();
    let begun = begin(folder)?;
    let failed = |path: &Path| {
        let path = path.to_owned();
        |source| FolderError::Write { path, source }
    };
    // The files go to a folder inside, because only the owner can read the temporary one.
    let complete = begun.path().join("report");
    fs::create_dir(&complete).map_err(failed(&complete))?;
    for output in outputs {
        let path = complete.join(&output.name);
        fs::write(&path, &output.bytes).map_err(failed(&path))?;
    }
    if !folder.exists() {
        if let Some(parent) = folder.parent() {
            fs::create_dir_all(parent).map_err(failed(parent))?;
        }
        return fs::rename(&complete, folder).map_err(failed(folder));
    }
    for name in names() {
        remove(&folder.join(name))?;
    }
    let (manifest, others): (Vec<_>, Vec<_>) =
        outputs.iter().partition(|output| output.name == MANIFEST);
    for output in others.into_iter().chain(manifest) {
        let path = folder.join(&output.name);
        fs::rename(complete.join(&output.name), &path).map_err(failed(&path))?;
    }
    Ok(())
}

/// Writes one file by way of a temporary one beside it, and makes its folder if that is missing.
pub(crate) fn replace(path: &Path, bytes: &[u8]) -> Result<(), FolderError> {
    replace_with_mode(path, bytes, 0o666)
}

/// Does the same with these permissions, less the umask.
pub(crate) fn replace_with_mode(path: &Path, bytes: &[u8], mode: u32) -> Result<(), FolderError> {
    let folder = path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let write = || {
        user_files::check_output(path)?;
        fs::create_dir_all(folder)?;
        let mut draft = tempfile::Builder::new()
            .prefix(DRAFT)
            .permissions(fs::Permissions::from_mode(mode))
            .tempfile_in(folder)?;
        draft.write_all(bytes)?;
        draft.persist(path).map(drop).map_err(|error| error.error)
    };
    write().map_err(|source| FolderError::Write { path: path.to_owned(), source })
}

/// Creates a temporary folder on the same file system as `folder`: inside it, or in the nearest
/// parent that exists. Dropping the returned value deletes it.
fn begin(folder: &Path) -> Result<tempfile::TempDir, FolderError> {
    let place = if folder.exists() {
        if !folder.is_dir() {
            return Err(FolderError::NotAFolder(folder.to_owned()));
        }
        let failed = |source| FolderError::Write { path: folder.to_owned(), source };
        let mut entries = fs::read_dir(folder).map_err(failed)?;
        let is_empty = entries.all(|it| it.is_ok_and(|it| it.file_name() == UNFINISHED));
        if !is_empty && (!folder.join(MANIFEST).is_file() || crate::study::is_study(folder)) {
            return Err(FolderError::Foreign(folder.to_owned()));
        }
        for name in names() {
            user_files::check_output(&folder.join(name)).map_err(failed)?;
        }
        folder.to_owned()
    } else {
        let absolute = std::path::absolute(folder)
            .map_err(|source| FolderError::Write { path: folder.to_owned(), source })?;
        let above = absolute.ancestors().skip(1).find(|path| path.exists());
        above.unwrap_or(Path::new("/")).to_owned()
    };
    tempfile::Builder::new()
        .prefix(DRAFT)
        .tempdir_in(&place)
        .map_err(|source| FolderError::Write { path: place, source })
}

/// Removes a file if it exists. The manifest is removed first: see [`names`].
pub(crate) fn remove(path: &Path) -> Result<(), FolderError> {
    match user_files::check_output(path).and_then(|()| fs::remove_file(path)) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        Err(source) => Err(FolderError::Write { path: path.to_owned(), source }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(name: &str, text: &str) -> Output {
        Output { name: name.to_owned(), bytes: text.as_bytes().to_vec(), deterministic: true }
    }

    fn listing(folder: &Path) -> Vec<String> {
        let entries = fs::read_dir(folder).unwrap();
        let mut names: Vec<String> = entries
            .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
            .collect();
        names.sort();
        names
    }

    #[test]
    fn a_report_replaces_a_former_one_and_nothing_else() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = temporary.path().join("out/demo");
        check(&folder).unwrap();
        assert!(listing(temporary.path()).is_empty(), "checking leaves nothing behind");
        write(&folder, &[output(MANIFEST, "1"), output("sweep.svg", "1")]).unwrap();
        assert_eq!(listing(&folder), [MANIFEST, "sweep.svg"]);
        fs::write(folder.join("notes.txt"), "mine").unwrap();
        check(&folder).unwrap();
        write(&folder, &[output(MANIFEST, "2"), output("index.html", "2")]).unwrap();
        assert_eq!(listing(&folder), ["index.html", MANIFEST, "notes.txt"]);
        assert_eq!(fs::read_to_string(folder.join(MANIFEST)).unwrap(), "2");
        assert_eq!(listing(temporary.path()), ["out"]);
    }

    #[test]
    fn what_is_no_report_is_refused() {
        let temporary = tempfile::tempdir().unwrap();
        fs::write(temporary.path().join("notes.txt"), "mine").unwrap();
        assert!(matches!(check(temporary.path()), Err(FolderError::Foreign(_))));
        let file = temporary.path().join("notes.txt");
        assert!(matches!(check(&file), Err(FolderError::NotAFolder(_))));
        assert!(matches!(check(&file.join("below")), Err(FolderError::Write { .. })));
        assert_eq!(listing(temporary.path()), ["notes.txt"]);
    }

    #[test]
    fn an_empty_folder_is_taken() {
        let temporary = tempfile::tempdir().unwrap();
        write(temporary.path(), &[output(MANIFEST, "1")]).unwrap();
        assert_eq!(listing(temporary.path()), [MANIFEST]);
    }
}
