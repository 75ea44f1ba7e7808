//! Output files, which replace an earlier file only when they are complete, and never replace an input.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use tempfile::TempPath;

use crate::inputs::input_at;

/// Checks that writing to a path would replace no input that has been read so far.
///
/// # Errors
/// If it would.
pub fn check_output(path: &Path) -> io::Result<()> {
    let Some(input) = input_at(path) else { return Ok(()) };

    let here = std::env::current_dir().unwrap_or_default();
    let input = input.strip_prefix(here).unwrap_or(&input);
    Err(refusal(format!(
        "the output `{}` would replace the input `{}`; choose another name for the output",
        path.display(),
        input.display()
    )))
}

/// Checks all outputs of a command against its inputs and against each other.
///
/// [`OutputFile`] protects the inputs by itself. A command calls this function after it has read its inputs, so that a
/// mistake costs no run, and so that the command does not write some of its outputs and then refuse another one.
///
/// # Errors
/// If an output is an input, or two outputs are the same file.
pub fn check_outputs(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> io::Result<()> {
    let mut places = BTreeSet::new();
    for path in paths {
        let path = path.as_ref();
        check_output(path)?;
        if !is_stream(path) && !places.insert(resolved(path)) {
            return Err(refusal(format!("`{}` is named twice", path.display())));
        }
    }
    Ok(())
}

/// Checks that a file could be written, and keeps no draft of it, which Ctrl-C might leave behind.
///
/// # Errors
/// As [`OutputFile::create`]. A pipe is not tried, because it can be opened only once.
pub fn probe_output(path: &Path) -> io::Result<()> {
    if is_stream(path) { Ok(()) } else { OutputFile::create(path).map(drop) }
}

/// Opens a log for appending, and creates it if it is missing.
///
/// # Errors
/// If the file is an input, or cannot be written.
pub fn append(path: &Path) -> io::Result<File> {
    check_output(path)?;
    File::options().create(true).append(true).open(path)
}

/// Gives a draft the permissions and the group of the file that it will replace, if there is one.
///
/// # Errors
/// If the draft is more widely accessible than that file, and its permissions cannot be changed.
pub fn keep_mode(replaced: &Path, draft: &File) -> io::Result<()> {
    let Some(earlier) = fs::metadata(replaced).ok().filter(fs::Metadata::is_file) else {
        return Ok(());
    };
    let (mut mode, own) = (earlier.mode() & 0o777, draft.metadata()?);
    if own.gid() != earlier.gid() && fchown(draft, None, Some(earlier.gid())).is_err() {
        // The members of another group get no more than everybody.
        mode = mode & !0o070 | (mode & 0o007) << 3;
    }
    // Some file systems have one mode for all files, and refuse to change it.
    let is_no_wider = own.mode() & 0o777 & !mode == 0;
    draft
        .set_permissions(Permissions::from_mode(mode))
        .or_else(|error| if is_no_wider { Ok(()) } else { Err(error) })
}

/// A file that is being written. Dropping it before [`OutputFile::finish`] leaves an earlier file as it was.
#[derive(Debug)]
pub struct OutputFile {
    path: PathBuf,
    file: File,
    /// The name of the file until it is complete. A pipe or a device has none, because a rename would replace it.
    draft: Option<TempPath>,
}

impl OutputFile {
    /// Begins a file, with the mode of the one that it replaces. If the path is a symbolic link, the link stays and its
    /// target is replaced.
    ///
    /// # Errors
    /// If the path is an input, or cannot be written.
    pub fn create(path: &Path) -> io::Result<Self> {
        check_output(path)?;
        let mode = if path.is_file() { 0o600 } else { 0o666 };
        let output = Self::begin(fs::canonicalize(path).unwrap_or_else(|_| path.to_owned()), mode)?;
        keep_mode(&output.path, &output.file)?;
        Ok(output)
    }

    /// Begins a file that only its owner can read. If the path is a symbolic link, the link itself is replaced.
    ///
    /// # Errors
    /// If the path is an input, or cannot be written.
    pub fn create_private(path: &Path) -> io::Result<Self> {
        check_output(path)?;
        Self::begin(path.to_owned(), 0o600)
    }

    fn begin(path: PathBuf, mode: u32) -> io::Result<Self> {
        // For a folder, this gives the right error.
        if path.exists() && !path.is_file() {
            return Ok(Self { file: File::create(&path)?, path, draft: None });
        }

        let mut prefix = path.file_name().unwrap_or_default().to_owned();
        prefix.push(".");
        let open = |draft: &Path| {
            File::options().read(true).write(true).create_new(true).mode(mode).open(draft)
        };
        // `tempfile_in` would add the draft's random name to every error.
        let draft = tempfile::Builder::new()
            .prefix(&prefix)
            .suffix(".draft")
            .make_in(folder_of(&path), open)?;
        let (file, draft) = draft.into_parts();
        Ok(Self { path, file, draft: Some(draft) })
    }

    /// Returns the path that the file will have.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Whether the bytes go straight to a pipe or a device.
    #[must_use]
    pub fn is_stream(&self) -> bool {
        self.draft.is_none()
    }

    /// Returns the open file. Unless it is a stream, it can also be read.
    #[must_use]
    pub fn as_file(&self) -> &File {
        &self.file
    }

    /// Puts the complete file in the place of an earlier one.
    ///
    /// # Errors
    /// If the earlier file has been read as an input in the meantime, or cannot be replaced.
    pub fn finish(self) -> io::Result<()> {
        let Some(draft) = self.draft else { return Ok(()) };
        check_output(&self.path)?;
        draft.persist(&self.path).map_err(|error| error.error)
    }

    /// Writes the bytes, and finishes the file.
    ///
    /// # Errors
    /// As [`OutputFile::finish`], and if the bytes cannot be written.
    pub fn finish_with(mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_all(bytes)?;
        self.finish()
    }
}

impl Write for OutputFile {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.file.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

fn refusal(message: String) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, message)
}

