//! The sentences of masters of releases 0.1 to 0.5, which send no typed cause. No other module recognises a master's sentence.
//!
//! The words are copies of what those releases send, so they stay as they are when today's master rewords a cause.

use cell::live::view::cause::Cause;
use cell::live::view::{PhaseKind, TaskStatus};

/// Returns the cause that an old master's sentence stands for. Only the causes that a client acts on are recognised.
pub(crate) fn cause_of(task: &TaskStatus) -> Option<Cause> {
    // The sentence of a running task is the output of its health check, which can be anything.
    if !matches!(task.phase, PhaseKind::Pending | PhaseKind::Failed) {
        return None;
    }
    let sentence = task.last_cause.as_deref()?;
    if sentence == "its machine is drained" {
        return Some(Cause::OwnMachineDrained);
    }
    let (_, error) = sentence.split_once("could not be started: ")?;
    Some(Cause::StartError { error: error.to_owned() })
}
