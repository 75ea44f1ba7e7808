//! Files that the borglet writes for one task: those of its job (`container.files`), and a user database that knows
//! the task's user, without which programs such as `ssh` and `initdb` refuse to run.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use crate::container::{Contained, has_own_files};

/// Returns the files of a task, each with the path at which it appears read-only. They need not exist yet.
pub(crate) fn mounts(task: &Contained) -> Vec<(PathBuf, String)> {
    let places = (0..).map(|number| task.folder.join(format!("file-{number}")));
    let mut paths: Vec<String> = of_job(task).map(|(path, _)| path.clone()).collect();
    if needs_name(task).is_some() {
        paths.extend(USER_DATABASE.map(str::to_owned));
    }
    places.zip(paths).collect()
}

const USER_DATABASE: [&str; 2] = ["/etc/passwd", "/etc/group"];

fn of_job(task: &Contained) -> impl Iterator<Item = (&String, &String)> {
    task.record.task.container.iter().flat_map(|it| &it.files)
}

/// Returns the ids of a task that sees the machine's files and has no account there.
fn needs_name(task: &Contained) -> Option<(u32, u32)> {
    let given = &task.record.given;
    given.ids.filter(|_| given.account.is_none() && !has_own_files(&task.record.task))
}

/// Writes the files of a task.
pub(crate) fn write(task: &Contained) -> io::Result<()> {
    let mut texts: Vec<Vec<u8>> = of_job(task).map(|(_, text)| text.clone().into()).collect();
    if let Some((uid, gid)) = needs_name(task) {
        let name = task.record.task.user.replace(':', "_");
        let entries =
            [format!("{name}:x:{uid}:{gid}::/tmp:/bin/sh\n"), format!("{name}:x:{gid}:\n")];
        for (path, entry) in USER_DATABASE.into_iter().zip(entries) {
            let mut text = fs::read(path).unwrap_or_default();
            text.extend(text.last().is_some_and(|&it| it != b'\n').then_some(b'\n'));
            texts.push([text, entry.into()].concat());
        }
    }
    for ((place, _), text) in mounts(task).into_iter().zip(texts) {
        fs::write(&place, &text)?;
        let mode = if text.starts_with(b"#!") { 0o755 } else { 0o644 };
        fs::set_permissions(&place, Permissions::from_mode(mode))?;
    }
    Ok(())
}

/// Removes the files of an ended task, whose folder stays for its logs.
pub(crate) fn remove(task: &Contained) {
    // A task that did not start has none.
    mounts(task).into_iter().for_each(|(place, _)| drop(fs::remove_file(place)));
}
