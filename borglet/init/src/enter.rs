//! `borglet-init enter`: runs a command inside a running container.
//!
//! The command uses this process's standard streams. The exit code is the command's, or 128 plus
//! the number of the signal that killed it, as in shells. On SIGTERM the command is killed, with
//! the processes that it started.
//!
//! If the streams are a terminal, the command gets it to itself, as a shell after a login does. Shells
//! at a terminal give each of their jobs a process group, so the session takes the group's place.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Read;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use borglet_init::Enter;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::{CloneFlags, setns};
use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::Pid;
use rustix::fs::{Mode, OFlags};
use rustix::thread::{CapabilitySet, CapabilitySets};

use crate::run::{At, Step, as_code, command, enter_groups, set_oom_score_adj};
use crate::signals::Signals;
use crate::{seccomp, setup};

/// Exit code of shells for a command that cannot be run.
const NOT_RUN: u8 = 127;

pub(crate) fn enter(order: &str) -> ExitCode {
    match read(order).and_then(|it| attempt(&it)) {
        Ok(code) => ExitCode::from(code),
        Err(why) => {
            crate::complain(&why);
            ExitCode::from(NOT_RUN)
        }
    }
}

/// Reads the order from a file. Earlier borglets give the order itself, as JSON.
fn read(order: &str) -> Step<Enter> {
    let text = match order.starts_with('{') {
        true => order.as_bytes().to_vec(),
        false => fs::read(order).at("reading the command")?,
    };
    serde_json::from_slice(&text).at("reading the command")
}

/// Limits the command's capabilities to `allowed`, those of the container's program.
fn limit_rights(allowed: u64) -> Step<()> {
    // Needed to become the command's user and to kill the command. Changing to a user other than
    // root drops all capabilities.
    let own = CapabilitySet::SETUID | CapabilitySet::SETGID | CapabilitySet::KILL;
    let all = CapabilitySet::from_bits_retain(allowed);
    for capability in CapabilitySet::all().iter().filter(|it| !all.contains(*it)) {
        match rustix::thread::remove_capability_from_bounding_set(capability) {
            // Older kernels do not know all of them.
            Ok(()) | Err(rustix::io::Errno::INVAL) => {}
            Err(error) => return Err(error).at("capabilities"),
        }
    }
    let kept = (all | own) & rustix::thread::capabilities(None).at("capabilities")?.permitted;
    let sets =
        CapabilitySets { effective: kept, permitted: kept, inheritable: CapabilitySet::empty() };
    rustix::thread::set_capabilities(None, sets).at("capabilities")
}

