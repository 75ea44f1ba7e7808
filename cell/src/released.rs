//! The two sentences that released formats use as markers. No other module of this crate recognises a sentence.
//!
//! Neither marker can be reworded. Both are stored in the replicated state, whose types are closed and whose hash is fixed by
//! the rules version, and released borglets send one of them.

use crate::borglet::OUT_OF_DISK;

/// The first words of the reason why a task with `run.at_most_once` was not started again. Since release 0.4, states store
/// such an end as an [`ExitCause::StartFailed`](crate::borglet::ExitCause::StartFailed).
pub(crate) const AT_MOST_ONCE: &str = "it runs at most once";

/// Returns whether the stored reason of a failed start stands for a task that may not run a second time.
pub(crate) fn is_at_most_once(reason: &str) -> bool {
    reason.starts_with(AT_MOST_ONCE)
}

/// Returns whether a borglet's failed health check stands for a task that has used too much disk space.
pub(crate) fn is_out_of_disk(failed_check: &str) -> bool {
    failed_check.starts_with(OUT_OF_DISK)
}
