//! What the borglet provides to a task that runs a batch script: the launcher with its commands, and the names of its nodes.
//!
//! The crate `borglet-script` has the code that runs inside the task. `relay` forwards the script's calls to the master.

pub(crate) mod relay;

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use borglet_init::{Paths, Process, Script};
use borglet_script::{COMMANDS, LAUNCHER, Node, Settings};
use cell::borglet::{PATH_VARIABLES, WantedTask};
use cell::live::script::NODES_VARIABLE;
use cell::spec::script::ScriptOn;
use rustix::process::{Resource, getrlimit};

use crate::container::{Contained, has_own_files};

/// Longest host name of Linux.
const HOST_NAME_BYTES_MAX: usize = 64;

/// Limit on a script's open files, if the borglet's own limit allows it. `sbatch` has no option for this limit.
const OPEN_FILE_COUNT_MAX: u64 = 65_536;

/// Returns the settings of a task; `None` unless it runs a batch script.
pub(crate) fn settings(task: &WantedTask) -> Option<Settings> {
    Settings::of_command(&task.command).filter(|_| !has_own_files(task))
}

fn variable<'a>(task: &'a WantedTask, name: &str) -> Option<&'a String> {
    task.container.as_ref()?.env.get(name)
}

fn nodes(task: &WantedTask) -> Vec<Node> {
    variable(task, NODES_VARIABLE).map(|list| Node::list(list)).unwrap_or_default()
}

/// Returns the lines of `/etc/hosts` by which a script finds its nodes. A machine's name need not be known to any resolver.
pub(crate) fn host_lines(task: &WantedTask) -> Vec<String> {
    let nodes = nodes(task).into_iter().filter(|node| node.address.parse::<IpAddr>().is_ok());
    nodes.map(|node| format!("{} {}", node.address, node.name)).collect()
}

/// Returns the folder that keeps the machine's other users away from a script's socket.
pub(crate) fn private_folder(task: &Contained) -> PathBuf {
    task.folder.join("script")
}

fn tools_folder(task: &Contained) -> PathBuf {
    private_folder(task).join("tools")
}

/// Makes the folder with a script's commands.
pub(crate) fn prepare(task: &Contained) -> io::Result<()> {
    if settings(&task.record.task).is_none() {
        return Ok(());
    }
    let tools = tools_folder(task);
    DirBuilder::new().recursive(true).mode(0o700).create(&tools)?;
    fs::set_permissions(&tools, Permissions::from_mode(0o755))?;
    // The launcher is mounted on this file.
    fs::write(tools.join(LAUNCHER), "")?;
    COMMANDS.iter().try_for_each(|command| symlink(LAUNCHER, tools.join(command)))
}

/// The borglet's own executable, which also is the launcher.
#[derive(Debug, Default)]
pub(crate) struct Launcher {
    installed: PathBuf,
    copy: PathBuf,
    is_copied: Mutex<bool>,
}

impl Launcher {
    pub(crate) fn new(data: &Path) -> io::Result<Self> {
        Ok(Self {
            installed: std::env::current_exe()?,
            copy: std::path::absolute(data.join(LAUNCHER))?,
            is_copied: Mutex::default(),
        })
    }

    /// Returns a file that tasks can execute: a copy, if the installed one is private or has been removed.
    fn path(&self) -> io::Result<&Path> {
        if self.installed.metadata().is_ok_and(|about| about.permissions().mode() & 0o005 == 0o005)
        {
            return Ok(&self.installed);
        }
        let mut is_copied = self.is_copied.lock().unwrap_or_else(PoisonError::into_inner);
        if !*is_copied {
            // Tasks may still be running the copy of an earlier borglet.
            let _ = fs::remove_file(&self.copy);
            fs::copy("/proc/self/exe", &self.copy)?;
            fs::set_permissions(&self.copy, Permissions::from_mode(0o755))?;
            *is_copied = true;
        }
        Ok(&self.copy)
    }
}

/// Returns the working directory and the output files of a task; `None` if the task is no batch script.
pub(crate) fn paths(wanted: &WantedTask) -> Option<Paths> {
    let has_step_nodes = settings(wanted)?.runs_on == ScriptOn::First && nodes(wanted).len() > 1;
    let runs_script = wanted.key.index == 0 || !has_step_nodes;

    // The master has filled in the file names, and a `$` in them means nothing.
    let [directory, output, errors] =
        PATH_VARIABLES.map(|name| variable(wanted, name).map(PathBuf::from));
    Some(Paths {
        directory,
        output: output.filter(|_| runs_script),
        errors: errors.filter(|_| runs_script),
    })
}

/// Adds to a container what its script needs.
pub(crate) fn adapt(
    process: &mut Process,
    task: &Contained,
    launcher: &Launcher,
) -> io::Result<()> {
    let wanted = &task.record.task;
    let Some(settings) = settings(wanted) else { return Ok(()) };
    let nodes = nodes(wanted);
    let has_step_nodes = nodes.len() > 1 && settings.runs_on == ScriptOn::First;
    process.paths = paths(wanted).unwrap_or_default();

    // MPI and PyTorch tell the other nodes to connect to this node's host name.
    let own_node = nodes.into_iter().nth(wanted.key.index as usize);
    let host_name = own_node.filter(|node| {
        has_step_nodes
            && node.name.len() <= HOST_NAME_BYTES_MAX
            && node.address.parse::<IpAddr>().is_ok()
    });
    process.script = Some(Script {
        tools: tools_folder(task),
        launcher: launcher.path()?.to_owned(),
        host_name: host_name.map(|node| node.name),
        umask: settings.umask,
        appends: settings.appends,
    });
    if wanted.container.as_ref().is_none_or(|container| container.files_max.is_none()) {
        let own_limit = getrlimit(Resource::Nofile).maximum.unwrap_or(u64::MAX);
        process.files_max = process.files_max.max(own_limit.min(OPEN_FILE_COUNT_MAX));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_private_or_removed_executable_is_copied_for_the_tasks() {
        let data = tempfile::tempdir().unwrap();
        let installed = data.path().join("borglet");
        let launcher =
            Launcher { installed: installed.clone(), ..Launcher::new(data.path()).unwrap() };
        assert_eq!(
            launcher.path().unwrap().metadata().unwrap().permissions().mode() & 0o777,
            0o755
        );
        fs::write(&installed, "").unwrap();
        for (mode, expected) in [(0o700, &launcher.copy), (0o755, &installed)] {
            fs::set_permissions(&installed, Permissions::from_mode(mode)).unwrap();
            assert_eq!(launcher.path().unwrap(), expected);
        }
    }
}
