//! Replays the rest of a log under another policy.
//!
//! Actions of users and machines are repeated at their recorded times: submissions, updates, kills,
//! quota, settings, machines that are added, removed, lost and drained, and reservations.
//! Operations that were refused in the recording are left out.
//!
//! The master's own decisions are made afresh. The fork's policy chooses places, in a pass at each
//! recorded entry that assigned tasks, and soon after any other change that may let more tasks be
//! placed. Evictions from lost and drained machines and of updated jobs, and migrations, are those that a master
//! would propose ([`borgmaster_core::evictions`]). [`State::apply`] is the only way in which the
//! fork's state changes.
//!
//! Tasks behave as in the recording: see `lives`.
//!
//! In: a cell file, the first and the last index, a policy and a seed. Out: how the recording and
//! the fork did. The same input gives the same report.
//!
//! Source: Borg (EuroSys '15) §3.1: Fauxmaster, "to debug failures", plan capacity and check
//! changes "before making [them] in a live cell".

mod clock;
mod lives;
mod replay;
mod side;

use cell::file::{CellFile, NotHeld};
use cell::live::{Entry, Op};
use scheduler::Policy;
use serde::Serialize;

use self::lives::Recording;
use self::replay::Replay;
pub use self::side::{Sample, SideReport, Waits};

/// The options of a fork.
#[derive(Clone, Debug)]
pub struct ForkOptions {
    /// The fork's policy.
    pub policy: Policy,
    /// Seed of ties and samples.
    pub seed: u64,
}

/// The results of the recording and of the fork.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ForkReport {
    /// Name of the cell.
    pub cell: String,
    /// Index of the entry after which the fork begins.
    pub from_index: u64,
    /// Index of the last entry.
    pub until_index: u64,
    /// Time between these two entries, in seconds.
    pub seconds: f64,
    /// The cell's policy at the beginning, from its settings.
    pub recorded_policy: String,
    /// The policy of the fork.
    pub policy: String,
    /// The seed.
    pub seed: u64,
    /// The results of the recording.
    pub recorded: SideReport,
    /// The results of the fork.
    pub fork: SideReport,
    /// Number of operations that succeeded in the recording and were refused in the fork.
    pub refused_operations: usize,
    /// Number of assignments that the fork's state refused.
    pub refused_assignments: usize,
    /// The hash of the fork's last state.
    pub fork_hash: String,
}

/// The reason why a log cannot be forked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForkError {
    /// The file does not hold an index.
    #[error(transparent)]
    NotHeld(#[from] NotHeld),
    /// The cell was restored inside the range, so later entries do not follow from earlier ones.
    #[error(
        "log entry {index} restored the cell from an earlier state: end the fork before it, or \
         begin at it"
    )]
    Restored {
        /// The entry.
        index: u64,
    },
}

/// Forks the log after the entry `from` and replays it up to the entry `until`.
///
/// # Errors
/// If the file does not hold one of these indexes, or the cell was restored between them.
pub fn fork(
    file: &CellFile,
    from: u64,
    until: u64,
    options: &ForkOptions,
) -> Result<ForkReport, ForkError> {
    let start = file.state_at(from)?;
    let log = file.log_between(from, until)?;
    let is_restored = |(_, entry): &&(u64, Option<Entry>)| {
        let mut commands = entry.iter().flat_map(|entry| &entry.commands);
        commands.any(|command| matches!(command.op, Op::RestoreFinish { .. }))
    };
    if let Some(&(index, _)) = log.iter().find(is_restored) {
        return Err(ForkError::Restored { index });
    }
    let recorded_policy = start.settings().policy.clone();
    let recording = Recording::of(&start, log);
    let begin = recording.side.begin;
    let end = recording.side.state.now();
    let replay = Replay::run(start, log, &recording, options);
    Ok(ForkReport {
        cell: file.cell_name().to_owned(),
        from_index: from,
        until_index: until,
        seconds: super::seconds(end.since_ms(begin)),
        recorded_policy,
        policy: options.policy.name().to_owned(),
        seed: options.seed,
        refused_operations: replay.refused_operations,
        refused_assignments: replay.side.refused_assignments,
        fork_hash: format!("{:032x}", replay.side.state.hash()),
        recorded: recording.side.report(),
        fork: replay.side.report(),
    })
}

#[cfg(test)]
mod tests;
