//! Tells the tasks whose use says something about the load from the others.
//!
//! A task that starts uses more than it will, or nothing yet, so its use of CPU does not count until it has been
//! ready for as long as a measurement takes.

use crate::proposal::Use;

/// Facts about a task. Ages are times before now, in milliseconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// Whether the task is ending, or has failed.
    pub is_gone: bool,
    /// Whether the task has not been placed yet.
    pub is_pending: bool,
    /// Age of the task's start.
    pub started: Option<u64>,
    /// Whether the task is ready, and the age of the last change of that.
    pub ready: Option<(bool, u64)>,
    /// Amount in the last measurement, its age, and the time that it spans.
    pub used: Option<(u64, u64, u64)>,
}

/// How long starting tasks are given, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Patience {
    /// Time from its start in which a task's use of CPU may be that of starting.
    pub start_up_ms: u64,
    /// Time from its start in which a task that is not ready has never been ready.
    pub first_ready_ms: u64,
}

impl Default for Patience {
    /// Returns the times that Kubernetes has unless told otherwise.
    fn default() -> Self {
        Self { start_up_ms: 300_000, first_ready_ms: 30_000 }
    }
}

/// Returns what a task's use is worth; `None`: the task does not count at all. `is_cpu`: the measurement is of CPU.
/// RAM does not rise for a moment while a task starts, so it counts at once.
#[must_use]
pub fn classify(seen: &Seen, is_cpu: bool, patience: &Patience) -> Option<Use> {
    if seen.is_gone {
        return None;
    }
    if seen.is_pending {
        return Some(Use::Unready);
    }
    let Some((amount, age, spans)) = seen.used else { return Some(Use::Missing) };
    let is_unready = match (seen.started, seen.ready) {
        _ if !is_cpu => false,
        (Some(started), Some((is_ready, since))) if started < patience.start_up_ms => {
            !is_ready || since < age + spans
        }
        (Some(started), Some((is_ready, since))) => {
            !is_ready && started < since + patience.first_ready_ms
        }
        (None, _) | (_, None) => true,
    };
    Some(if is_unready { Use::Unready } else { Use::Ready(amount) })
}
