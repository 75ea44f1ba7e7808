//! Containers whose first process is `borglet-init`: the machine's own programs, and OCI bundles.
//!
//! The first process writes the logs and notes the exit, so that nothing is lost while no borglet
//! runs.

use std::ops::RangeInclusive;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context;
use borglet_init::{Container, Exit, Launch, Process, Run, UserNamespaces};
use cell::borglet::WantedTask;
use cell::container::FILES_DEFAULT;
use cell::{Band, Priority};
use rustix::process::{Pid, PidfdFlags};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;
use tokio::task::spawn_blocking;

use super::command::{filled, paths};
use super::spare::{FirstProcess, NotLaunched};
use super::{Contained, Containers, Found, Keep, Spare, StartError, has_own_files, oci};
use crate::cgroup::Limits;
use crate::files;
use crate::hidden::Hidden;
use crate::limits::memory_priority;

/// Settings for all containers.
#[derive(Clone, Debug, Default)]
pub(crate) struct Settings {
    /// The path of `borglet-init`.
    pub init: PathBuf,
    /// The program that starts batch scripts.
    pub launcher: Arc<crate::script::Launcher>,
    /// The path of the OCI runtime, if the machine has one.
    pub oci_runtime: Option<PathBuf>,
    /// Size at which a log file is rotated, in bytes.
    pub log_bytes_max: u64,
    /// Number of log files kept for each stream.
    pub log_file_count: u32,
    /// Folders that tasks see as empty.
    pub hidden: Option<Hidden>,
    /// Users that tasks run as.
    pub uids: Option<RangeInclusive<u32>>,
    /// Whether the machine's own programs may start containers.
    pub user_namespaces: UserNamespaces,
}

/// Runs both kinds: OCI bundles for tasks that name one, else the machine's own programs.
#[derive(Clone, Debug)]
pub(crate) struct Shim {
    settings: Settings,
}

/// Returns a task's `oom_score_adj`, by which the kernel kills the lowest priority first when
/// memory runs out. The kernel adds this many thousandths of all memory to what a task uses. So the
/// gaps between bands are as large as the usage of their tasks is likely to differ.
pub(crate) fn oom_score_adj(task: &WantedTask) -> i32 {
    of_priority(memory_priority(task))
}

fn of_priority(priority: u16) -> i32 {
    match Priority::new(priority).map(Priority::band) {
        Some(Band::Free) => 1000 - i32::from(priority),
        Some(Band::Batch | Band::Mid) => 700 - i32::from(priority - 100),
        Some(Band::Production) => 300 - i32::from(priority - 120) / 2,
        // The machine's own daemons are killed after all tasks.
        Some(Band::Monitoring) | None => 100,
    }
}

impl Shim {
    pub(crate) const fn new(settings: Settings) -> Self {
        Self { settings }
    }

    fn launch(&self, task: &Contained) -> Result<Launch, String> {
        let wanted = &task.record.task;
        let bundle = wanted.container.as_ref().and_then(|container| container.bundle.as_ref());
        let (container, command, cgroups, env) = match bundle {
            None => {
                let files_max = wanted.container.as_ref().and_then(|it| it.files_max);
                let value_of = |name: &str| {
                    task.env.iter().find(|(known, _)| known == name).map(|(_, value)| value.clone())
                };
                let mut process = Process {
                    script: None,
                    user_namespaces: self.settings.user_namespaces,
                    paths: paths(wanted, value_of),
                    ids: task.record.given.ids,
                    groups: task
                        .record
                        .given
                        .account
                        .iter()
                        .flat_map(|it| it.groups.clone())
                        .collect(),
                    files: files::mounts(task),
                    denied_devices: task.devices.denied.clone(),
                    shared_memory_bytes: (!wanted.limit.unstated.ram).then_some(wanted.limit.ram.0),
                    home: task.folder.join("home"),
                    packages: task.packages.clone(),
                    kept: task.kept.clone(),
                    secrets: task.secrets.clone(),
                    hosts: task.hosts.as_ref().map(|file| file.path.clone()),
                    hidden: self.settings.hidden.iter().flat_map(Hidden::folders).collect(),
                    files_max: files_max.unwrap_or(FILES_DEFAULT).into(),
                };
                crate::script::adapt(&mut process, task, &self.settings.launcher)
                    .map_err(|error| format!("the launcher of batch scripts: {error}"))?;
                if wanted.command.is_empty() {
                    return Err("field `run.command`: must not be empty".to_owned());
                }
                let command = filled(wanted, value_of);
                (Container::Process(process), command, task.group.folders(), task.env.clone())
            }
            Some(bundle) => {
                let runtime = self.settings.oci_runtime.as_ref().ok_or(
                    "the machine has no OCI runtime: install runc or crun, or start borglet with --oci-runtime",
                )?;
                let oci::Prepared { pid_file, pinned, command, cgroups } =
                    oci::prepare(task, self.settings.uids.as_ref(), bundle.as_ref(), runtime)?;
                // The runtime runs as root on the machine, so it must not see the job's variables,
                // such as LD_PRELOAD. The program gets its environment from the bundle.
                let path = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
                let env = vec![("PATH".to_owned(), path.to_owned())];
                (Container::Oci { pid_file, pinned }, command, cgroups, env)
            }
        };
        Ok(Launch {
            folder: task.folder.clone(),
            cgroups,
            oom_score_adj: oom_score_adj(wanted),
            command,
            env,
            log_bytes_max: self.settings.log_bytes_max,
            log_file_count: self.settings.log_file_count,
            container,
        })
    }

