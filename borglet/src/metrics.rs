//! The borglet's metrics, and their port. `docs/cell/monitoring.md` lists them.
//!
//! No series is about a single task: `borgcfg top` and the web page have those.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use callers::Trust;
use cell::borglet::ExitCause;
use client::show;
use monitoring::http::{self, Server, StatusCode};
use monitoring::metrics::{
    Counters, EXIT_CAUSES, Histogram, Scrape, counters, exit_cause, from_milli, refusal, waits,
};
use proto::node::{MachineUsage, TaskUsage};

use crate::cgroup::Sample;
use crate::machine::Host;
use crate::service::Service;

/// Metrics that the event loop updates.
#[derive(Debug)]
pub(crate) struct Metrics {
    began: Instant,
    /// Time of the last message of a master, in milliseconds since `began`.
    heard_ms: AtomicU64,
    throttled_us: AtomicU64,
    starts: Histogram,
    exits: Counters<1>,
}

impl Default for Metrics {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            heard_ms: AtomicU64::new(0),
            throttled_us: AtomicU64::new(0),
            // The download of an image may take minutes.
            starts: waits(),
            exits: counters(EXIT_CAUSES.map(|it| [("cause", it)])),
        }
    }
}

impl Metrics {
    fn now_ms(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    pub(crate) fn heard_master(&self) {
        self.heard_ms.store(self.now_ms(), Relaxed);
    }

    pub(crate) fn started(&self, took: Duration) {
        self.starts.observe(took.as_secs_f64());
    }

    pub(crate) fn exited(&self, cause: &ExitCause) {
        self.exits.get_or_create(&[("cause", exit_cause(cause))]).inc();
    }

    pub(crate) fn sampled(&self, before: &Sample, now: &Sample) {
        self.throttled_us.fetch_add(now.throttled_us.saturating_sub(before.throttled_us), Relaxed);
    }
}

/// Serves `/metrics`.
pub(crate) async fn serve(server: Server, service: Service, host: Arc<Host>, trust: Arc<Trust>) {
    let answer = move |request: http::Request| {
        let refused = http::refusal_of_method(&request).or_else(|| match request.uri.path() {
            "/metrics" => refusal(&trust, &request, show::now()),
            _ => Some(http::plain(StatusCode::NOT_FOUND, "a borglet serves only /metrics")),
        });
        let (service, host) = (service.clone(), Arc::clone(&host));
        async move {
            if let Some(refused) = refused {
                return refused;
            }
            match service.ask(|machine| machine.usage(None)).await {
                Ok(usage) => scrape(&host, &usage).response(),
                Err(status) => http::plain(StatusCode::SERVICE_UNAVAILABLE, status.message()),
            }
        }
    };
    server.serve(answer).await;
}

fn scrape(host: &Host, usage: &MachineUsage) -> Scrape {
    let (metrics, tasks) = (&host.metrics, &usage.tasks);
    let sum = |of: fn(&TaskUsage) -> u64| tasks.iter().map(of).fold(0, u64::saturating_add);
    let silence_ms = metrics.now_ms().saturating_sub(metrics.heard_ms.load(Relaxed));
    let mut scrape = Scrape::new("borglet");
    for (name, help, value) in [
        ("tasks", "Tasks that are starting, running or stopping", tasks.len() as f64),
        (
            "unhealthy_tasks",
            "Tasks that do not pass their health check",
            sum(|it| (!it.is_healthy).into()) as f64,
        ),
        ("capacity_cpu_cores", "CPU offered to tasks", from_milli(usage.cpu_capacity_milli)),
        ("capacity_ram_bytes", "Memory offered to tasks", usage.ram_capacity_bytes as f64),
        ("limit_cpu_cores", "CPU limits of all tasks", from_milli(sum(|it| it.cpu_limit_milli))),
        ("limit_ram_bytes", "Memory limits of all tasks", sum(|it| it.ram_limit_bytes) as f64),
        (
            "usage_cpu_cores",
            "CPU usage of all tasks at the last sample",
            from_milli(sum(|it| it.cpu_milli)),
        ),
        (
            "usage_ram_bytes",
            "Memory usage of all tasks at the last sample",
            sum(|it| it.ram_bytes) as f64,
        ),
        (
            "master_silence_seconds",
            "Time since the last message of a master",
            from_milli(silence_ms),
        ),
    ] {
        scrape.gauge(name, help, value);
    }
    let worst = |resource, of: fn(&TaskUsage) -> Option<u32>| {
        Some(([("resource", resource)], from_milli(tasks.iter().filter_map(of).max()?.into())))
    };
    let pressures = [
        worst("cpu", |it| it.cpu_pressure_permille),
        worst("memory", |it| it.memory_pressure_permille),
        worst("io", |it| it.io_pressure_permille),
    ];
    scrape.gauges(
        "pressure_ratio",
        "Highest pressure (PSI) of a task, under cgroup v2",
        pressures.into_iter().flatten(),
    );
    let throttled = from_milli(metrics.throttled_us.load(Relaxed) / 1000);
    scrape.counter(
        "throttled_seconds",
        "Time for which tasks were throttled at their CPU limit",
        throttled,
    );
    scrape.add(
        "task_exits",
        "Ends of tasks' processes, those that were told to stop included",
        &metrics.exits,
    );
    scrape.add(
        "task_start_duration_seconds",
        "Time from the order to start a task to its running",
        &metrics.starts,
    );
    scrape.add(
        "journal_write_duration_seconds",
        "Time of a synced write to the journal",
        &host.folder.journal.writes,
    );
    scrape
}
