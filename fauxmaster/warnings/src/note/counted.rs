//! The rows that a reader counts, where their description names an option.

use std::sync::LazyLock;

use crate::words::{Spelling, fill};

/// A narrower case of a kind of finding. The readers describe all other cases themselves, because every front end has
/// the same words for those.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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

/// The description of each case, in the plural.
const SENTENCES: [(Counted, &str); 7] = [
    (
        Counted::WaitingTasks,
        "tasks that wait at that moment and are left out ({--start=recorded} packs them)",
    ),
    (Counted::ExcludedRows, "rows that `where` in {--columns} excludes"),
    (
        Counted::ContradictedDurations,
        "jobs whose duration is not end minus start, taken to run for their duration unless you add \
         {--columns=duration=-}",
    ),
    (
        Counted::EligibleWithoutTime,
        "jobs that arrive at their submission because `eligible` is not a time ({--columns=eligible=-} ignores the column)",
    ),
    (
        Counted::UnknownGpuTypes,
        "jobs that ask for a GPU type which none of their machines has, left out unless you add {--columns=gpu-type=-}",
    ),
    (
        Counted::ReducedToGpuType,
        "jobs that are too large for one GPU type's share of a node, and get only its cores and memory unless you add \
         {--columns=gpu-type=-}",
    ),
    (
        Counted::UnstatedMemory,
        "nodes with Slurm's default memory of 1 MiB, which {--columns=machine.ram=-} ignores",
    ),
];

impl Counted {
    /// Returns the case whose findings have this [`note`](Self::note).
    #[must_use]
    pub fn of(note: &str) -> Option<Self> {
        SENTENCES.iter().map(|&(case, _)| case).find(|case| case.note() == note)
    }

    /// Returns the description for the command line, which the released type of a finding has as its `note`.
    #[must_use]
    pub fn note(self) -> &'static str {
        static NOTES: LazyLock<[String; SENTENCES.len()]> =
            LazyLock::new(|| SENTENCES.map(|(case, _)| case.text(Spelling::CommandLine)));
        &NOTES[self.position()]
    }

    /// Returns the description for a front end.
    #[must_use]
    pub fn text(self, spelling: Spelling) -> String {
        let (_, sentence) = SENTENCES[self.position()];
        fill(sentence, &[], spelling)
    }

    fn position(self) -> usize {
        SENTENCES.iter().position(|&(case, _)| case == self).expect("each case has a sentence")
    }
}
