//! `borglet-init run` and `borglet-init wait`: from a launch to the end of its program.

use std::fs::File;
use std::io::{BufRead, BufReader, PipeReader, PipeWriter, Read, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitCode, Stdio};

use borglet_init::{
    Container, EXIT_FILE, Exit, Go, Launch, Run, Spare, TERMINATED_FILE, Told, UserNamespaces,
};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::Signal;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid};
use rustix::fs::{Mode, OFlags};
use serde::de::DeserializeOwned;

use crate::exit_note::{ExitNote, create_in};
use crate::logs::Logs;
use crate::outputs::Outputs;
use crate::setup::Rights;
use crate::signals::Signals;
use crate::{paths, seccomp, setup};

/// The result of one step. The error names the step and what went wrong.
pub(crate) type Step<T> = Result<T, String>;

/// Adds the name of the step to an error.
pub(crate) trait At<T> {
    fn at(self, step: &str) -> Step<T>;
}

impl<T, E: std::fmt::Display> At<T> for Result<T, E> {
    fn at(self, step: &str) -> Step<T> {
        self.map_err(|error| format!("{step}: {error}"))
    }
}

/// Messages that arrive as lines of JSON.
struct Messages(BufReader<File>);

impl Messages {
    fn new() -> Step<Self> {
        let input = std::io::stdin().as_fd().try_clone_to_owned().at("standard input")?;
        Ok(Self(BufReader::new(File::from(input))))
    }

    /// Reads the next message; `None` at the end of the input. `what` names the step in errors.
    fn next<T: DeserializeOwned>(&mut self, what: &str) -> Step<Option<T>> {
        let mut line = Vec::new();
        match self.0.read_until(b'\n', &mut line).at(what)? {
            0 => Ok(None),
            _ => serde_json::from_slice(&line).at(what).map(Some),
        }
    }
}

const LAUNCH: &str = "reading the launch";
const SPARE: &str = "reading the spare container's settings";
const GO: &str = "waiting for permission to run";

/// Runs `borglet-init run`.
pub(crate) fn run() -> ExitCode {
    let prepared = || {
        let mut messages = Messages::new()?;
        let launch: Launch = messages.next(LAUNCH)?.ok_or(LAUNCH)?;
        Ok((launch, messages, give_up_streams()?))
    };
    attempt_reporting(prepared(), |launch, messages, answers| {
        enter_groups(&launch.cgroups)?;
        if let Container::Process(process) = &launch.container {
            setup::leave(process.ids.is_some())?;
        }
        let rights = match &launch.container {
            Container::Process(process) => Some(Rights {
                has_user: process.ids.is_some(),
                user_namespaces: process.user_namespaces,
            }),
            Container::Oci { .. } => None,
        };
        fork(answers, || first(&launch, Prepared::new(rights)?, messages, answers))
    })
}

/// Runs `borglet-init wait`, which prepares the container before the launch is known.
pub(crate) fn wait() -> ExitCode {
    let prepared = || {
        let mut messages = Messages::new()?;
        let spare: Spare = messages.next(SPARE)?.ok_or(SPARE)?;
        Ok((spare, messages, give_up_streams()?))
    };
    attempt_reporting(prepared(), |spare, mut messages, answers| {
        enter_groups(&spare.cgroups)?;
        setup::leave(spare.has_user)?;
        fork(answers, || {
            let Spare { has_user, user_namespaces, .. } = spare;
            let prepared = Prepared::new(Some(Rights { has_user, user_namespaces }))?;
            answer(answers, &Told::Waiting);
            if prepared.is_gone_before(&messages)? {
                return Ok(());
            }
            match messages.next(LAUNCH)? {
                Some(launch) => first(&launch, prepared, messages, answers),
                // The borglet has ended, or no longer needs this container.
                None => Ok(()),
            }
        })
    })
}

/// Calls `attempt` with the first message, and reports an error to the borglet.
fn attempt_reporting<T>(
    prepared: Step<(T, Messages, File)>,
    attempt: impl FnOnce(T, Messages, &File) -> Step<()>,
) -> ExitCode {
    let (what, messages, answers) = match prepared {
        Ok(prepared) => prepared,
        Err(why) => {
            crate::complain(&why);
            return ExitCode::from(2);
        }
    };
    match attempt(what, messages, &answers) {
        Ok(()) => ExitCode::SUCCESS,
        Err(why) => {
            answer(&answers, &Told::Failed(why));
            ExitCode::FAILURE
        }
    }
}

