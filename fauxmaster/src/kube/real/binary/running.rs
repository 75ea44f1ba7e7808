//! A scheduler that runs against the stand-in, and the rule for when it is idle, so that virtual time may advance.
//!
//! It is idle if no pod waits, or if all this holds in two readings of its metrics with no event between them:
//!
//! 1. It has handled as many events of bound pods and of nodes as were sent.
//! 2. Its unschedulable queue has all unbound pods, and the other queues none. A pod that is being tried is in no
//!    queue.
//! 3. Every unbound pod was found unschedulable, and none is nominated.
//!
//! Empty queues alone, or the pods' conditions alone, would end some steps too early.

use std::net::{Ipv4Addr, TcpListener};
use std::sync::{Arc, Condvar, Mutex, MutexGuard};
use std::time::{Duration, Instant};

use anyhow::bail;
use serde_json::json;
use terminal::counted;

use super::api::{Api, Sent, Write};
use super::holds::{Holds, Shared};
use super::https::{self, Client, Identity, Server};
use super::process::Process;
use super::program::Program;
use crate::kube::real::lock;

/// Shortest pause between two looks at a busy scheduler.
const PAUSE_MIN: Duration = Duration::from_millis(2);

/// Longest pause between two looks at a busy scheduler. Each reading of the metrics costs it milliseconds.
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// Time without an event that stands in for rule 1 before v1.33, and for the end of a nomination. A nomination
/// stays if its victims are terminating pods of a dump, or if the scheduler cleared it on a stale copy.
const QUIET: Duration = Duration::from_millis(250);

/// Longest time for which an [early binding](Api::is_early_binding) is held, should the metrics never confirm it.
const HOLD_MAX: Duration = Duration::from_secs(2);

/// Number of ports that are tried for the metrics. Another process may take a free one before the scheduler does.
const PORT_TRIES: usize = 5;

/// A reading of the scheduler's metrics.
#[derive(Debug, Default)]
struct Reading {
    handled: Sent,
    /// Handled updates of unbound pods.
    patches: u64,
    unschedulable: u64,
    /// Pods in the active, back-off and gated queues.
    queued: u64,
}

impl Reading {
    fn parse(text: &str) -> Self {
        let mut reading = Self::default();
        for line in text.lines() {
            let sample = line.strip_prefix("scheduler_pending_pods{queue=\"").or_else(|| {
                line.strip_prefix("scheduler_event_handling_duration_seconds_count{event=\"")
            });
            let Some((label, value)) = sample.and_then(|it| it.split_once("\"} ")) else {
                continue;
            };
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "a count, written as 1e+06"
            )]
            let value = value.parse::<f64>().unwrap_or(0.0) as u64;
            match label.to_ascii_lowercase().as_str() {
                "assignedpodadd" => reading.handled.bound = value,
                "assignedpoddelete" => reading.handled.deleted = value,
                "nodeupdatenodeannotation" => reading.handled.nodes = value,
                "unschedulablepodupdate" | "unscheduledpodupdate" => reading.patches = value,
                "unschedulable" => reading.unschedulable = value,
                "active" | "backoff" | "gated" => reading.queued += value,
                _ => {}
            }
        }
        reading
    }

    fn has_handled(&self, sent: Sent) -> bool {
        self.handled.bound >= sent.bound
            && self.handled.deleted >= sent.deleted
            && self.handled.nodes >= sent.nodes
    }
}

pub(super) struct Running {
    pub process: Process,
    shared: Arc<Shared>,
    server: Server,
    identity: Identity,
    metrics_port: u16,
    metrics: Option<Client>,
    counts_events: bool,
    timeout: Duration,
}

impl std::fmt::Debug for Running {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Running").finish_non_exhaustive()
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        self.api().close();
    }
}

impl Running {
    /// Starts the stand-in and the scheduler, with further options.
    pub(super) fn start(program: &Program, api: Api, options: &[&str]) -> anyhow::Result<Self> {
        let (identity, shared) = (https::identity()?, Arc::new((Mutex::new(api), Condvar::new())));
        let (counts_events, timeout) = (program.skips_back_off, program.timeout);
        let served = Arc::clone(&shared);
        // Before v1.33 no metric could end a hold, and back-off gives the cache time.
        let holds = match counts_events {
            true => Holds { binding: HOLD_MAX, deletion: timeout },
            false => Holds::default(),
        };
        let server = Server::start(
            &identity,
            Arc::new(move |method, target, body| holds.answer(&served, method, target, body)),
        )?;

        let mut running = Self {
            process: Process::new()?,
            shared,
            server,
            identity,
            metrics_port: 0,
            metrics: None,
            counts_events,
            timeout,
        };
        for _ in 1..PORT_TRIES {
            match running.launch(program, options) {
                Err(_) if running.process.output().contains("address already in use") => {}
                result => return result.map(|()| running),
            }
        }
        running.launch(program, options).map(|()| running)
    }

