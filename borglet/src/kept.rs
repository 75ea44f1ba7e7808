//! Directories that stay on the machine when their task ends, and that the task finds again.
//!
//! In: a task whose job asks for such directories (`container.kept`). Out: the directories, which
//! the task's user may write to. Nothing here or elsewhere in the borglet deletes one.
//!
//! The directory `db` of a task is `USER.user/JOB.INDEX/db`. A user or a job may be called `..`,
//! which is a harmless name with such an ending. Everything above the directory itself is closed to
//! other users: programs of images can be root in their containers, and leave set-user-id files.

use std::fs::{self, DirBuilder};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};

use anyhow::Context;
use cell::borglet::WantedTask;

use crate::container::{Contained, has_own_files};
use crate::folder;

/// Mode of a directory for a program with the machine's files.
const OWN_MODE: u32 = 0o700;

/// Mode of a directory for a bundle or an image, whose program may be or become any user.
const OPEN_MODE: u32 = 0o1777;

/// Lowest user id that no program of a bundle or an image has. Those of other tasks are higher.
const TASK_UID_MIN: u32 = 1 << 16;

/// Number of folders from `top` to the directory itself.
const DEPTH: usize = 3;

/// Returns the directories of a task with their names. They need not exist yet.
pub(crate) fn places(top: &Path, task: &WantedTask) -> Vec<(String, PathBuf)> {
    let Some(container) = &task.container else { return Vec::new() };
    let own = top.join(format!("{}.user", task.user)).join(task.name.replace('/', "."));
    container.kept.keys().map(|name| (name.clone(), own.join(name))).collect()
}

/// Returns whether two tasks have the same directories. That can be the case if their jobs have the
/// same name.
pub(crate) fn have_same(one: &WantedTask, other: &WantedTask) -> bool {
    let keeps = |it: &WantedTask| it.container.as_ref().is_some_and(|it| !it.kept.is_empty());
    keeps(one) && keeps(other) && (&one.user, &one.name) == (&other.user, &other.name)
}

/// Makes a task's directories, unless they exist, and gives them to the user that the task runs as
/// this time. No other task may use them meanwhile.
///
/// # Errors
/// If a directory cannot be made or given away.
pub(crate) fn prepare(task: &Contained) -> anyhow::Result<()> {
    for (_, place) in &task.kept {
        if has_own_files(&task.record.task) {
            open(place)?;
            continue;
        }
        make(place, OWN_MODE)?;
        if let Some(ids) = task.record.given.ids {
            give(place, ids)?;
        }
    }
    Ok(())
}

/// Makes a directory that all users of a container may write to. One that exists stays as it is, unless
/// the task ran the machine's programs before: its user does not exist in containers.
fn open(place: &Path) -> anyhow::Result<()> {
    make(place, OPEN_MODE)?;
    let path_text = || format!("{}", place.display());
    if fs::symlink_metadata(place).with_context(path_text)?.uid() < TASK_UID_MIN {
        return Ok(());
    }
    let mode = fs::Permissions::from_mode(OPEN_MODE);
    fs::set_permissions(place, mode).with_context(path_text)?;
    give(place, (0, 0))
}

fn make(place: &Path, mode: u32) -> anyhow::Result<()> {
    let path_text = || format!("{}", place.display());
    if place.try_exists().with_context(path_text)? {
        return Ok(());
    }
    let above = place.parent().unwrap_or(place);
    DirBuilder::new().recursive(true).mode(0o700).create(above).with_context(path_text)?;
    // An existing directory keeps the mode that its program gave it. So it has to be complete when it
    // gets its name, which has no dot.
    let draft = place.with_extension("draft");
    folder::remove(&draft)?;
    fs::create_dir(&draft).with_context(path_text)?;
    fs::set_permissions(&draft, fs::Permissions::from_mode(mode)).with_context(path_text)?;
    fs::rename(&draft, place).with_context(path_text)?;
    // The program can sync only what is inside.
    place.ancestors().skip(1).take(DEPTH).try_for_each(folder::sync_folder)
}

/// Makes a user the owner of a directory and everything in it, unless the directory is the user's
/// already. It comes last, so that an interrupted change is repeated.
pub(crate) fn give(place: &Path, (uid, gid): (u32, u32)) -> anyhow::Result<()> {
    let change = |path: &Path| {
        // Not `chown`, which would follow symbolic links out of the directory.
        lchown(path, Some(uid), Some(gid)).with_context(|| format!("{}", path.display()))
    };
    if fs::symlink_metadata(place).with_context(|| format!("{}", place.display()))?.uid() == uid {
        return Ok(());
    }
    let mut folders = vec![place.to_owned()];
    while let Some(folder) = folders.pop() {
        let path_text = || format!("{}", folder.display());
        for entry in fs::read_dir(&folder).with_context(path_text)? {
            let entry = entry.with_context(path_text)?;
            change(&entry.path())?;
            if entry.file_type().with_context(path_text)?.is_dir() {
                folders.push(entry.path());
            }
        }
    }
    change(place)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    fn mode(path: &Path) -> u32 {
        fs::metadata(path).unwrap().permissions().mode() & 0o7777
    }

    #[test]
    fn a_directory_keeps_its_mode_and_is_closed_from_above() {
        let folder = tempfile::tempdir().unwrap();
        let place = folder.path().join("...user/web.0/db");
        // The remains of an interrupted attempt.
        fs::create_dir_all(place.with_extension("draft")).unwrap();
        make(&place, OPEN_MODE).unwrap();
        assert_eq!(mode(&place), OPEN_MODE);
        fs::set_permissions(&place, fs::Permissions::from_mode(0o750)).unwrap();
        make(&place, OPEN_MODE).unwrap();
        assert_eq!(mode(&place), 0o750);
        let other = folder.path().join("ann.user/web.0/db");
        make(&other, OWN_MODE).unwrap();
        for above in other.ancestors().take(DEPTH) {
            assert_eq!(mode(above), 0o700, "{}", above.display());
        }
    }

    #[test]
    fn all_that_is_in_a_directory_changes_its_owner_and_nothing_else_does() {
        if !test_support::requires_root() {
            return;
        }
        let folder = tempfile::tempdir().unwrap();
        let (place, outside) = (folder.path().join("db"), folder.path().join("outside"));
        fs::create_dir_all(place.join("deep/er")).unwrap();
        fs::write(place.join("deep/er/file"), "").unwrap();
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("file"), "").unwrap();
        symlink(&outside, place.join("link")).unwrap();
        let owner = |path: &Path| fs::symlink_metadata(path).unwrap().uid();
        give(&place, (7, 7)).unwrap();
        for inside in ["", "deep", "deep/er", "deep/er/file", "link"] {
            assert_eq!(owner(&place.join(inside)), 7, "{inside}");
        }
        assert_eq!([owner(&outside), owner(&outside.join("file"))], [0, 0]);
        // The owner of the directory tells whether the work is done.
        lchown(place.join("deep"), Some(8), None).unwrap();
        give(&place, (7, 7)).unwrap();
        assert_eq!(owner(&place.join("deep")), 8);
        lchown(&place, Some(8), None).unwrap();
        give(&place, (7, 7)).unwrap();
        assert_eq!(owner(&place.join("deep")), 7);
        // The user 7 may be one of an image.
        open(&place).unwrap();
        assert_eq!((owner(&place), mode(&place) == OPEN_MODE), (7, false));
        give(&place, (TASK_UID_MIN, TASK_UID_MIN)).unwrap();
        open(&place).unwrap();
        assert_eq!((owner(&place.join("deep/er/file")), mode(&place)), (0, OPEN_MODE));
    }
}
