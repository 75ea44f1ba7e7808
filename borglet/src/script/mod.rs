//! What the borglet provides to a task that runs a batch script: the launcher with its commands, and the names of its nodes.
//!
//! The crate `borglet-script` has the code that runs inside the task. `relay` forwards the script's calls to the master.

pub(crate) mod relay;

use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use borglet_init::{Paths, Process, Script};
use borglet_script::{COMMANDS, LAUNCHER, Node, Settings};
use cell::borglet::{PATH_VARIABLES, WantedTask};
use cell::internal::{NODES_VARIABLE, ScriptOn};

use crate::container::{Contained, has_own_files};

/// Longest host name of Linux.
const HOST_NAME_BYTES_MAX: usize = 64;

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

/// Adds to a container what its script needs. `borglet` is the path of this program, which also is the launcher.
pub(crate) fn adapt(process: &mut Process, task: &Contained, borglet: &Path) {
    let wanted = &task.record.task;
    let Some(settings) = settings(wanted) else { return };
    let nodes = nodes(wanted);
    let has_step_nodes = nodes.len() > 1 && settings.runs_on == ScriptOn::First;
    let runs_script = wanted.key.index == 0 || !has_step_nodes;

    // The master has filled in the file names, and a `$` in them means nothing.
    let [directory, output, errors] =
        PATH_VARIABLES.map(|name| variable(wanted, name).map(PathBuf::from));
    process.paths = Paths {
        directory,
        output: output.filter(|_| runs_script),
        errors: errors.filter(|_| runs_script),
    };

    // MPI and PyTorch tell the other nodes to connect to this node's host name.
    let own_node = nodes.into_iter().nth(wanted.key.index as usize);
    let host_name = own_node.filter(|node| {
        has_step_nodes
            && node.name.len() <= HOST_NAME_BYTES_MAX
            && node.address.parse::<IpAddr>().is_ok()
    });
    process.script = Some(Script {
        tools: tools_folder(task),
        launcher: borglet.to_owned(),
        host_name: host_name.map(|node| node.name),
        umask: settings.umask,
        appends: settings.appends,
    });
}
