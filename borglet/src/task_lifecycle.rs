//! Takes a task from its record to a running program, and removes what is left after the program's
//! end.
//!
//! In: a record, limits and grants. Out: events. Which tasks are wanted is the business of
//! `machine` and the agent.

use std::collections::BTreeMap;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, anyhow};
use borglet_init::{Exit, Run};
use cell::borglet::ExitCause;
use cell::container::variable;
use cell::ending::EndFacts;
use rustix::process::{Pid, Signal};
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::cgroup::{Group, Limits};
use crate::container::{
    Contained, Containers, Spare, StartError, has_own_files, without_private_words,
};
use crate::ending::Ending;
use crate::folder::{self, Record};
use crate::gpus::{DRIVER_FOLDER, Gpus, TOOLKIT_VARIABLE};
use crate::machine::{Event, Events, Host};
use crate::own_thread::on_own_thread;
use crate::users::Reader;
use crate::{disk, files, health, kept, script};

const SIGKILL: i32 = 9;
const SIGTERM: i32 = 15;

/// Time in which the packages of a task have to be copied and unpacked. Our choice.
const PACKAGES_TIMEOUT: Duration = Duration::from_mins(30);

/// A task that is being started.
pub(crate) struct Start {
    pub host: Arc<Host>,
    pub record: Arc<Record>,
    pub limits: Limits,
    pub group: Group,
    /// Why this machine cannot run the task, if that is known before anything is done.
    pub refusal: Option<String>,
    /// Tasks that use the same directories and have to be gone first. Each one closes its channel
    /// then.
    pub before: Vec<tokio::sync::watch::Receiver<()>>,
    /// The spare container that the task was given, if any.
    pub spare: Option<Spare>,
    pub is_over: Arc<AtomicBool>,
    pub events: Events,
}

/// Why a task was not started.
enum NotStarted {
    Refused(StartError),
    /// The task was told to end before its program ran.
    Over,
}

impl From<anyhow::Error> for NotStarted {
    fn from(error: anyhow::Error) -> Self {
        Self::Refused(StartError::before_program(format!("{error:#}")))
    }
}

impl Start {
    pub(crate) async fn run(self) {
        let incarnation = self.record.task.incarnation;
        let (host, events) = (Arc::clone(&self.host), self.events.clone());
        let (record, group) = (Arc::clone(&self.record), self.group.clone());
        let attempted = self.attempt().await;
        host.spares.taken.notify_one();
        match attempted {
            Ok(contained) => watch(host, contained, events).await,
            Err(not_started) => {
                let contained = host.contained(&record, &group, Vec::new());
                let never_ran = !matches!(
                    not_started,
                    NotStarted::Refused(StartError { may_have_run: true, .. })
                );
                let cause = match not_started {
                    // All users read it in the task's status.
                    NotStarted::Refused(StartError { reason, .. }) if host.trust.needs_proof() => {
                        ExitCause::StartFailed {
                            reason: without_private_words(&reason, &record.task, &contained.env),
                        }
                    }
                    NotStarted::Refused(StartError { reason, .. }) => {
                        ExitCause::StartFailed { reason }
                    }
                    NotStarted::Over => ExitCause::Signal { signal: SIGTERM },
                };
                // Record the task even now, so that a restarted borglet still reports how it ended.
                let kept = Arc::clone(&host);
                match spawn_blocking(move || kept.folder.keep(&record)).await {
                    Ok(Ok(())) => {}
                    problem => tracing::error!(
                        incarnation = incarnation.0,
                        ?problem,
                        "cannot write the record of a task that did not start"
                    ),
                }
                let ending = Ending {
                    cause,
                    facts: EndFacts { never_ran, ..EndFacts::default() },
                    was_displaced: false,
                };
                let _ = events.send(Event::Gone(incarnation, end(&host, &contained, ending).await));
            }
        }
    }

    /// Starts the task's program.
    async fn attempt(mut self) -> Result<Arc<Contained>, NotStarted> {
        if let Some(refusal) = self.refusal.take() {
            return Err(NotStarted::Refused(StartError::before_program(refusal)));
        }
        for earlier in &mut self.before {
            let _gone = earlier.changed().await;
        }
        let host = Arc::clone(&self.host);
        let _hosts = match &host.names {
            Some(names) => Some(names.prepare(&self.record.task).await.context("hosts file")?),
            None => None,
        };
        let owner = self.record.task.user.clone();
        host.setups.in_turn(&owner, self.set_up()).await
    }

