//! Containers, in which the programs of tasks run.
//!
//! [`Containers`] is the one trait, and each kind of container has a file. What all kinds have in
//! common is not part of the trait: the control group holds and kills all processes
//! ([`crate::cgroup::Group`]), and the process id of the program is enough to signal it and to
//! find its container.
//!
//! Modules:
//! - `shim`: containers whose first process is `borglet-init`: the machine's own programs, and OCI
//!   bundles by way of `oci`.
//! - `cri`: containers from images, made by a container runtime such as containerd.
//! - `spare`: containers that are prepared before they are needed.
//! - `command`: puts ports and the like into the words of a task's command.

mod command;
mod cri;
mod oci;
mod shim;
mod spare;

use std::fmt::Debug;
use std::fs;
use std::io;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use borglet_init::{Exit, UserNamespaces};
use cell::borglet::WantedTask;

pub(crate) use self::command::without_private_words;
pub(crate) use self::cri::{Cri, SOCKET_DEFAULT};
pub(crate) use self::oci::remove_groups;
pub(crate) use self::shim::{Settings, Shim, oom_score_adj};
pub(crate) use self::spare::{Spare, Spares};
use crate::cgroup::{Group, Limits};
use crate::folder::Record;
use crate::gpus::Devices;
use crate::names::HostsFile;

/// A task with everything that its container needs to know.
#[derive(Clone, Debug)]
pub(crate) struct Contained {
    /// The task, and what it was granted.
    pub record: Arc<Record>,
    /// The task's folder.
    pub folder: PathBuf,
    /// The task's control group.
    pub group: Group,
    /// Names of packages, each with the folder that it is unpacked in.
    pub packages: Vec<(String, PathBuf)>,
    /// Names of directories that stay when the task ends, each with its place on the machine.
    pub kept: Vec<(String, PathBuf)>,
    /// Folder with copies of the task's secrets; `None`: it has none.
    pub secrets: Option<PathBuf>,
    /// Folder that becomes `/dev/shm` of an image, whose runtime would give it 64 MiB.
    pub shared_memory: Option<PathBuf>,
    /// Device files of GPUs.
    pub devices: Devices,
    /// File that becomes the task's `/etc/hosts`; `None`: it keeps the one that it has.
    pub hosts: Option<Arc<HostsFile>>,
    /// The complete environment of the program.
    pub env: Vec<(String, String)>,
}

/// The state of a container that a restarted borglet finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Found {
    /// The program runs, and has done so for this time.
    Running { age_ms: u64 },
    /// The program has ended; `None` if nobody noted how.
    Exited(Option<Exit>),
}

/// Returns whether a task's container has its own files, from a bundle or an image. All others run
/// the machine's programs, and can use spare containers.
pub(crate) fn has_own_files(task: &WantedTask) -> bool {
    task.container.as_ref().is_some_and(|it| it.bundle.is_some() || it.image.is_some())
}

/// Returns the paths at which a directory that stays appears in a container with its own files.
fn kept_paths(task: &WantedTask, name: &str) -> Vec<String> {
    let usual = format!("/kept/{name}");
    let asked =
        task.container.as_ref().and_then(|it| it.kept_at.get(name)).filter(|it| **it != usual);
    asked.cloned().into_iter().chain([usual]).collect()
}

/// A write to disk that has to succeed before a program runs. It may be done while the container is
/// being made.
pub(crate) type Keep<'a> = &'a (dyn Fn() -> Result<(), String> + Sync);

/// Why a program was not started.
#[derive(Debug)]
pub(crate) struct StartError {
    /// The reason, in words for users.
    pub reason: String,
    /// Whether the program may have begun before the start failed. A task that runs at most once is then not tried again.
    pub may_have_run: bool,
}

impl StartError {
    pub(crate) const fn before_program(reason: String) -> Self {
        Self { reason, may_have_run: false }
    }
}

/// Unless more is known about an error, the program may have begun.
impl From<String> for StartError {
    fn from(reason: String) -> Self {
        Self { reason, may_have_run: true }
    }
}

/// Starts programs in containers of one kind, and finds out how they end.
#[tonic::async_trait]
pub(crate) trait Containers: Debug + Send + Sync {
    /// Makes the container, calls `keep`, and starts the program. Returns once the program runs and
    /// its CPU is limited ([`Group::limit_cpu`]). A `spare` is already in the task's control group.
    /// May block its thread.
    ///
    /// # Errors
    /// Why the program does not run and never will, in words for users. Whatever was made of the
    /// container is removed by then, or will be with its control group or by [`Self::clean`].
    /// `keep` may not have been called.
    async fn start(
        &self,
        task: Arc<Contained>,
        limits: Limits,
        spare: Option<Spare>,
        keep: Keep<'_>,
    ) -> Result<(), StartError>;

    /// Waits until the program has ended, and returns how; `None` if nobody saw it.
    async fn wait(&self, task: Arc<Contained>) -> anyhow::Result<Option<Exit>>;

    /// Finds out what became of a container while no borglet ran. A container whose set-up was not
    /// finished will never run its program.
    async fn find(&self, task: Arc<Contained>) -> anyhow::Result<Found>;

    /// Returns the program's process id on the machine; `None` if it is not running.
    async fn pid(&self, task: Arc<Contained>) -> anyhow::Result<Option<i32>>;

    /// Returns whether a command in a task's container may start containers of its own.
    fn user_namespaces(&self, _task: &WantedTask) -> UserNamespaces {
        UserNamespaces::Refused
    }

    /// Removes what is left of a container whose processes are gone. May be called again.
    async fn clean(&self, task: Arc<Contained>) -> anyhow::Result<()>;
}

/// Makes the folder that becomes the `/tmp` of a container with its own files. The program may
/// become any user, and all of them use `/tmp`. It may also be root in there and create set-user-id
/// files, so the folder around it is closed to all other users of the machine.
fn make_tmp(tmp: &Path) -> io::Result<()> {
    let home = tmp.parent().unwrap_or(tmp);
    chown(home, Some(0), Some(0))?;
    fs::set_permissions(home, fs::Permissions::from_mode(0o700))?;
    fs::create_dir_all(tmp)?;
    fs::set_permissions(tmp, fs::Permissions::from_mode(0o1777))
}
