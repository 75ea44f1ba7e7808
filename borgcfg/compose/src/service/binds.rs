//! Bind mounts and `configs`: a task sees no files of the host, so they travel with the job or become a volume.
//!
//! Only files within the project's folder are ever read: a Compose file from elsewhere must not be able to copy its
//! user's other files into a job. A folder never becomes an empty volume in silence.

use std::fs;
use std::io::Read;
use std::path::Path;

use cell::container::{FILES_BYTES_MAX, PARTS_COUNT_MAX};

use super::volumes::{absolute, lacks};
use super::{Draft, Mount};
use crate::Level::{Changed, Impossible, Noted};
use crate::draft::VOLUME_SIZE_DEFAULT;
use crate::tree::Node;
use crate::{Error, units};

/// Folders that a program binds for what the host has in them, so that an empty one is of no use.
const OF_THE_HOST: &str = "/bin /boot /dev /lib /proc /run /sbin /sys /usr/bin /usr/lib /usr/src /var/lib/docker /var/run";

/// Parts of paths which suggest that the program writes there.
const DATA_WORDS: &str = "backup backups cache data db lib log logs state storage uploads";

pub(super) fn bind(draft: &mut Draft<'_>, item: &Node, source: &str, mount: &Mount<'_>) {
    if source.ends_with("docker.sock") || mount.target.ends_with("docker.sock") {
        let text = "a task gets no Docker socket: it can neither see nor start other containers";
        return draft.say(Impossible, item, text);
    }
    if matches!(source, "/etc/localtime" | "/etc/timezone") {
        return draft.say(Changed, item, "left out: set the variable TZ for a time zone");
    }
    let path = item.resolve(source);
    let holds_data = !mount.is_read_only && !path.is_file() && {
        let mut parts = source.split(['/', '-', '_']).chain(mount.target.split('/'));
        parts.any(|part| DATA_WORDS.split(' ').any(|word| word == part))
    };
    let files = read(draft, item, &path, &mount.target).filter(|it| !holds_data && !it.is_empty());
    if files.is_some_and(|files| draft.add_files(files)) {
        return shipped(draft, item, mount.is_read_only);
    }
    let is_of_the_host = OF_THE_HOST.split(' ').any(|folder| path.starts_with(folder))
        || ["/", "/etc", "/usr", "/var", "/var/log"].iter().any(|folder| path == Path::new(folder));
    // A path that is not here is a file if it looks like one.
    let has_ending = |it: &Path| it.extension().is_some_and(|ending| ending != "d");
    let is_file = path.is_file() || (!path.exists() && has_ending(&path));
    let is_project = path.canonicalize().is_ok_and(|it| Some(it) == project_folder(item));
    let mut binders = draft.project.binders.get(&path).into_iter().flatten();
    let other = binders.find(|name| **name != draft.service.name);
    if mount.is_read_only || is_of_the_host || is_file || is_project {
        let why = format!(
            "a task sees no files of the host, and a job carries only {} KiB of text from the \
             project's folder: put them into the image or a package",
            FILES_BYTES_MAX >> 10
        );
        lacks(draft, item, &why);
    } else if let Some(other) = other {
        lacks(draft, item, &format!("`{other}` has the folder too, and jobs cannot share one"));
    } else {
        volume(draft, item, &path, mount);
    }
}

fn shipped(draft: &mut Draft<'_>, item: &Node, is_read_only: bool) {
    let text = "becomes `container.files`, a copy that whoever may read the job can read";
    if is_read_only {
        draft.say(Noted, item, text);
    } else {
        draft.say(Changed, item, format!("{text}, and the task cannot change"));
    }
}

fn volume(draft: &mut Draft<'_>, item: &Node, path: &Path, mount: &Mount<'_>) {
    let last = path.file_name().unwrap_or_default().to_string_lossy();
    // The second name is for two folders that are both called `data`.
    let mut names =
        [&*last, &mount.target].map(units::label).into_iter().filter(|it| !it.is_empty());
    let size = || VOLUME_SIZE_DEFAULT.into();
    let Some(name) = names.find(|name| draft.add_volume(name, size(), &mount.target)) else {
        return lacks(draft, item, "another volume has its name");
    };
    let text = format!(
        "becomes the volume `container.kept.{name}`, which begins empty, counts as \
         {VOLUME_SIZE_DEFAULT} of disk, and ties the task to its machine: what the host's folder \
         holds is not copied"
    );
    draft.say(Changed, item, text);
}

pub(super) fn configs(draft: &mut Draft<'_>) -> Result<(), Error> {
    for item in draft.node.list("configs")? {
        let name = item.main("source")?.text()?;
        let declared = draft.project.declared("configs", name, item)?;
        let target = absolute(item, &format!("/{}", item.detail_text("target")?.unwrap_or(name)))?;
        let variable = declared.get("environment")?.map(Node::text).transpose()?;
        let variable = variable.and_then(|name| declared.source.scope.variables.get(name));
        let text = declared.get("content")?.map(Node::text).transpose()?;
        let files = match (declared.get("file")?, text.or(variable.map(String::as_str))) {
            (Some(file), _) => read(draft, file, &file.path()?, &target),
            (None, text) => text.map(|text| vec![(target, text.to_owned())]),
        };
        if files.is_some_and(|files| draft.add_files(files)) {
            shipped(draft, item, true);
        } else {
            item.cover();
            let text =
                "is no small text in the project's folder: put it into the image or a package";
            draft.say(Impossible, item, text);
        }
    }
    Ok(())
}

fn project_folder(node: &Node) -> Option<std::path::PathBuf> {
    node.source.scope.folder.join(".").canonicalize().ok()
}

/// Returns a file, or all files below a folder, by their paths in the task. `None` unless all are text within the
/// project's folder, and few and small enough for a job.
fn read(draft: &Draft<'_>, by: &Node, path: &Path, target: &str) -> Option<Vec<(String, String)>> {
    let project = project_folder(by)?;
    let mut waiting = vec![(path.to_owned(), target.to_owned())];
    let (mut files, mut left_bytes) = (Vec::new(), FILES_BYTES_MAX);
    // The bound also ends a cycle of links.
    for _ in 0..2 * PARTS_COUNT_MAX {
        let Some((path, target)) = waiting.pop() else {
            files.sort();
            return Some(files);
        };
        let path =
            path.canonicalize().ok().filter(|it| it.starts_with(&project) && *it != project)?;
        if path.is_dir() {
            for entry in fs::read_dir(&path).ok()?.take(2 * PARTS_COUNT_MAX) {
                let name = entry.ok()?.file_name().into_string().ok()?;
                if !name.starts_with(".git") {
                    waiting.push((path.join(&name), format!("{target}/{name}")));
                }
            }
            continue;
        }
        let mut text = String::new();
        // Opening a pipe would wait for a writer.
        let file = path.is_file().then(|| user_files::open(&path).ok())??;
        file.take(left_bytes as u64 + 1).read_to_string(&mut text).ok()?;
        left_bytes = left_bytes.checked_sub(text.len()).filter(|_| !text.contains('\0'))?;
        draft.project.budget.spend(text.len()).ok()?;
        files.push((target, text));
    }
    None
}