    fn find_now(task: &Contained) -> anyhow::Result<Found> {
        let run = match Run::read(&task.folder)? {
            Some(run) => run,
            // The claim succeeded: the first process can no longer run the program.
            None if Run::nobody().claim(&task.folder)? => return Ok(Found::Exited(None)),
            None => Run::read(&task.folder)?.context("run.json has vanished")?,
        };
        if !run.is_alive()? {
            return Ok(Found::Exited(Exit::read(&task.folder)?));
        }
        let ticks = rustix::param::clock_ticks_per_second();
        let started_ms = run.start * 1000 / ticks.max(1);
        Ok(Found::Running { age_ms: borglet_init::uptime_ms()?.saturating_sub(started_ms) })
    }
}

/// Opens the first process in order to wait for it; `None` if it has ended.
fn open(task: &Contained) -> anyhow::Result<Option<OwnedFd>> {
    let Some(run) = Run::read(&task.folder)? else { return Ok(None) };
    let Some(pid) = Pid::from_raw(run.pid) else { return Ok(None) };
    match rustix::process::pidfd_open(pid, PidfdFlags::NONBLOCK) {
        // Make sure that the id was not reused for another process.
        Ok(fd) => Ok(run.is_alive()?.then_some(fd)),
        Err(rustix::io::Errno::SRCH) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

#[tonic::async_trait]
impl Containers for Shim {
    async fn start(
        &self,
        task: Arc<Contained>,
        limits: Limits,
        spare: Option<Spare>,
        keep: Keep<'_>,
    ) -> Result<(), StartError> {
        let launch = self.launch(&task).map_err(StartError::before_program)?;
        let failed = |error| format!("cgroup: {error}");
        let is_bundle = matches!(launch.container, Container::Oci { .. });
        if is_bundle {
            task.group.limit_all_but_cpu(&oci::limits_with_runtime(&limits)).map_err(failed)?;
        }
        let not_launched = |error| match error {
            // An OCI runtime can fail after it has started the program.
            NotLaunched::Failed(reason) => StartError { reason, may_have_run: is_bundle },
            NotLaunched::Gone(reason) => reason.into(),
        };
        let anew = || {
            let first = FirstProcess::start(&self.settings.init, "run")
                .map_err(StartError::before_program)?;
            first.launch(&launch, keep).map_err(not_launched)
        };
        match spare.map(|spare| spare.into_first().launch(&launch, keep)) {
            None => anew()?,
            Some(Ok(())) => {}
            Some(Err(error @ NotLaunched::Failed(_))) => return Err(not_launched(error)),
            Some(Err(NotLaunched::Gone(why))) => match Run::read(&task.folder) {
                // The spare container died before the task was assigned to it, for example for lack
                // of memory: start a new one.
                Ok(None) => anew()?,
                _ => return Err(why.into()),
            },
        }
        if is_bundle {
            task.group.limit_all_but_cpu(&limits).map_err(failed)?;
        }
        Ok(task.group.limit_cpu(&limits).map_err(failed)?)
    }

    async fn wait(&self, task: Arc<Contained>) -> anyhow::Result<Option<Exit>> {
        if let Some(fd) = open(&task)? {
            // A process descriptor becomes readable when the process ends.
            #[allow(unsafe_code, reason = "see above")]
            let fd = unsafe { AsyncFd::register_with_interest(fd, Interest::READABLE) }?;
            let _ended = fd.readable().await?;
        }
        Ok(Exit::read(&task.folder)?)
    }

    async fn find(&self, task: Arc<Contained>) -> anyhow::Result<Found> {
        spawn_blocking(move || Self::find_now(&task)).await?
    }

    async fn pid(&self, task: Arc<Contained>) -> anyhow::Result<Option<i32>> {
        let Some(run) = Run::read(&task.folder)? else { return Ok(None) };
        let first = run.pid;
        if !run.is_alive()? {
            return Ok(None);
        }
        // The program is the first child. Later children are orphans that the program left behind.
        let children = std::fs::read_to_string(format!("/proc/{first}/task/{first}/children"))?;
        Ok(children.split_whitespace().next().and_then(|pid| pid.parse().ok()))
    }

    fn user_namespaces(&self, task: &WantedTask) -> UserNamespaces {
        if has_own_files(task) { UserNamespaces::Refused } else { self.settings.user_namespaces }
    }

    async fn clean(&self, task: Arc<Contained>) -> anyhow::Result<()> {
        let bundle = task.record.task.container.as_ref().and_then(|it| it.bundle.clone());
        let Some(runtime) = self.settings.oci_runtime.clone().filter(|_| bundle.is_some()) else {
            return Ok(());
        };
        spawn_blocking(move || oci::clean(&task, &runtime)).await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lower_priorities_are_killed_first_and_bands_are_far_apart() {
        let all: Vec<i32> = (0..=450).map(of_priority).collect();
        assert!(all.windows(2).all(|pair| pair[0] >= pair[1]), "{all:?}");
        assert!(all[99] - all[100] >= 200 && all[119] - all[120] >= 300, "{all:?}");
        assert!(all.iter().all(|it| (100..=1000).contains(it)));
    }
}
