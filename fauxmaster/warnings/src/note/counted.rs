//! The rows that a reader counts, where their description names an option.

use serde::{Deserialize, Serialize};

use crate::words::{Spelling, fill};

/// A narrower case of a kind of finding. The readers describe all other cases themselves, because every front end has
/// the same words for those.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Counted {
    /// Tasks that wait at the moment of a snapshot.
    WaitingTasks,
    /// Rows that the user has excluded.
    ExcludedRows,
    /// Jobs whose duration contradicts their start and end.
    ContradictedDurations,
    /// Jobs whose column `eligible` holds no time.
    EligibleWithoutTime,
    /// Jobs that ask for an unknown type of GPU.
    UnknownGpuTypes,
    /// Jobs that get less than they ask for, because their node is divided by GPU types.
    ReducedToGpuType,
    /// Nodes of Slurm whose memory was never set.
    UnstatedMemory,
}

impl Counted {
    /// Returns the description for a front end.
    #[must_use]
    pub fn text(self, spelling: Spelling) -> String {
        fill(self.sentence(), &[], spelling)
    }

    /// Returns the description, in the plural.
    const fn sentence(self) -> &'static str {
        match self {
            Self::WaitingTasks => {
                "tasks that wait at that moment and are left out ({--start=recorded} packs them)"
            }
            Self::ExcludedRows => "rows that `where` in {--columns} excludes",
            Self::ContradictedDurations => {
                "jobs whose duration is not end minus start, taken to run for their duration unless you add \
                 {--columns=duration=-}"
            }
            Self::EligibleWithoutTime => {
                "jobs that arrive at their submission because `eligible` is not a time ({--columns=eligible=-} ignores the column)"
            }
            Self::UnknownGpuTypes => {
                "jobs that ask for a GPU type which none of their machines has, left out unless you add {--columns=gpu-type=-}"
            }
            Self::ReducedToGpuType => {
                "jobs that are too large for one GPU type's share of a node, and get only its cores and memory unless you add \
                 {--columns=gpu-type=-}"
            }
            Self::UnstatedMemory => {
                "nodes with Slurm's default memory of 1 MiB, which {--columns=machine.ram=-} ignores"
            }
        }
    }
}
