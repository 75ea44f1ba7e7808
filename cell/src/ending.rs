//! Why a run of a task ended, and whether the task or the cell caused that.
//!
//! [`ExitCause`], [`EvictCause`] and [`Report`] are closed types, so the types of this module travel beside them.
//! Snapshots store the enums by the position of their variants: add new variants at the end.

use std::collections::BTreeMap;
use std::ops::{Deref, Not};

use serde::{Deserialize, Serialize};

use crate::borglet::{ExitCause, Incarnation, Report};
use crate::live::EvictCause;

/// A fault of the cell that ended a run. It counts as an eviction, and not as a failure of the task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum CellFault {
    /// The machine was restarted while the task ran.
    Reboot,
    /// The task is gone from its machine, and nobody saw how it ended.
    Vanished,
    /// The borglet stopped the task, because it had not heard from a master for too long.
    Disconnected,
    /// The machine's disk was full, also without the task's own files.
    DiskFull,
    /// The machine ran out of memory, and the task was killed below its own limit.
    MemoryReclaimed,
    /// The task could not be started on a machine, and nothing shows that the task is to blame.
    StartFailed,
}

impl CellFault {
    /// Describes the fault for people. States store these words, so all replicas must word them alike.
    #[must_use]
    pub const fn text(self) -> &'static str {
        match self {
            Self::Reboot => "its machine was restarted",
            Self::Vanished => "it vanished from its machine",
            Self::Disconnected => "its machine heard from no master for too long",
            Self::DiskFull => "its machine's disk was full",
            Self::MemoryReclaimed => "its machine ran out of memory",
            Self::StartFailed => "its machine could not start it",
        }
    }

    /// Returns the released cause that stands for the fault in events.
    pub(crate) const fn evict_cause(self) -> EvictCause {
        match self {
            Self::DiskFull | Self::MemoryReclaimed => EvictCause::OutOfResources,
            Self::Reboot | Self::Vanished | Self::Disconnected | Self::StartFailed => {
                EvictCause::MachineLost
            }
        }
    }
}

/// Why a run of a task ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum EndCause {
    /// The program exited with code 0.
    Finished,
    /// The program exited with another code.
    ExitCode,
    /// A signal ended the program.
    Signal,
    /// The task needed more memory than it could have.
    OutOfMemory,
    /// The task failed its health check, or used too much disk space.
    Unhealthy,
    /// No machine could start the task.
    CannotStart,
    /// The task reached its job's time limit.
    TimeLimit,
    /// A user killed the task, its job shrank, or its gang ended.
    Killed,
    /// The master took the task off its machine.
    Evicted(EvictCause),
    /// A fault of the cell ended the run.
    Fault(CellFault),
}

impl EndCause {
    /// Returns the cause of an exit about which nothing else is known.
    pub(crate) const fn of_exit(exit: &ExitCause) -> Self {
        match exit {
            ExitCause::Finished => Self::Finished,
            ExitCause::Failed { .. } => Self::ExitCode,
            ExitCause::Signal { .. } => Self::Signal,
            ExitCause::OutOfMemory => Self::OutOfMemory,
            ExitCause::Unhealthy => Self::Unhealthy,
            ExitCause::StartFailed { .. } => Self::CannotStart,
            ExitCause::Stopped => Self::TimeLimit,
            ExitCause::Disconnected => Self::Fault(CellFault::Disconnected),
            ExitCause::Lost => Self::Fault(CellFault::Vanished),
        }
    }

    /// Returns whether the cell ended the run. All other ends are due to the task or to its owner.
    #[must_use]
    pub const fn is_of_cell(self) -> bool {
        matches!(self, Self::Evicted(_) | Self::Fault(_))
            && !matches!(self, Self::Evicted(EvictCause::Updated))
    }

    /// Returns the name for programs, such as `exit-code`, `preempted` or `reboot`.
    #[must_use]
    pub fn name(self) -> String {
        let value = serde_json::to_value(self).unwrap_or_default();
        let inner = value.as_object().and_then(|variant| variant.values().next());
        inner.unwrap_or(&value).as_str().unwrap_or_default().to_owned()
    }
}

/// What a borglet knows about the end of a run, in addition to its [`ExitCause`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EndFacts {
    /// The fault of the cell that ended the run, if there was one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<CellFault>,
    /// Time for which the program ran, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ran_ms: Option<u64>,
    /// Highest memory usage of the task, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub peak_ram_bytes: Option<u64>,
    /// Whether it is certain that the program never ran. A start can also fail just after the program has begun.
    #[serde(skip_serializing_if = "Not::not")]
    pub never_ran: bool,
}

/// A borglet's [`Report`], with what that type has no fields for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExtendedReport {
    /// The part that all versions know.
    pub report: Report,
    /// Facts about exited tasks of the report.
    pub ends: BTreeMap<Incarnation, EndFacts>,
    /// Whether the borglet's disk has no room for new tasks.
    pub is_disk_full: bool,
}

impl From<Report> for ExtendedReport {
    fn from(report: Report) -> Self {
        Self { report, ends: BTreeMap::new(), is_disk_full: false }
    }
}

impl Deref for ExtendedReport {
    type Target = Report;

    fn deref(&self) -> &Report {
        &self.report
    }
}
