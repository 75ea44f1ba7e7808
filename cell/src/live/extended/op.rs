//! Operations that are newer than [`Op`], and their envelope.
//!
//! Released programs read logs as lists of `Op` and apply them, so every operation has to be an `Op`, which can gain no
//! variant. The envelope is an [`Op::RestorePart`] at an offset that no saved state reaches: its bytes are the operation
//! as JSON, and its number names the permission. To a program that does not open it, it is a part that restores nothing.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ExtendedSettings, NamedSettings};
use crate::borglet::{Incarnation, TaskKey};
use crate::ending::EndFacts;
use crate::live::closure::ClosureChange;
use crate::live::script::{ScriptRun, StepEndpoint};
use crate::live::{Assignment, Blob, Capability, Destination, Needs, Op, Timestamp};

/// Operation on a cell that [`Op`] has no variant for. `Op::from` wraps it, and [`Op::extended`] unwraps it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ExtendedOp {
    /// Changes these of the [`ExtendedSettings`], and leaves the others.
    Set(NamedSettings),
    /// Moves running tasks and gives their room to waiting ones: all of that, or nothing.
    Migrate(Migration),
    /// Gives tasks that wait for the room at their places other places, where they start sooner. Each comes with the
    /// placement that is to end.
    Reassign(Vec<(Incarnation, Assignment)>),
    /// Adds facts to the exits that the next command of the same entry observes.
    DescribeEnds(BTreeMap<Incarnation, EndFacts>),
    /// Stops these placements, because they have run for as long as their jobs' time limits allow.
    TimeOut(BTreeMap<Incarnation, TaskKey>),
    /// Closes machines that do not work, and opens those that work again.
    Close(Vec<ClosureChange>),
    /// Prepares a state that may lack the cell's latest changes to take the machines over.
    Recover {
        /// Time of the state's last entry before the recovery.
        saved_at: Timestamp,
    },
    /// Stops a batch script, and lets it wait for another run.
    Requeue(ScriptRun),
    /// Publishes where a node of a batch script accepts job steps.
    OfferSteps(ScriptRun, StepEndpoint),
    /// Gives a new cell the defaults that version 6 of the rules has brought.
    UseNewDefaults,
    /// Takes a machine out of service, and lets its tasks finish.
    Cordon {
        /// Name of the machine.
        machine: String,
        /// Time for which batch tasks may stay, while other tasks leave at once; `None`: all tasks stay until they end.
        deadline_in_ms: Option<u64>,
    },
    /// Changes the time limit of a job, and nothing else.
    SetTimeLimit {
        /// Name of the job.
        job: String,
        /// The new limit, which counts from each task's start.
        seconds: u32,
    },
}

/// Moves, and the task or the gang that starts in the room that they free.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Migration {
    /// Running tasks, each with the placement that is to end and its new place.
    pub moves: Vec<(TaskKey, Incarnation, Destination)>,
    /// Assignments without victims, all of one job.
    pub starts: Vec<Assignment>,
}

impl ExtendedOp {
    /// Returns the name of the operation in errors and in the audit log.
    #[must_use]
    pub const fn name(&self) -> &'static str {
        match self {
            Self::Set(_) => "settings",
            Self::Migrate(_) => "migrate",
            Self::Reassign(_) => "reassign",
            Self::DescribeEnds(_) => "describe-ends",
            Self::TimeOut(_) => "time-out",
            Self::Close(_) => "close",
            Self::Recover { .. } => "recover",
            Self::Requeue(_) => "requeue",
            Self::OfferSteps(..) => "offer-steps",
            Self::UseNewDefaults => "use-new-defaults",
            Self::Cordon { .. } => "cordon",
            Self::SetTimeLimit { .. } => "time-limit",
        }
    }

    /// Returns the first version of the rules that has the operation.
    #[must_use]
    pub fn rules(&self) -> u32 {
        match self {
            Self::Set(changes) => {
                changes.keys().filter_map(|it| ExtendedSettings::rules_of(it)).fold(4, u32::max)
            }
            Self::Migrate(_) | Self::Reassign(_) => 4,
            Self::DescribeEnds(_)
            | Self::TimeOut(_)
            | Self::Close(_)
            | Self::Recover { .. }
            | Self::Requeue(_)
            | Self::OfferSteps(..) => 5,
            Self::UseNewDefaults | Self::Cordon { .. } | Self::SetTimeLimit { .. } => 6,
        }
    }

    /// Returns the permission that the operation needs.
    #[must_use]
    pub const fn needs(&self) -> Needs {
        match self {
            Self::Set(_) => Needs::Capability(Capability::Cell),
            Self::Cordon { .. } => Needs::Capability(Capability::Machines),
            Self::Requeue(_) | Self::OfferSteps(..) | Self::SetTimeLimit { .. } => Needs::Nothing,
            Self::UseNewDefaults
            | Self::Migrate(_)
            | Self::Reassign(_)
            | Self::DescribeEnds(_)
            | Self::TimeOut(_)
            | Self::Close(_)
            | Self::Recover { .. } => Needs::Master,
        }
    }
}

pub(in crate::live) const ENVELOPE_OFFSET: u64 = u64::MAX;

/// Permissions by the number of an envelope. Logs store that number, so new ones come last.
const NEEDS: [Needs; 4] = [
    Needs::Master,
    Needs::Capability(Capability::Cell),
    Needs::Nothing,
    Needs::Capability(Capability::Machines),
];

/// Returns the permission that an envelope names. [`Op::needs`] is a `const fn`, and cannot parse the bytes.
#[expect(clippy::cast_possible_truncation, reason = "the number is an index of `NEEDS`")]
pub(in crate::live) const fn needs_of_envelope(number: u64) -> Needs {
    if number < NEEDS.len() as u64 { NEEDS[number as usize] } else { Needs::Master }
}

impl From<ExtendedOp> for Op {
    fn from(op: ExtendedOp) -> Self {
        let number = (0..).zip(NEEDS).find(|it| it.1 == op.needs()).map(|it| it.0);
        let bytes = serde_json::to_vec(&op).expect("all keys of its maps are text");
        Self::RestorePart {
            restore: number.expect("`NEEDS` has the permission of every operation"),
            offset: ENVELOPE_OFFSET,
            data: Blob::from(&bytes[..]),
        }
    }
}

impl Op {
    /// Returns the operation in an envelope; `None` for every other operation. An envelope that cannot be read, or that
    /// names the wrong permission, is a part beyond the end of a saved state, and is rejected as such.
    #[must_use]
    pub fn extended(&self) -> Option<ExtendedOp> {
        let Self::RestorePart { offset: ENVELOPE_OFFSET, data, .. } = self else { return None };
        let op: ExtendedOp = serde_json::from_slice(data.bytes()).ok()?;
        (op.needs() == self.needs()).then_some(op)
    }
}
