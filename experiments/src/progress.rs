//! How far the runs of an experiment are.

use std::sync::atomic::{AtomicUsize, Ordering};

/// The progress of some runs.
#[derive(Clone, Copy, Debug)]
pub struct Progress<'a> {
    /// The number of runs that are done.
    pub done: usize,
    /// The number of runs in all.
    pub total: usize,
    /// The name of the latest run.
    pub row: &'a str,
}

/// Returns a function that any thread calls with the name of a run when that is done.
pub(crate) fn counter(
    total: usize,
    progress: &(dyn Fn(Progress<'_>) + Sync),
) -> impl Fn(&str) + Sync {
    let done = AtomicUsize::new(0);
    move |row| progress(Progress { done: done.fetch_add(1, Ordering::Relaxed) + 1, total, row })
}
