//! The values of options that are one of a few words.

use clap::ValueEnum;
use serde::{Deserialize, Serialize};

/// The state from which a replay begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum InitialState {
    /// The initial tasks run on their recorded machines.
    Recorded,
    /// The policy places the initial tasks, by priority and queue order; pinned tasks stay.
    Empty,
}

/// Settings that were fitted to a trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
#[non_exhaustive]
pub enum Preset {
    /// A fit of borg-hybrid to the totals of hours 7 to 14 of Google's cell of 2011.
    #[value(name = "google-2011")]
    Google2011,
}

/// Effect of an eviction on the work of a task.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum AfterEvictionName {
    /// The task goes on where it was.
    Continue,
    /// The task begins anew.
    Restart,
}

/// Treatment of tasks that never ran in the recording.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NeverRanName {
    /// Tasks are counted, but not offered to the policy.
    Hold,
    /// Tasks are offered to the policy, and run for as long as tasks like them.
    Offer,
}

/// When jobs arrive and end that a controller begins and ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ChildrenName {
    /// Closed loop (alias `closed-loop`): as the controller runs and ends in the replay.
    #[value(alias = "closed-loop")]
    Follow,
    /// Open loop (alias `open-loop`): at the recorded times.
    #[value(alias = "open-loop")]
    Open,
}

/// How closely reservations follow what tasks use: Borg's three settings (EuroSys '15, figure 12). The
/// paper does not give their margins; those here are our guesses, with the master's own in the middle.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReclaimName {
    /// 30 % above usage.
    Baseline,
    /// 15 % above usage.
    Medium,
    /// 5 % above usage.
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
#[non_exhaustive]
pub enum RackName {
    /// A gang waits until one rack holds it.
    Required,
    /// A gang takes as few racks as it can.
    Preferred,
}

/// How conflicts are detected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum ConflictsName {
    /// The task no longer fits there.
    Fine,
    /// Also any task that has started there since the snapshot.
    Coarse,
}

/// How transactions are committed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum CommitName {
    /// The claims without a conflict.
    Incremental,
    /// Nothing.
    AllOrNothing,
}

/// The rules by which tasks queue, stop and start.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum RulesName {
    /// A victim goes to the back of its queue, and nothing takes time.
    Replay,
    /// Those of a live cell.
    Master,
}
