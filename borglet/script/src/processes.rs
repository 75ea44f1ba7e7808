//! Runs the processes that a job step has on one node, and carries their input, output and signals.
//!
//! `srun` calls this for its own node, and a launcher calls it for an `srun` on another node.

use std::fs::File;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use rustix::fs::Mode;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::process::{Child, ChildStdin, Command};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::protocol::{
    Control, Input, Order, PIECE_BYTES, ProcessOrder, Report, Stream, receive, send,
};
use crate::signals::is_stopping;

/// The limits that a step's processes inherit from `srun`, as after `ulimit -s unlimited`.
pub(crate) const PROPAGATED_LIMITS: [Resource; 7] = [
    Resource::Stack,
    Resource::Nofile,
    Resource::Memlock,
    Resource::As,
    Resource::Data,
    Resource::Cpu,
    Resource::Fsize,
];

/// Variables that describe the node on which a process runs, and not the node of its `srun`.
const NODE_VARIABLES: [&str; 4] = ["BORG_MACHINE", "BORG_TASK", "BORG_INDEX", "BORG_INCARNATION"];

/// Number of pieces of input by which a process may lag behind the others. Often only rank 0 reads its input.
const INPUT_BACKLOG: usize = 256;

/// Time after the end of a process for which the output of its children, such as `tee`, is still carried.
const LINGER: Duration = Duration::from_secs(1);

/// Time for which the programs of a step may go on after SIGTERM: the default of Slurm's `KillWait`.
pub(crate) const KILL_WAIT: Duration = Duration::from_secs(30);

type Reports = mpsc::Sender<Report>;

/// A process with the task that watches it.
struct Watched {
    group: Option<Pid>,
    watcher: JoinHandle<()>,
}

/// Runs the processes until they have ended and `srun` has closed the connection.
pub(crate) async fn run(order: Order, connection: impl AsyncRead + AsyncWrite) {
    let (mut reader, mut writer) = tokio::io::split(connection);
    let (reports, mut unsent) = mpsc::channel(16);
    let (mut processes, mut inputs) = (Vec::new(), Vec::new());
    let is_terminated = Arc::new(AtomicBool::new(false));
    for process in &order.processes {
        let (rank, reports) = (process.rank, reports.clone());
        processes.push(match spawn(&order, process) {
            Ok(mut child) => {
                inputs.extend(child.stdin.take().map(queue_for));
                let group = child.id().map(|id| Pid::from_raw(id.cast_signed()));
                Watched {
                    group,
                    watcher: tokio::spawn(watch_child(
                        child,
                        rank,
                        reports,
                        Arc::clone(&is_terminated),
                    )),
                }
            }
            Err(failure) => {
                Watched { group: None, watcher: tokio::spawn(failure.report(rank, reports)) }
            }
        });
    }

    let (pieces, mut untaken) = mpsc::unbounded_channel::<Vec<u8>>();
    let distribute_input = async {
        while let Some(piece) = untaken.recv().await {
            let piece: Arc<[u8]> = piece.into();
            inputs.retain(|_| !piece.is_empty());
            for input in &inputs {
                // The process may have closed its input.
                let _ = input.send(Arc::clone(&piece)).await;
            }
            let _ = reports.send(Report::InputTaken).await;
        }
    };
    let send_reports = async {
        while let Some(report) = unsent.recv().await {
            // Without `srun`, output is discarded, so that it does not block a process in its grace period.
            let _ = send(&mut writer, &report).await;
        }
    };
    let obey = async {
        while let Ok(control) = receive(&mut reader).await {
            match control {
                Control::Input(piece) => _ = pieces.send(piece),
                Control::Signal(number) => {
                    is_terminated.fetch_or(number == Signal::SIGTERM as i32, Ordering::Relaxed);
                    signal_all(&processes, Signal::try_from(number).ok());
                }
            }
        }
        if !is_stopping() {
            signal_all(&processes, Some(Signal::SIGKILL));
        }
        for process in processes {
            let _ = process.watcher.await;
        }
    };
    tokio::select! {
        () = obey => {}
        () = distribute_input => {}
        () = send_reports => {}
    }
}

fn signal_all(processes: &[Watched], signal: Option<Signal>) {
    for group in processes
        .iter()
        .filter(|process| !process.watcher.is_finished())
        .filter_map(|process| process.group)
    {
        let _ = killpg(group, signal);
    }
}

/// Why a process could not be started.
struct StartFailure {
    path: String,
    error: io::Error,
}

