//! Files that the borglet writes for one task: those of its job (`container.files`), and a user database that knows
//! the task's user, without which programs such as `ssh` and `initdb` refuse to run. A batch script also gets a
//! login profile that keeps `srun` in its `PATH`, and the addresses of its nodes.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use borglet_script::TOOLS_FOLDER;

use crate::container::{Contained, has_own_files};
use crate::script;

/// Returns the files of a task, each with the path at which it appears read-only. They need not exist yet.
pub(crate) fn mounts(task: &Contained) -> Vec<(PathBuf, String)> {
    let places = (0..).map(|number| task.folder.join(format!("file-{number}")));
    let mut paths: Vec<String> = of_job(task).map(|(path, _)| path.clone()).collect();
    paths.extend(additions(task).into_iter().map(|addition| addition.path.to_owned()));
    places.zip(paths).collect()
}

fn of_job(task: &Contained) -> impl Iterator<Item = (&String, &String)> {
    task.record.task.container.iter().flat_map(|it| &it.files)
}

/// Returns the ids of a task that sees the machine's files and has no account there.
fn needs_name(task: &Contained) -> Option<(u32, u32)> {
    let given = &task.record.given;
    given.ids.filter(|_| given.account.is_none() && !has_own_files(&task.record.task))
}

/// Lines that a task sees at the end of a file of the machine.
struct Addition {
    path: &'static str,
    lines: String,
}

fn additions(task: &Contained) -> Vec<Addition> {
    let mut additions = Vec::new();
    let mut add = |path, lines| additions.push(Addition { path, lines });
    if let Some((uid, gid)) = needs_name(task) {
        let name = task.record.task.user.replace(':', "_");
        add("/etc/passwd", format!("{name}:x:{uid}:{gid}::/tmp:/bin/sh\n"));
        add("/etc/group", format!("{name}:x:{gid}:\n"));
    }
    if script::settings(&task.record.task).is_some() {
        add("/etc/profile", format!("PATH={TOOLS_FOLDER}:$PATH\n"));
        if task.hosts.is_none() {
            add("/etc/hosts", script::host_lines(&task.record.task).join("\n") + "\n");
        }
    }
    additions
}

/// Writes the files of a task.
pub(crate) fn write(task: &Contained) -> io::Result<()> {
    let mut texts: Vec<Vec<u8>> = of_job(task).map(|(_, text)| text.clone().into()).collect();
    for Addition { path, lines } in additions(task) {
        let mut text = fs::read(path).unwrap_or_default();
        text.extend(text.last().is_some_and(|&it| it != b'\n').then_some(b'\n'));
        texts.push([text, lines.into()].concat());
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