/// Returns a copy of standard output for the answers, and points all three standard streams to
/// `/dev/null`. Otherwise the container's processes would inherit the pipe, and the borglet would
/// wait for them.
fn give_up_streams() -> Step<File> {
    let answers = File::from(std::io::stdout().as_fd().try_clone_to_owned().at("standard output")?);
    let nowhere = File::options().read(true).write(true).open("/dev/null").at("/dev/null")?;
    rustix::stdio::dup2_stdin(&nowhere).at("standard input")?;
    rustix::stdio::dup2_stdout(&nowhere).at("standard output")?;
    rustix::stdio::dup2_stderr(&nowhere).at("standard error")?;
    Ok(answers)
}

fn answer(mut answers: &File, what: &Told) {
    let text = serde_json::to_string(what).unwrap_or_default() + "\n";
    // If the borglet is gone, the next one reads the files.
    let _ = answers.write_all(text.as_bytes());
}

pub(crate) fn enter_groups(cgroups: &[PathBuf]) -> Step<()> {
    for cgroup in cgroups {
        let file = cgroup.join("cgroup.procs");
        std::fs::write(&file, "0").at(&file.to_string_lossy())?;
    }
    Ok(())
}

fn fork_here() -> Step<ForkResult> {
    // SAFETY: this program has one thread, so the child is a complete copy.
    #[allow(unsafe_code, reason = "see above")]
    unsafe { nix::unistd::fork() }.at("fork")
}

/// Forks. The parent returns and ends; the child goes on as the container's first process, and
/// reports errors itself.
fn fork(answers: &File, child: impl FnOnce() -> Step<()>) -> Step<()> {
    match fork_here()? {
        ForkResult::Parent { .. } => Ok(()),
        ForkResult::Child => {
            std::process::exit(match nix::unistd::setsid().at("setsid").and_then(|_| child()) {
                Ok(()) => 0,
                Err(why) => {
                    answer(answers, &Told::Failed(why));
                    1
                }
            });
        }
    }
}

/// Everything that is prepared before the launch is known.
struct Prepared {
    own: Run,
    signals: Signals,
    /// The process that will become the program; `None` for OCI runtimes, which make their own.
    program: Option<Program>,
}

impl Prepared {
    /// `rights` are those of a program with the machine's files; `None` for OCI runtimes.
    fn new(rights: Option<Rights>) -> Step<Self> {
        let own = Run::own().at("/proc/self")?;
        let signals = Signals::block().at("signals")?;
        let program = rights.map(|rights| Program::begin(&signals, rights)).transpose()?;
        Ok(Self { own, signals, program })
    }

    /// Waits for the next message. Returns `true` if the program's process ended before it came,
    /// for example for lack of memory.
    fn is_gone_before(&self, messages: &Messages) -> Step<bool> {
        let mut fds = [messages.0.get_ref().as_fd(), self.signals.as_fd()]
            .map(|fd| PollFd::new(fd, PollFlags::POLLIN));
        loop {
            match poll(&mut fds, PollTimeout::NONE) {
                Ok(_) | Err(nix::errno::Errno::EINTR) => {}
                Err(error) => return Err(error).at(LAUNCH),
            }
            // Discard signals: there is no program yet to pass them on to.
            self.signals.pending();
            if waitpid(None, Some(WaitPidFlag::WNOHANG)) != Ok(WaitStatus::StillAlive) {
                return Ok(true);
            }
            if fds[0].any() == Some(true) {
                return Ok(false);
            }
        }
    }
}

pub(crate) fn set_oom_score_adj(process: &str, adj: i32) -> Step<()> {
    std::fs::write(format!("/proc/{process}/oom_score_adj"), adj.to_string())
        .or_else(|error| {
            // Lowering the value needs root; without it, the inherited value stays.
            let is_refused = error.kind() == std::io::ErrorKind::PermissionDenied;
            if is_refused { Ok(()) } else { Err(error) }
        })
        .at("oom_score_adj")
}

