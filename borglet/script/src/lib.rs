//! What runs inside a batch job: the launcher of its script, `srun` and `scontrol`.
//!
//! The borglet mounts its own executable into the task under these three names. All code of this crate therefore runs as the
//! job's owner and within the job's limits, and goes on while the borglet or the master restarts.
//!
//! ```text
//!              first node                                 other node
//! launcher ─► script ─► srun ─► processes         launcher ─► processes
//!    ▲ │                 │ Unix socket               ▲
//!    └─┼─────────────────┘                           │
//!      └──────────────── mutual TLS ─────────────────┘
//! ```
//!
//! - `settings`: the launcher's command line, which `borgcfg` writes.
//! - `launcher`: starts the script, handles the job's signals, and serves `srun` and `scontrol`.
//! - `srun`, `scontrol`: the commands that scripts call.
//! - `allocation`: which nodes, ranks and GPUs a job step gets.
//! - `queue`: when a job step starts.
//! - `mpi`: connects the ranks of `srun --mpi`.
//! - `processes`: runs the processes that a step has on one node.
//! - `protocol`: the messages between all of these.
//! - `signals`: caught signals, and whether the job is stopping.
//! - `syntax`: values that `sbatch` and `srun` write in the same way.
//! - `threads`: the number of threads that programs start by default.

mod allocation;
mod launcher;
mod mpi;
mod processes;
mod protocol;
mod queue;
mod scontrol;
mod settings;
mod signals;
mod srun;
pub mod syntax;
mod threads;

use std::ffi::OsString;
use std::io::Write;
use std::path::Path;
use std::process::ExitCode;

pub use self::settings::{Node, Settings, Warning};

/// The task's folder with the launcher, the [`COMMANDS`] and the [`CELL_SOCKET`]. It is first in a script's `PATH`.
pub const TOOLS_FOLDER: &str = "/tmp/.slurm";

/// File name of the launcher. Stored jobs contain this name.
pub const LAUNCHER: &str = "script-launcher";

/// Names of the links to the launcher that scripts call.
pub const COMMANDS: [&str; 2] = ["srun", "scontrol"];

/// File name of the socket through which the borglet forwards a script's calls to the master.
pub const CELL_SOCKET: &str = "cell.sock";

/// Variable that tells `borgcfg` inside a script the path of the [`CELL_SOCKET`].
pub const CELL_SOCKET_VARIABLE: &str = "BORG_CELL_SOCKET";

/// The launcher's private folder. It is not in `/tmp`, because scripts clean that folder up.
const STATE_FOLDER: &str = "/var/tmp/.slurm-job";

/// An empty folder on the node's disk. Many sites, though not Slurm itself, give a job such a folder as `SLURM_TMPDIR`.
const SCRATCH_FOLDER: &str = "/tmp/slurm-scratch";

/// Returns the settings of a client that calls the master through a script's socket.
#[must_use]
pub fn client_config(socket: &Path) -> client::Config {
    // The address appears only in messages.
    let config = client::Config::patient(&["borglet".to_owned()]);
    client::Config { connector: callers::Connector::through(socket.to_owned()), ..config }
}

/// Runs the launcher or one of the [`COMMANDS`], if this process was started under such a name.
#[must_use]
pub fn run_by_name() -> Option<ExitCode> {
    let mut words = std::env::args_os();
    let program = words.next()?;
    let name = Path::new(&program).file_name()?.to_str()?;
    let arguments: Vec<OsString> = words.collect();
    let result = match name {
        LAUNCHER => block_on(launcher::run(&arguments)),
        "srun" => block_on(srun::run(&arguments)),
        "scontrol" => block_on(scontrol::run(&arguments)),
        _ => return None,
    };
    Some(result.unwrap_or_else(|error| {
        note(&format!("{name}: error: {error:#}"));
        ExitCode::FAILURE
    }))
}

fn block_on(command: impl Future<Output = anyhow::Result<ExitCode>>) -> anyhow::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    let result = runtime.block_on(command);
    // A thread may still be waiting for standard input.
    runtime.shutdown_background();
    result
}

/// Writes a line to standard error in one piece, because other processes share the file.
fn note(line: &str) {
    let _ = std::io::stderr().write_all(format!("{line}\n").as_bytes());
}

/// Returns the value of an environment variable; `None` if the variable is missing or has another type.
fn variable<T: std::str::FromStr>(name: &str) -> Option<T> {
    std::env::var(name).ok()?.parse().ok()
}

/// Returns the number of whole cores in the limit of this node's task.
fn core_count() -> u32 {
    variable::<u32>("BORG_CPU_MILLI").unwrap_or(0) / 1000
}

/// Returns this process's file mode creation mask. No other thread may create a file meanwhile.
#[must_use]
pub fn umask() -> u32 {
    let mask = rustix::process::umask(rustix::fs::Mode::all());
    rustix::process::umask(mask);
    mask.as_raw_mode()
}
