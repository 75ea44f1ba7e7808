//! Time until all machines know of a ready task, and time of `borgcfg apply --plan`.

use std::path::Path;
use std::time::{Duration, Instant, UNIX_EPOCH};

use anyhow::{Context, ensure};
use cell::directory::Scope;
use cell::live::Op;
use cell::live::view::{Filter, TaskStatus};
use client::Services;
use serde_json::{Value, json};
use tokio::task::JoinSet;

use super::cluster::{Cluster, DEADLINE, USER};
use super::report::{Bar, Report, Times};
use super::{Args, ask};

/// Number of watchers, each with a connection of its own, and of jobs in the plan.
const COUNT: usize = 1_000;

fn job(name: &str, count: u32) -> Value {
    json!({
        "name": name, "user": USER, "priority": 50, "count": count, "limit": { "cpu": "100m", "ram": "64MiB" },
        "run": { "command": ["serve"] }, "container": { "ports": { "http": 0 } }
    })
}

pub(super) async fn run(args: &Args, folder: &Path, report: &mut Report) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(folder).await?;
    cluster.add_machines(args.machines).await?;
    let news = tokio::time::timeout(DEADLINE, news(args, &cluster))
        .await
        .context("the news did not come")??;
    let plans = plans(args, &cluster, folder).await?;
    for (what, times) in
        [("a ready task known to 1,000 watchers", news), ("apply --plan of 1,000 jobs", plans)]
    {
        report.row(format!("{what}, median"), times.median_ms(), "ms", Some(Bar::AtMost(1_000.0)));
        report.row(format!("{what}, at most"), times.max_ms(), "ms", None);
    }
    Ok(())
}

/// Measures from the leader's hearing of a task until the last watcher has it.
async fn news(args: &Args, cluster: &Cluster) -> anyhow::Result<Times> {
    let mut session = ask::session(&cluster.addresses[0]).await?;
    let mut watchers = Vec::new();
    for address in cluster.addresses.iter().cycle().take(COUNT) {
        let (mut client, mut watch) = (ask::client(address), Services::follow(Scope::ALL));
        watch.next(&mut client).await?;
        watchers.push((client, watch));
    }
    let mut times = Vec::new();
    for name in (0..args.rounds).map(|round| format!("web-{round}")) {
        let mut waiting = JoinSet::new();
        for (mut client, mut watch) in watchers {
            let name = name.clone();
            waiting.spawn(async move {
                while watch
                    .next(&mut client)
                    .await?
                    .get(USER, &name)
                    .is_none_or(|it| it.endpoints.is_empty())
                {}
                anyhow::Ok((client, watch))
            });
        }
        session
            .change(Op::Submit {
                spec: serde_json::from_value(job(&name, 1))?,
                is_alloc_set: false,
            })
            .await?;
        watchers = waiting.join_all().await.into_iter().collect::<Result<_, _>>()?;
        let known = UNIX_EPOCH.elapsed()?;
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
    command.args(["--cell", &cluster.addresses[0], "--user", USER, "apply", "--plan"]).arg(files);
    let mut times = Vec::new();
    for _ in 0..args.rounds {
        let begin = Instant::now();
        let said = command.output().await.context("cannot run the borgcfg beside this program")?;
        times.push(begin.elapsed());
        let count = String::from_utf8_lossy(&said.stdout).matches(": new, 10 tasks").count();
        ensure!(count == COUNT, "the plan failed: {}", String::from_utf8_lossy(&said.stderr));
    }
    Times::new(times)
}
