//! Containers from images, run by a container runtime that is a service of the machine, such as
//! containerd.
//!
//! A task is a pod with one container. The runtime makes its control groups inside the task's own,
//! which enforces the limits and kills the processes; the network is the machine's. The container
//! has the image's user, environment and working directory; `/tmp` is in the task's home,
//! `/packages/NAME` are its packages, and `/kept/NAME` the directories that stay. The borglet finds its pods by their labels. It records only
//! the process, in the task's folder, so that the program can be told to end while the runtime
//! restarts.
//!
//! The program is not the first process of its namespace, which is the pod's. So SIGTERM ends a
//! program that does not handle the signal.
//!
//! Source: Kubernetes' Container Runtime Interface, `runtime.v1`.

mod groups;
mod logs;
mod pod;
mod seen;
mod users;

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::Context;
use borglet_init::{Exit, Run, uptime_ms};
use cell::container::FILES_DEFAULT;
use rustix::process::{Pid, Resource, Rlimit};
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use self::logs::Log;
use self::pod::{FOLDER_ANNOTATION, MACHINE_LABEL, labels, text};
use self::seen::{Seen, Verbose, run_of};
use self::wire::image_service_client::ImageServiceClient;
use self::wire::runtime_service_client::RuntimeServiceClient;
use super::{Contained, Containers, Found, Keep, Settings, Spare, StartError, make_tmp};
use crate::cgroup::Limits;

#[allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::wildcard_enum_match_arm,
    reason = "generated"
)]
mod wire {
    tonic::include_proto!("runtime.v1");
}

/// The default socket of containerd.
pub(crate) const SOCKET_DEFAULT: &str = "/run/containerd/containerd.sock";

/// Longest wait for an answer; the kubelet's value.
const PATIENCE: Duration = Duration::from_secs(120);

/// Longest wait for an image. Our guess: 10 GB at 10 MB/s.
const PULL_PATIENCE: Duration = Duration::from_secs(1_000);

/// Largest answer, in bytes; the kubelet's value.
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// Interval between two looks at a running process and its log.
const LOOK_EVERY: Duration = Duration::from_millis(100);

/// Pause between two questions to the runtime while the process is gone or unknown. It starts at
/// this value and doubles up to [`ASK_EVERY_MAX`].
const ASK_EVERY_MIN: Duration = Duration::from_millis(10);
const ASK_EVERY_MAX: Duration = Duration::from_secs(1);

/// Time after which an unreachable runtime is no longer asked how a task ended, if no process of
/// the task is left.
const GIVE_UP_AFTER: Duration = Duration::from_secs(30);

/// Interval between two searches for processes of a container that is being started.
const TAKE_IN_EVERY: Duration = Duration::from_millis(2);

/// Explains the error of a runtime that expects systemd slices as control groups.
const WANTS_SLICES: &str = "the container runtime leaves cgroups to systemd, but borglet \
    makes those of tasks itself: set SystemdCgroup = false for containerd, or \
    cgroup_manager = \"cgroupfs\" for CRI-O";

/// Explains the error of a runtime that does not offer the interface.
const HAS_NO_CRI: &str = "the container runtime does not offer the Container Runtime Interface, \
    version 1: remove \"cri\" from disabled_plugins in /etc/containerd/config.toml, or install \
    containerd 1.6 or newer";

/// Runs containers through one runtime.
#[derive(Clone, Debug)]
pub(crate) struct Cri {
    channel: Channel,
    socket: PathBuf,
    machine: String,
    logs: logs::Limits,
    /// Whether there may be pods that could not be removed when their tasks ended.
    may_be_left: Arc<AtomicBool>,
    /// Whether the log says already that containers have no user namespaces.
    is_warned: Arc<AtomicBool>,
}

fn request<T>(message: T, patience: Duration) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(patience);
    request
}

/// Returns whether a task no longer needs its container, judged by its folder: its end is recorded,
/// or it was forgotten.
fn is_abandoned(folder: &Path) -> bool {
    folder.join("end.json").exists() || !folder.join("task.json").exists()
}

fn image_of(task: &Contained) -> Option<&String> {
    task.record.task.container.as_ref()?.image.as_ref()
}

impl Cri {
    /// Prepares a connection. It is made when first needed, and again after the runtime restarts.
    pub(crate) fn new(socket: &Path, machine: &str, settings: &Settings) -> anyhow::Result<Self> {
        let path = text(socket).map_err(anyhow::Error::msg)?;
        let endpoint = Endpoint::from_shared(format!("unix:{path}"))
            .with_context(|| format!("{path}: is not a valid path of a socket"))?
            .connect_timeout(Duration::from_secs(5));
        Ok(Self {
            channel: endpoint.connect_lazy(),
            socket: socket.to_owned(),
            machine: machine.to_owned(),
            logs: logs::Limits {
                bytes_max: settings.log_bytes_max,
                file_count: settings.log_file_count,
            },
            may_be_left: Arc::new(AtomicBool::new(true)),
            is_warned: Arc::default(),
        })
    }