fn is_stream(path: &Path) -> bool {
    path.exists() && !path.is_file() && !path.is_dir()
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Returns one spelling for all paths of a file, which need not exist yet.
fn resolved(path: &Path) -> PathBuf {
    let in_folder = || Some(fs::canonicalize(folder_of(path)).ok()?.join(path.file_name()?));
    let absolute = || std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
    fs::canonicalize(path).ok().or_else(in_folder).unwrap_or_else(absolute)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;
    use crate::{Protection, note_input, read};

    fn names_in(folder: &Path) -> BTreeSet<String> {
        let entries = fs::read_dir(folder).unwrap();
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect()
    }

    #[test]
    fn an_input_is_refused_under_any_name() {
        let _protection = Protection::begin();
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::write(path("jobs.csv"), "mine").unwrap();
        fs::create_dir(path("below")).unwrap();
        symlink("jobs.csv", path("link")).unwrap();
        symlink(".", path("here")).unwrap();
        fs::hard_link(path("jobs.csv"), path("twin")).unwrap();
        let before = names_in(folder.path());

        read(path("link")).unwrap();
        for name in ["jobs.csv", "./jobs.csv", "below/../jobs.csv", "link", "here/jobs.csv", "twin"]
        {
            let error = OutputFile::create(&path(name)).unwrap_err();
            assert!(error.to_string().contains("would replace the input"), "{name}: {error}");
            assert!(OutputFile::create_private(&path(name)).is_err(), "{name}");
            assert!(append(&path(name)).is_err(), "{name}");
        }
        assert_eq!(names_in(folder.path()), before);
        assert_eq!(fs::read(path("jobs.csv")).unwrap(), b"mine");
    }

    #[test]
    fn a_file_that_is_read_after_its_output_began_stays() {
        let _protection = Protection::begin();
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("jobs.csv");
        fs::write(&path, "mine").unwrap();

        let output = OutputFile::create(&path).unwrap();
        note_input(&path);
        assert!(output.finish_with(b"result").is_err());
        assert_eq!(fs::read(&path).unwrap(), b"mine");
        assert_eq!(names_in(folder.path()).len(), 1);
    }

    #[test]
    fn only_a_finished_file_replaces_an_earlier_output() {
        let folder = tempfile::tempdir().unwrap();
        let (path, link) = (folder.path().join("out.csv"), folder.path().join("latest"));
        fs::write(&path, "earlier").unwrap();
        symlink("out.csv", &link).unwrap();

        OutputFile::create(&link).unwrap().write_all(b"half").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"earlier");
        assert_eq!(names_in(folder.path()).len(), 2);

        OutputFile::create(&link).unwrap().finish_with(b"later").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"later");
        OutputFile::create_private(&link).unwrap().finish_with(b"private").unwrap();
        assert_eq!(fs::read(&path).unwrap(), b"later");
        assert!(!link.is_symlink());
    }

    #[test]
    fn a_replaced_output_keeps_its_mode_unless_it_becomes_private() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("out.csv");
        fs::write(&path, "earlier").unwrap();
        for mode in [0o600, 0o440, 0o666] {
            fs::set_permissions(&path, Permissions::from_mode(mode)).unwrap();
            OutputFile::create(&path).unwrap().finish_with(b"later").unwrap();
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, mode);
        }
        OutputFile::create_private(&path).unwrap().finish_with(b"private").unwrap();
        assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
    }

    #[test]
    fn a_file_that_got_the_inode_of_a_deleted_input_is_no_input() {
        let _protection = Protection::begin();
        let folder = tempfile::tempdir().unwrap();
        let (input, output) = (folder.path().join("input"), folder.path().join("output"));
        fs::write(&input, "").unwrap();
        note_input(&input);
        fs::rename(&input, &output).unwrap();
        check_output(&output).unwrap();
    }

    #[test]
    fn two_outputs_may_share_a_device_but_not_a_file() {
        let folder = tempfile::tempdir().unwrap();
        symlink(".", folder.path().join("here")).unwrap();
        let error = check_outputs(["new", "here/new"].map(|name| folder.path().join(name)));
        assert!(error.unwrap_err().to_string().contains("named twice"));
        check_outputs(["/dev/null", "/dev/null"]).unwrap();
    }
}
