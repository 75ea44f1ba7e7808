//! The borglet's folder: the state on disk that lets it end at any time.
//!
//! ```text
//! DIR/lock                 held while a borglet runs
//! DIR/borglet.json         the machine that the folder belongs to
//! DIR/users.json           the user id of each owner of jobs
//! DIR/unenforced           says which limits do not hold, if the borglet has no cgroups
//! DIR/journal              the highest fence that was accepted, and the records of tasks
//! DIR/tasks/INCARNATION/   task.json (the record, used to find logs), run.json and exit.json
//!                          (written by the first process), end.json and end-facts.json (why the task ended), home/,
//!                          stdout, stderr, and their marks (written by the first process, too)
//! DIR/ended/INCARNATION/   logs of tasks that no master wants any more, kept for a while
//! DIR/packages/SHA256/     unpacked packages
//! DIR/hosts/               the hosts files of tasks
//! DIR/proxy/               the socket of the machine's proxy, and its addresses
//! DIR/kept/                directories of tasks that stay, whatever happens to the tasks
//! ```
//!
//! Files are written under another name and renamed once they are complete. Only `borglet.json`, `users.json`,
//! the journal and packages are synced: other files can be lost only if the machine crashes, and
//! then no task runs any more.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use cell::Bytes;
use cell::borglet::{ExitCause, Incarnation, WantedTask};
use cell::container::{ContainerSpec, SecretSpec};
use cell::ending::EndFacts;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::journal::Journal;
use crate::users::Account;

/// Version of the folder's format.
const FORMAT: u32 = 3;

/// The open folder of a borglet.
#[derive(Debug)]
pub(crate) struct Folder {
    path: PathBuf,
    /// The highest fence that was accepted, and the records of tasks.
    pub journal: Journal,
    /// The lock on the folder, held until this is dropped.
    _lock: File,
}

#[derive(Debug, Serialize, Deserialize)]
struct Identity {
    format: u32,
    machine: String,
}

/// The record of a task, written before its program starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub(crate) struct Record {
    /// The task as it was started, or last changed.
    pub task: WantedTask,
    /// Ports, a user and CPUs that the task has to itself.
    pub given: Grants,
    /// The name of its control group.
    pub group: String,
}

/// A record as it is stored. Earlier versions read it too: they ignore unknown fields here, but not
/// in the container's spec.
#[derive(Serialize, Deserialize)]
struct Stored {
    task: WantedTask,
    given: Grants,
    group: String,
    /// [`ContainerSpec::kept`](cell::container::ContainerSpec::kept), which is left out of the task.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    kept: BTreeMap<String, Bytes>,
    /// [`ContainerSpec::secrets`](cell::container::ContainerSpec::secrets), likewise.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    secrets: BTreeMap<String, SecretSpec>,
}

impl From<Record> for Stored {
    fn from(Record { mut task, given, group }: Record) -> Self {
        let (mut kept, mut secrets) = (BTreeMap::new(), BTreeMap::new());
        let is_new = |it: &&mut Arc<ContainerSpec>| !it.kept.is_empty() || !it.secrets.is_empty();
        if let Some(container) = task.container.as_mut().filter(is_new) {
            let container = Arc::make_mut(container);
            std::mem::swap(&mut kept, &mut container.kept);
            std::mem::swap(&mut secrets, &mut container.secrets);
        }
        Self { task, given, group, kept, secrets }
    }
}

impl From<Stored> for Record {
    fn from(Stored { mut task, given, group, kept, secrets }: Stored) -> Self {
        let is_new = !kept.is_empty() || !secrets.is_empty();
        if let Some(container) = task.container.as_mut().filter(|_| is_new) {
            let container = Arc::make_mut(container);
            (container.kept, container.secrets) = (kept, secrets);
        }
        Self { task, given, group }
    }
}

/// Parts of a machine that one task has to itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Grants {
    /// User and group ids; `None`: the borglet's own.
    pub ids: Option<(u32, u32)>,
    /// The account of the job's owner, if the task runs as that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub account: Option<Account>,
    /// Ports by name.
    pub ports: std::collections::BTreeMap<String, u16>,
    /// Numbers of the task's own CPUs; `None`: the task shares CPUs with others.
    pub cpus: Option<std::collections::BTreeSet<u32>>,
}