    async fn set_up(self) -> Result<Arc<Contained>, NotStarted> {
        // A fetch that is too late goes on, because other tasks may wait for the same package.
        let fetching = tokio::spawn(packages(Arc::clone(&self.host), Arc::clone(&self.record)));
        let packages = timeout(PACKAGES_TIMEOUT, fetching).await.map_err(|_| {
            anyhow!("its packages were not unpacked after {} s", PACKAGES_TIMEOUT.as_secs())
        })?;
        let packages = packages.map_err(anyhow::Error::from)??;

        let contained = self.host.contained(&self.record, &self.group, packages);
        let (is_over, patience) = (Arc::clone(&self.is_over), self.host.start_timeout);
        let own = Arc::clone(&contained);
        // Do the rest in one thread: each change of threads costs time.
        let mut launching =
            Box::pin(on_own_thread(move || Handle::current().block_on(self.launch(own))));

        // The container runtime's calls have deadlines of their own, and pulling an image takes long.
        let container = contained.record.task.container.as_ref();
        let has_image = container.is_some_and(|container| container.image.is_some());
        let launched = match timeout(patience, &mut launching).await {
            Ok(launched) => launched,
            Err(_) if has_image => launching.await,
            Err(_) => {
                is_over.store(true, Ordering::Release);
                return Err(NotStarted::Refused(give_up(contained, launching, patience).await));
            }
        };
        launched.map_err(anyhow::Error::from)?.map(|()| contained)
    }

    /// Makes the container and starts the program; may block.
    async fn launch(self, contained: Arc<Contained>) -> Result<(), NotStarted> {
        let Self { host, record, limits, spare, is_over, events, .. } = self;
        make(&contained, &limits, spare.is_some())?;
        host.secrets.copy(&contained)?;
        let _ = events.send(Event::Made(Arc::clone(&contained)));
        if is_over.load(Ordering::Acquire) {
            return Err(NotStarted::Over);
        }
        let keep = || host.folder.keep(&record).map_err(|error| format!("{error:#}"));
        let containers = host.containers_of(&contained);
        let started = containers.start(Arc::clone(&contained), limits, spare, &keep).await;
        started.map_err(NotStarted::Refused)?;
        let _ = events.send(Event::Started(record.task.incarnation));
        Ok(())
    }
}

/// Unpacks a task's packages. That takes long, so the record is written first: a restarted
/// borglet then knows of the task.
async fn packages(host: Arc<Host>, record: Arc<Record>) -> anyhow::Result<Vec<(String, PathBuf)>> {
    let container = record.task.container.as_deref();
    let wanted = container.map(|it| it.packages.clone()).unwrap_or_default();
    let mut packages = Vec::new();
    if wanted.is_empty() {
        return Ok(packages);
    }
    let (own_host, own_record) = (Arc::clone(&host), Arc::clone(&record));
    let reader = on_own_thread(move || {
        own_host.folder.keep(&own_record)?;
        anyhow::Ok(Reader::of(&own_record)?)
    });
    let (owner, reader) = (&record.task.user, reader.await??);
    for (name, package) in wanted {
        let folder = host.packages.fetch(&name, &package, owner, &reader).await?;
        packages.push((name, folder));
    }
    Ok(packages)
}

/// Gives up a start that hangs, as on a file system whose server is away. The caller kills what there is of the container.
async fn give_up(
    contained: Arc<Contained>,
    launching: impl Future + Send + 'static,
    patience: Duration,
) -> StartError {
    // Whoever makes this claim first decides whether the program may run.
    let folder = contained.folder.clone();
    let claimed = spawn_blocking(move || Run::nobody().claim(&folder)).await;

    // A thread that hangs cannot be stopped. If it comes back, it may have made parts of the container again.
    tokio::spawn(async move {
        drop(launching.await);
        let _ = spawn_blocking(move || {
            let ended = contained.group.end().map_err(anyhow::Error::from);
            if let Err(error) = ended.and(remove_private_files(&contained)) {
                tracing::debug!(%error, "cannot remove the rest of a start that was given up");
            }
        })
        .await;
    });
    StartError {
        reason: format!(
            "the start did not finish within {} s; a file system may hang",
            patience.as_secs()
        ),
        may_have_run: !matches!(claimed, Ok(Ok(true))),
    }
}

/// Removes the files that only a running task needs.
fn remove_private_files(contained: &Contained) -> anyhow::Result<()> {
    let removed = folder::remove(&contained.folder.join("home"))
        .and(folder::remove(&script::private_folder(contained)));
    files::remove(contained);
    let mut in_memory = contained.secrets.iter().chain(&contained.shared_memory);
    removed.and(in_memory.try_for_each(|path| folder::remove(path)))
}