    fn launch(&mut self, program: &Program, options: &[&str]) -> anyhow::Result<()> {
        let [certificate, key, kubeconfig] =
            ["tls.crt", "tls.key", "kubeconfig"].map(|it| self.process.folder.join(it));
        std::fs::write(&certificate, self.identity.cert.pem())?;
        std::fs::write(&key, self.identity.signing_key.serialize_pem())?;
        let cluster = json!({ "server": format!("https://{}", self.server.address), "certificate-authority": certificate.to_string_lossy() });
        let config = json!({
            "apiVersion": "v1", "kind": "Config", "current-context": "lab",
            "clusters": [{ "name": "lab", "cluster": cluster }],
            "users": [{ "name": "lab", "user": { "token": self.server.token } }],
            "contexts": [{ "name": "lab", "context": { "cluster": "lab", "user": "lab" } }],
        });
        std::fs::write(&kubeconfig, config.to_string())?;
        self.metrics_port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
        let mut command = program.command(&kubeconfig)?;
        command
            .args(["--bind-address=127.0.0.1", "--authorization-always-allow-paths=/metrics"])
            .args(options);
        command.arg(format!("--secure-port={}", self.metrics_port));
        command.arg("--tls-cert-file").arg(certificate).arg("--tls-private-key-file").arg(key);
        self.process.spawn(&mut command)?;
        let began = Instant::now();
        while self.read().is_none() {
            self.pause(began, began)?;
        }
        Ok(())
    }

    pub(super) fn api(&self) -> MutexGuard<'_, Api> {
        lock(&self.shared.0)
    }

    fn read(&mut self) -> Option<Reading> {
        let mut client = self
            .metrics
            .take()
            .or_else(|| Client::connect(&self.identity, self.metrics_port, self.timeout).ok())?;
        let text = client.get("/metrics", "").ok()?;
        self.metrics = Some(client);
        let reading = Reading::parse(&text);
        self.api().confirm(reading.patches, reading.handled.deleted);
        self.shared.1.notify_all();
        Some(reading)
    }

    /// Waits a part of the time since `began`, and fails if the scheduler has ended or hangs.
    fn pause(&mut self, began: Instant, progressed: Instant) -> anyhow::Result<()> {
        if let Some(status) = self.process.ended() {
            bail!("it ended during the run ({status}); {}", self.process.last_words());
        }
        let api = self.api();
        if progressed.elapsed() > self.timeout {
            let pods = if api.untried.is_empty() { &api.unbound } else { &api.untried };
            let names = Vec::from_iter(pods.iter().take(3).map(|&it| api.describe(it))).join(", ");
            let cause = api.unserved.as_ref().map_or_else(
                || self.process.last_words(),
                |it| format!("it asks for {it}, which the stand-in does not serve"),
            );
            bail!(
                "it hangs: no progress for {:?} (timeout=TIME sets that) with {} undecided, such as {names}; {cause}",
                self.timeout,
                counted(pods.len(), "pod")
            );
        }
        // A held request stalls the scheduler until the next reading.
        let longest = if api.held_count > 0 { PAUSE_MIN } else { PAUSE_MAX };
        drop(self.shared.1.wait_timeout(api, (began.elapsed() / 2).clamp(PAUSE_MIN, longest)));
        Ok(())
    }

    /// Waits until the scheduler knows of all deletions, bound pods and cordons so far.
    pub(super) fn catch_up(&mut self) -> anyhow::Result<()> {
        let (began, sent) = (Instant::now(), self.api().sent);
        while !self.read().is_some_and(|it| {
            (it.has_handled(sent) || !self.counts_events)
                && it.unschedulable + it.queued <= self.api().unbound.len() as u64
        }) {
            self.pause(began, began)?;
        }
        Ok(())
    }

    /// Waits until the scheduler is idle, and returns what it decided.
    pub(super) fn settle(&mut self) -> anyhow::Result<Vec<Write>> {
        let began = Instant::now();
        let (mut progressed, mut progress, mut fewest_queued) = (began, None, u64::MAX);
        // The version at which the rules first held, and when.
        let mut idle: Option<(u64, Instant)> = None;
        loop {
            let (version, is_due) = {
                let api = self.api();
                if api.unbound.is_empty() {
                    break;
                }
                let now = (api.write_count(), api.untried.len());
                if progress.replace(now) != Some(now) {
                    (progressed, fewest_queued) = (Instant::now(), u64::MAX);
                }
                // Failed retries of waiting pods show only in the metrics.
                (
                    api.version,
                    api.held_count > 0
                        || api.untried.is_empty()
                        || progressed.elapsed() > self.timeout / 4,
                )
            };
            let reading = is_due.then(|| self.read()).flatten();
            if let Some(reading) = reading.as_ref().filter(|it| it.queued < fewest_queued) {
                (progressed, fewest_queued) = (Instant::now(), reading.queued);
            }
            let api = self.api();
            let holds = api.version == version
                && api.untried.is_empty()
                && reading.is_some_and(|it| {
                    (it.has_handled(api.sent) || !self.counts_events)
                        && it.queued == 0
                        && it.unschedulable == api.unbound.len() as u64
                });
            let is_certain = self.counts_events && api.nominated.is_empty();
            drop(api);
            idle = idle.filter(|it| holds && it.0 == version);
            match idle {
                Some((_, since)) if is_certain || since.elapsed() > QUIET => break,
                None if holds => idle = Some((version, Instant::now())),
                Some(_) | None => self.pause(began, progressed)?,
            }
        }
        Ok(self.api().take_writes())
    }
}
