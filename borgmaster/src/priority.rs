//! Priorities of threads on a busy machine.

use anyhow::Context as _;
use tokio::runtime::{Builder, Runtime};

/// Starts a runtime whose threads [step back](step_back).
pub(crate) fn low_runtime(name: &str, thread_count: usize) -> anyhow::Result<Runtime> {
    Builder::new_multi_thread()
        .enable_all()
        .worker_threads(thread_count)
        .thread_name(name)
        .on_thread_start(step_back)
        .build()
        .context("cannot start threads")
}

/// Lowers the calling thread's priority, so that threads that answer requests go first. The work of
/// this one can wait a few milliseconds. (setpriority(2): on Linux each thread has a nice value of
/// its own.)
pub(crate) fn step_back() {
    const NICE: i32 = 10;
    let thread = Some(rustix::thread::gettid());
    if let Err(error) = rustix::process::setpriority_process(thread, NICE) {
        tracing::debug!(%error, "cannot lower the priority of a thread");
    }
}
