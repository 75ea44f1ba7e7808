//! Reads a job's bundle with the permissions of the job's owner, and pins the parts that the runtime uses.
//!
//! The runtime follows paths again, as root, and by then the bundle's author could have put links to the machine's
//! files there. So it gets paths in the task's own folder, onto which `borglet-init` mounts the very files that were
//! checked here.

use std::fs::{self, File, Metadata};
use std::io::{self, Read};
use std::ops::RangeInclusive;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use borglet_init::Pinned;
use oci_spec::runtime::Spec;
use rustix::fs::OFlags;

use crate::users::Reader;

/// Largest size of `config.json`, in bytes. Our guess: that of `runc spec` has 2 600.
const CONFIG_BYTES_MAX: u64 = 1 << 20;

/// A job's bundle.
pub(super) struct Source<'a> {
    folder: PathBuf,
    /// Owner of the folder and of `config.json`.
    author: u32,
    /// Whether nobody but root has made the bundle.
    pub is_roots: bool,
    pub config: Spec,
    uids: Option<&'a RangeInclusive<u32>>,
    reader: &'a Reader,
}

/// A file or folder that is open, with its path as the kernel has it.
struct Part {
    file: File,
    path: PathBuf,
    about: Metadata,
}

impl Part {
    fn open(path: &Path, reader: &Reader) -> io::Result<Self> {
        let flags = OFlags::PATH.bits().cast_signed();
        let found = reader.read(|| File::options().read(true).custom_flags(flags).open(path))?;
        let (link, about) = (format!("/proc/self/fd/{}", found.as_raw_fd()), found.metadata()?);
        // Opening a device or a named pipe may act, or never end.
        if !about.is_file() && !about.is_dir() {
            return Err(io::Error::other("is neither a file nor a folder"));
        }
        Ok(Self { file: reader.read(|| File::open(&link))?, path: fs::read_link(link)?, about })
    }
}

fn problem(name: &str, error: &io::Error) -> String {
    match error.kind() == io::ErrorKind::NotFound {
        true => format!("{name} does not exist"),
        false => format!("{name}: {error}"),
    }
}

impl<'a> Source<'a> {
    /// Reads the configuration of a bundle. `uids` are the users of tasks.
    ///
    /// # Errors
    /// What is wrong with the bundle.
    pub(super) fn open(
        bundle: &Path,
        uids: Option<&'a RangeInclusive<u32>>,
        reader: &'a Reader,
    ) -> Result<Self, String> {
        let top = Part::open(bundle, reader).map_err(|error| problem("the folder", &error))?;
        let author = top.about.uid();
        let is_roots = author == 0 && top.about.mode() & 0o022 == 0;
        let mut source =
            Self { folder: top.path, author, is_roots, config: Spec::default(), uids, reader };
        let Part { file, about, .. } = source.part(Path::new("config.json"))?;
        if !about.is_file() {
            return Err("config.json is not a file".to_owned());
        }
        if about.uid() != author {
            return Err("config.json and its folder have different owners".to_owned());
        }
        source.is_roots &= about.mode() & 0o022 == 0;
        let mut text = Vec::new();
        let read = file.take(CONFIG_BYTES_MAX + 1).read_to_end(&mut text);
        read.map_err(|error| problem("config.json", &error))?;
        if text.len() as u64 > CONFIG_BYTES_MAX {
            return Err(format!("config.json is longer than {CONFIG_BYTES_MAX} bytes"));
        }
        source.config = serde_json::from_slice(&text).map_err(|it| format!("config.json: {it}"))?;
        Ok(source)
    }

    /// Opens a path inside the bundle. It must not lead out of it.
    fn part(&self, path: &Path) -> Result<Part, String> {
        let name = path.display().to_string();
        let part = Part::open(&self.folder.join(path), self.reader);
        let part = part.map_err(|error| problem(&name, &error))?;
        if !part.path.starts_with(&self.folder) {
            return Err(format!("{name} is not in the bundle"));
        }
        // The runtime makes mount points in there.
        if !self.is_roots && ![self.author, 0].contains(&part.about.uid()) {
            return Err(format!("{name} belongs to another user than the bundle"));
        }
        check_place(&part.path, self.uids)?;
        Ok(part)
    }