/// Runs as the container's first process, until the program ends.
fn first(launch: &Launch, prepared: Prepared, mut messages: Messages, answers: &File) -> Step<()> {
    let Prepared { own, signals, program } = prepared;
    set_oom_score_adj("self", launch.oom_score_adj)?;
    if !own.claim(&launch.folder).at(&launch.folder.to_string_lossy())? {
        return Err("the task was given up".to_owned());
    }
    // Open the folder now: its path may lead elsewhere once the container is set up.
    let folder = rustix::fs::open(
        &launch.folder,
        OFlags::DIRECTORY | OFlags::RDONLY | OFlags::CLOEXEC,
        Mode::empty(),
    )
    .at(&launch.folder.to_string_lossy())?;
    let mut logs = Logs::open(&folder, launch).at("logs")?;
    let exit_note = ExitNote::reserve(&folder).at(EXIT_FILE)?;
    if let (Container::Process(process), Some(program)) = (&launch.container, &program) {
        setup::enter(process, &launch.cgroups, program.pid)?;
        // The program's id is that of the new process namespace, which `/proc` shows only now. Set
        // with CAP_SYS_RESOURCE, which `stay` gives up, the value is also a minimum that the
        // program cannot go below.
        set_oom_score_adj(&program.pid.to_string(), launch.oom_score_adj)?;
        setup::stay()?;
    }
    if messages.next::<Go>(GO)?.is_none() {
        return Err("the borglet has ended".to_owned());
    }
    drop(messages);
    let (program, mut outputs) = match (&launch.container, program) {
        (Container::Process(_), Some(program)) => program.launch(launch)?,
        (Container::Oci { pid_file, pinned }, None) => {
            setup::pin(pinned)?;
            // The program outlives the runtime that started it, and then becomes a child of this
            // process.
            rustix::process::set_child_subreaper(rustix::process::Pid::from_raw(1))
                .at("becoming a subreaper")?;
            let command = command(&launch.command, &launch.env)?;
            oci(command, &launch.command, pid_file, &signals)?
        }
        (Container::Process(_), None) | (Container::Oci { .. }, Some(_)) => {
            return Err("the container was prepared for another kind of program".to_owned());
        }
    };
    answer(answers, &Told::Started);
    if matches!(launch.container, Container::Process(_))
        && seccomp::apply(UserNamespaces::Refused).is_err()
    {
        // The program applied such a filter to itself, so this should not fail. If it does, run
        // nothing.
        let _ = nix::sys::signal::kill(program, Signal::SIGKILL);
    }
    let exit =
        watch(program, &signals, &mut outputs, &mut logs, &folder).at("waiting for the program")?;
    exit_note.write(exit).at(EXIT_FILE)
}

pub(crate) fn command(words: &[String], env: &[(String, String)]) -> Step<Command> {
    let (program, arguments) = words.split_first().ok_or("no command is given")?;
    let mut command = Command::new(program);
    command.args(arguments).env_clear().envs(env.iter().map(|(name, value)| (name, value)));
    Ok(command)
}

/// The process that will become a program with the machine's files. It exists before the program is
/// known, and has only the rights that it needs to become it.
struct Program {
    pid: Pid,
    launch: PipeWriter,
    /// An empty line when the process is ready; later the reason if it could not become the
    /// program, or nothing.
    failed: BufReader<PipeReader>,
    outputs: Outputs,
}

impl Program {
    fn begin(signals: &Signals, rights: Rights) -> Step<Self> {
        setup::begin()?;
        let pipe = || std::io::pipe().at("pipe");
        let ((messages, launch), (failed, fails)) = (pipe()?, pipe()?);
        let ((stdout, out), (stderr, err)) = (pipe()?, pipe()?);
        // The program opens these pipes anew as `/dev/stdout` and `/dev/stderr`, as another user. No other
        // process can get at them.
        for pipe in [&out, &err] {
            rustix::fs::fchmod(pipe, Mode::from_raw_mode(0o666)).at("pipe")?;
        }
        let pid = match fork_here()? {
            ForkResult::Parent { child } => child,
            ForkResult::Child => {
                drop((launch, failed, stdout, stderr));
                let mut answers = &fails;
                let becomes = || -> Step<std::convert::Infallible> {
                    rustix::stdio::dup2_stdout(&out).at("standard output")?;
                    rustix::stdio::dup2_stderr(&err).at("standard error")?;
                    setup::restrict(rights)?;
                    answers.write_all(b"\n").at("reporting that the process is ready")?;
                    let mut messages =
                        Messages(BufReader::new(File::from(OwnedFd::from(messages))));
                    let launch: Launch = messages.next(LAUNCH)?.ok_or(LAUNCH)?;
                    Self::exec(&launch, signals)
                };
                let Err(why) = becomes();
                let _ = answers.write_all(why.as_bytes());
                std::process::exit(127);
            }
        };
        drop((messages, fails, out, err));
        let mut failed = BufReader::new(failed);
        let mut line = String::new();
        failed.read_line(&mut line).at("the program's process")?;
        if line != "\n" {
            return Err(line);
        }
        let outputs =
            Outputs::new([stdout, stderr].map(|pipe| Some(OwnedFd::from(pipe))), signals)?;
        Ok(Self { pid, launch, failed, outputs })
    }

