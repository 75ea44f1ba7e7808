//! Runs `mpiexec` with the stand-ins of a step, using only options that Open MPI and MPICH have in common.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail};
use rustix::process::{Signal, set_parent_process_death_signal};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::handover::{READY, stand_in_command};
use crate::allocation::Step;
use crate::{STATE_FOLDER, TOOLS_FOLDER, variable};

/// Time for which `mpiexec` may start its daemons. It covers the launcher's attempts to connect to a node.
const START_MAX: Duration = Duration::from_secs(120);

/// The variables by which `mpiexec` finds the nodes of a job.
const ALLOCATION_VARIABLES: [&str; 4] =
    ["SLURM_JOBID", "SLURM_JOB_ID", "SLURM_NODELIST", "SLURM_JOB_NODELIST"];

/// An `mpiexec` whose stand-ins wait for their ranks. It does not outlive `srun`.
pub(crate) struct Mpiexec(Child);

impl Mpiexec {
    pub(crate) async fn start(step: &Step) -> anyhow::Result<Self> {
        if step.is_started_by_each_node {
            bail!("the script runs on each node");
        }
        let is_local = step.parts.iter().all(|part| part.is_here());
        let own_host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        // MPICH goes round the file again and again, but fails if the file itself returns to a node.
        let is_cyclic = step
            .parts
            .iter()
            .any(|part| part.ranks.array_windows().any(|[rank, next]| rank + 1 != *next));
        let mut hosts = String::new();
        for part in &step.parts {
            let host = if is_local { &own_host } else { &part.name };
            hosts += &format!("{host}\n").repeat(if is_cyclic { 1 } else { part.ranks.len() });
        }
        let host_file = Path::new(STATE_FOLDER).join(format!("mpi-{}.hosts", step.id));
        std::fs::write(&host_file, hosts)?;

        let rank_count = step.process_count();
        let mut command = command();
        command.envs(placement_variables(if is_cyclic { "node" } else { "seq" }));
        if is_local {
            for name in ALLOCATION_VARIABLES {
                command.env_remove(name);
            }
        }
        command.arg("-machinefile").arg(&host_file).args(["-n", &rank_count.to_string()]);
        command.args(stand_in_command(step.id));
        let started = Self::spawn(command, rank_count).await;
        std::fs::remove_file(host_file)?;
        started
    }

    async fn spawn(mut command: Command, rank_count: usize) -> anyhow::Result<Self> {
        let mut child = command.spawn().context("cannot start mpiexec")?;
        let output = child.stdout.as_mut().expect("the command has a pipe");
        let mut lines = BufReader::new(output).lines();
        let all_ready = async {
            let mut ready_count = 0;
            while ready_count < rank_count {
                let Ok(Some(line)) = lines.next_line().await else { return false };
                ready_count += usize::from(line.ends_with(READY));
            }
            true
        };
        match timeout(START_MAX, all_ready).await {
            Ok(true) => Ok(Self(child)),
            Ok(false) => {
                bail!(Self(child).failure().await.unwrap_or("mpiexec has ended".to_owned()))
            }
            Err(_) => bail!("mpiexec has not reached all nodes in {} s", START_MAX.as_secs()),
        }
    }

    /// Waits for the end of `mpiexec`, and returns its complaints if it has failed, as after `MPI_Abort`.
    pub(crate) async fn failure(self) -> Option<String> {
        let ended = self.0.wait_with_output().await.ok().filter(|ended| !ended.status.success())?;
        let complaints = String::from_utf8_lossy(&ended.stderr);
        Some(format!("mpiexec has failed ({})\n{complaints}", ended.status).trim_end().to_owned())
    }
}

/// Tells Open MPI 4 and 5 to read the host file as MPICH does, however many cores they count.
fn placement_variables(policy: &str) -> [(&'static str, String); 2] {
    ["OMPI_MCA_rmaps_base_mapping_policy", "PRTE_MCA_rmaps_default_mapping_policy"]
        .map(|name| (name, format!("{policy}:oversubscribe")))
}

fn command() -> Command {
    let mut command = Command::new("mpiexec");
    // `mpiexec` starts its daemons through `srun`. A script can load another MPI than the system's.
    let path = variable::<String>("PATH").unwrap_or_default();
    command.env("PATH", format!("{TOOLS_FOLDER}:{path}:/usr/local/bin:/usr/bin"));
    command.kill_on_drop(true);
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    // SAFETY: the closure only makes a system call, which is allowed between fork and exec.
    #[allow(unsafe_code, reason = "see above")]
    unsafe {
        command.pre_exec(|| Ok(set_parent_process_death_signal(Some(Signal::TERM))?));
    }
    command
}
