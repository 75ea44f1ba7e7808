//! The launcher, which is the program of each task of a batch job.
//!
//! - `job`: the task's identity, and the variables of its script.
//! - `peers`: finds the job's other nodes, and connects to them.
//! - `server`: answers the requests of `srun` and `scontrol`.

mod job;
mod peers;
mod server;

use std::ffi::{OsStr, OsString};
use std::fs::{self, File, Permissions};
use std::future::pending;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{ExitCode, ExitStatus};
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use cell::live::script::TIME_LIMIT_VARIABLE;
use cell::live::view::script::fill_file_pattern;
use nix::sys::signal::{SigHandler, Signal, kill, raise};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::{Instant, sleep, sleep_until};

use self::job::Job;
use self::peers::Peers;
use self::server::Server;
use crate::signals::{self, POLL_EVERY};
use crate::syntax::job_placeholder;
use crate::{SCRATCH_FOLDER, STATE_FOLDER, Warning, variable};

/// For kill(2), all processes of the container except its first one and the caller.
const ALL_OTHERS: Pid = Pid::from_raw(-1);

/// The process id that `borglet-init` gives to a task's program.
const PROGRAM_PID: u32 = 2;

pub(crate) async fn run(arguments: &[OsString]) -> anyhow::Result<ExitCode> {
    // Anywhere else, `ALL_OTHERS` would be every process of the user.
    ensure!(std::process::id() == PROGRAM_PID, "only a borglet starts this program");
    let began = Instant::now();
    let [settings, text, arguments @ ..] = arguments else { bail!("the script is missing") };
    let job = Job::new(serde_json::from_slice(settings.as_bytes())?)?;

    // The submitter's mask is for the script's files, and might lock the launcher out of its own.
    rustix::process::umask(0o077.into());
    for folder in [STATE_FOLDER, SCRATCH_FOLDER] {
        fs::create_dir(folder).context(folder)?;
    }
    let peers = match job.has_step_nodes() {
        true => Some(Peers::meet(&job).await.context("cannot find the job's other nodes")?),
        false => None,
    };
    let signals = signals::catch()?;
    let server = Server::start(job, peers)?;
    rustix::process::umask(server.job.settings.umask.into());

    let script = match server.job.runs_script() {
        true => Some(start_script(&server.job, text, arguments)?),
        false => None,
    };
    let status = supervise(&server, script, signals, began).await?;
    if signals::is_stopping() {
        // A shell ends at once on SIGTERM, but its programs have the whole grace period. The borglet enforces that period.
        while kill(ALL_OTHERS, None).is_ok() || server.is_busy() {
            sleep(POLL_EVERY).await;
        }
    }
    // An `srun` in the background would otherwise report the end of this process as an error.
    let _ = kill(ALL_OTHERS, Signal::SIGKILL);
    Ok(end_like(status))
}

fn start_script(job: &Job, text: &OsStr, arguments: &[OsString]) -> anyhow::Result<Child> {
    let path = Path::new(STATE_FOLDER).join("slurm_script");
    fs::write(&path, text.as_bytes()).context("cannot write the script")?;
    fs::set_permissions(&path, Permissions::from_mode(0o700))?;
    let mut command = Command::new(path);
    // With a group of its own, the script's `kill 0` spares the launcher.
    command.args(arguments).envs(job.variables()).process_group(0);
    if let Some(pattern) = &job.settings.input {
        let name = fill_file_pattern(pattern, job_placeholder);
        command.stdin(File::open(&name).with_context(|| format!("--input: {name}"))?);
    }
    command.spawn().context("cannot start the interpreter in the script's first line")
}

/// Delivers signals until the script has ended. A node without a script ends on SIGTERM.
async fn supervise(
    server: &Server,
    mut script: Option<Child>,
    mut signals: UnboundedReceiver<Signal>,
    began: Instant,
) -> anyhow::Result<ExitStatus> {
    let script_pid = script.as_ref().and_then(Child::id).map(|id| Pid::from_raw(id.cast_signed()));
    let signal_script = |signal| _ = script_pid.map(|pid| kill(pid, signal));
    let mut warning = server.job.settings.warning;
    loop {
        let script_end = async {
            match &mut script {
                Some(script) => script.wait().await,
                None if signals::is_stopping() => Ok(ExitStatus::from_raw(Signal::SIGTERM as i32)),
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            Some(signal) = signals.recv() => {
                if signal != Signal::SIGTERM {
                    signal_script(signal);
                } else if !signals::is_stopping() {
                    signals::mark_stopping();
                    let _ = kill(ALL_OTHERS, Signal::SIGTERM);
                    let _ = kill(ALL_OTHERS, Signal::SIGCONT);
                }
            }
            status = script_end => return Ok(status?),
            due = when_due(warning, began) => {
                warning = None;
                match due.is_for_script {
                    true => signal_script(Signal::try_from(due.signal)?),
                    false => server.signal_steps(due.signal),
                }
            }
        }
    }
}

/// Waits for the time of `--signal`.
async fn when_due(warning: Option<Warning>, began: Instant) -> Warning {
    /// Slurm looks for due signals only every 30 s, so a script has time to set its traps even if its signal is due at once.
    const FIRST_LOOK: Duration = Duration::from_secs(30);
    let Some((warning, limit)) = warning.zip(variable::<u32>(TIME_LIMIT_VARIABLE)) else {
        return pending().await;
    };
    let delay = match limit.saturating_sub(warning.seconds_before) {
        0 => FIRST_LOOK.min(Duration::from_secs(limit.into()) / 2),
        seconds => Duration::from_secs(seconds.into()),
    };
    sleep_until(began + delay).await;
    warning
}

/// Ends this process as the script has ended, so that the cell reports the script's exit code or signal.
fn end_like(status: ExitStatus) -> ExitCode {
    if let Some(signal) = status.signal().and_then(|number| Signal::try_from(number).ok()) {
        // SAFETY: no handler is installed, and the former one is not used.
        #[allow(unsafe_code, reason = "see above")]
        let _ = unsafe { nix::sys::signal::signal(signal, SigHandler::SigDfl) };
        let _ = raise(signal);
    }
    crate::srun::exit_code(status).into()
}
