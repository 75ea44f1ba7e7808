//! Opens the files to which a batch script writes instead of its log.
//!
//! A task can replace its output file by a link to any other file. So the borglet opens the file with the task's own ids, and
//! passes over whatever the task itself cannot see.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use rustix::fs::{CWD, Mode, OFlags, ResolveFlags};

use crate::folder::Record;
use crate::users::Reader;

/// Folders in which the borglet sees something else than a task does. `cell::container::is_hidden_from_tasks` knows the rest.
const SYSTEM_FOLDERS: [&str; 4] = ["/dev", "/proc", "/sys", "/run/nscd"];

/// The output files of one run of a batch script.
#[derive(Debug)]
pub(super) struct OutputFiles {
    /// The paths for standard output and for standard error.
    paths: [Option<PathBuf>; 2],
    reader: Reader,
    hidden: Vec<PathBuf>,
}

impl OutputFiles {
    /// Returns the files of a task; `None` if it runs no script. Tasks cannot see into the `hidden` folders.
    pub(super) fn of(record: &Record, hidden: Vec<PathBuf>) -> Option<Self> {
        let paths = crate::script::paths(&record.task)?;
        let directory = paths.directory?;
        let output = paths.output.map(|name| directory.join(name));
        let errors = paths.errors.map(|name| directory.join(name));
        let errors = errors.filter(|errors| Some(errors) != output.as_ref());
        Some(Self { paths: [output, errors], reader: Reader::of_task(record), hidden })
    }

    /// Opens the file of a stream, 0 or 1, if it has one that the task could read. May block.
    pub(super) fn open(&self, stream: usize) -> Option<File> {
        let path = self.paths[stream].as_ref()?;
        let file = self.reader.read(|| open_without_side_effects(path)).ok()?;
        let real_path = std::fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd())).ok()?;
        (file.metadata().ok()?.is_file() && self.is_visible(&real_path)).then_some(file)
    }

    fn is_visible(&self, path: &Path) -> bool {
        let mut folders =
            self.hidden.iter().map(PathBuf::as_path).chain(SYSTEM_FOLDERS.map(Path::new));
        !cell::container::is_hidden_from_tasks(path)
            && !folders.any(|folder| path.starts_with(folder))
    }
}

/// Opens a regular file for reading. Merely opening a device or a named pipe could disturb its other users.
fn open_without_side_effects(path: &Path) -> io::Result<File> {
    let open = |flags| {
        rustix::fs::openat2(
            CWD,
            path,
            flags | OFlags::CLOEXEC,
            Mode::empty(),
            ResolveFlags::NO_MAGICLINKS,
        )
    };
    if !File::from(open(OFlags::PATH)?).metadata()?.is_file() {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    Ok(open(OFlags::RDONLY | OFlags::NONBLOCK | OFlags::NOCTTY)?.into())
}
