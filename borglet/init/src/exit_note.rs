//! The file that says how the program ended.
//!
//! Its disk space is taken before the program starts, so that a disk which fills up meanwhile loses no exit code.

use std::fs::File;
use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::fs::FileExt;

use borglet_init::{EXIT_FILE, Exit};
use rustix::fs::{Mode, OFlags};

const DRAFT_FILE: &str = "exit.json.draft";

/// More than any exit takes as JSON, which allows blanks after a value.
const BLANKS: [u8; 32] = [b' '; 32];

pub(crate) struct ExitNote<'a> {
    folder: &'a OwnedFd,
    draft: File,
}

impl<'a> ExitNote<'a> {
    pub(crate) fn reserve(folder: &'a OwnedFd) -> io::Result<Self> {
        let draft = create_in(folder, DRAFT_FILE)?;
        draft.write_all_at(&BLANKS, 0)?;
        Ok(Self { folder, draft })
    }

    pub(crate) fn write(self, exit: Exit) -> io::Result<()> {
        self.draft.write_all_at(&serde_json::to_vec(&exit)?, 0)?;
        Ok(rustix::fs::renameat(self.folder, DRAFT_FILE, self.folder, EXIT_FILE)?)
    }
}

/// Creates an empty file in the task's folder.
pub(crate) fn create_in(folder: &OwnedFd, name: &str) -> io::Result<File> {
    let flags = OFlags::CREATE | OFlags::TRUNC | OFlags::WRONLY | OFlags::CLOEXEC;
    Ok(rustix::fs::openat(folder, name, flags, Mode::from_raw_mode(0o600))?.into())
}
