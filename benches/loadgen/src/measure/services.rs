//! Time until the proxies of all machines use a ready task, and time of `borgcfg apply --plan`.

use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, ensure};
use borglet_proxy::{Control, Settings};
use cell::directory::Scope;
use cell::live::Op;
use cell::live::view::{Filter, TaskStatus};
use client::{Client, Services};
use rustix::process::{Resource, Rlimit};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::cluster::{Cluster, DEADLINE, USER};
use super::report::{Bar, Report, Times};
use super::{Args, ask};

/// Number of proxies, each with its own connection to a master, and of jobs in the plan.
const COUNT: usize = 1_000;

fn job(name: &str, count: u32) -> Value {
    json!({
        "name": name, "user": USER, "priority": 50, "count": count, "limit": { "cpu": "100m", "ram": "64MiB" },
        "run": { "command": ["serve"] }, "container": { "ports": { "http": 0 } },
        "service": { "ports": { "http": 18_080 } }
    })
}

pub(super) async fn run(args: &Args, folder: &Path, report: &mut Report) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(folder).await?;
    cluster.add_machines(args.machines).await?;
    let news = tokio::time::timeout(DEADLINE, news(args, &cluster, folder))
        .await
        .context("the news did not come")??;
    let plans = plans(args, &cluster, folder).await?;
    for (what, times) in
        [("a ready task in use by 1,000 proxies", news), ("apply --plan of 1,000 jobs", plans)]
    {
        report.row(format!("{what}, median"), times.median_ms(), "ms", Some(Bar::AtMost(1_000.0)));
        report.row(format!("{what}, at most"), times.max_ms(), "ms", None);
    }
    Ok(())
}

/// A machine's real proxy, as a task of this process, with the watch that a borglet keeps for it.
struct Proxy {
    client: Client,
    watch: Services,
    control: Control,
}

impl Proxy {
    async fn start(master: &str, folder: &Path, machine: String) -> anyhow::Result<Self> {
        let folder = folder.join(&machine);
        std::fs::create_dir(&folder)?;
        let serving = tokio::spawn({
            let folder = folder.clone();
            async move { borglet_proxy::serve(&folder, None).await }
        });
        let public = [127, 0, 0, 1].into();
        let settings =
            Settings { version: String::new(), machine, public, dns: None, dns_ready: None };
        let control = loop {
            match Control::connect(&folder, Some(&settings)).await {
                Ok(control) => break control,
                Err(error) if serving.is_finished() => {
                    return Err(serving.await?.err().unwrap_or(error))
                        .context("cannot start a proxy");
                }
                Err(_) => tokio::task::yield_now().await,
            }
        };
        let (mut client, mut watch) = (ask::client(master), Services::follow(Scope::ALL));
        watch.next(&mut client).await?;
        Ok(Self { client, watch, control })
    }

    /// Passes directories on until the proxy uses a task of this service. Returns whether its port is open.
    async fn until_used(&mut self, name: &str) -> anyhow::Result<bool> {
        loop {
            let directory = self.watch.next(&mut self.client).await?;
            let served = self.control.tell(&directory).await?;
            if directory.get(USER, name).is_some_and(|it| !it.endpoints.is_empty()) {
                return Ok(served.addresses.contains_key(&format!("{name}.{USER}")));
            }
        }
    }
}

/// Measures from the leader's hearing of a task until the last proxy uses it.
async fn news(args: &Args, cluster: &Cluster, folder: &Path) -> anyhow::Result<Times> {
    // Each proxy needs five descriptors, and one more in each round.
    let most = rustix::process::getrlimit(Resource::Nofile).maximum;
    rustix::process::setrlimit(Resource::Nofile, Rlimit { current: most, maximum: most })?;
    let mut session = ask::session(&cluster.addresses[0]).await?;
    let mut proxies = Vec::new();
    for (number, master) in cluster.addresses.iter().cycle().take(COUNT).enumerate() {
        proxies.push(Proxy::start(master, folder, format!("proxy-{number}")).await?);
    }
    let mut times = Vec::new();
    for name in (0..args.rounds).map(|round| format!("web-{round}")) {
        let mut waiting = JoinSet::new();
        for mut proxy in std::mem::take(&mut proxies) {
            let name = name.clone();
            waiting.spawn(async move { (proxy.until_used(&name).await, proxy) });
        }
        session
            .change(Op::Submit {
                spec: serde_json::from_value(job(&name, 1))?,
                is_alloc_set: false,
            })
            .await?;
        let mut open_count = 0;
        for (is_open, proxy) in waiting.join_all().await {
            open_count += usize::from(is_open?);
            proxies.push(proxy);
        }
        let known = UNIX_EPOCH.elapsed()?;
        // These proxies share one network, so now and then two of them draw the same address.
        ensure!(open_count * 100 >= COUNT * 99, "only {open_count} proxies opened port 18080");
        let filter = Filter { job: Some(name), ..Filter::default() };
        let (tasks, _) = session.client().list::<TaskStatus>(&filter, 1).await?;
        times.push(
            known.saturating_sub(Duration::from_millis(tasks.first().context("no task")?.since.0)),
        );
    }
    Times::new(times)
}

/// Measures the whole command, for a folder with a file for each new job of ten tasks.
async fn plans(args: &Args, cluster: &Cluster, folder: &Path) -> anyhow::Result<Times> {
    let files = folder.join("jobs");
    std::fs::create_dir(&files)?;
    for name in (0..COUNT).map(|number| format!("job-{number}")) {
        std::fs::write(files.join(format!("{name}.yaml")), job(&name, 10).to_string())?;
    }
    let mut command =
        tokio::process::Command::new(std::env::current_exe()?.with_file_name("borgcfg"));
    command
        .args(["--cell", &cluster.addresses[0], "--user", USER, "apply", "--plan", "--json"])
        .arg(files);
    let mut times = Vec::new();
    for _ in 0..args.rounds {
        let begin = Instant::now();
        let said = command.output().await.context("cannot run the borgcfg beside this program")?;
        times.push(begin.elapsed());
        let plan: Vec<Value> = serde_json::from_slice(&said.stdout).unwrap_or_default();
        let count =
            plan.iter().filter(|job| job["change"] == "new" && job["task_count"] == 10).count();
        ensure!(count == COUNT, "the plan failed: {}", String::from_utf8_lossy(&said.stderr));
    }
    Times::new(times)
}