impl StartFailure {
    /// As under Slurm, the exit code is the number of the error.
    async fn report(self, rank: u32, reports: Reports) {
        let data = format!("srun: error: {}: {}\n", self.path, self.error).into_bytes();
        let status = self.error.raw_os_error().unwrap_or(1) << 8;
        let _ = reports.send(Report::Output { rank, stream: Stream::Error, data }).await;
        let _ = reports.send(Report::Ended { rank, status, is_node_stopping: is_stopping() }).await;
    }
}

fn spawn(order: &Order, process: &ProcessOrder) -> Result<Child, StartFailure> {
    let failure = |path: &Path, error| StartFailure { path: path.display().to_string(), error };
    let directory = Path::new(&order.directory);
    directory.metadata().map_err(|error| failure(directory, error))?;
    let input = match &process.input {
        Input::File(path) => {
            File::open(directory.join(path)).map_err(|error| failure(path.as_ref(), error))?.into()
        }
        Input::Inherited => Stdio::inherit(),
        Input::Forwarded => Stdio::piped(),
    };
    let mut command = Command::new(&order.program);
    command.args(&order.arguments).current_dir(directory).process_group(0);
    command.env_clear().envs(&order.environment).envs(&process.variables);
    command
        .envs(NODE_VARIABLES.into_iter().filter_map(|name| Some((name, std::env::var_os(name)?))));
    // With the job's output file in place of a pipe, `> /dev/stderr` would truncate that file.
    command.stdin(input).stdout(Stdio::piped()).stderr(Stdio::piped());

    let (umask, limits) = (order.umask, order.limits.clone());
    let prepare = move || {
        rustix::process::umask(Mode::from_raw_mode(umask));
        for (resource, &current) in PROPAGATED_LIMITS.into_iter().zip(&limits) {
            // If this node's hard limit is lower, its soft limit stays.
            let _ = setrlimit(resource, Rlimit { current, ..getrlimit(resource) });
        }
        Ok(rustix::process::set_parent_process_death_signal(Some(rustix::process::Signal::KILL))?)
    };
    // SAFETY: the closure only makes system calls, which are allowed between fork and exec.
    #[allow(unsafe_code, reason = "see above")]
    unsafe {
        command.pre_exec(prepare);
    }
    command.spawn().map_err(|error| failure(order.program.as_ref(), error))
}

/// Returns a queue whose pieces are written to a process's standard input.
fn queue_for(mut pipe: ChildStdin) -> mpsc::Sender<Arc<[u8]>> {
    let (queue, mut pieces) = mpsc::channel::<Arc<[u8]>>(INPUT_BACKLOG);
    tokio::spawn(async move {
        while let Some(piece) = pieces.recv().await
            && pipe.write_all(&piece).await.is_ok()
        {}
    });
    queue
}

/// Reports a process's output, and then its end. A daemon that it leaves behind does not keep the step alive. After SIGTERM,
/// however, a program that outlives its wrapper script must be able to write while it saves its state.
async fn watch_child(
    mut child: Child,
    rank: u32,
    reports: Reports,
    is_terminated: Arc<AtomicBool>,
) {
    let (give_up, is_given_up) = watch::channel(());
    let output = carry(child.stdout.take(), rank, Stream::Output, &reports, is_given_up.clone());
    let errors = carry(child.stderr.take(), rank, Stream::Error, &reports, is_given_up);
    let wait = async {
        let status = child.wait().await;
        let linger = if is_terminated.load(Ordering::Relaxed) { KILL_WAIT } else { LINGER };
        if timeout(linger, give_up.closed()).await.is_err() && !is_stopping() {
            give_up.send_replace(());
        }
        status.map_or(1 << 8, ExitStatusExt::into_raw)
    };
    let (status, (), ()) = tokio::join!(wait, output, errors);
    let _ = reports.send(Report::Ended { rank, status, is_node_stopping: is_stopping() }).await;
}

/// Reports what a process writes to a stream, until the stream ends, or is empty after it has been given up.
async fn carry(
    pipe: Option<impl AsyncRead + Unpin>,
    rank: u32,
    stream: Stream,
    reports: &Reports,
    mut is_given_up: watch::Receiver<()>,
) {
    let Some(mut pipe) = pipe else { return };
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let read = tokio::select! {
            biased;
            read = pipe.read(&mut piece) => read,
            _ = is_given_up.changed() => return,
        };
        let Ok(count @ 1..) = read else { return };
        let _ = reports.send(Report::Output { rank, stream, data: piece[..count].to_vec() }).await;
    }
}