impl Folder {
    /// Opens the folder, or makes a new one.
    ///
    /// # Errors
    /// If another borglet uses the folder, or if it belongs to another machine, has another format
    /// or is damaged.
    pub(crate) fn open(path: &Path, machine: &str) -> anyhow::Result<Self> {
        let path_text = || format!("{}", path.display());
        for folder in ["", "tasks", "ended", "packages", "kept"] {
            fs::create_dir_all(path.join(folder)).with_context(path_text)?;
        }
        // Tasks reach their homes and packages by mounts alone. By a path, one could guess another owner's package.
        let closed = ["tasks", "packages", "ended", "kept"].map(|folder| (folder, 0o700));
        for (folder, mode) in closed.into_iter().chain([("", 0o711)]) {
            let permissions = fs::Permissions::from_mode(mode);
            fs::set_permissions(path.join(folder), permissions).with_context(path_text)?;
        }
        let lock = File::create(path.join("lock")).with_context(path_text)?;
        match lock.try_lock() {
            Ok(()) => {}
            Err(fs::TryLockError::WouldBlock) => {
                bail!("{} is in use by another borglet", path.display())
            }
            Err(fs::TryLockError::Error(error)) => return Err(error).with_context(path_text),
        }
        let file = path.join("borglet.json");
        let identity = read::<Identity>(&file)?;
        ensure!(identity.is_some() || !file.exists(), "{} is damaged: it is empty", file.display());
        match &identity {
            Some(Identity { format, .. }) if *format > FORMAT => {
                bail!("{} was written by a newer version (format {format})", file.display())
            }
            Some(Identity { format, .. }) if *format < FORMAT => bail!(
                "{} was written by an older version (format {format}): end its tasks with that version, then move the folder \
                 away",
                file.display()
            ),
            Some(found) => ensure!(
                found.machine == machine,
                "{} is the folder of machine {:?}, not of {machine:?}",
                path.display(),
                found.machine
            ),
            None => {}
        }
        // The journal is written before `borglet.json`, so it must exist if that does.
        let journal = path.join("journal");
        ensure!(
            identity.is_none() || journal.try_exists().with_context(path_text)?,
            "{} is missing: without it, deposed masters cannot be told from the current one. \
             If no task of this machine is running any more, move the folder away and start anew",
            journal.display()
        );
        let journal = Journal::open(&journal)?;
        if identity.is_none() {
            place(&file, &Identity { format: FORMAT, machine: machine.to_owned() }, true)?;
            sync_folder(path)?;
        }
        Ok(Self { path: path.to_owned(), journal, _lock: lock })
    }

    /// Returns the name of the machine that a folder belongs to; `None` if the folder is new.
    pub(crate) fn machine_of(path: &Path) -> anyhow::Result<Option<String>> {
        Ok(read::<Identity>(&path.join("borglet.json"))?.map(|identity| identity.machine))
    }

    /// Returns the folder that holds the folders of all tasks.
    pub(crate) fn tasks(&self) -> PathBuf {
        self.path.join("tasks")
    }

    /// Returns the folder of packages.
    pub(crate) fn packages(&self) -> PathBuf {
        self.path.join("packages")
    }

    /// Returns the folder of the directories that stay.
    pub(crate) fn kept(&self) -> PathBuf {
        self.path.join("kept")
    }

    pub(crate) fn task(&self, incarnation: Incarnation) -> PathBuf {
        self.path.join("tasks").join(incarnation.0.to_string())
    }

    pub(crate) fn ended(&self, incarnation: Incarnation) -> PathBuf {
        self.path.join("ended").join(incarnation.0.to_string())
    }

    /// Records a task. Must be done before its program starts.
    pub(crate) fn keep(&self, record: &Arc<Record>) -> anyhow::Result<()> {
        self.place(record)?;
        self.journal.keep(Arc::clone(record))
    }

    fn place(&self, record: &Record) -> anyhow::Result<()> {
        let folder = self.task(record.task.incarnation);
        place(&make(&folder)?.join("task.json"), record, false)
    }

