//! `run`: runs one command in room of its own, with the standard streams and the exit code of this program.
//!
//! The room is a job whose task only waits, and the command runs inside it as by `exec`. The task ends once the command has,
//! so the room is freed even if this program is killed.

use std::collections::BTreeMap;
use std::time::Duration;

use cell::live::view::PhaseKind;
use cell::live::{Op, Rejected};
use cell::{Bytes, MilliCpu};
use clap::Args;
use client::{Client, Session};
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::exec::{self, told_to_end};
use super::wait::AGAIN;
use crate::failure::Failure;
use crate::options::{Options, duration};
use crate::output::note;
use crate::{node, submitter};

/// The task's program. It waits a minute for the command to begin, and then for the end of the pipe that stays open while
/// that runs. Its own end would take the command's exit code along, so it lingers.
const HOLDER: &str = "PATH=/usr/bin:/bin:$PATH; mkfifo /tmp/.run 2> /dev/null; \
                      (sleep 60; kill $$) & exec < /tmp/.run; kill $!; read _; exec sleep 5";

/// What starts the command, which follows the directory in its arguments. Ctrl-C is for the command alone.
const STARTER: &str = r#"command -p mkfifo /tmp/.run 2> /dev/null; exec 9> /tmp/.run; trap : INT QUIT
cd "$1" 2> /dev/null || echo "borgcfg: the task cannot enter $1, and starts in /tmp" >&2
shift; [ $# = 0 ] && set -- "$(command -v "$SHELL" || echo /bin/sh)"; "$@" 9>&-"#;

/// Time after which a wait for room is worth a line.
const QUIET: Duration = Duration::from_secs(3);

#[derive(Args, Debug)]
pub(crate) struct RunArgs {
    /// CPU, in cores or milli-cores
    #[arg(long, value_name = "CPU", default_value = "1", value_parser = |text: &str| MilliCpu::parse(text))]
    cpu: MilliCpu,
    /// RAM, such as 4Gi [default: no limit, as best effort]
    #[arg(long, value_name = "BYTES", value_parser = |text: &str| Bytes::parse(text))]
    ram: Option<Bytes>,
    /// Number of GPUs
    #[arg(long, value_name = "N", default_value_t = 0)]
    gpus: u32,
    /// Time limit, such as 2h [default: the cell's default time limit]
    #[arg(long, value_name = "DURATION", value_parser = duration)]
    time: Option<Duration>,
    /// Priority [default: 100 if you have quota in the batch band, else 99]
    #[arg(long, value_name = "N")]
    priority: Option<u16>,
    /// Job name; a number is appended if it is taken [default: run-USER]
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// Allocate a terminal for the command
    ///
    /// This is automatic if standard input, output and error are all terminals.
    #[arg(long, short)]
    tty: bool,
    /// Program and its arguments [default: your shell]
    #[arg(value_name = "COMMAND", trailing_var_arg = true)]
    command: Vec<String>,
}

pub(crate) async fn run(
    args: RunArgs,
    options: &Options,
    client: &mut Client,
) -> Result<(), Failure> {
    if options.json {
        return Err(Failure::BadInput("--json: `run` prints what its command prints".to_owned()));
    }
    let environment = submitter::environment();
    let shell = submitter::shell_for(&environment);
    let job = submit(&args, &environment, options, client).await?;
    let task = format!("{job}/0");
    let mut command = [shell, "-c", STARTER, "borgcfg"].map(str::to_owned).to_vec();
    command.extend(
        [submitter::directory().unwrap_or_else(|_| "/tmp".to_owned())]
            .into_iter()
            .chain(args.command),
    );
    let session = async {
        until_it_runs(client, &task).await?;
        let ended = exec::attached(task.clone(), command, args.tty, options, client).await;
        if !matches!(ended, Ok(0))
            && let Some(cause) = why_ended(client, &task).await
        {
            note(&format!("{task} has lost its room: {cause}"));
        }
        ended
    };
    let ended = tokio::select! {
        ended = session => ended,
        signal = told_to_end() => Ok(128 + signal),
    };
    let kill = async {
        Session::open(&mut *client, options.user()?)
            .await?
            .change(Op::Kill { job, indexes: None })
            .await
            .map_err(Failure::from)
    };
    match kill.await {
        Ok(_) | Err(Failure::Rejected(Rejected::Ended(_))) => {}
        Err(failure) => {
            note(&format!("{task} will end by itself, because it cannot be killed: {failure}"))
        }
    }
    // End at once: reading of the standard input may still be waiting for somebody to type.
    std::process::exit(ended?)
}

/// Submits the job, and returns its name.
async fn submit(
    args: &RunArgs,
    environment: &BTreeMap<String, String>,
    options: &Options,
    client: &mut Client,
) -> Result<String, Failure> {
    let user = options.user()?;
    let priority = submitter::priority(args.priority, user, client).await?;
    let wanted = args.name.clone().unwrap_or_else(|| format!("run-{user}"));
    let job = json!({
        "name": wanted,
        "user": user,
        "priority": priority,
        "limit": { "cpu": format!("{}m", args.cpu.0), "ram": args.ram, "gpu": (args.gpus > 0).then(|| json!({ "count": args.gpus })) },
        "run": {
            "command": ["/bin/sh", "-c", HOLDER],
            "restart": "never",
            "at_most_once": true,
            "wait_for_quota": true,
            "time_limit_seconds": args.time.map(|it| it.as_secs().max(1)),
        },
        "container": { "env": environment },
    });
    Ok(submitter::submit("run", submitter::checked("run", &job)?, client).await?.0)
}

/// Says why a task no longer runs. Waits while it stops, because a kill would then hide the cause.
async fn why_ended(client: &mut Client, task: &str) -> Option<String> {
    loop {
        let status = node::task(client, task).await.ok()?;
        if status.phase != PhaseKind::Stopping {
            return status.last_cause.filter(|_| status.phase != PhaseKind::Running);
        }
        sleep(AGAIN).await;
    }
}

async fn until_it_runs(client: &mut Client, task: &str) -> Result<(), Failure> {
    let mut tell_at = Some(Instant::now() + QUIET);
    loop {
        let status = node::task(client, task).await?;
        match status.phase {
            PhaseKind::Running => return Ok(()),
            PhaseKind::Pending | PhaseKind::Assigned | PhaseKind::Starting => {}
            PhaseKind::Stopping | PhaseKind::Finished | PhaseKind::Failed | PhaseKind::Killed => {
                return Err(Failure::Failed(format!(
                    "{task} {}",
                    why_ended(client, task).await.unwrap_or_default()
                )));
            }
        }
        if status.phase != PhaseKind::Starting
            && tell_at.take_if(|at| Instant::now() >= *at).is_some()
        {
            note(&format!(
                "{task} waits for room; `borgcfg why {task}` says why, and Ctrl-C gives up"
            ));
        }
        sleep(AGAIN).await;
    }
}
