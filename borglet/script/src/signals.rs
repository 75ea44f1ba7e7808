//! Caught signals, and whether the job is stopping.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use nix::sys::signal::Signal;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::STATE_FOLDER;

/// Time between two looks at a condition of which the kernel sends no notice.
pub(crate) const POLL_EVERY: Duration = Duration::from_millis(50);

/// Starts to catch the signals that the launcher and `srun` pass on.
pub(crate) fn catch() -> io::Result<mpsc::UnboundedReceiver<Signal>> {
    use Signal::{SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGUSR1, SIGUSR2};
    let (sender, receiver) = mpsc::unbounded_channel();
    for caught in [SIGTERM, SIGINT, SIGHUP, SIGQUIT, SIGUSR1, SIGUSR2] {
        let (mut stream, sender) = (signal(SignalKind::from_raw(caught as i32))?, sender.clone());
        tokio::spawn(async move {
            while stream.recv().await.is_some() && sender.send(caught).is_ok() {}
        });
    }
    Ok(receiver)
}

/// Set in the launcher before it passes SIGTERM on.
static IS_STOPPING: AtomicBool = AtomicBool::new(false);

/// Tells `srun` the same.
fn stopping_file() -> PathBuf {
    PathBuf::from(STATE_FOLDER).join("stopping")
}

pub(crate) fn mark_stopping() {
    IS_STOPPING.store(true, Ordering::Relaxed);
    let _ = std::fs::write(stopping_file(), "");
}

/// Returns whether the grace period has begun on this node.
pub(crate) fn is_stopping() -> bool {
    IS_STOPPING.load(Ordering::Relaxed) || stopping_file().exists()
}
