//! The values of options that are one of a few words.

use clap::ValueEnum;
use scheduler::stage::Preemption;
use serde::{Deserialize, Serialize};

/// The time at which the averages over time end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AveragesEnd {
    /// Average until the end of the replay.
    End,
    /// Average until nothing arrives any more.
    Arrivals,
}

/// The clock on which a batch job reads its measured usage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UsageClock {
    /// A job uses what the table has for the present time.
    Trace,
    /// A job uses what it used when it had done as much of its work.
    Progress,
}

/// The state from which a replay begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum InitialState {
    /// The initial tasks run on their recorded machines.
    Recorded,
    /// The policy places the initial tasks, by priority and queue order. Tasks pinned to a machine stay there.
    Empty,
}

/// Settings that were fitted to a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Preset {
    /// Fitted so that borg-hybrid approximates the totals of hours 7 to 14 of Google's 2011 trace.
    #[value(name = "google-2011")]
    Google2011,
}

/// Effect of an eviction on the work of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AfterEvictionName {
    /// The task keeps its progress.
    Continue,
    /// The task loses its progress and starts over.
    Restart,
    /// A preempted task keeps its progress, and one that loses its machine starts over.
    Suspend,
}

/// The rule that chooses the victims of a preemption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum PreemptionName {
    /// The policy's own rule.
    Policy,
    /// Evict the lowest priority, and then as few tasks as possible.
    Borg,
    /// Evict the lowest priority, and then the tasks that started last.
    Kubernetes,
    /// Evict random lower-priority tasks on a random machine.
    Random,
    /// Evict no task for a higher priority.
    Never,
}

impl From<PreemptionName> for Preemption {
    fn from(name: PreemptionName) -> Self {
        match name {
            PreemptionName::Policy => Self::Policy,
            PreemptionName::Borg => Self::Borg,
            PreemptionName::Kubernetes => Self::Kubernetes,
            PreemptionName::Random => Self::Random,
            PreemptionName::Never => Self::Never,
        }
    }
}

/// Treatment of tasks that never ran in the recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NeverRanName {
    /// Count these tasks, but do not schedule them.
    Hold,
    /// Schedule these tasks, with the run times of similar tasks.
    Offer,
}

/// When jobs arrive and end that a controller begins and ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChildrenName {
    /// Child jobs follow their controller's progress in the replay (alias `closed-loop`).
    #[value(alias = "closed-loop")]
    Follow,
    /// Child jobs arrive and end at their recorded times (alias `open-loop`).
    #[value(alias = "open-loop")]
    Open,
}

/// How closely reservations follow what tasks use: Borg's three settings (EuroSys '15, figure 12). The
/// paper does not give their margins; those here are our guesses, with the master's own in the middle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReclaimName {
    /// Reserve 30 % more than the task uses.
    Baseline,
    /// Reserve 15 % more than the task uses.
    Medium,
    /// Reserve 5 % more than the task uses, the most aggressive setting.
    Aggressive,
}

impl ReclaimName {
    pub(super) const fn margin_permille(self) -> u64 {
        match self {
            Self::Baseline => 300,
            Self::Medium => 150,
            Self::Aggressive => 50,
        }
    }
}

/// A gang's wish for one rack.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RackName {
    /// A gang waits until it fits in one rack.
    Required,
    /// A gang uses as few racks as possible.
    Preferred,
}

/// How conflicts are detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ConflictsName {
    /// A placement conflicts only if the task no longer fits on the machine.
    Fine,
    /// A placement also conflicts if any task has started on the machine since the scheduler's snapshot.
    Coarse,
}

/// How transactions are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CommitName {
    /// Commit the placements that have no conflict.
    Incremental,
    /// Reject the whole transaction.
    AllOrNothing,
}

/// The rules by which tasks queue, stop and start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RulesName {
    /// A preempted task goes to the back of its queue, and tasks start and stop instantly.
    Replay,
    /// Follow the rules of a live cell's master in release 0.5.
    Master,
    /// Follow the rules of a live cell's master today, which break ties between victims by run time.
    #[value(name = "master-6")]
    #[serde(rename = "master-6")]
    Master6,
}