    fn runtime(&self) -> RuntimeServiceClient<Channel> {
        RuntimeServiceClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    fn images(&self) -> ImageServiceClient<Channel> {
        ImageServiceClient::new(self.channel.clone()).max_decoding_message_size(ANSWER_BYTES_MAX)
    }

    /// Returns an error of the runtime in words for users.
    fn words(&self, status: &Status) -> String {
        // The runtime wraps errors of the services behind it: the innermost one names the cause.
        let message = status.message();
        let message = message.rsplit_once(" desc = ").map_or(message, |(_, last)| last);
        if status.source().is_some() {
            let socket = self.socket.display();
            return format!(
                "no answer from {socket}: is the container runtime running? ({message})"
            );
        }
        if status.code() == Code::Unimplemented {
            return format!("{HAS_NO_CRI} ({message})");
        }
        message.to_owned()
    }

    fn error(&self, status: &Status) -> anyhow::Error {
        anyhow::anyhow!("container runtime: {}", self.words(status))
    }

    /// Returns an image, and pulls it first if the runtime does not have it.
    async fn image(&self, name: &str) -> Result<wire::Image, String> {
        let image = Some(wire::ImageSpec { image: name.to_owned() });
        let status = || async {
            let asked = request(wire::ImageStatusRequest { image: image.clone() }, PATIENCE);
            let answer = self.images().image_status(asked).await;
            answer
                .map(|answer| answer.into_inner().image)
                .map_err(|status| format!("image {name}: {}", self.words(&status)))
        };
        if let Some(found) = status().await? {
            return Ok(found);
        }
        let pull = wire::PullImageRequest { image: image.clone(), sandbox_config: None };
        self.images().pull_image(request(pull, PULL_PATIENCE)).await.map_err(|status| {
            let why = self.words(&status);
            format!("image {name} is not on the machine and cannot be pulled: {why}")
        })?;
        status().await?.ok_or_else(|| format!("image {name} was pulled but has vanished"))
    }

    /// Returns the state of a task's container; `None` if the runtime has none.
    async fn look(&self, task: &Contained) -> Result<Option<Seen>, Status> {
        let filter = Some(wire::ContainerFilter { label_selector: labels(&self.machine, task) });
        let list = request(wire::ListContainersRequest { filter }, PATIENCE);
        let found = self.runtime().list_containers(list).await?.into_inner().containers;
        let Some(container) = found.into_iter().next() else { return Ok(None) };
        let (status, verbose) = match self.status(&container.id).await {
            Ok(found) => found,
            Err(status) if status.code() == Code::NotFound => return Ok(None),
            Err(status) => return Err(status),
        };
        Ok(Some(Seen::read(&status, &verbose)))
    }

    async fn status(&self, container: &str) -> Result<(wire::ContainerStatus, Verbose), Status> {
        let container_id = container.to_owned();
        let asked = request(wire::ContainerStatusRequest { container_id, verbose: true }, PATIENCE);
        let answer = self.runtime().container_status(asked).await?.into_inner();
        Ok((answer.status.unwrap_or_default(), Verbose::read(&answer.info)))
    }

    /// Removes all pods of a task.
    async fn remove_pods(&self, task: &Contained) -> Result<(), Status> {
        for pod in self.pods(labels(&self.machine, task)).await? {
            self.remove_pod(pod.id).await?;
        }
        Ok(())
    }

    /// Removes pods of ended tasks that could not be removed earlier.
    async fn remove_left(&self, task: &Contained) {
        if !self.may_be_left.swap(false, Ordering::AcqRel) {
            return;
        }
        let removed = async {
            let own = text(&task.folder).unwrap_or_default();
            let machine = (MACHINE_LABEL.to_owned(), self.machine.clone());
            for pod in self.pods(BTreeMap::from([machine])).await? {
                let folder = pod.annotations.get(FOLDER_ANNOTATION).map(Path::new);
                if folder.is_some_and(|folder| {
                    // Leave the pods of another borglet with the same name alone.
                    folder.parent() == Path::new(&own).parent() && is_abandoned(folder)
                }) {
                    self.remove_pod(pod.id).await?;
                }
            }
            Ok::<(), Status>(())
        };
        if removed.await.is_err() {
            // Try again after the next task.
            self.may_be_left.store(true, Ordering::Release);
        }
    }

    /// Removes the pods of all tasks of the borglet with this folder.
    pub(crate) async fn remove_all(&self, data: &Path) -> Result<(), String> {
        let data = data.canonicalize().map_err(|error| error.to_string())?;
        let is_own = |folder: &String| {
            Path::new(folder).canonicalize().is_ok_and(|it| it.starts_with(&data))
        };
        let pods = self.pods([(MACHINE_LABEL.to_owned(), self.machine.clone())].into()).await;
        for pod in pods.map_err(|status| self.words(&status))? {
            if pod.annotations.get(FOLDER_ANNOTATION).is_some_and(is_own) {
                self.remove_pod(pod.id).await.map_err(|status| self.words(&status))?;
            }
        }
        Ok(())
    }

    async fn pods(
        &self,
        labels: BTreeMap<String, String>,
    ) -> Result<Vec<wire::PodSandbox>, Status> {
        let filter = Some(wire::PodSandboxFilter { label_selector: labels });
        let list = request(wire::ListPodSandboxRequest { filter }, PATIENCE);
        Ok(self.runtime().list_pod_sandbox(list).await?.into_inner().items)
    }

    async fn remove_pod(&self, id: String) -> Result<(), Status> {
        let or_gone = |status: Status| {
            if status.code() == Code::NotFound { Ok(()) } else { Err(status) }
        };
        let stop = wire::StopPodSandboxRequest { pod_sandbox_id: id.clone() };
        let stopped = self.runtime().stop_pod_sandbox(request(stop, PATIENCE)).await;
        stopped.map(drop).or_else(or_gone)?;
        let remove = wire::RemovePodSandboxRequest { pod_sandbox_id: id };
        let removed = self.runtime().remove_pod_sandbox(request(remove, PATIENCE)).await;
        removed.map(drop).or_else(or_gone)
    }

    /// Returns the ids for the user namespace of a task's container; `None` if it gets none.
    async fn users(&self, task: &Contained) -> Option<wire::IdMapping> {
        let status = self.runtime().status(request(wire::StatusRequest {}, PATIENCE)).await;
        if status.is_ok_and(|status| users::are_supported(status.get_ref())) {
            return task.record.given.ids.map(|(uid, _)| users::of_task(uid));
        }
        self.warn_of_root("that needs containerd 2.4 and runc 1.2 or newer");
        None
    }

    /// Warns once that root in a container is root on the machine.
    fn warn_of_root(&self, why: &str) {
        if !self.is_warned.swap(true, Ordering::AcqRel) {
            tracing::warn!(
                why,
                "container runtime cannot use user namespaces: programs of images that name no user run as the machine's root, with few capabilities"
            );
        }
    }

    /// Makes a task's pod and container and starts the program. Returns the container's id.
    async fn run(
        &self,
        task: &Contained,
        image: &wire::Image,
        group: &str,
        users: Option<wire::IdMapping>,
    ) -> Result<String, String> {
        let of_image = |status: Status| {
            let name = image_of(task).map_or("", String::as_str);
            format!("image {name}: {}", self.words(&status))
        };
        let pod = pod::pod(&self.machine, task, group, users)?;
        let run = wire::RunPodSandboxRequest { config: Some(pod.clone()) };
        let made = self.runtime().run_pod_sandbox(request(run, PATIENCE)).await;
        let made = made.map_err(|status| {
            if status.message().contains("slice") {
                return WANTS_SLICES.to_owned();
            }
            format!("cannot make the task's pod: {}", self.words(&status))
        })?;
        let create = wire::CreateContainerRequest {
            pod_sandbox_id: made.into_inner().pod_sandbox_id,
            config: Some(pod::container(&self.machine, task, &image.id, users)?),
            sandbox_config: Some(pod),
        };
        let made = self.runtime().create_container(request(create, PATIENCE)).await;
        let container = made.map_err(of_image)?.into_inner().container_id;
        self.start_program(task, &container).await.map_err(of_image)?;
        Ok(container)
    }

    /// Starts the program of a container.
    async fn start_program(&self, task: &Contained, container: &str) -> Result<(), Status> {
        let folders = task.group.folders();
        let counted_alone = groups::counted_alone(&folders);
        let start = wire::StartContainerRequest { container_id: container.to_owned() };
        let mut runtime = self.runtime();
        let started = runtime.start_container(request(start, PATIENCE));
        let take_in = || {
            if let Some(folder) = counted_alone
                && let Err(error) = groups::take_in(folder, container)
            {
                tracing::warn!(task = task.record.task.name, %error, "cannot track out-of-memory kills of a task: one may be reported as SIGKILL");
            }
        };
        // Begin at once: the program may use up all its memory as soon as it starts.
        let taking_in = async {
            while counted_alone.is_some() {
                sleep(TAKE_IN_EVERY).await;
                take_in();
            }
            std::future::pending().await
        };
        let started = tokio::select! {
            started = started => started,
            never = taking_in => never,
        };
        take_in();
        started.map(drop)
    }

    /// Checks that the program is in the task's control group, and limits its open files. Both need
    /// a running program.
    fn settle(task: &Contained, group: &str, pid: i32) -> Result<(), String> {
        let Ok(groups) = std::fs::read_to_string(format!("/proc/{pid}/cgroup")) else {
            // The program has ended already.
            return Ok(());
        };
        if !groups::holds(group, &groups) {
            return Err(format!(
                "the container runtime did not put the container into cgroup {group}, \
                 so no limit would hold"
            ));
        }
        let container = task.record.task.container.as_ref();
        let files_max = container.and_then(|it| it.files_max).unwrap_or(FILES_DEFAULT).into();
        let limit = Rlimit { current: Some(files_max), maximum: Some(files_max) };
        // The runtime's interface cannot set this limit. Doing it here needs CAP_SYS_RESOURCE if
        // the program does not run as root.
        match rustix::process::prlimit(Pid::from_raw(pid), Resource::Nofile, limit) {
            Ok(_) | Err(rustix::io::Errno::SRCH) => {}
            Err(error) => {
                let task = &task.record.task.name;
                tracing::warn!(task, %error, files_max, "cannot limit the open files of a task");
            }
        }
        Ok(())
    }

    /// Returns whether any process of a task is left, the pod's own included.
    fn has_processes(task: &Contained) -> bool {
        task.group.sample().is_ok_and(|sample| sample.process_count > 0)
    }

    /// Copies new output of the program to the task's log files.
    async fn take_over(log: Log) -> (Log, std::io::Result<()>) {
        let mut own = log.clone();
        let taken_over = spawn_blocking(move || {
            let done = own.catch_up();
            (own, done)
        });
        taken_over.await.unwrap_or_else(|error| (log, Err(error.into())))
    }
}

#[tonic::async_trait]
impl Containers for Cri {
    async fn start(
        &self,
        task: Arc<Contained>,
        limits: Limits,
        _: Option<Spare>,
        keep: Keep<'_>,
    ) -> Result<(), StartError> {
        keep().map_err(StartError::before_program)?;
        let name =
            image_of(&task).ok_or_else(|| "field `container.image`: is missing".to_owned())?;
        let failed = |what: &str, status: &Status| format!("{what}: {}", self.words(status));
        let group = groups::path(&task.group.folders())?;
        let image = self.image(name).await.map_err(StartError::before_program)?;
        // A pod with the same name belongs to an earlier borglet whose folder is gone.
        let remove_old = async || {
            let removed = self.remove_pods(&task).await;
            removed.map_err(|status| failed("cannot remove an old pod of the task", &status))
        };
        remove_old().await?;
        self.remove_left(&task).await;
        groups::make_others(&task.group.folders()).map_err(|error| error.to_string())?;
        let tmp = pod::tmp(&task);
        make_tmp(&tmp).map_err(|error| format!("{}: {error}", tmp.display()))?;
        let users = self.users(&task).await;
        let container = match self.run(&task, &image, &group, users).await {
            // A file system cannot show files with other ids.
            Err(why) if users.is_some() && why.to_lowercase().contains("idmap") => {
                self.warn_of_root(&why);
                remove_old().await?;
                self.run(&task, &image, &group, None).await?
            }
            done => done?,
        };
        task.group.limit_cpu(&limits).map_err(|error| format!("cgroup: {error}"))?;
        let status = self.status(&container).await;
        let (_, verbose) =
            status.map_err(|status| failed("cannot inspect the container", &status))?;
        let Some(pid) = verbose.pid() else { return Ok(()) };
        Self::settle(&task, &group, pid)?;
        if let Some(run) = run_of(pid).map_err(|error| error.to_string())? {
            run.claim(&task.folder).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    async fn wait(&self, task: Arc<Contained>) -> anyhow::Result<Option<Exit>> {
        let mut log = Log::open(&task.folder, self.logs)?;
        let mut program = Run::read(&task.folder)?;
        let mut ask_after = ASK_EVERY_MIN;
        let mut answered = Instant::now();
        let mut is_kept = true;
        loop {
            if log.is_behind() {
                let (so_far, done) = Self::take_over(log).await;
                log = so_far;
                // A task goes on even if its logs cannot be written.
                if let Err(error) = &done
                    && is_kept
                {
                    tracing::warn!(task = task.record.task.name, %error, "cannot write the logs of a task");
                }
                is_kept = done.is_ok();
            }
            if let Some(program) = &program
                && program.is_alive()?
            {
                (ask_after, answered) = (ASK_EVERY_MIN, Instant::now());
                sleep(LOOK_EVERY).await;
                continue;
            }
            match self.look(&task).await {
                Ok(Some(Seen::Running { pid })) => {
                    answered = Instant::now();
                    program = pid.map(run_of).transpose()?.flatten();
                }
                Ok(Some(Seen::Exited(exit))) => return Ok(exit),
                Ok(Some(Seen::Created) | None) => return Ok(None),
                Err(_) if Self::has_processes(&task) => answered = Instant::now(),
                Err(status) if answered.elapsed() > GIVE_UP_AFTER => {
                    return Err(self.error(&status));
                }
                Err(_) => {}
            }
            sleep(ask_after).await;
            ask_after = (ask_after * 2).min(ASK_EVERY_MAX);
        }
    }

    async fn find(&self, task: Arc<Contained>) -> anyhow::Result<Found> {
        let run = Run::read(&task.folder)?;
        match self.look(&task).await {
            Ok(Some(Seen::Running { .. })) => {}
            Ok(Some(Seen::Exited(exit))) => return Ok(Found::Exited(exit)),
            // A container that never started is removed with its pod.
            Ok(Some(Seen::Created) | None) => return Ok(Found::Exited(None)),
            // The runtime is down, but programs run on without it.
            Err(_) if Self::has_processes(&task) => {}
            Err(status) => {
                tracing::warn!(
                    task = task.record.task.name,
                    error = self.words(&status),
                    "container runtime does not answer; how a task ended is unknown"
                );
                return Ok(Found::Exited(None));
            }
        }
        let ticks = rustix::param::clock_ticks_per_second().max(1);
        let started_ms = run.map(|run| run.start * 1000 / ticks);
        let now_ms = uptime_ms()?;
        Ok(Found::Running { age_ms: started_ms.map_or(0, |at| now_ms.saturating_sub(at)) })
    }

    async fn pid(&self, task: Arc<Contained>) -> anyhow::Result<Option<i32>> {
        if let Some(run) = Run::read(&task.folder)?
            && run.is_alive()?
        {
            return Ok(Some(run.pid));
        }
        match self.look(&task).await.map_err(|status| self.error(&status))? {
            Some(Seen::Running { pid }) => Ok(pid),
            Some(Seen::Created | Seen::Exited(_)) | None => Ok(None),
        }
    }

    async fn clean(&self, task: Arc<Contained>) -> anyhow::Result<()> {
        match self.remove_pods(&task).await {
            Ok(()) => self.remove_left(&task).await,
            Err(status) => {
                // `remove_left` tries again after the next task.
                self.may_be_left.store(true, Ordering::Release);
                let (task, error) = (&task.record.task.name, self.words(&status));
                tracing::warn!(
                    task,
                    error,
                    "cannot remove the pod of an ended task; trying again after the next one"
                );
            }
        }
        let limits = self.logs;
        spawn_blocking(move || -> anyhow::Result<()> {
            // With the pod gone, the runtime has certainly written the whole log.
            let finished = Log::open(&task.folder, limits).and_then(Log::finish);
            if let Err(error) = finished {
                tracing::warn!(task = task.record.task.name, %error, "cannot write the last logs of a task");
            }
            groups::remove_others(&task.group.folders()).context("cgroups")
        })
        .await?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_runtime_without_the_interface_is_explained() {
        let cri = Cri::new(Path::new("/run/none"), "m", &Settings::default()).unwrap();
        let words = cri.words(&Status::unimplemented("unknown service runtime.v1.ImageService"));
        assert!(words.contains("disabled_plugins") && words.contains("ImageService"), "{words}");
        assert_eq!(cri.words(&Status::not_found("gone")), "gone");
    }

    #[test]
    fn a_folder_without_a_task_is_abandoned() {
        let folder = tempfile::tempdir().unwrap();
        assert!(is_abandoned(folder.path()));
        std::fs::write(folder.path().join("task.json"), "{}").unwrap();
        assert!(!is_abandoned(folder.path()));
        std::fs::write(folder.path().join("end.json"), "{}").unwrap();
        assert!(is_abandoned(folder.path()));
        assert!(is_abandoned(&folder.path().join("gone")));
    }
}
