//! `optimizer serve`: follows a live cell, plans batches of its waiting tasks, and proposes them to the master.
//!
//! A batch begins at most once in half of the budget, and is planned for at most as long. So a task that just
//! misses one batch has its plan within the budget.

use std::time::Duration;

use anyhow::ensure;
use cell::live::Proposal;
use clap::Args;
use fauxmaster::run::values::TimeArg;
use optimizer_search::online;
use proposer::{Batch, Mirror, Server};
use tokio::signal::unix::{SignalKind, signal};

use crate::budget::Budget;

/// Budget and patience unless told otherwise.
const BUDGET: Duration = Duration::from_millis(500);
const PATIENCE: Duration = Duration::from_secs(2);

/// Nice value of the search, so that a master on the same machine goes first.
const NICE: i32 = 15;

/// Options of `optimizer serve`.
#[derive(Args, Debug)]
pub struct ServeArgs {
    /// Addresses of master replicas (one reachable replica is enough).
    #[arg(
        long,
        env = "BORGCFG_CELL",
        hide_env_values = true,
        value_name = "HOST:PORT,…",
        value_delimiter = ','
    )]
    #[arg(default_value = "127.0.0.1:7100", value_parser = client::address)]
    cell: Vec<String>,
    /// User to act as.
    ///
    /// The user needs the permissions `cell` and `read-all`. The default is the user from `borgcfg login`, or else
    /// $USER.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Budget per batch, as a time (500ms) or in steps (2000steps).
    ///
    /// A time budget runs from a task's arrival until its plan is ready. Half of the time is spent collecting a
    /// batch, and half on the search. With 0, the optimizer proposes greedy plans without a search.
    #[arg(long, value_name = "BUDGET", default_value = "500ms")]
    budget: Budget,
    /// How long the master waits for the optimizer to place a task.
    ///
    /// If the optimizer is slow or has died, the master places the task itself after this time. The default is 2s or
    /// four times the budget, whichever is longer.
    #[arg(long, value_name = "TIME")]
    patience: Option<TimeArg>,
}

/// Serves a cell until SIGINT or SIGTERM. Waits for a cell that does not answer.
///
/// # Errors
/// If an option is wrong, or the cell does not let the user do this.
pub fn serve(args: &ServeArgs) -> anyhow::Result<()> {
    let (time, search) = match args.budget {
        Budget::Time(time) => (time, Budget::Time(time / 2)),
        steps @ Budget::Steps(_) => (BUDGET, steps),
    };
    let most = Duration::from_millis(Proposal::PATIENCE_MS_MAX);
    ensure!(time <= most / 4, "--budget is above {:?}", most / 4);
    let (patience, least) =
        (args.patience.map_or(PATIENCE.max(4 * time), |it| it.0), BUDGET.max(2 * time));
    ensure!(
        (least..=most).contains(&patience),
        "with this budget, --patience is {least:?} to {most:?}"
    );

    let plan = |batch: Batch, _: &Mirror, _| {
        let gangs = batch.gangs();
        batch.plan(|start, tasks, options| {
            online::plan(start, tasks, &gangs, options, search, Some(crate::milp::solve_all))
        })
    };
    Server::new("optimizer", &args.cell, args.user.clone(), time / 2, patience)?.serve(
        &plan,
        async {
            // Only now, so that the runtime's own thread keeps its priority.
            let _ = rustix::process::nice(NICE);
            let (mut interrupt, mut terminate) =
                (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
            tokio::select! {
                _ = interrupt.recv() => Ok(()),
                _ = terminate.recv() => Ok(()),
            }
        },
    )?
}
