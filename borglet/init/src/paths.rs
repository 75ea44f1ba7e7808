//! The working directory and the output files that a job names.
//!
//! The process that becomes the program opens them, after it has become the program's user and inside its mounts. So
//! no path, and no link on the way, reaches anything that the program could not open by itself.

use std::fs::File;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::Path;
use std::process::Command;

use borglet_init::{Paths, Process, Script};
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};
use rustix::fs::{Mode, OFlags};

use crate::run::{At, Step};

/// Becomes the program's user for good, enters the directory, and gives the command its files. Errors name the job's
/// field and not the path, because all users see them.
pub(crate) fn open(command: &mut Command, process: &Process) -> Step<()> {
    let Paths { directory, output, errors } = &process.paths;
    if let Some((uid, gid)) = process.ids {
        let groups: Vec<Gid> = process.groups.iter().copied().map(Gid::from_raw).collect();
        setgroups(&groups).at("groups")?;
        setgid(Gid::from_raw(gid)).at("group")?;
        setuid(Uid::from_raw(uid)).at("user")?;
    }
    std::env::set_current_dir(directory.as_deref().unwrap_or(Path::new("/tmp")))
        .at("run.working_directory")?;
    if let Some(script) = &process.script {
        rustix::process::umask(Mode::from_raw_mode(script.umask & 0o777));
    }
    let opened = |path: &Path, field: &str| match &process.script {
        None => open_output(path, true, false).at(field),
        Some(script) => open_script_output(path, script).at("the script's output file"),
    };
    if let Some(path) = output {
        let file = opened(path, "run.output")?;
        command.stderr(file.try_clone().at("run.output")?).stdout(file);
    }
    if let Some(path) = errors {
        command.stderr(opened(path, "run.error_output")?);
    }
    Ok(())
}

/// Creates missing folders, as Slurm does since 23.02. The file may be a pipe, such as `/dev/stdout` for the task's log.
fn open_script_output(path: &Path, script: &Script) -> std::io::Result<File> {
    path.parent().map_or(Ok(()), std::fs::create_dir_all)?;
    open_output(path, !script.appends, true)
}

/// Opens a file for appending, so that tasks and streams which share it do not write over each other.
fn open_output(path: &Path, truncates: bool, allows_pipe: bool) -> std::io::Result<File> {
    // Opening a named pipe would wait for a reader, and the borglet with it.
    let flags = libc::O_APPEND | libc::O_NONBLOCK | libc::O_NOCTTY;
    let file = File::options()
        .write(true)
        .create(true)
        .truncate(truncates)
        .custom_flags(flags)
        .open(path)?;
    let kind = file.metadata()?.file_type();
    if !(kind.is_file() || kind.is_char_device() || (allows_pipe && kind.is_fifo())) {
        return Err(std::io::Error::other("it is not a file"));
    }
    rustix::fs::fcntl_setfl(&file, OFlags::APPEND)?;
    Ok(file)
}