fn attempt(enter: &Enter) -> Step<u8> {
    enter_groups(&enter.cgroups)?;
    set_oom_score_adj("self", enter.oom_score_adj)?;
    let namespace = |name: &str| File::open(format!("/proc/{}/ns/{name}", enter.pid)).at(name);
    let target = |pid: &str, name: &str| fs::read_link(format!("/proc/{pid}/ns/{name}")).at(name);
    // Open all namespaces before joining the first: in the container's mount namespace this `/proc`
    // may be gone.
    let processes = open_processes().at("/proc")?;
    let mut spaces = Vec::new();
    if enter.has_own_users {
        // Groups of the machine's root mean nothing in there.
        rustix::thread::set_thread_groups(&[]).at("groups")?;
    }
    if enter.ids.is_none() || enter.has_own_users {
        spaces.push((namespace("user")?, CloneFlags::CLONE_NEWUSER));
    }
    for (name, flag) in [
        ("ipc", CloneFlags::CLONE_NEWIPC),
        ("uts", CloneFlags::CLONE_NEWUTS),
        ("cgroup", CloneFlags::CLONE_NEWCGROUP),
        ("pid", CloneFlags::CLONE_NEWPID),
        ("mnt", CloneFlags::CLONE_NEWNS),
    ] {
        // The container may share some with the machine. From inside a user namespace these could not
        // be joined.
        if target(&enter.pid.to_string(), name)? != target("self", name)? {
            spaces.push((namespace(name)?, flag));
        }
    }
    for (space, flag) in &spaces {
        setns(space, *flag).at("joining the container")?;
    }
    let mut command: Command = command(&enter.command, &enter.env)?;
    command.current_dir(&enter.folder);
    if enter.has_terminal {
        take_terminal(&mut command);
    } else {
        // The command and all that it starts are one process group, so that they can be killed at
        // once.
        command.process_group(0);
    }
    if let Some(ids) = enter.ids {
        setup::run_as(&mut command, ids, &enter.groups);
    }
    rustix::thread::set_no_new_privs(true).at("no_new_privs")?;
    limit_rights(enter.capabilities)?;
    seccomp::apply(enter.user_namespaces)?;
    let signals = Signals::block().at("signals")?;
    signals.unblock_in(&mut command);
    let spawned = command.spawn().at(&enter.command[0]);
    // Closes this process's copies of what the command got.
    drop(command);
    let mut child = spawned?;
    let group = Pid::from_raw(i32::try_from(child.id()).at("process id")?);
    loop {
        let mut fds = [PollFd::new(signals.as_fd(), PollFlags::POLLIN)];
        match poll(&mut fds, PollTimeout::NONE) {
            Ok(_) | Err(nix::errno::Errno::EINTR) => {}
            Err(error) => return Err(error).at("waiting for the command"),
        }
        if signals.pending().contains(&Signal::SIGTERM) {
            if enter.has_terminal {
                kill_session(&processes, group);
            }
            // The command may have ended just now.
            let _ = killpg(group, Signal::SIGKILL);
        }
        if let Some(status) = child.try_wait().at("waiting for the command")? {
            return Ok(as_code(status));
        }
    }
}

/// Makes a command the leader of a new session, with its standard input as the terminal.
fn take_terminal(command: &mut Command) {
    let take = || {
        nix::unistd::setsid()?;
        Ok(rustix::process::ioctl_tiocsctty(std::io::stdin())?)
    };
    // SAFETY: the closure makes two system calls, which are allowed between fork and exec.
    #[allow(unsafe_code, reason = "see above")]
    unsafe {
        command.pre_exec(take);
    }
}

/// Opens the machine's `/proc`, in which processes have the ids that this process knows.
fn open_processes() -> rustix::io::Result<OwnedFd> {
    let flags = OFlags::DIRECTORY | OFlags::RDONLY | OFlags::CLOEXEC;
    rustix::fs::open("/proc", flags, Mode::empty())
}

/// Kills all processes of a session, and those that they start meanwhile.
fn kill_session(processes: &OwnedFd, session: Pid) {
    let mut killed = BTreeSet::new();
    loop {
        let found: Vec<Pid> = members(processes, session);
        let mut is_done = true;
        for pid in found {
            is_done &= !killed.insert(pid);
            let _ = kill(pid, Signal::SIGKILL);
        }
        if is_done {
            return;
        }
    }
}

/// Lists the processes of a session. Source: proc(5) `stat`.
fn members(processes: &OwnedFd, session: Pid) -> Vec<Pid> {
    let session_of = |name: &str| -> Option<i32> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        let file = rustix::fs::openat(processes, format!("{name}/stat"), flags, Mode::empty());
        let mut line = Vec::new();
        File::from(file.ok()?).read_to_end(&mut line).ok()?;
        // The name, in brackets, may contain anything. Behind it: state, parent, group, session.
        let line = String::from_utf8_lossy(&line);
        line.rsplit_once(')')?.1.split_whitespace().nth(3)?.parse().ok()
    };
    let Ok(entries) = rustix::fs::Dir::read_from(processes) else { return Vec::new() };
    let names = entries.flatten().filter_map(|it| it.file_name().to_str().ok()?.parse().ok());
    names
        .filter(|pid: &i32| session_of(&pid.to_string()) == Some(session.as_raw()))
        .map(Pid::from_raw)
        .collect()
}
