//! Mounts: `volumes` and `tmpfs`. A named volume becomes a local persistent volume.

use std::collections::BTreeMap;

use super::{Draft, binds};
use crate::Level::{Changed, Impossible, Noted};
use crate::draft::VOLUME_SIZE_DEFAULT;
use crate::tree::Node;
use crate::{Error, units};

/// One item of `volumes`.
pub(crate) struct Mount<'a> {
    /// `type` of the long form.
    pub(crate) kind: &'a str,
    pub(crate) source: Option<&'a str>,
    /// Absolute path in the container, without `.`, `..` and spare slashes.
    pub(crate) target: String,
    pub(crate) is_read_only: bool,
}

impl<'a> Mount<'a> {
    /// Reads `[SOURCE:]TARGET[:MODES]`, or the long form.
    pub(crate) fn read(node: &'a Node) -> Result<Self, Error> {
        if node.is_map() {
            return Ok(Self {
                kind: node.need("type")?.text()?,
                source: node.detail_text("source")?.filter(|source| !source.is_empty()),
                target: absolute(node, node.need("target")?.text()?)?,
                is_read_only: node.detail_truth("read_only")? == Some(true),
            });
        }
        let parts: Vec<&str> = node.text()?.split(':').collect();
        let (source, target, modes) = match parts[..] {
            // The first colon of `C:\data:/data` belongs to a path of Windows.
            [drive, path, target, ref modes @ ..]
                if drive.len() == 1 && target.starts_with('/') =>
            {
                (Some(path), target, modes.first().copied().unwrap_or_default())
            }
            [target] => (None, target, ""),
            [target, modes @ ("ro" | "rw")] => (None, target, modes),
            [source, target] if !source.is_empty() => (Some(source), target, ""),
            [source, target, modes] if !source.is_empty() => (Some(source), target, modes),
            _ => return Err(node.error("expected `SOURCE:TARGET` or `SOURCE:TARGET:MODE`")),
        };
        let is_path = |source: &str| source.starts_with(['.', '~']) || source.contains(['/', '\\']);
        Ok(Self {
            kind: if source.is_some_and(is_path) { "bind" } else { "volume" },
            source,
            target: absolute(node, target)?,
            is_read_only: modes.split(',').any(|mode| mode == "ro"),
        })
    }
}

pub(crate) fn absolute(node: &Node, path: &str) -> Result<String, Error> {
    let mut parts = Vec::new();
    for part in path.split('/').filter(|part| !matches!(*part, "" | ".")) {
        if part == ".." {
            parts.pop();
        } else {
            parts.push(part);
        }
    }
    if !path.starts_with('/') || parts.is_empty() {
        return Err(node.error("the target has to be an absolute path below `/`"));
    }
    Ok(format!("/{}", parts.join("/")))
}

pub(super) fn translate(draft: &mut Draft<'_>) -> Result<(), Error> {
    let items = draft.node.list("volumes")?;
    let mounts = items.iter().map(Mount::read).collect::<Result<Vec<_>, _>>()?;
    let last: BTreeMap<&str, usize> = mounts.iter().map(|it| it.target.as_str()).zip(0..).collect();
    for (index, (item, mount)) in items.iter().zip(&mounts).enumerate() {
        if last[mount.target.as_str()] != index {
            item.cover();
            draft.say(Noted, item, "left out, as in Compose: a later volume has the same target");
            continue;
        }
        match (mount.kind, mount.source) {
            ("volume", Some(volume)) => {
                named(draft, item, volume, mount)?;
                continue;
            }
            ("volume", None) => {
                draft.say(Changed, item, "its data ends with the task: name the volume to keep it");
            }
            ("tmpfs", _) => tmpfs(draft, item, &mount.target),
            ("bind", source) => binds::bind(draft, item, source.unwrap_or_default(), mount),
            _ => lacks(draft, item, "a cell has no mounts of this type"),
        }
        item.cover();
    }
    for item in draft.node.list("tmpfs")? {
        let path = item.text()?.split(':').next().unwrap_or_default();
        tmpfs(draft, item, &absolute(item, path)?);
    }
    for item in draft.node.list("volumes_from")? {
        lacks(draft, item, "jobs cannot share a volume");
    }
    binds::configs(draft)
}

/// Reports a mount that the job has to do without.
pub(super) fn lacks(draft: &mut Draft<'_>, item: &Node, why: &str) {
    item.cover();
    if draft.project.options.drops_volumes {
        draft.say(Changed, item, format!("left out by `--drop-volumes`: {why}"));
    } else {
        draft.say(Impossible, item, format!("{why}; `--drop-volumes` leaves it out for a trial"));
    }
}

fn tmpfs(draft: &mut Draft<'_>, item: &Node, target: &str) {
    if target == "/tmp" {
        draft.say(Noted, item, "a task has its own /tmp anyway, which need not be in memory");
    } else {
        lacks(draft, item, "a job cannot mount a tmpfs: let the program use /tmp");
    }
}

fn named(draft: &mut Draft<'_>, item: &Node, volume: &str, mount: &Mount<'_>) -> Result<(), Error> {
    let project = draft.project;
    let declared = project.declared("volumes", volume, item)?;
    let name = units::label(volume);
    let other = project.mounters[volume].iter().find(|other| **other != draft.service.name);
    let has_driver = declared.get("driver_opts")?.is_some_and(|options| !options.is_empty())
        || declared.detail_text("driver")?.is_some_and(|driver| driver != "local");
    if let Some(other) = other {
        lacks(draft, item, &format!("`{other}` has the volume too, and jobs cannot share one"));
    } else if has_driver {
        lacks(draft, item, "a cell has no volume drivers, only directories of its machines");
    } else if !draft.add_volume(&name, VOLUME_SIZE_DEFAULT.into(), &mount.target) {
        lacks(draft, item, &format!("the volume `{name}` has another path already"));
    } else {
        let text = format!(
            "becomes `container.kept.{name}`, which begins empty, counts as {VOLUME_SIZE_DEFAULT} of disk, \
             and ties the task to its machine"
        );
        draft.say(Noted, item, text);
        let is_external = declared.get("external")?.is_some_and(|it| it.truth() != Ok(false));
        for (applies, text) in [
            (draft.count() > 1 || draft.is_global(), "each replica has a directory of its own"),
            (mount.is_read_only, "the task may write to the directory"),
            (is_external, "the data of the external volume is not copied"),
        ] {
            if applies {
                draft.say(Changed, item, text);
            }
        }
    }
    Ok(())
}
