//! Spare containers: prepared before a task needs them, so that it starts sooner.
//!
//! Most of the work of a start is the same for every task: the first process, its namespaces, the
//! process that will become the program, and above all the move into the control groups. For this
//! move the kernel waits for an RCU grace period, some 10 ms. So a few containers are kept that
//! have got this far, each in a control group of its own without limits. A task that takes one also
//! takes over its control group, which keeps its name.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::{Mutex, MutexGuard, PoisonError};

use anyhow::{Context, bail};
use borglet_init::{Go, Launch, Told, UserNamespaces};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use serde::Serialize;

use super::Keep;
use crate::cgroup::{Group, Hierarchy};

/// Beginning of the names of spare containers' control groups.
const PREFIX: &str = "spare-";

/// A starting `borglet-init`, and the pipes to it.
#[derive(Debug)]
pub(super) struct FirstProcess {
    child: Child,
    stdin: Option<ChildStdin>,
    stdout: BufReader<ChildStdout>,
}

impl FirstProcess {
    pub(super) fn start(init: &Path, how: &str) -> Result<Self, String> {
        let mut child = Command::new(init)
            .arg(how)
            .env_clear()
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .map_err(|error| format!("{}: {error}", init.display()))?;
        let stdin = child.stdin.take();
        let stdout = child.stdout.take().ok_or("borglet-init has no standard output")?;
        Ok(Self { child, stdin, stdout: BufReader::new(stdout) })
    }

    fn say(&mut self, what: &impl Serialize) -> Result<(), String> {
        let mut text = serde_json::to_vec(what).map_err(|error| error.to_string())?;
        text.push(b'\n');
        if let Some(stdin) = &mut self.stdin {
            // If the process has ended, `hear` finds out why.
            let _ = stdin.write_all(&text);
        }
        Ok(())
    }

    /// Reads the process's next message; fails if it ended without one.
    fn hear(&mut self) -> Result<Told, String> {
        let mut line = String::new();
        self.stdout.read_line(&mut line).map_err(|error| error.to_string())?;
        let mut said = String::new();
        if line.is_empty()
            && let Some(mut stderr) = self.child.stderr.take()
        {
            let _ = stderr.read_to_string(&mut said);
        }
        // The child itself only forked the container's first process, and ends now.
        self.child.wait().map_err(|error| error.to_string())?;
        match serde_json::from_str(&line) {
            Ok(told) => Ok(told),
            Err(_) if said.trim().is_empty() => {
                Err("the first process was killed while it set up the container".to_owned())
            }
            Err(_) => Err(said.trim().to_owned()),
        }
    }

    /// Returns whether the process has ended: then its end of the pipe is closed.
    fn is_gone(&self) -> bool {
        let mut asked = [PollFd::new(self.stdout.get_ref(), PollFlags::IN)];
        match poll(&mut asked, Some(&Timespec::default())) {
            Ok(_) => asked[0].revents().contains(PollFlags::HUP),
            Err(_) => true,
        }
    }

    /// Starts a program. `keep` is called while the process makes the container, and has to succeed
    /// before the program runs.
    pub(super) fn launch(mut self, launch: &Launch, keep: Keep<'_>) -> Result<(), NotLaunched> {
        let told = self.say(launch).and_then(|()| keep()).and_then(|()| self.say(&Go));
        self.stdin = None;
        let heard = self.hear();
        told.map_err(NotLaunched::Failed)?;
        match heard.map_err(NotLaunched::Gone)? {
            Told::Started => Ok(()),
            Told::Failed(why) => Err(NotLaunched::Failed(why)),
            Told::Waiting => Err(NotLaunched::Failed(
                "borglet-init answered that it waits for a launch, instead of starting the program"
                    .to_owned(),
            )),
        }
    }
}

/// Why a program was not started.
pub(super) enum NotLaunched {
    /// The first process ended without saying why.
    Gone(String),
    Failed(String),
}

/// A container that waits for its program. Dropping it ends its processes.
#[derive(Debug)]
pub(crate) struct Spare {
    name: String,
    group: Group,
    first: FirstProcess,
}

impl Spare {
    /// Returns the name of its control group.
    pub(crate) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn into_first(self) -> FirstProcess {
        self.first
    }

