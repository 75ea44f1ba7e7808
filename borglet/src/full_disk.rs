//! Detects that the borglet's disk is full, and whether a task that fails meanwhile is to blame for that.

use std::fs;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::fs::{StatVfs, StatVfsMountFlags};

use crate::disk::used;
use crate::machine::Host;
use crate::retention::Retention;

/// A disk is full with fewer free bytes or inodes than these. Our choice.
const FULL_BYTES: u64 = 64 << 20;
const FULL_INODE_COUNT: u64 = 32;

/// How much room a disk has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Space {
    /// Less than [`FULL_BYTES`] and less than a twentieth of the disk are free, or nothing can be written.
    Full,
    /// Less than twice as much is free. A closed machine stays closed, so that it does not open and close all the time.
    Scarce,
    Enough,
}

impl Space {
    pub(crate) fn of(folder: &Path) -> Self {
        let Ok(disk) = rustix::fs::statvfs(folder) else { return Self::Enough };
        match Shortage::of(&disk) {
            _ if is_read_only(&disk) => Self::Full,
            Shortage { full_bytes: 1.., .. } | Shortage { inode_count: 1.., .. } => Self::Full,
            Shortage { scarce_bytes: 1.., .. } => Self::Scarce,
            Shortage { .. } => Self::Enough,
        }
    }
}

fn is_read_only(disk: &StatVfs) -> bool {
    disk.f_flag.contains(StatVfsMountFlags::RDONLY)
}

/// What has to be freed on a disk.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shortage {
    /// Bytes until the disk is no longer full.
    pub full_bytes: u64,
    /// Bytes until its space is no longer scarce.
    pub scarce_bytes: u64,
    pub inode_count: u64,
}

impl Shortage {
    fn of(disk: &StatVfs) -> Self {
        let needed = FULL_BYTES.min(disk.f_blocks.saturating_mul(disk.f_frsize) / 20);
        let free = disk.f_bavail.saturating_mul(disk.f_frsize);
        Self {
            full_bytes: needed.saturating_sub(free),
            scarce_bytes: (2 * needed).saturating_sub(free),
            // Some file systems have no fixed number of inodes, and report none.
            inode_count: if disk.f_files > 0 {
                FULL_INODE_COUNT.saturating_sub(disk.f_favail)
            } else {
                0
            },
        }
    }
}

impl Host {
    pub(crate) fn retention(&self) -> MutexGuard<'_, Retention> {
        self.retention.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Measures the room on the borglet's disk. If there is too little, the logs of ended tasks give way first. May block.
    pub(crate) fn measure_space(&self) -> Space {
        let tasks = self.folder.tasks();
        if self.last_full.measure(&tasks) == Space::Enough {
            return Space::Enough;
        }
        if let Some(disk) = rustix::fs::statvfs(&tasks).ok().filter(|disk| !is_read_only(disk))
            && let Err(error) = self.retention().give_way(&self.folder, Shortage::of(&disk))
        {
            tracing::warn!(%error, "cannot delete logs to make room on the disk");
        }
        Space::of(&tasks)
    }
}

/// Remembers when the disk was last full. The task that filled it may be gone, with its files, before its victims end.
#[derive(Debug, Default)]
pub(crate) struct LastFull(Mutex<Option<Instant>>);

impl LastFull {
    /// Time for which a program may go on after a failed write before it gives up. Our choice.
    const AFTERMATH: Duration = Duration::from_secs(60);

    /// Measures the room on the disk of a folder, and remembers if there is none.
    pub(crate) fn measure(&self, folder: &Path) -> Space {
        let space = Space::of(folder);
        if space == Space::Full {
            *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(Instant::now());
        }
        space
    }

    /// Returns whether others have filled the disk during the last part of a task's run. The task's files must still be in
    /// `task_folder`, which lies in `tasks`.
    pub(crate) fn is_due_to_others(
        &self,
        tasks: &Path,
        task_folder: &Path,
        run_time: Duration,
    ) -> bool {
        if self.measure(tasks) == Space::Full {
            return !is_hog(tasks, task_folder);
        }
        let full_at = *self.0.lock().unwrap_or_else(PoisonError::into_inner);
        full_at.is_some_and(|at| at.elapsed() < run_time.min(Self::AFTERMATH))
    }
}

/// Returns whether a task has a twentieth of the disk in its `/tmp`, and no other task has more. Our choice.
fn is_hog(tasks: &Path, task_folder: &Path) -> bool {
    let Ok(disk) = rustix::fs::statvfs(tasks) else { return false };
    let own_bytes = used(&task_folder.join("home"));
    let mut folders = fs::read_dir(tasks).into_iter().flatten().flatten();
    own_bytes >= disk.f_blocks.saturating_mul(disk.f_frsize) / 20
        && folders.all(|folder| used(&folder.path().join("home")) <= own_bytes)
}
