//! The header by which a borglet tells a master which batch script makes a call.

use cell::borglet::{Incarnation, TaskKey};
use cell::live::script::ScriptRun;

/// Name of the header.
pub const HEADER: &str = "cell-script";

/// Returns the value of the header.
#[must_use]
pub fn write_header(run: ScriptRun) -> String {
    format!("{}/{}/{}", run.task.job, run.task.index, run.incarnation.0)
}

/// Reads the value of the header.
#[must_use]
pub fn read_header(value: &str) -> Option<ScriptRun> {
    let (job, rest) = value.split_once('/')?;
    let (index, incarnation) = rest.split_once('/')?;
    let task = TaskKey { job: job.parse().ok()?, index: index.parse().ok()? };
    Some(ScriptRun { task, incarnation: Incarnation(incarnation.parse().ok()?) })
}