    fn make(
        init: &Path,
        hierarchy: &Hierarchy,
        name: String,
        has_user: bool,
        user_namespaces: UserNamespaces,
    ) -> anyhow::Result<Self> {
        let group = hierarchy.group(&name);
        group.create().context("cgroup")?;
        let waits = || -> anyhow::Result<FirstProcess> {
            let mut first = FirstProcess::start(init, "wait").map_err(anyhow::Error::msg)?;
            let spare = borglet_init::Spare { cgroups: group.folders(), has_user, user_namespaces };
            first.say(&spare).map_err(anyhow::Error::msg)?;
            match first.hear().map_err(anyhow::Error::msg)? {
                Told::Waiting => Ok(first),
                Told::Failed(why) => bail!(why),
                Told::Started => bail!("borglet-init started a program instead of waiting for one"),
            }
        };
        match waits() {
            Ok(first) => Ok(Self { name, group, first }),
            Err(error) => {
                group.end()?;
                Err(error)
            }
        }
    }
}

/// The spare containers of a machine.
#[derive(Debug)]
pub(crate) struct Spares {
    count: usize,
    has_users: bool,
    user_namespaces: UserNamespaces,
    kept: Mutex<Kept>,
    /// An open `/proc/self/mounts`, which also signals that mounts have changed (proc(5)).
    mounts: File,
    /// Notified when a task has started, and may have taken a container.
    pub taken: tokio::sync::Notify,
}

#[derive(Debug)]
struct Kept {
    next: u64,
    spares: VecDeque<Spare>,
    /// Control groups of unusable containers, yet to be removed.
    stale: Vec<Group>,
}

impl Kept {
    fn drop_all(&mut self) {
        self.stale.extend(self.spares.drain(..).map(|spare| spare.group));
    }
}

impl Spares {
    /// Starts without any; [`Self::refill`] makes up to `count`.
    pub(crate) fn new(
        count: usize,
        has_users: bool,
        user_namespaces: UserNamespaces,
        hierarchy: &Hierarchy,
    ) -> std::io::Result<Self> {
        let names = hierarchy.names()?;
        let numbers = names.iter().filter_map(|name| name.strip_prefix(PREFIX)?.parse().ok());
        // Running tasks may still use groups with these names, so go on counting.
        let next = numbers.max().map_or(0, |last: u64| last + 1);
        let kept = Mutex::new(Kept { next, spares: VecDeque::new(), stale: Vec::new() });
        let mounts = File::open("/proc/self/mounts")?;
        Ok(Self {
            count,
            has_users,
            user_namespaces,
            kept,
            mounts,
            taken: tokio::sync::Notify::new(),
        })
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Takes a container that is alive and was made after the last mount change, if any.
    pub(crate) fn take(&self) -> Option<Spare> {
        let mut kept = self.kept();
        if self.is_mounted_anew() {
            kept.drop_all();
        }
        while let Some(spare) = kept.spares.pop_front() {
            if !spare.first.is_gone() {
                return Some(spare);
            }
            // Drop its group too: it may count an out-of-memory kill, which must not be blamed on
            // the task.
            kept.stale.push(spare.group);
        }
        None
    }

    /// Returns whether mounts have changed since the last call.
    fn is_mounted_anew(&self) -> bool {
        let mut asked = [PollFd::new(&self.mounts, PollFlags::PRI)];
        match poll(&mut asked, Some(&Timespec::default())) {
            Ok(_) => asked[0].revents().contains(PollFlags::PRI),
            // Unknown: assume a change.
            Err(_) => true,
        }
    }

    /// Makes one container if there are too few, which takes some 20 ms. Returns whether more are
    /// needed.
    pub(crate) fn refill(&self, init: &Path, hierarchy: &Hierarchy) -> anyhow::Result<bool> {
        let (name, stale) = {
            let mut kept = self.kept();
            if self.is_mounted_anew() {
                kept.drop_all();
            }
            let name = (kept.spares.len() < self.count).then(|| {
                kept.next += 1;
                format!("{PREFIX}{}", kept.next - 1)
            });
            (name, std::mem::take(&mut kept.stale))
        };
        let mut problem = Ok(());
        for group in stale {
            if let Err(error) = group.end() {
                self.kept().stale.push(group);
                problem = Err(error);
            }
        }
        problem?;
        let Some(name) = name else { return Ok(false) };
        let spare = Spare::make(init, hierarchy, name, self.has_users, self.user_namespaces)?;
        let mut kept = self.kept();
        kept.spares.push_back(spare);
        Ok(kept.spares.len() < self.count)
    }
}
