//! Secrets of tasks: copies of an operator's files, each where a single task can read it.
//!
//! In: a task whose job names secrets (`container.secrets`), and the folder of `borglet --secrets`,
//! which has a folder for each user. Out: a folder with the copies, which the task's container mounts.
//!
//! The copies are in memory, in the machine's `/dev/shm`. Containers have a `/dev/shm` of their own, so
//! tasks do not see that of the machine, even where they run as the borglet's user. Nothing that a
//! secret says is in the borglet's folder, in a log, or among the words of a command.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt, chown};
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, ensure};
use cell::borglet::{Incarnation, WantedTask};
use xxhash_rust::xxh3::xxh3_64;

use crate::container::{Contained, has_own_files};
use crate::folder;
use crate::users::Reader;

/// Largest secret, in bytes. Our own limit: keys and certificates have some thousand.
const BYTES_MAX: u64 = 1 << 20;

const MEMORY: &str = "/dev/shm";

/// The secrets of a machine's tasks.
#[derive(Debug)]
pub(crate) struct Secrets {
    /// Folder with a folder for each user.
    from: PathBuf,
    /// Folder for the copies.
    top: PathBuf,
}

impl Secrets {
    /// `data` is the borglet's folder, by which the copies of several borglets are told apart.
    pub(crate) fn new(from: PathBuf, data: &Path) -> io::Result<Self> {
        let data = data.canonicalize()?;
        let name = format!("borglet-{:016x}", xxh3_64(data.as_os_str().as_encoded_bytes()));
        Ok(Self { from, top: Path::new(MEMORY).join(name) })
    }

    /// Returns the folder for copies of a task's secrets; `None` if it has none.
    pub(crate) fn place(&self, task: &WantedTask) -> Option<PathBuf> {
        let has_some = task.container.as_ref().is_some_and(|it| !it.secrets.is_empty());
        has_some.then(|| self.top.join(task.incarnation.0.to_string()))
    }

    /// Returns the folder for the shared memory of a task that runs an image. It has to be in memory, too.
    pub(crate) fn shared_memory(&self, task: &WantedTask) -> Option<PathBuf> {
        task.container.as_ref()?.image.as_ref()?;
        Some(self.top.join(format!("{}.shm", task.incarnation.0)))
    }

    /// Copies a task's secrets, for the user that the task runs as.
    ///
    /// # Errors
    /// If the task may not have a secret, or the machine does not have it; in words for users.
    pub(crate) fn copy(&self, task: &Contained) -> anyhow::Result<()> {
        if let Some(folder) = &task.shared_memory {
            self.make_top()?;
            let made = fs::create_dir_all(folder);
            made.and_then(|()| fs::set_permissions(folder, Permissions::from_mode(0o1777)))
                .context(MEMORY)?;
        }
        let (Some(folder), Some(container)) = (&task.secrets, &task.record.task.container) else {
            return Ok(());
        };
        self.make_top()?;
        folder::remove(folder)?;
        let path_text = || format!("{}", folder.display());
        // The program of a bundle or an image may be or become any user. Those of the machine cannot
        // get past the folder above.
        let is_open = has_own_files(&task.record.task);
        let (folder_mode, mode) = if is_open { (0o755, 0o444) } else { (0o700, 0o400) };
        DirBuilder::new().mode(folder_mode).create(folder).with_context(path_text)?;
        let ids = task.record.given.ids.filter(|_| !is_open);
        for (name, secret) in &container.secrets {
            let from = Path::new(&secret.from);
            let read = || self.read(&task.record.task.user, from);
            // Whoever may write to the folder could put a link to any file there.
            let about = fs::metadata(from.parent().unwrap_or(from));
            let is_operators = about.is_ok_and(|it| it.uid() == 0 && it.mode() & 0o022 == 0);
            let text = if is_operators { read() } else { Reader::of(&task.record)?.read(read) };
            let text = text.with_context(|| format!("secret {name}: {}", secret.from))?;
            let to = folder.join(name);
            let mut file = File::options().write(true).create_new(true).mode(mode).open(&to);
            let written =
                file.as_mut().map_err(|error| io::Error::new(error.kind(), error.to_string()));
            written.and_then(|file| file.write_all(&text)).with_context(path_text)?;
            if let Some((uid, gid)) = ids {
                chown(&to, Some(uid), Some(gid)).with_context(path_text)?;
            }
        }
        if let Some((uid, gid)) = ids {
            chown(folder, Some(uid), Some(gid)).with_context(path_text)?;
        }
        Ok(())
    }

    /// Reads a secret of a user.
    fn read(&self, user: &str, path: &Path) -> anyhow::Result<Vec<u8>> {
        let mut parts = path.strip_prefix(&self.from).unwrap_or(Path::new("")).components();
        let is_users = |part: Component<'_>| part == Component::Normal(user.as_ref());
        let is_one = parts.next().is_some_and(is_users)
            && matches!(parts.next(), Some(Component::Normal(_)))
            && parts.next().is_none();
        ensure!(is_one, "jobs of {user} have secrets in {} alone", self.from.join(user).display());
        // A named pipe must not hold up the start.
        let flags = rustix::fs::OFlags::NONBLOCK.bits().cast_signed();
        let file = File::options().read(true).custom_flags(flags).open(path)?;
        let about = file.metadata()?;
        ensure!(about.is_file(), "is not a file");
        ensure!(
            about.mode() & 0o007 == 0,
            "every user of the machine can use it: run `chmod o=` on it"
        );
        let mut text = Vec::new();
        file.take(BYTES_MAX + 1).read_to_end(&mut text)?;
        ensure!(text.len() as u64 <= BYTES_MAX, "is longer than {BYTES_MAX} bytes");
        Ok(text)
    }

