//! Runs commands inside running containers, for users and for health checks.

use std::fs::File;
use std::io::Write;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::sync::Arc;

use anyhow::Context;
use borglet_init::{Enter, Run};
use proto::node::Terminal;
use rustix::fs::{MemfdFlags, memfd_create};
use rustix::process::{Pid, Signal};

use crate::container::{Contained, has_own_files, oom_score_adj};
use crate::machine::Host;
use crate::pty::Pty;

/// Starts a command in the task's container. `stream` makes each of its standard streams.
///
/// # Errors
/// If the task is not running, or `/proc` cannot be read.
pub(crate) async fn start(
    host: &Arc<Host>,
    contained: &Arc<Contained>,
    words: &[String],
    stream: fn() -> Stdio,
) -> anyhow::Result<Child> {
    let enter = prepare(host, contained, words).await?;
    Child::spawn(host, &enter, [stream(), stream(), stream()])
}

/// Starts a command in the task's container, at a new terminal.
///
/// # Errors
/// If the task is not running, or its container can make no terminal.
pub(crate) async fn at_terminal(
    host: &Arc<Host>,
    contained: &Arc<Contained>,
    words: &[String],
    terminal: &Terminal,
) -> anyhow::Result<(Child, Pty)> {
    let mut enter = prepare(host, contained, words).await?;
    enter.has_terminal = true;
    if !terminal.term.is_empty() {
        // The last variable of a name holds.
        enter.env.push(("TERM".to_owned(), terminal.term.clone()));
    }
    // The terminal is made from outside, where users have other ids.
    let owner = if enter.has_own_users { Some(ids_of(enter.pid)?) } else { enter.ids };
    let (pty, other) = Pty::open(enter.pid, owner, terminal.size)?;
    let streams = [other.try_clone()?, other.try_clone()?, other].map(Stdio::from);
    Ok((Child::spawn(host, &enter, streams)?, pty))
}

/// Collects what `borglet-init` needs to know to run a command in the task's container.
async fn prepare(
    host: &Arc<Host>,
    contained: &Arc<Contained>,
    words: &[String],
) -> anyhow::Result<Enter> {
    let containers = host.containers_of(contained);
    let pid = containers.pid(Arc::clone(contained)).await?.context("the task is not running")?;
    let (ids, env, folder) = if has_own_files(&contained.record.task) {
        // Containers from bundles and images have their own user, environment and working
        // directory: use those of the program.
        let env = tokio::fs::read(format!("/proc/{pid}/environ")).await?;
        let pairs = env.split(|&byte| byte == 0).filter_map(|pair| {
            let pair = String::from_utf8_lossy(pair);
            pair.split_once('=').map(|(name, value)| (name.to_owned(), value.to_owned()))
        });
        let folder = std::fs::read_link(format!("/proc/{pid}/cwd"))?;
        (Some(ids_inside(pid)?), pairs.collect(), folder)
    } else {
        (contained.record.given.ids, contained.env.clone(), PathBuf::from("/tmp"))
    };
    // The machine's own programs have no capabilities. But they may have moved into namespaces that their user controls, which
    // root must not join, so the command joins those of the container's first process.
    let (pid, capabilities) = if ids.is_some() && !has_own_files(&contained.record.task) {
        (Run::read(&contained.folder)?.context("the task is not running")?.pid, 0)
    } else {
        (pid, capabilities_of(pid)?)
    };
    let account = contained.record.given.account.as_ref();
    let account = account.filter(|_| !has_own_files(&contained.record.task));
    Ok(Enter {
        pid,
        cgroups: contained.group.folders_of(pid)?,
        oom_score_adj: oom_score_adj(&contained.record.task),
        capabilities,
        ids,
        groups: account.map(|it| it.groups.clone()).unwrap_or_default(),
        has_own_users: ids.is_some() && has_own_users(pid)?,
        command: words.to_vec(),
        env,
        folder,
        has_terminal: false,
        user_namespaces: containers.user_namespaces(&contained.record.task),
    })
}