/// Makes what a task needs before its program runs: a home folder and a control group. `is_begun`:
/// a spare container has its control group already.
fn make(contained: &Contained, limits: &Limits, is_begun: bool) -> anyhow::Result<()> {
    let home = folder::make(&contained.folder)?.join("home");
    std::fs::create_dir_all(&home).with_context(|| format!("{}", home.display()))?;
    if let Some((uid, gid)) = contained.record.given.ids {
        std::os::unix::fs::chown(&home, Some(uid), Some(gid))
            .with_context(|| format!("{}", home.display()))?;
    }
    std::fs::set_permissions(&home, std::fs::Permissions::from_mode(0o700))?;
    if !is_begun {
        contained.group.create().context("cgroup")?;
    }
    contained.group.limit_all_but_cpu(limits).context("cgroup")?;
    files::write(contained).context("files of the task")?;
    script::prepare(contained).context("commands of the batch script")?;
    kept::prepare(contained)
}

/// Waits for the end of a running program, and checks its health meanwhile.
pub(crate) async fn watch(host: Arc<Host>, contained: Arc<Contained>, events: Events) {
    let incarnation = contained.record.task.incarnation;
    let health = health::watch(Arc::clone(&host), Arc::clone(&contained), events.clone());
    let disk = disk::watch(Arc::clone(&contained), host.sample_every, events.clone());
    let ended = async {
        let containers = host.containers_of(&contained);
        containers.wait(Arc::clone(&contained)).await
    };
    let exit = tokio::select! {
        exit = ended => exit,
        never = health => match never {},
        never = disk => match never {},
        never = script::relay::serve(&host, &contained) => match never {},
    };
    let exit = exit.unwrap_or_else(|error| {
        tracing::error!(incarnation = incarnation.0, %error, "cannot watch a task; how it ended is unknown");
        None
    });
    let _ = events.send(Event::Ended(incarnation, exit));
}

/// Sends SIGTERM to the task's program.
pub(crate) async fn terminate(host: &Host, contained: Arc<Contained>) {
    let name = contained.record.task.name.clone();
    let signalled = async {
        let pid = host.containers_of(&contained).pid(contained).await?;
        let Some(pid) = pid.and_then(Pid::from_raw) else { return Ok(()) };
        match rustix::process::kill_process(pid, Signal::TERM) {
            Ok(()) | Err(rustix::io::Errno::SRCH) => Ok(()),
            Err(error) => Err(anyhow::Error::from(error)),
        }
    };
    if let Err(error) = signalled.await {
        tracing::warn!(task = name, %error, "cannot send SIGTERM to a task");
    }
}

/// Removes what is left of a task, and records why it ended. Returns the ending as it is to be reported.
pub(crate) async fn end(
    host: &Arc<Host>,
    contained: &Arc<Contained>,
    mut ending: Ending,
) -> Ending {
    let name = &contained.record.task.name;
    let (kept, own, why) = (Arc::clone(host), Arc::clone(contained), ending.clone());
    let incarnation = contained.record.task.incarnation;
    let (disk_verdict, was_filled_by_others) = tokio::sync::oneshot::channel();
    let ended = spawn_blocking(move || -> anyhow::Result<()> {
        // Do every step, even if an earlier one failed.
        let noted = kept.folder.keep_end_facts(incarnation, &why.facts);
        let noted = noted.and(kept.folder.keep_end(incarnation, &why.cause));
        let ended = own.group.end().context("cgroup");
        let run_time = Duration::from_millis(why.facts.ran_ms.unwrap_or(0));
        let _ = disk_verdict.send(kept.last_full.is_due_to_others(
            &kept.folder.tasks(),
            &own.folder,
            run_time,
        ));
        noted.and(ended).and(remove_private_files(&own))
    });
    let ended = ended.await.map_err(anyhow::Error::from).flatten();
    let cleaned = host.containers_of(contained).clean(Arc::clone(contained)).await;
    if let Err(error) = ended.and(cleaned) {
        tracing::error!(
            task = name,
            error = format!("{error:#}"),
            "cannot remove everything that an ended task left"
        );
    }
    if ending.blame_full_disk(&host.folder.tasks(), was_filled_by_others.await.unwrap_or(false)) {
        let (host, facts) = (Arc::clone(host), ending.facts);
        // If this fails for lack of room, so has `end.json`, and a restarted borglet judges the end again.
        let _ = spawn_blocking(move || host.folder.keep_end_facts(incarnation, &facts)).await;
    }
    ending
}

/// Returns why a task ended. `verdict` is the cause for which the borglet killed it, if it did.
pub(crate) fn cause(
    verdict: Option<ExitCause>,
    exit: Option<Exit>,
    oom_kill_count: u64,
) -> ExitCause {
    match (verdict, exit) {
        (Some(verdict), _) => verdict,
        (None, Some(Exit::Code(0))) => ExitCause::Finished,
        // A program may turn the loss of one of its processes into any exit code but 0.
        (None, _) if oom_kill_count > 0 => ExitCause::OutOfMemory,
        (None, Some(Exit::Code(code))) => ExitCause::Failed { code },
        (None, Some(Exit::Signal(signal))) => ExitCause::Signal { signal },
        // No exit was noted, so the first process itself was killed. Only SIGKILL can do that.
        (None, None) => ExitCause::Signal { signal: SIGKILL },
    }
}

