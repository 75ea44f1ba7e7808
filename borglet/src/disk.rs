//! Enforces `limit.disk` by measuring what a task has in its `/tmp`, and killing it.
//!
//! A task without that limit is best effort: it is killed only on a disk that is nearly full.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use cell::borglet::{ExitCause, OUT_OF_DISK, WantedTask};
use tokio::task::spawn_blocking;

use crate::container::Contained;
use crate::machine::{Event, Events};

/// A disk is nearly full with less than this many bytes free, and less than a twentieth. Our choice.
const FREE_BYTES_MIN: u64 = 1 << 30;

/// Pause after a measurement, as a multiple of its duration, so that a tree of millions of files keeps no thread busy.
const PAUSE_FACTOR: u32 = 20;

/// Measures a task for as long as it runs, at most once in `every`.
pub(crate) async fn watch(task: Arc<Contained>, every: Duration, events: Events) -> Infallible {
    let (incarnation, limit) = (task.record.task.incarnation, own_limit(&task.record.task));
    let mut pause = every;
    loop {
        tokio::time::sleep(pause).await;
        let (home, began) = (task.folder.join("home"), Instant::now());
        if limit.is_none() && left_if_nearly_full(&home).is_none() {
            continue;
        }
        let excess = spawn_blocking(move || excess(used(&home), limit, left_if_nearly_full(&home)));
        if let Ok(Some(why)) = excess.await {
            tracing::warn!(task = task.record.task.name, why, "killing a task");
            let _ = events.send(Event::Checked(incarnation, Some(why)));
            let _ = events.send(match limit {
                Some(_) => Event::Condemned(incarnation, ExitCause::Unhealthy),
                None => Event::Displaced(incarnation, ExitCause::Unhealthy),
            });
        }
        pause = every.max(began.elapsed() * PAUSE_FACTOR);
    }
}

/// Returns the job's `limit.disk`, to which the master has added the sizes of volumes; `None`: it states none.
fn own_limit(task: &WantedTask) -> Option<u64> {
    let volumes = task.container.iter().flat_map(|it| it.kept.values());
    Some(volumes.fold(task.limit.disk.0, |left, it| left.saturating_sub(it.0))).filter(|&it| it > 0)
}

/// Says why a task that uses so many bytes has to go, if it has to.
fn excess(used: u64, limit: Option<u64>, left: Option<u64>) -> Option<String> {
    let mib = |bytes: u64| bytes.div_ceil(1 << 20);
    let (most, what) = match limit {
        Some(limit) => (limit, format!("its limit.disk is {} MiB", mib(limit))),
        // Killing small tasks would not help.
        None => (left?.max(FREE_BYTES_MIN / 16), "the machine's disk is nearly full".to_owned()),
    };
    (used > most).then(|| format!("{OUT_OF_DISK}: it had {} MiB, and {what}", mib(used)))
}

pub(crate) fn left_if_nearly_full(folder: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(folder).ok()?;
    let left = disk.f_bavail.saturating_mul(disk.f_frsize);
    (left < FREE_BYTES_MIN && disk.f_bavail < disk.f_blocks / 20).then_some(left)
}

/// Returns the bytes of disk that the files below a folder take, as `du` does. Files may vanish meanwhile.
pub(crate) fn used(top: &Path) -> u64 {
    let (mut folders, mut linked, mut bytes) = (vec![PathBuf::from(top)], BTreeSet::new(), 0);
    while let Some(folder) = folders.pop() {
        let entries = match fs::read_dir(folder) {
            Ok(entries) => entries,
            // What lies deeper than a path can reach must not be a place to hide files in.
            Err(error) if error.kind() == std::io::ErrorKind::InvalidFilename => return u64::MAX,
            Err(_) => continue,
        };
        for entry in entries.flatten() {
            let Ok(about) = entry.metadata() else { continue };
            if about.is_dir() {
                folders.push(entry.path());
            }
            if about.is_dir() || about.nlink() == 1 || linked.insert(about.ino()) {
                bytes += about.blocks() * 512;
            }
        }
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_and_holes_take_no_room() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        fs::create_dir(path("deep")).unwrap();
        fs::write(path("deep/file"), vec![1; 1 << 20]).unwrap();
        fs::hard_link(path("deep/file"), path("again")).unwrap();
        std::os::unix::fs::symlink("/usr", path("link")).unwrap();
        fs::File::create(path("holes")).unwrap().set_len(1 << 30).unwrap();
        assert_eq!(used(folder.path()) >> 20, 1);
    }

    #[test]
    fn without_a_limit_only_large_tasks_go_and_only_from_a_full_disk() {
        let goes = |used: u64, limit: Option<u64>, left| excess(used << 20, limit, left).is_some();
        assert!(goes(11, Some(10 << 20), None) && !goes(500, Some(1 << 30), Some(0)));
        assert!(!goes(5000, None, None) && !goes(10, None, Some(0)) && goes(500, None, Some(0)));
    }
}
