//! A small file system in memory, which a test can fill. Also used by the daemon's tests.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

const MEBI: usize = 1 << 20;

/// A mounted file system in memory.
pub(crate) struct Mount {
    folder: TempDir,
}

impl Mount {
    /// Mounts a file system of this size. Returns `None` if that is not possible here; then the
    /// test is skipped.
    ///
    /// # Panics
    /// If it is not possible here and `CI` is `true`.
    pub(crate) fn new(megabytes: u32) -> Option<Self> {
        let folder = TempDir::new().unwrap();
        let size = format!("size={megabytes}m");
        let done = Command::new("mount")
            .args(["-t", "tmpfs", "-o", &size, "tmpfs"])
            .arg(folder.path())
            .output();
        let is_mounted = done.is_ok_and(|done| done.status.success());
        test_support::requires("root, to mount a file system", is_mounted).then(|| Self { folder })
    }

    pub(crate) fn path(&self) -> &Path {
        self.folder.path()
    }

    fn ballast(&self) -> PathBuf {
        self.path().join("ballast")
    }

    /// Fills the file system up to the last megabyte.
    pub(crate) fn fill(&self) {
        let (mut file, piece) = (File::create(self.ballast()).unwrap(), vec![1; MEBI]);
        while file.write_all(&piece).is_ok() {}
        let length = file.metadata().unwrap().len();
        file.set_len(length - length % MEBI as u64).unwrap();
    }

    /// Frees the filled space.
    pub(crate) fn empty(&self) {
        fs::remove_file(self.ballast()).unwrap();
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        // Files that a failed test left open must not keep the mount.
        let _ = Command::new("umount").arg("--lazy").arg(self.path()).output();
    }
}