    /// Returns the records of all tasks that were not forgotten, by incarnation. Makes sure that
    /// each has its folder, and removes folders without a record.
    pub(crate) fn records(&self) -> anyhow::Result<Vec<Arc<Record>>> {
        let mut records = Vec::new();
        for record in self.journal.records() {
            let incarnation = record.task.incarnation;
            let folder = self.task(incarnation);
            if !folder.exists() && self.ended(incarnation).exists() {
                // The borglet died between the two steps of `forget`: do the second.
                self.journal.forget(incarnation)?;
                continue;
            }
            if read::<Record>(&folder.join("task.json"))?.is_none() {
                // The machine crashed before the file was on disk.
                self.place(&record)?;
            }
            records.push(record);
        }
        let known: BTreeSet<Incarnation> =
            records.iter().map(|record| record.task.incarnation).collect();
        for incarnation in numbers(&self.path.join("tasks"))? {
            // A task without a record never started, or is forgotten.
            if !known.contains(&incarnation)
                && let Err(error) = self.put_away(incarnation)
            {
                tracing::warn!(
                    incarnation = incarnation.0,
                    error = format!("{error:#}"),
                    "cannot remove the folder of a forgotten task"
                );
            }
        }
        Ok(records)
    }

    /// Records why a task ended.
    pub(crate) fn keep_end(
        &self,
        incarnation: Incarnation,
        cause: &ExitCause,
    ) -> anyhow::Result<()> {
        place(&self.task(incarnation).join("end.json"), cause, false)
    }

    /// Records the facts about a task's end. They have a file of their own, because earlier versions read `end.json`.
    pub(crate) fn keep_end_facts(
        &self,
        incarnation: Incarnation,
        facts: &EndFacts,
    ) -> anyhow::Result<()> {
        place(&self.task(incarnation).join("end-facts.json"), facts, false)
    }

    /// Returns the facts about a task's end, as far as they were recorded and can be read.
    pub(crate) fn end_facts(&self, incarnation: Incarnation) -> EndFacts {
        read(&self.task(incarnation).join("end-facts.json")).ok().flatten().unwrap_or_default()
    }

    /// Returns why a task ended, if that was recorded.
    pub(crate) fn end(&self, incarnation: Incarnation) -> anyhow::Result<Option<ExitCause>> {
        read(&self.task(incarnation).join("end.json"))
    }

    /// Deletes the record of a task; its logs are kept for a while.
    pub(crate) fn forget(&self, incarnation: Incarnation) -> anyhow::Result<()> {
        self.put_away(incarnation)?;
        self.journal.forget(incarnation)
    }

    /// Moves a task's folder to the ended ones, without its home.
    fn put_away(&self, incarnation: Incarnation) -> anyhow::Result<()> {
        let folder = self.task(incarnation);
        remove(&folder.join("home"))?;
        if !folder.join("task.json").exists() {
            // Without a record the task never started, so there are no logs.
            return remove(&folder);
        }
        let ended = self.ended(incarnation);
        match fs::rename(&folder, &ended) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error).with_context(|| format!("{}", folder.display())),
        }
    }

    /// Returns the record and the folder of a task, which may have been forgotten while its logs
    /// are kept.
    pub(crate) fn find(
        &self,
        incarnation: Incarnation,
    ) -> anyhow::Result<Option<(Record, PathBuf)>> {
        for folder in [self.task(incarnation), self.ended(incarnation)] {
            if let Some(record) = read(&folder.join("task.json"))? {
                return Ok(Some((record, folder)));
            }
        }
        Ok(None)
    }

    /// Opens the folder of a task, which may have been forgotten. Unlike a path, the result stays valid if the folder moves.
    pub(crate) fn open_task(&self, incarnation: Incarnation) -> io::Result<Option<File>> {
        for folder in [self.task(incarnation), self.ended(incarnation)] {
            match File::open(folder) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                opened => return opened.map(Some),
            }
        }
        Ok(None)
    }

    /// Returns the record and the folder of the newest incarnation for which `is_wanted` holds,
    /// forgotten ones included.
    pub(crate) fn newest(
        &self,
        is_wanted: impl Fn(&Record) -> bool,
    ) -> anyhow::Result<Option<(Record, PathBuf)>> {
        self.newest_first()?.find(|it| it.as_ref().map_or(true, |it| is_wanted(&it.0))).transpose()
    }

    /// Iterates over the records and folders of all tasks whose logs are here, from the newest incarnation on.
    pub(crate) fn newest_first(
        &self,
    ) -> anyhow::Result<impl Iterator<Item = anyhow::Result<(Record, PathBuf)>>> {
        let mut incarnations = numbers(&self.path.join("tasks"))?;
        incarnations.extend(self.ended_tasks()?);
        incarnations.sort_unstable();
        Ok(incarnations.into_iter().rev().filter_map(|it| self.find(it).transpose()))
    }

    /// Returns the forgotten tasks whose logs are kept.
    pub(crate) fn ended_tasks(&self) -> anyhow::Result<Vec<Incarnation>> {
        numbers(&self.path.join("ended"))
    }
}