    /// Makes the folder for all copies. Anybody can make folders in `/dev/shm`, so it has to be ours.
    fn make_top(&self) -> anyhow::Result<()> {
        let path_text = || format!("{}", self.top.display());
        match DirBuilder::new().mode(0o700).create(&self.top) {
            Err(error) if error.kind() != io::ErrorKind::AlreadyExists => {
                return Err(error).with_context(path_text);
            }
            _ => {}
        }
        ensure!(self.has_top(), "{} belongs to another user: remove it", self.top.display());
        // An earlier borglet may have left it open.
        fs::set_permissions(&self.top, Permissions::from_mode(0o700)).with_context(path_text)
    }

    /// Returns whether the folder for all copies is there, and is neither a link nor another user's.
    fn has_top(&self) -> bool {
        let about = fs::symlink_metadata(&self.top);
        about.is_ok_and(|it| it.is_dir() && it.uid() == rustix::process::geteuid().as_raw())
    }

    /// Removes all copies that the borglet of a folder has made.
    pub(crate) fn remove_all(data: &Path) -> anyhow::Result<()> {
        let secrets = Self::new(PathBuf::new(), data)?;
        if secrets.has_top() { folder::remove(&secrets.top) } else { Ok(()) }
    }

    /// Removes the copies for all tasks but these.
    pub(crate) fn remove_others<'a>(
        &self,
        known: impl Iterator<Item = &'a Incarnation> + Clone,
    ) -> anyhow::Result<()> {
        if !self.has_top() {
            return Ok(());
        }
        for entry in fs::read_dir(&self.top).with_context(|| format!("{}", self.top.display()))? {
            let entry = entry?;
            let is_known =
                |it: &Incarnation| entry.path().file_stem() == Some(it.0.to_string().as_ref());
            if !known.clone().any(is_known) {
                folder::remove(&entry.path())?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use super::*;

    #[test]
    fn the_folder_of_copies_is_closed_and_no_link_in_its_place_is_followed() {
        let data = tempfile::tempdir().unwrap();
        let secrets = Secrets::new(PathBuf::new(), data.path()).unwrap();
        secrets.make_top().unwrap();
        assert_eq!(fs::metadata(&secrets.top).unwrap().mode() & 0o077, 0);
        Secrets::remove_all(data.path()).unwrap();

        fs::create_dir(data.path().join("precious")).unwrap();
        symlink(data.path(), &secrets.top).unwrap();
        secrets.remove_others([].iter()).unwrap();
        secrets.make_top().unwrap_err();
        fs::remove_file(&secrets.top).unwrap();
        assert!(data.path().join("precious").exists());
    }

    #[test]
    fn a_job_reads_the_secrets_of_its_user_alone() {
        let folder = tempfile::tempdir().unwrap();
        let top = folder.path();
        for user in ["ann", "ben"] {
            fs::create_dir(top.join(user)).unwrap();
            fs::write(top.join(user).join("key"), user).unwrap();
            let closed = Permissions::from_mode(0o600);
            fs::set_permissions(top.join(user).join("key"), closed).unwrap();
        }
        fs::write(top.join("ann/open"), "").unwrap();
        fs::set_permissions(top.join("ann/open"), Permissions::from_mode(0o644)).unwrap();
        fs::File::create(top.join("ann/long")).unwrap().set_len(BYTES_MAX + 1).unwrap();
        fs::set_permissions(top.join("ann/long"), Permissions::from_mode(0o600)).unwrap();
        symlink("/etc", top.join("ann/folder")).unwrap();
        let secrets = Secrets::new(top.to_owned(), top).unwrap();
        let read = |user: &str, path: &str| {
            let read = secrets.read(user, &top.join(path));
            read.map(|text| String::from_utf8(text).unwrap()).map_err(|error| error.to_string())
        };
        assert_eq!(read("ann", "ann/key").as_deref(), Ok("ann"));
        for (user, path) in [
            ("ann", "ben/key"),
            ("ann", "ann/../ben/key"),
            ("ann", "key"),
            ("ann", "ann/folder/passwd"),
            ("ann", "/etc/passwd"),
            ("..", "../etc/passwd"),
            ("..", "ann/key"),
        ] {
            assert!(read(user, path).unwrap_err().contains("alone"), "{user} reads {path}");
        }
        assert!(read("ann", "ann/open").unwrap_err().contains("chmod"));
        assert!(read("ann", "ann/long").unwrap_err().contains("longer"));
        assert!(read("ann", "ann/folder").unwrap_err().contains("not a file"));
    }
}
