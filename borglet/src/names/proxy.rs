//! The process of the machine's proxy: starts it once there is something to serve, finds it again, and ends it.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use borglet_proxy::{Control, Served, Settings, Steering};
use cell::directory::Directory;
use rustix::process::{Resource, Rlimit};
use rustix::thread::{CapabilitySet, CapabilitySets};
use tokio::process::Command;
use tokio::runtime::Builder;
use tokio::time::{sleep, timeout};

/// Name of the proxy's folder in that of the borglet.
pub(crate) const FOLDER: &str = "proxy";

/// Longest time that a proxy may take to start and to answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// Pause after the proxy could not be reached.
const AGAIN: Duration = Duration::from_millis(500);

/// Number of cores of a machine for which the proxy has one thread.
const CORES_PER_THREAD: usize = 4;

/// The proxy as its borglet sees it.
#[derive(Debug)]
pub(super) struct Proxy {
    folder: PathBuf,
    settings: Settings,
    control: Option<Control>,
    has_failed: bool,
    /// The proxy's last answer.
    pub served: Served,
}

impl Proxy {
    pub(super) fn new(folder: PathBuf, settings: Settings) -> Self {
        Self { folder, settings, control: None, has_failed: false, served: Served::default() }
    }

    /// Gives the proxy the directory, if there is one yet.
    pub(super) async fn tell(&mut self, directory: Option<&Directory>) {
        let told = timeout(PATIENCE, self.try_to_tell(directory))
            .await
            .unwrap_or_else(|late| Err(late.into()));
        if let (Err(error), false) = (&told, self.has_failed) {
            tracing::warn!(%error, "cannot reach the machine's proxy; trying again");
        }
        self.has_failed = told.is_err();
    }

    async fn try_to_tell(&mut self, directory: Option<&Directory>) -> io::Result<()> {
        let is_needed = self.settings.dns.is_some()
            || directory.is_some_and(|it| it.services().next().is_some());
        let mut control = match self.control.take() {
            Some(control) => control,
            None => match Control::connect(&self.folder, Some(&self.settings)).await {
                Ok(control) => control,
                Err(_) if is_needed => self.start().await?,
                Err(_) => return Ok(()),
            },
        };
        if let Some(directory) = directory {
            let served = control.tell(directory).await?;
            for problem in served.problems.difference(&self.served.problems) {
                tracing::warn!(problem, "the machine's proxy does not serve a port");
            }
            self.served = served;
        }
        self.control = Some(control);
        Ok(())
    }

    async fn start(&mut self) -> io::Result<Control> {
        // The link leads to this very program, even if an update has replaced its file.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("borglet").arg("proxy").arg(&self.folder).current_dir("/");
        let mut child =
            command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped()).spawn()?;
        while child.try_wait()?.is_none() {
            if let Ok(control) = Control::connect(&self.folder, Some(&self.settings)).await {
                tracing::info!(pid = child.id(), "started the machine's proxy");
                tokio::spawn(child.wait_with_output());
                return Ok(control);
            }
            sleep(Duration::from_millis(2)).await;
        }
        Err(io::Error::other(
            String::from_utf8_lossy(&child.wait_with_output().await?.stderr).trim(),
        ))
    }

    /// Waits until the proxy has to be started or tried again.
    pub(super) async fn gone(&mut self) {
        match &mut self.control {
            Some(control) => control.closed().await,
            None if self.has_failed => sleep(AGAIN).await,
            None => std::future::pending().await,
        }
        self.control = None;
    }
}

/// Ends the proxy of a borglet's folder, if one runs.
pub(crate) async fn end(data: &Path) {
    let _ = timeout(PATIENCE, Control::connect(&data.join(FOLDER), None)).await;
}

/// Makes this process the proxy of a folder.
pub(crate) fn run(folder: &Path) -> anyhow::Result<()> {
    // Signals to the borglet's terminal or group do not reach the proxy.
    let _ = rustix::process::setsid();
    rustix::thread::set_name(c"borglet-proxy")?;
    let most = rustix::process::getrlimit(Resource::Nofile).maximum;
    let _ = rustix::process::setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most });
    let steering = Steering::attach().ok();
    // Low ports and the table of the steering are all that needs rights from here on.
    let kept = rustix::thread::capabilities(None)?.permitted
        & (CapabilitySet::NET_BIND_SERVICE | CapabilitySet::BPF);
    rustix::thread::set_no_new_privs(true)?;
    rustix::thread::set_capabilities(
        None,
        CapabilitySets { effective: kept, permitted: kept, inheritable: CapabilitySet::empty() },
    )?;
    let thread_count = std::thread::available_parallelism()?.get().div_ceil(CORES_PER_THREAD);
    // A single thread saves the bookkeeping of sharing work.
    let runtime = match thread_count {
        1 => Builder::new_current_thread().enable_all().build()?,
        _ => Builder::new_multi_thread().worker_threads(thread_count).enable_all().build()?,
    };
    Ok(runtime.block_on(borglet_proxy::serve(folder, steering))?)
}