fn numbers(folder: &Path) -> anyhow::Result<Vec<Incarnation>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| format!("{}", folder.display()))? {
        if let Ok(number) = entry?.file_name().to_string_lossy().parse() {
            found.push(Incarnation(number));
        }
    }
    found.sort_unstable();
    Ok(found)
}

/// Makes a task's folder, unless it exists.
pub(crate) fn make(folder: &Path) -> anyhow::Result<&Path> {
    let path_text = || format!("{}", folder.display());
    fs::create_dir_all(folder).with_context(path_text)?;
    fs::set_permissions(folder, fs::Permissions::from_mode(0o711)).with_context(path_text)?;
    Ok(folder)
}

pub(crate) fn remove(path: &Path) -> anyhow::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => {
            Err(error).with_context(|| format!("{}", path.display()))
        }
        _ => Ok(()),
    }
}

pub(crate) fn read<T: DeserializeOwned>(path: &Path) -> anyhow::Result<Option<T>> {
    let bytes = match fs::read(path) {
        // An empty file: the machine crashed before the content was on disk.
        Ok(bytes) if bytes.is_empty() => return Ok(None),
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error).with_context(|| format!("{}", path.display())),
    };
    let value = serde_json::from_slice(&bytes)
        .with_context(|| format!("{} is damaged: this version cannot read it", path.display()))?;
    Ok(Some(value))
}

pub(crate) fn place(path: &Path, value: &impl Serialize, is_synced: bool) -> anyhow::Result<()> {
    let path_text = || format!("{}", path.display());
    let draft = path.with_extension("draft");
    // Only the borglet may read this: environments of tasks can hold secrets.
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&draft).with_context(path_text)?;
    file.write_all(&serde_json::to_vec(value)?).with_context(path_text)?;
    if is_synced {
        file.sync_data().with_context(path_text)?;
    }
    fs::rename(&draft, path).with_context(path_text)
}

pub(crate) fn sync_folder(path: &Path) -> anyhow::Result<()> {
    let path_text = || format!("{}", path.display());
    File::open(path).with_context(path_text)?.sync_all().with_context(path_text)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_record_reads_back_and_earlier_versions_can_read_it() {
        let text = json!({
            "task": {
                "key": { "job": 1, "index": 0 }, "incarnation": 1, "name": "db/0", "priority": 1,
                "limit": cell::Resources::default(), "gpu_devices": 0, "user": "ann", "command": [],
                "grace_ms": 0, "latency_sensitive": false, "stop_after_disconnect_ms": null,
                "container": { "files_max": 9 }, "stop": null
            },
            "given": Grants::default(), "group": "1", "kept": { "db": 5 },
            "secrets": { "key": { "from": "/etc/cell-secrets/ann/key" } }
        });
        let record: Record = serde_json::from_value(text.clone()).unwrap();
        let container = record.task.container.as_ref().unwrap();
        assert_eq!(container.kept["db"], Bytes(5));
        assert_eq!(container.secrets["key"].from, "/etc/cell-secrets/ann/key");
        let stored: Value = serde_json::to_value(&record).unwrap();
        // Earlier borglets refuse fields of the container that they do not know.
        assert_eq!(stored["task"]["container"], json!({ "files_max": 9 }));
        assert_eq!(serde_json::from_value::<Record>(stored).unwrap(), record);
    }
}