/// Returns the effective user and group of a process. Source: proc(5) `status`.
fn ids_of(pid: i32) -> anyhow::Result<(u32, u32)> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let effective = |name: &str| {
        let line = status.lines().find_map(|line| line.strip_prefix(name));
        line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok())
            .with_context(|| format!("/proc/{pid}/status has no {name}"))
    };
    Ok((effective("Uid:")?, effective("Gid:")?))
}

/// Returns the same ids as the process's own user namespace has them.
fn ids_inside(pid: i32) -> anyhow::Result<(u32, u32)> {
    let find = |name: &str, id: u32| {
        let path = format!("/proc/{pid}/{name}");
        let map = std::fs::read_to_string(&path)?;
        id_inside(&map, id).with_context(|| format!("{path} does not have the id {id}"))
    };
    let (uid, gid) = ids_of(pid)?;
    Ok((find("uid_map", uid)?, find("gid_map", gid)?))
}

/// Translates an id by the lines `INSIDE OUTSIDE COUNT` of a map. Source: user_namespaces(7).
fn id_inside(map: &str, id: u32) -> Option<u32> {
    map.lines().find_map(|line| {
        let numbers: Vec<u32> = line.split_whitespace().flat_map(str::parse).collect();
        let &[inside, outside, count] = numbers.as_slice() else { return None };
        let offset = id.checked_sub(outside).filter(|&offset| offset < count)?;
        inside.checked_add(offset)
    })
}

/// Returns whether a process is in another user namespace than the borglet.
fn has_own_users(pid: i32) -> std::io::Result<bool> {
    let namespace = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/user"));
    Ok(namespace(&pid.to_string())? != namespace("self")?)
}

/// Returns the effective capabilities of a process, one bit each. Source: proc(5) `status`.
fn capabilities_of(pid: i32) -> anyhow::Result<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status"))?;
    let line = status.lines().find_map(|line| line.strip_prefix("CapEff:"));
    let line = line.with_context(|| format!("/proc/{pid}/status has no CapEff"))?;
    Ok(u64::from_str_radix(line.trim(), 16)?)
}

/// A command that runs in a container. Dropping it before the command has ended kills the command
/// and the processes that it started.
#[derive(Debug)]
pub(crate) struct Child {
    process: tokio::process::Child,
    /// Order for `borglet-init`, which reads this file by its place among the borglet's, which has to
    /// exist until then.
    _order: File,
}

impl Child {
    fn spawn(host: &Host, enter: &Enter, streams: [Stdio; 3]) -> anyhow::Result<Self> {
        // In memory and not among the arguments, which every user of the machine can read: the
        // environment may hold secrets.
        let mut order = File::from(memfd_create("order", MemfdFlags::CLOEXEC)?);
        order.write_all(&serde_json::to_vec(enter)?)?;
        let own = std::fs::read_link("/proc/self")?;
        let place = Path::new("/proc").join(own).join("fd").join(order.as_raw_fd().to_string());
        let [stdin, stdout, stderr] = streams;
        let mut command = tokio::process::Command::new(&host.init);
        command.arg("enter").arg(place).env_clear().stdin(stdin).stdout(stdout).stderr(stderr);
        Ok(Self { process: command.spawn()?, _order: order })
    }

    pub(crate) async fn wait(&mut self) -> std::io::Result<ExitStatus> {
        self.process.wait().await
    }

    /// Takes the command's standard streams; they can be taken once.
    pub(crate) fn streams(
        &mut self,
    ) -> (
        Option<tokio::process::ChildStdin>,
        Option<tokio::process::ChildStdout>,
        Option<tokio::process::ChildStderr>,
    ) {
        let process = &mut self.process;
        (process.stdin.take(), process.stdout.take(), process.stderr.take())
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        let pid = self.process.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        if let Some(pid) = pid {
            // On SIGTERM `borglet-init enter` kills the process group, then exits.
            let _ = rustix::process::kill_process(pid, Signal::TERM);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_translated_by_their_map() {
        let map = "         0  100000       10\n        50  200000        5\n";
        let found = [100_000, 100_009, 100_010, 200_004, 0].map(|id| id_inside(map, id));
        assert_eq!(found, [Some(0), Some(9), None, Some(54), None]);
        assert_eq!(id_inside("0 0 4294967295\n", 7), Some(7));
    }
}