    fn exec(launch: &Launch, signals: &Signals) -> Step<std::convert::Infallible> {
        let mut command = command(&launch.command, &launch.env)?;
        command.process_group(0);
        if let Container::Process(process) = &launch.container {
            paths::open(&mut command, process)?;
        }
        signals.unblock_in(&mut command);
        Err(command.exec()).at(&launch.command[0])
    }

    /// Makes the process become the program.
    fn launch(mut self, launch: &Launch) -> Step<(Pid, Outputs)> {
        let mut text = serde_json::to_vec(launch).at(LAUNCH)?;
        text.push(b'\n');
        // If the process has ended, the read below finds out why.
        let _ = self.launch.write_all(&text);
        drop(self.launch);
        let mut why = String::new();
        self.failed.read_to_string(&mut why).at("the program's process")?;
        if why.is_empty() { Ok((self.pid, self.outputs)) } else { Err(why) }
    }
}

/// Starts an OCI runtime, and returns its process and the pipes of its output.
fn spawn(
    mut command: Command,
    words: &[String],
    signals: &Signals,
) -> Step<(Pid, [Option<OwnedFd>; 2])> {
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    signals.unblock_in(&mut command);
    let child = command.spawn().at(&words[0])?;
    let pid = Pid::from_raw(i32::try_from(child.id()).at("process id")?);
    Ok((pid, [child.stdout.map(OwnedFd::from), child.stderr.map(OwnedFd::from)]))
}

/// Starts the program through an OCI runtime, which ends once the program runs. The program is then
/// a child of this process.
fn oci(
    command: Command,
    words: &[String],
    pid_file: &Path,
    signals: &Signals,
) -> Step<(Pid, Outputs)> {
    let (runtime, mut pipes) = spawn(command, words, signals)?;
    let status = loop {
        match waitpid(runtime, None) {
            Err(nix::errno::Errno::EINTR) => {}
            other => break other.at(&words[0])?,
        }
    };
    if status != WaitStatus::Exited(runtime, 0) {
        let mut said = Vec::new();
        for pipe in pipes.iter_mut().flatten() {
            rustix::io::ioctl_fionbio(&*pipe, true).at("pipe")?;
            let mut part = [0; 4096];
            while let Ok(count @ 1..) = rustix::io::read(&*pipe, &mut part) {
                said.extend_from_slice(&part[..count]);
            }
        }
        let said = String::from_utf8_lossy(&said);
        // The last line contains the reason.
        let said = said.trim().lines().next_back().unwrap_or("failed without a message");
        return Err(format!("{}: {said}", words[0]));
    }
    let pid = std::fs::read_to_string(pid_file).at(&pid_file.to_string_lossy())?;
    Ok((Pid::from_raw(pid.trim().parse().at("process id")?), Outputs::new(pipes, signals)?))
}

/// Writes the program's output to the logs and passes signals on, until the program ends.
fn watch(
    program: Pid,
    signals: &Signals,
    outputs: &mut Outputs,
    logs: &mut Logs,
    folder: &OwnedFd,
) -> nix::Result<Exit> {
    loop {
        let waited = outputs.wait(logs);
        waited.map_err(|error| nix::errno::Errno::from_raw(error.raw_os_error()))?;
        for signal in signals.pending() {
            if signal == Signal::SIGTERM {
                let _ = create_in(folder, TERMINATED_FILE);
            }
            if signal != Signal::SIGCHLD {
                // The program may have ended just now.
                let _ = nix::sys::signal::kill(program, signal);
            }
        }
        // Orphans of the container are children of this process: collect them too.
        loop {
            match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
                Ok(WaitStatus::Exited(pid, code)) if pid == program => {
                    outputs.pump(logs);
                    return Ok(Exit::Code(code));
                }
                Ok(WaitStatus::Signaled(pid, signal, _)) if pid == program => {
                    outputs.pump(logs);
                    return Ok(Exit::Signal(signal as i32));
                }
                Ok(WaitStatus::StillAlive) => break,
                // Another process, such as the runtime, has collected the program: its end will
                // never be seen here.
                Err(nix::errno::Errno::ECHILD) => return Err(nix::errno::Errno::ECHILD),
                Err(_) => break,
                Ok(_) => {}
            }
        }
    }
}

/// Returns how a child ended, as an exit code in the way of shells.
pub(crate) fn as_code(status: std::process::ExitStatus) -> u8 {
    let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
    u8::try_from(code.unwrap_or(1)).unwrap_or(1)
}
