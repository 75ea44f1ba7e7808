//! Turns signals into events that can be read, so that the first process of a container can pass
//! them on.

use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::process::CommandExt;
use std::process::Command;

use nix::sys::signal::{SigHandler, SigSet, Signal, signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};

/// Signals that are caught.
const HEARD: [Signal; 7] = [
    Signal::SIGCHLD,
    Signal::SIGTERM,
    Signal::SIGINT,
    Signal::SIGHUP,
    Signal::SIGQUIT,
    Signal::SIGUSR1,
    Signal::SIGUSR2,
];

/// Signals with which a terminal stops a program.
const STOPS: [Signal; 3] = [Signal::SIGTSTP, Signal::SIGTTIN, Signal::SIGTTOU];

/// A descriptor from which caught signals are read.
pub(crate) struct Signals {
    set: SigSet,
    fd: SignalFd,
}

impl Signals {
    /// Blocks the signals and starts to collect them.
    pub(crate) fn block() -> nix::Result<Self> {
        let set: SigSet = HEARD.into_iter().collect();
        set.thread_block()?;
        // `nohup` and a script's `&` start a borglet with some signals ignored. Programs would inherit that.
        for inherited in HEARD.into_iter().chain(STOPS) {
            // SAFETY: no handler is installed, and the former one is not used.
            #[allow(unsafe_code, reason = "see above")]
            unsafe {
                signal(inherited, SigHandler::SigDfl)?;
            }
        }
        let fd = SignalFd::with_flags(&set, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?;
        Ok(Self { set, fd })
    }

    /// Makes a command start with these signals unblocked, because a child inherits what is
    /// blocked.
    pub(crate) fn unblock_in(&self, command: &mut Command) {
        let set = self.set;
        // SAFETY: the closure makes one system call, which is allowed between fork and exec.
        #[allow(unsafe_code, reason = "see above")]
        unsafe {
            command.pre_exec(move || Ok(set.thread_unblock()?));
        }
    }

    /// Returns the signals that have arrived since the last call.
    pub(crate) fn pending(&self) -> Vec<Signal> {
        let mut came = Vec::new();
        while let Ok(Some(info)) = self.fd.read_signal() {
            came.extend(
                i32::try_from(info.ssi_signo).ok().and_then(|it| Signal::try_from(it).ok()),
            );
        }
        came
    }
}

impl AsFd for Signals {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}
