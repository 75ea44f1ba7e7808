//! The first process of a task's container.
//!
//! - `borglet-init run` sets a container up, runs a program in it, writes its output to log files,
//!   and notes how it ended.
//! - `borglet-init wait` does the same, but prepares the container before the task is known.
//! - `borglet-init enter FILE` runs a command inside a running container.
//!
//! Every task has one such process, so the program is small, has one thread, and leaves all
//! decisions that can be made outside to the borglet. The library of this crate describes how the
//! two talk.
//!
//! Modules:
//! - `run`: from the launch to the end of the program.
//! - `setup`: namespaces, mounts and rights of a container with the machine's files.
//! - `paths`: the working directory and the output files that a job names.
//! - `exit_note`: the file that says how the program ended.
//! - `seccomp`: the system calls that programs may not make.
//! - `outputs`: the pipes from which the program's output is read.
//! - `logs`: log files and their rotation.
//! - `signals`: signals as readable events, to pass them on to the program.
//! - `enter`: commands inside a running container.

mod enter;
mod exit_note;
mod logs;
mod outputs;
mod paths;
mod run;
mod seccomp;
mod setup;
mod signals;

use std::process::ExitCode;

fn main() -> ExitCode {
    if let Err(error) = close_inherited() {
        complain(&format!("cannot close inherited files: {error}"));
        return ExitCode::from(2);
    }
    let mut arguments = std::env::args().skip(1);
    match (arguments.next().as_deref(), arguments.next()) {
        (Some("run"), None) => run::run(),
        (Some("wait"), None) => run::wait(),
        (Some("enter"), Some(order)) => enter::enter(&order),
        (Some("--version"), None) => {
            say(concat!("borglet-init ", env!("CARGO_PKG_VERSION")));
            ExitCode::SUCCESS
        }
        _ => {
            complain("borglet-init is started by borglet, not by people");
            ExitCode::from(2)
        }
    }
}

/// Closes all files that were open when this program was started: a task must not get files of
/// whoever started the borglet. Uses close_range(2), which needs Linux 5.9 and is refused in some
/// containers; then closes one by one.
fn close_inherited() -> std::io::Result<()> {
    // SAFETY: the program has just begun, so nothing owns a descriptor above the three standard
    // streams.
    #[allow(unsafe_code, reason = "see above")]
    match unsafe { libc::syscall(libc::SYS_close_range, 3, libc::c_uint::MAX, 0) } {
        0 => Ok(()),
        _ => {
            let entries = std::fs::read_dir("/proc/self/fd")?.flatten();
            let open: Vec<i32> =
                entries.filter_map(|it| it.file_name().to_str()?.parse().ok()).collect();
            for fd in open.into_iter().filter(|&fd| fd > 2) {
                // SAFETY: as above; the descriptor of the folder itself is closed already.
                #[allow(unsafe_code, reason = "see above")]
                unsafe {
                    libc::close(fd);
                }
            }
            Ok(())
        }
    }
}

#[allow(clippy::print_stdout, reason = "what was asked for")]
fn say(what: &str) {
    println!("{what}");
}

#[allow(clippy::print_stderr, reason = "whoever started it reads this")]
fn complain(what: &str) {
    eprintln!("borglet-init: {what}");
}
