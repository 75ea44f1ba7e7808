//! The working directory and the output files that a job names.
//!
//! The process that becomes the program opens them, after it has become the program's user and inside its mounts. So
//! no path, and no link on the way, reaches anything that the program could not open by itself.

use std::fs::File;
use std::os::unix::fs::{FileTypeExt, OpenOptionsExt};
use std::path::Path;
use std::process::Command;

use borglet_init::{Paths, Process};
use nix::unistd::{Gid, Uid, setgid, setgroups, setuid};
use rustix::fs::{Access, OFlags};

use crate::run::{At, Step};

/// Becomes the program's user for good, enters the directory, and gives the command its files. Errors name the job's
/// field and not the path, because all users see them.
pub(crate) fn open(command: &mut Command, process: &Process) -> Step<()> {
    let Paths { directory, output, errors, output_folders } = &process.paths;
    if let Some((uid, gid)) = process.ids {
        let groups: Vec<Gid> = process.groups.iter().copied().map(Gid::from_raw).collect();
        setgroups(&groups).at("groups")?;
        setgid(Gid::from_raw(gid)).at("group")?;
        setuid(Uid::from_raw(uid)).at("user")?;
    }
    std::env::set_current_dir(directory.as_deref().unwrap_or(Path::new("/tmp")))
        .at("run.working_directory")?;
    for folder in output_folders {
        check_output_folder(folder).at("the folder of the output file")?;
    }
    if let Some(path) = output {
        let file = emptied(path).at("run.output")?;
        command.stderr(file.try_clone().at("run.output")?).stdout(file);
    }
    if let Some(path) = errors {
        command.stderr(emptied(path).at("run.error_output")?);
    }
    Ok(())
}

/// Fails if a folder is missing, or is empty and not writable like a mount point without its file system. The script would
/// otherwise end with an ordinary exit code, and nobody would try another machine.
fn check_output_folder(folder: &Path) -> std::io::Result<()> {
    let Err(error) = rustix::fs::access(folder, Access::WRITE_OK) else { return Ok(()) };
    // A folder such as `/dev` is not writable, but has files that are.
    let may_have_files =
        folder.read_dir().map_or_else(|_| folder.exists(), |mut files| files.next().is_some());
    if may_have_files { Ok(()) } else { Err(error.into()) }
}

/// Opens a file for appending, so that tasks and streams which share it do not write over each other.
fn emptied(path: &Path) -> std::io::Result<File> {
    // Opening a named pipe would wait for a reader, and the borglet with it.
    let flags = libc::O_APPEND | libc::O_NONBLOCK | libc::O_NOCTTY;
    let file =
        File::options().write(true).create(true).truncate(true).custom_flags(flags).open(path)?;
    let kind = file.metadata()?.file_type();
    if !kind.is_file() && !kind.is_char_device() {
        return Err(std::io::Error::other("it is not a file"));
    }
    rustix::fs::fcntl_setfl(&file, OFlags::APPEND)?;
    Ok(file)
}
