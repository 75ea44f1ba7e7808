//! Failover and restart, with as many tasks as the cell has to hold. The leader is killed. Measured
//! are the time until the next submit is acknowledged, and the time until the killed replica has
//! its state back from disk.

use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use client::{Client, Config, Session};

use super::Args;
use super::ask;
use super::cluster::{Cluster, DEADLINE, USER};
use super::report::{Bar, Report, Times, tell};
use super::sustain;

/// Pause before a leader is killed, so that each trial begins with a settled cell.
const SETTLE: Duration = Duration::from_secs(5);

pub(super) async fn run(
    args: &Args,
    cluster: &mut Cluster,
    report: &mut Report,
) -> anyhow::Result<()> {
    let leader = cluster.leader().await?;
    sustain::fill(&cluster.addresses[leader], "rest", args.running / 2, args).await?;
    let (mut gaps, mut restarts) = (Vec::new(), Vec::new());
    for round in 0..args.kills {
        tokio::time::sleep(SETTLE.min(Duration::from_secs(args.seconds))).await;
        let leader = cluster.leader().await?;
        let mut masters = cluster.addresses.clone();
        masters.rotate_left(leader);
        // The client knows the leader, as if it had asked before.
        let mut session = Session::open(Client::new(Config::patient(&masters)), USER).await?;
        let index = ask::client(&masters[0]).cell().await?.index;
        cluster.replicas[leader].kill()?;
        let begin = Instant::now();
        let job = ask::job(&format!("after-{round}"), 1)?;
        session.change(job).await.context("cannot submit the job")?;
        gaps.push(begin.elapsed());
        cluster.restart(leader)?;
        restarts.push(until_there(&masters[0], index).await?);
        tell(&format!(
            "round {round}: submit after {:?}, restart in {:?}",
            gaps[gaps.len() - 1],
            restarts[restarts.len() - 1]
        ));
    }
    let (gaps, restarts) = (Times::new(gaps)?, Times::new(restarts)?);
    let trials = format!("{} trials", args.kills);
    let bar = |most| Some(Bar::AtMost(most));
    let what = "leader killed → next submit acknowledged";
    report.row(format!("{what}, p50 of {trials}"), gaps.median_ms(), "ms", bar(1_000.0));
    report.row(format!("{what}, max"), gaps.max_ms(), "ms", bar(3_000.0));
    let what = "restart from disk → state as at the kill";
    report.row(format!("{what}, p50 of {trials}"), restarts.median_ms(), "ms", None);
    report.row(format!("{what}, max"), restarts.max_ms(), "ms", bar(5_000.0));
    Ok(())
}

/// Waits until a replica has applied the log up to `index`. Returns the time that it took.
async fn until_there(address: &str, index: u64) -> anyhow::Result<Duration> {
    let begin = Instant::now();
    let mut client = ask::client(address);
    loop {
        if let Ok(cell) = client.cell().await
            && cell.index >= index
        {
            return Ok(begin.elapsed());
        }
        ensure!(
            begin.elapsed() < DEADLINE,
            "the replica at {address} is not back after {DEADLINE:?}"
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
