//! The control groups that a container runtime makes inside a task's group.
//!
//! The runtime gets the path of the task's group, and makes a group for each container inside it,
//! in every hierarchy. In version 1 this includes hierarchies that the borglet does not use, such
//! as `devices`.
//!
//! Sources: the OCI runtime specification, `config-linux.md` (`cgroupsPath`); the kernel's
//! `admin-guide/cgroup-v1`.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Maximum number of attempts to move all processes of a container, or to make a group. Other
/// processes may change the groups meanwhile.
const TRIES_MAX: usize = 100;

/// Returns the mount point of a group's hierarchy, whether or not the group exists.
fn top(folder: &Path) -> io::Result<PathBuf> {
    let device = |path: &Path| std::fs::metadata(path).map(|found| found.dev());
    let mut paths = folder.ancestors().skip_while(|path| !path.exists()).peekable();
    let own = device(paths.peek().copied().unwrap_or(folder))?;
    let inside = paths.take_while(|path| device(path).is_ok_and(|found| found == own));
    Ok(inside.last().unwrap_or(folder).to_owned())
}

/// Returns the path of a task's group from the top of its hierarchies.
///
/// # Errors
/// If the path differs between hierarchies: runtimes accept only one.
pub(super) fn path(folders: &[PathBuf]) -> Result<String, String> {
    let mut found: Option<String> = None;
    for folder in folders {
        let top = top(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        let path = folder.strip_prefix(&top).unwrap_or(folder);
        let path = format!("/{}", path.to_string_lossy());
        match &found {
            Some(found) if *found != path => {
                return Err(format!(
                    "containers from images need the same cgroup in each hierarchy, but this \
                     borglet has {found} and {path}: start it as root, or with --cgroup-parent"
                ));
            }
            Some(_) | None => found = Some(path),
        }
    }
    found.ok_or_else(|| "the task has no cgroup".to_owned())
}

/// Returns whether a process is in a group or in one inside it. `groups` is the content of
/// `/proc/PID/cgroup`.
pub(super) fn holds(path: &str, groups: &str) -> bool {
    // NUMBER:CONTROLLERS:PATH
    groups.lines().filter_map(|line| line.splitn(3, ':').nth(2)).any(|own| {
        own.strip_prefix(path).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
    })
}

/// Returns the memory group of version 1, whose kernel counts an out-of-memory kill only in the
/// process's own group and not in those above.
pub(super) fn counted_alone(folders: &[PathBuf]) -> Option<&PathBuf> {
    folders.iter().find(|folder| folder.join("memory.oom_control").exists())
}

/// Moves the processes of a container from the runtime's group to the task's. The runtime removes
/// its group, with the count of out-of-memory kills, before it reports the end of the container.
pub(super) fn take_in(folder: &Path, container: &str) -> io::Result<()> {
    for _ in 0..TRIES_MAX {
        let inner = match std::fs::read_to_string(folder.join(container).join("cgroup.procs")) {
            Ok(inner) => inner,
            // The group does not exist yet or any more. Reading a group that is being removed fails
            // with ENODEV.
            Err(error)
                if error.kind() == io::ErrorKind::NotFound
                    || error.raw_os_error() == Some(rustix::io::Errno::NODEV.raw_os_error()) =>
            {
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        if inner.is_empty() {
            return Ok(());
        }
        for pid in inner.lines() {
            match std::fs::write(folder.join("cgroup.procs"), pid) {
                // The process has ended.
                Err(error)
                    if error.raw_os_error() == Some(rustix::io::Errno::SRCH.raw_os_error()) => {}
                done => done?,
            }
        }
    }
    Ok(())
}

/// Returns the task's groups in hierarchies that the borglet does not use, whether or not they
/// exist.
fn others(folders: &[PathBuf]) -> io::Result<Vec<PathBuf>> {
    let Some(folder) = folders.first() else { return Ok(Vec::new()) };
    let top = top(folder)?;
    let (Ok(path), Some(hierarchies)) = (folder.strip_prefix(&top), top.parent()) else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    for hierarchy in std::fs::read_dir(hierarchies)? {
        let hierarchy = hierarchy?;
        // Skip symbolic links, which are second names of hierarchies.
        let is_one =
            hierarchy.file_type()?.is_dir() && hierarchy.path().join("cgroup.procs").exists();
        let other = hierarchy.path().join(path);
        if is_one && !folders.contains(&other) {
            found.push(other);
        }
    }
    Ok(found)
}

/// Makes the groups in those hierarchies before the runtime would. They keep the groups around them
/// from being removed by the end of another task.
pub(super) fn make_others(folders: &[PathBuf]) -> io::Result<()> {
    for other in others(folders)? {
        let mut left = TRIES_MAX;
        loop {
            left -= 1;
            match std::fs::create_dir_all(&other) {
                Err(error) if error.kind() == io::ErrorKind::NotFound && left > 0 => {}
                Err(error) => {
                    let path = other.display();
                    return Err(io::Error::new(error.kind(), format!("{path}: {error}")));
                }
                Ok(()) => break,
            }
        }
    }
    Ok(())
}

/// Removes those groups, and what the runtime left inside them.
pub(super) fn remove_others(folders: &[PathBuf]) -> io::Result<()> {
    for other in others(folders)? {
        remove_empty(&other)?;
        // Then remove the two groups around them, `cell-manager/MACHINE`, if this was the last
        // task.
        for parent in other.ancestors().skip(1).take(2) {
            if std::fs::remove_dir(parent).is_err() {
                break;
            }
        }
    }
    Ok(())
}

fn remove_empty(folder: &Path) -> io::Result<()> {
    let Ok(inner) = std::fs::read_dir(folder) else { return Ok(()) };
    for entry in inner {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            remove_empty(&entry.path())?;
        }
    }
    match std::fs::remove_dir(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        done => done,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_is_in_a_group_or_in_one_in_it() {
        let groups =
            "9:name=systemd:/\n4:memory:/cell-manager/m/71\n1:cpu:/cell-manager/m/7/abc\n0::/\n";
        assert!(holds("/cell-manager/m/7", groups));
        assert!(holds("/cell-manager/m/71", groups));
        assert!(!holds("/cell-manager/m/70", groups));
        assert!(!holds("/cell-manager/n", groups));
        assert!(!holds("/cell-manager/m/7/a", groups));
    }
}