impl Host {
    /// Collects what a container needs to know of a task.
    pub(crate) fn contained(
        &self,
        record: &Arc<Record>,
        group: &Group,
        packages: Vec<(String, PathBuf)>,
    ) -> Arc<Contained> {
        let env = environment(&self.name, record, &self.gpus);
        let folder = self.folder.task(record.task.incarnation);
        let kept = kept::places(&self.folder.kept(), &record.task);
        let secrets = self.secrets.place(&record.task);
        Arc::new(Contained {
            record: Arc::clone(record),
            folder,
            group: group.clone(),
            packages,
            kept,
            secrets,
            shared_memory: self.secrets.shared_memory(&record.task),
            devices: self.gpus.devices(record.task.gpu_devices),
            hosts: self.names.as_ref().map(|names| names.file_of(&record.task)),
            env,
        })
    }

    /// Returns the kind of containers that runs this task.
    pub(crate) fn containers_of(&self, task: &Contained) -> &Arc<dyn Containers> {
        let container = task.record.task.container.as_ref();
        let has_image = container.is_some_and(|it| it.image.is_some());
        if has_image { &self.cri } else { &self.containers }
    }
}

/// Returns the environment of a task's program. Variables that the job sets win over ours, except the one that
/// would give it more GPUs.
fn environment(machine: &str, record: &Record, gpus: &Gpus) -> Vec<(String, String)> {
    let Record { task, given, .. } = record;
    let mut env: BTreeMap<String, String> = BTreeMap::new();
    let mut set = |name: &str, value: String| drop(env.insert(name.to_owned(), value));
    set("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin".to_owned());
    let account = given.account.as_ref().filter(|_| !has_own_files(task));
    set("HOME", account.map_or("/tmp", |account| &account.home).to_owned());
    set("TMPDIR", "/tmp".to_owned());
    set("USER", task.user.clone());
    set("BORG_MACHINE", machine.to_owned());
    set("BORG_TASK", task.name.clone());
    if let Some((job, index)) = task.name.rsplit_once('/') {
        set("BORG_JOB", job.to_owned());
        set("BORG_INDEX", index.to_owned());
    }
    set("BORG_JOB_ID", task.key.job.to_string());
    set("BORG_INCARNATION", task.incarnation.0.to_string());
    set("BORG_CPU_MILLI", task.limit.cpu.0.to_string());
    set("BORG_RAM_BYTES", task.limit.ram.0.to_string());
    gpus.visible(task.gpu_devices).into_iter().for_each(|gpus| set("CUDA_VISIBLE_DEVICES", gpus));
    for (name, port) in &given.ports {
        set(&variable("PORT", name), port.to_string());
    }
    if let Some(container) = &task.container {
        let top = if has_own_files(task) { "" } else { "/tmp" };
        for name in container.packages.keys() {
            set(&variable("PACKAGE", name), format!("{top}/packages/{name}"));
        }
        for name in container.kept.keys() {
            set(&variable("KEPT", name), format!("{top}/kept/{name}"));
        }
        for name in container.secrets.keys() {
            set(&variable("SECRET", name), format!("{top}/secrets/{name}"));
        }
        for (name, value) in &container.env {
            set(name, value.clone());
        }
    }
    if has_own_files(task) {
        set(TOOLKIT_VARIABLE, gpus.for_toolkit(task.gpu_devices, Path::new(DRIVER_FOLDER)));
    }
    env.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn causes_are_told_apart() {
        let of = |exit, killed| cause(None, exit, killed);
        assert_eq!(of(Some(Exit::Code(0)), 0), ExitCause::Finished);
        assert_eq!(of(Some(Exit::Code(0)), 1), ExitCause::Finished);
        assert_eq!(of(Some(Exit::Code(3)), 0), ExitCause::Failed { code: 3 });
        assert_eq!(of(Some(Exit::Code(1)), 1), ExitCause::OutOfMemory);
        assert_eq!(of(Some(Exit::Signal(11)), 0), ExitCause::Signal { signal: 11 });
        assert_eq!(of(None, 0), ExitCause::Signal { signal: 9 });
        assert_eq!(of(None, 1), ExitCause::OutOfMemory);
        let unhealthy = cause(Some(ExitCause::Unhealthy), Some(Exit::Code(0)), 0);
        assert_eq!(unhealthy, ExitCause::Unhealthy);
    }
}
