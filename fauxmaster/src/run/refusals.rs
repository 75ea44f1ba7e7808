//! The one place where a guess of a reader, a missing assumption or an invalid result ends a run.

use traces::Doctor;
use warnings::{Problem, Warning};

use super::{Edition, Run};

/// What a run lets pass. [`Warning::refusal`] says which warnings and notes are errors.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Strictness {
    /// A stored run of release 0.6 is never refused for its inputs, and gets warnings instead.
    pub edition: Edition,
    /// The value of `--lenient`.
    pub is_lenient: bool,
}

impl Strictness {
    /// Checks how files were read.
    ///
    /// # Errors
    /// If a reader had to guess.
    pub fn check_notes(self, doctor: &Doctor) -> Result<(), Problem> {
        self.refuse_first(
            doctor.findings.iter().filter_map(|finding| {
                finding.note()?.refusal(&finding.example.file, self.is_lenient)
            }),
        )
    }

    /// Checks the warnings of a run.
    ///
    /// # Errors
    /// If one of them makes its result doubtful or invalid.
    pub fn check_warnings<'a>(
        self,
        warnings: impl IntoIterator<Item = &'a Warning>,
    ) -> Result<(), Problem> {
        let warnings = warnings.into_iter();
        self.refuse_first(warnings.filter_map(|warning| warning.refusal(self.is_lenient)))
    }

    fn refuse_first(self, mut problems: impl Iterator<Item = Problem>) -> Result<(), Problem> {
        match self.edition {
            Edition::V0_6 => Ok(()),
            Edition::Current => problems.next().map_or(Ok(()), Err),
        }
    }
}

impl Run {
    /// Returns what the run lets pass.
    #[must_use]
    pub fn strictness(&self) -> Strictness {
        Strictness { edition: self.edition, is_lenient: self.lenient }
    }
}
