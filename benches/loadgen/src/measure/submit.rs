//! Time from the submission of one large job until every task has a place, with a log of three
//! replicas.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use cell::live::Op;
use cell::live::view::PhaseKind;
use client::Client;

use super::Args;
use super::ask;
use super::cluster::{Cluster, DEADLINE};
use super::report::{Bar, Report, Times, tell};

const LOOK: Duration = Duration::from_millis(5);

pub(super) async fn run(args: &Args, folder: &Path, report: &mut Report) -> anyhow::Result<()> {
    let mut cluster = Cluster::start(folder).await?;
    cluster.add_machines(args.machines).await?;
    let leader = &cluster.addresses[cluster.leader().await?];
    let mut session = ask::session(leader).await?;
    let (mut acknowledged, mut placed, mut running) = (Vec::new(), Vec::new(), Vec::new());
    for round in 0..args.rounds {
        let name = format!("large-{round}");
        let begin = Instant::now();
        session.change(ask::job(&name, args.tasks)?).await.context("cannot submit the job")?;
        acknowledged.push(begin.elapsed());
        until(session.client(), &name, begin, PhaseKind::Pending).await?;
        placed.push(begin.elapsed());
        until(session.client(), &name, begin, PhaseKind::Starting).await?;
        running.push(begin.elapsed());
        tell(&format!(
            "round {round}: acknowledged, placed, running after {:?}, {:?}, {:?}",
            acknowledged[acknowledged.len() - 1],
            placed[placed.len() - 1],
            running[running.len() - 1]
        ));
        let kill = Op::Kill { job: name.clone(), indexes: None };
        session.change(kill).await.context("cannot kill the job")?;
        until(session.client(), &name, Instant::now(), PhaseKind::Stopping).await?;
    }
    let of =
        |what: &str| format!("submit {} tasks, {} machines → {what}", args.tasks, args.machines);
    let (acknowledged, placed) = (Times::new(acknowledged)?, Times::new(placed)?);
    let running = Times::new(running)?;
    report.row(of("acknowledged, p50"), acknowledged.median_ms(), "ms", None);
    let bar = Some(Bar::AtMost(2_000.0));
    report.row(of("all placed, p50"), placed.median_ms(), "ms", bar);
    report.row(of("all placed, max"), placed.max_ms(), "ms", bar);
    report.row(of("all reported running, p50"), running.median_ms(), "ms", None);
    Ok(())
}

/// Waits until no task of a job is in the phase `left`.
async fn until(
    client: &mut Client,
    name: &str,
    begin: Instant,
    left: PhaseKind,
) -> anyhow::Result<()> {
    loop {
        let status = client.job(name).await?;
        if status.counts.get(left) == 0 {
            return Ok(());
        }
        ensure!(begin.elapsed() < DEADLINE, "{name}: {:?} after {DEADLINE:?}", status.counts);
        tokio::time::sleep(LOOK).await;
    }
}
