//! Passes what `mpiexec` has given a stand-in to the real rank, over a Unix socket on their node.
//!
//! Open MPI's ranks find their server through variables (PMIx). MPICH's ranks inherit a connection (PMI), whose data the stand-in
//! relays. A stand-in ends with its rank, so `mpiexec` notices a rank that ends without `MPI_Finalize`.

use std::ffi::OsString;
use std::io::Write;
use std::os::fd::{AsRawFd, FromRawFd, RawFd};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode};

use anyhow::{Context, bail};
use nix::sys::signal::kill;
use nix::unistd::Pid;
use rustix::io::{FdFlags, fcntl_setfd};
use rustix::process::{Signal, set_parent_process_death_signal};
use tokio::io::copy_bidirectional;
use tokio::net::{UnixListener, UnixStream};
use tokio::time::sleep;

use crate::protocol::{Order, receive, send};
use crate::signals::POLL_EVERY;
use crate::{STATE_FOLDER, TOOLS_FOLDER, note, variable};

/// First arguments with which `srun` plays one of the two roles. The step's id follows. Other nodes run them too, so they stay.
const STAND_IN: &str = "--as-mpi-stand-in";
const RANK: &str = "--as-mpi-rank";

/// Beginnings of the names of the variables that `mpiexec` sets for its library.
const MPI_PREFIXES: [&str; 10] =
    ["PMI", "OMPI_", "OPAL_", "ORTE_", "PRTE_", "HYDRA_", "MPI_", "MPIR_", "MPICH_", "I_MPI_"];

/// The variable with the descriptor of a rank's connection.
const CONNECTION_VARIABLE: &str = "PMI_FD";

/// The line that a stand-in prints when its rank can start.
pub(super) const READY: &str = "stand-in-ready";

type Variables = Vec<(OsString, OsString)>;

fn own_program() -> OsString {
    Path::new(TOOLS_FOLDER).join("srun").into()
}

pub(super) fn stand_in_command(step_id: u32) -> [OsString; 3] {
    [own_program(), STAND_IN.into(), step_id.to_string().into()]
}

/// Makes the processes of an order take over from their stand-ins.
pub(crate) fn wrap_ranks(order: &mut Order, step_id: u32) {
    order.wrap(own_program(), [RANK.into(), step_id.to_string().into()]);
}

/// Plays the role that the arguments of `srun` name; `None` if they name none.
pub(crate) async fn run_by_role(arguments: &[OsString]) -> Option<anyhow::Result<ExitCode>> {
    match arguments {
        [role, step_id] if role == STAND_IN => Some(stand_in(step_id).await),
        [role, step_id, program, arguments @ ..] if role == RANK => {
            Some(become_rank(step_id, Command::new(program).args(arguments)).await)
        }
        _ => None,
    }
}

fn socket_path(step_id: &OsString, rank: u32) -> PathBuf {
    Path::new(STATE_FOLDER).join(format!("mpi-{}-{rank}.sock", step_id.display()))
}

async fn stand_in(step_id: &OsString) -> anyhow::Result<ExitCode> {
    // The rank may never come.
    set_parent_process_death_signal(Some(Signal::KILL))?;
    let rank = variable("PMIX_RANK").or(variable("PMI_RANK")).context("mpiexec has set no rank")?;
    let path = socket_path(step_id, rank);
    let listener = UnixListener::bind(&path).context("cannot make the socket for a rank")?;
    std::io::stdout().write_all(format!("{READY}\n").as_bytes())?;
    let (mut to_rank, _) = listener.accept().await?;
    std::fs::remove_file(path)?;

    let pid = Pid::from_raw(to_rank.peer_cred()?.pid().context("the rank has no process id")?);
    let is_of_mpi = |name: &str| MPI_PREFIXES.iter().any(|prefix| name.starts_with(prefix));
    let variables: Variables =
        std::env::vars_os().filter(|(name, _)| name.to_str().is_some_and(is_of_mpi)).collect();
    send(&mut to_rank, &variables).await?;
    if let Some(descriptor) = variable::<RawFd>(CONNECTION_VARIABLE) {
        // SAFETY: `mpiexec` has opened this socket for the process, and nothing else here uses it.
        #[allow(unsafe_code, reason = "see above")]
        let to_server = unsafe { std::os::unix::net::UnixStream::from_raw_fd(descriptor) };
        to_server.set_nonblocking(true)?;
        let mut to_server = UnixStream::from_std(to_server)?;
        tokio::spawn(async move { copy_bidirectional(&mut to_rank, &mut to_server).await });
    }
    // The end of the connection would say nothing, because a program may close descriptors that it does not know.
    while kill(pid, None).is_ok() {
        sleep(POLL_EVERY).await;
    }
    Ok(ExitCode::SUCCESS)
}

async fn become_rank(step_id: &OsString, command: &mut Command) -> anyhow::Result<ExitCode> {
    let rank = variable("SLURM_PROCID").context("SLURM_PROCID is not set")?;
    let Ok(mut to_stand_in) = UnixStream::connect(socket_path(step_id, rank)).await else {
        bail!("mpiexec does not expect rank {rank} on this node");
    };
    command.envs(receive::<Variables>(&mut to_stand_in).await?);
    let connection = to_stand_in.into_std()?;
    if command.get_envs().any(|(name, _)| name == CONNECTION_VARIABLE) {
        connection.set_nonblocking(false)?;
        fcntl_setfd(&connection, FdFlags::empty())?;
        command.env(CONNECTION_VARIABLE, connection.as_raw_fd().to_string());
    }

    // As in any other step, the exit code is the number of the error.
    let error = command.exec();
    note(&format!("srun: error: {}: {error}", command.get_program().display()));
    Ok(error.raw_os_error().and_then(|number| u8::try_from(number).ok()).unwrap_or(1).into())
}