    /// Checks a path inside the bundle, and makes the place `at` for it.
    pub(super) fn pin(&self, path: &Path, at: PathBuf) -> Result<Pinned, String> {
        let Part { path: from, about, .. } = self.part(path)?;
        let made = if about.is_dir() { fs::create_dir_all(&at) } else { fs::write(&at, "") };
        made.map_err(|error| problem(&at.display().to_string(), &error))?;
        Ok(Pinned { from, device: about.dev(), inode: about.ino(), at })
    }
}

/// Checks that no task can replace a part of a bundle, and so what another user's job runs.
fn check_place(part: &Path, uids: Option<&RangeInclusive<u32>>) -> Result<(), String> {
    for folder in part.ancestors() {
        let about = fs::symlink_metadata(folder).map_err(|error| error.to_string())?;
        // Programs of bundles and images write there as any user.
        let is_of_borglet = ["tasks", "kept"].iter().any(|name| folder.ends_with(name))
            && folder.with_file_name("journal").exists();
        // With the sticky bit, users can replace only their own entries.
        let is_open = folder != part && about.mode() & 0o1002 == 0o002;
        if is_of_borglet
            || is_open
            || about.is_symlink()
            || uids.is_some_and(|it| it.contains(&about.uid()))
        {
            return Err(format!(
                "tasks can write to {}: put the bundle elsewhere",
                folder.display()
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn a_bundle_that_a_task_can_change_is_refused() {
        let data = tempfile::tempdir().unwrap();
        let bundle = data.path().canonicalize().unwrap().join("tasks/7/home/bundle");
        fs::create_dir_all(&bundle).unwrap();
        let owner = fs::metadata(&bundle).unwrap().uid();
        check_place(&bundle, Some(&(owner + 1..=owner + 9))).unwrap();
        check_place(&bundle, Some(&(owner..=owner + 9))).unwrap_err();
        for (mode, is_safe) in [(0o777, false), (0o1777, true)] {
            let mode = std::os::unix::fs::PermissionsExt::from_mode(mode);
            fs::set_permissions(bundle.parent().unwrap(), mode).unwrap();
            assert_eq!(check_place(&bundle, None).is_ok(), is_safe);
        }
        fs::write(data.path().join("journal"), "").unwrap();
        assert!(check_place(&bundle, None).unwrap_err().contains("tasks can write to"));
    }

    #[test]
    fn an_incomplete_bundle_is_refused_with_the_reason() {
        let (folder, own) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (place, reader) = (folder.path().canonicalize().unwrap(), Reader::default());
        let root_of = |bundle: &Path| {
            let source = Source::open(bundle, None, &reader)?;
            source.pin(Path::new("rootfs"), own.path().join("0")).map(|it| it.from)
        };
        let check = |expected: &str| {
            let error = root_of(&place).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        };
        assert_eq!(root_of(&place.join("none")).unwrap_err(), "the folder does not exist");
        check("config.json does not exist");
        fs::create_dir(place.join("config.json")).unwrap();
        check("config.json is not a file");
        fs::remove_dir(place.join("config.json")).unwrap();
        symlink("/etc/passwd", place.join("config.json")).unwrap();
        check("config.json is not in the bundle");
        fs::remove_file(place.join("config.json")).unwrap();
        fs::write(place.join("config.json"), "{\"root\": 1").unwrap();
        check("config.json: ");
        fs::write(place.join("config.json"), vec![b' '; 1 << 21]).unwrap();
        check("config.json is longer than 1048576 bytes");
        fs::write(place.join("config.json"), r#"{"ociVersion": "1.0.2"}"#).unwrap();
        check("rootfs does not exist");
        symlink("/etc", place.join("rootfs")).unwrap();
        check("rootfs is not in the bundle");
        fs::remove_file(place.join("rootfs")).unwrap();
        fs::create_dir(place.join("real")).unwrap();
        symlink("real", place.join("rootfs")).unwrap();
        assert_eq!(root_of(&place), Ok(place.join("real")));
    }
}
