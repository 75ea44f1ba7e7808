//! Runs a policy as an extender of a stock kube-scheduler.
//!
//! kube-scheduler filters the nodes for a pod, and the extender narrows them down to the one that the policy chooses. If the
//! policy gives no answer in time, all nodes are returned. The extender only reads the cluster.
//!
//! The HTTP server and the policy have a thread each, so that a policy cannot hold up kube-scheduler.
//!
//! - `http` and `wire`: the server, and kube-scheduler's messages.
//! - `worker`: the policy's thread, which follows the watches and takes the calls.
//! - `decider`: answers a call, or compares a binding with the policy's choice.
//! - `model`: the cluster as the policy sees it.
//! - `steering`: the plan of a drain.
//! - `decision` and `status`: what is reported, the health and the metrics.

mod decider;
mod decision;
mod http;
mod model;
mod status;
mod steering;
#[cfg(test)]
mod tests;
mod wire;
mod worker;

use std::net::{SocketAddr, TcpListener};
use std::os::unix::thread::{JoinHandleExt, RawPthread};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, channel};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use kube_watch::Update;
use scheduler::Policy;
use scheduler::advisor::Advisor;
use tokio::sync::oneshot;
use warnings::problem;

use self::decider::Decider;
pub use self::decision::{Decision, Outcome, Report};
use self::status::Status;
pub use self::steering::Plan;
use self::worker::Worker;

/// How long a stopped extender waits for the policy to return.
const GRACE: Duration = Duration::from_secs(2);

/// Takes the error with which a policy in another language has just failed, so that the policy can be called again.
pub type TakeFailure = Box<dyn Fn() -> Option<String> + Send>;

/// What an extender does.
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct Options {
    /// The policy. Without one, kube-scheduler places the pods that are not steered.
    pub policy: Option<Policy>,
    /// See [`TakeFailure`].
    pub take_failure: Option<TakeFailure>,
    /// The seed for ties.
    pub seed: u64,
    /// Whether the policy is only compared with the cluster's schedulers.
    pub is_shadow: bool,
    /// The drain whose replacements are steered.
    pub plan: Option<Plan>,
    /// The address that kube-scheduler calls, which has to be on loopback.
    pub listen: SocketAddr,
    /// Another address, which has only the health and the metrics.
    pub monitor: Option<SocketAddr>,
    /// How long a call waits for the policy.
    pub patience: Duration,
}

/// A running extender. Dropping it closes its ports, even if the policy hangs.
#[derive(Debug)]
pub struct Extender {
    reports: Receiver<Report>,
    status: Arc<Status>,
    worker: Option<JoinHandle<anyhow::Result<()>>>,
    server: Option<JoinHandle<()>>,
    /// The server ends when this is dropped, and the worker ends after the server.
    running: Option<oneshot::Sender<()>>,
}

impl Extender {
    /// Checks the options and opens the ports. Only then calls `watch`, which has to watch the kinds of a recording.
    ///
    /// # Errors
    /// If the policy has a hook that an extender cannot carry, a port cannot be opened, or `watch` fails.
    pub fn start(
        options: Options,
        watch: impl FnOnce() -> anyhow::Result<Receiver<Update>>,
    ) -> anyhow::Result<Self> {
        ensure!(
            options.listen.ip().is_loopback(),
            problem!(
                BadValue,
                "{--listen=<listen>}: kube-scheduler's calls are not authenticated, so this has to be a loopback address; {--monitor} \
             offers /healthz and /metrics to other hosts",
                listen = options.listen
            )
        );
        let advisor = advisor_for(&options)?;
        let bind = |address| {
            TcpListener::bind(address).with_context(|| format!("cannot listen at {address}"))
        };
        let listener = bind(options.listen)?;
        let monitor = options.monitor.map(bind).transpose()?;
        let updates = watch()?;

        let (status, reports) = Status::new(options.patience);
        status.tell(format!("listening at http://{}", listener.local_addr()?));
        if let Some(monitor) = &monitor {
            status.tell(format!(
                "/healthz and /metrics are also at http://{}",
                monitor.local_addr()?
            ));
        }
        let (caller, calls) = channel();
        let (running, stopped) = oneshot::channel();
        let site = http::Site { status: Arc::clone(&status), caller, is_shadow: options.is_shadow };
        let server = http::spawn(site, listener, monitor, stopped)?;
        let shared = Arc::clone(&status);
        let work = move || {
            Worker::new(Decider::new(advisor, options, Arc::clone(&shared)), shared, updates)
                .run(&calls)
        };
        // A policy in Python expects the stack of a main thread.
        let worker =
            thread::Builder::new().name("policy".to_owned()).stack_size(8 << 20).spawn(work)?;
        Ok(Self {
            reports,
            status,
            worker: Some(worker),
            server: Some(server),
            running: Some(running),
        })
    }

    /// Iterates over what has happened since the last call.
    pub fn reports(&self) -> impl Iterator<Item = Report> {
        self.reports.try_iter()
    }

    /// Checks that the extender still runs.
    ///
    /// # Errors
    /// If it has ended, for example because it lacks the right to list pods.
    pub fn check(&mut self) -> anyhow::Result<()> {
        if self.status.hangs() {
            self.status
                .report(Report::Problem("the policy hangs, and decides about no pod".to_owned()));
        }
        let Some(ended) = self.worker.take_if(|worker| worker.is_finished()) else { return Ok(()) };
        ended.join().map_err(|_| anyhow!("the extender has crashed"))?
    }

    /// Closes the ports, and waits a moment for the policy. Returns the policy's thread if it is still running.
    pub fn stop(&mut self) -> Option<RawPthread> {
        self.status.is_stopped.store(true, Ordering::Relaxed);
        self.running = None;
        // A server that has panicked has closed its ports too.
        let _ = self.server.take().map(JoinHandle::join);

        let worker = self.worker.as_ref()?;
        let began = Instant::now();
        while !worker.is_finished() && began.elapsed() < GRACE {
            thread::sleep(Duration::from_millis(10));
        }
        (!worker.is_finished()).then(|| worker.as_pthread_t())
    }
}

impl Drop for Extender {
    fn drop(&mut self) {
        self.stop();
    }
}

/// Without a policy, the advisor only keeps track of the free room.
fn advisor_for(options: &Options) -> anyhow::Result<Advisor> {
    Ok(Advisor::new(
        options.policy.as_ref().unwrap_or(&Policy::by_name("best-fit")?),
        options.seed,
    )?)
}
