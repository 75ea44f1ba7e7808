//! The verification of a report: its folder is compared with a repetition of its runs.
//!
//! In: a [`Repetition`], which `study::repeat` has made. Out: a [`Verification`].
//! Nothing is written. [`crate::verify`] has the rules for a single file.

use std::path::Path;

use crate::manifest::{COMMIT, OutputEntry};
use crate::number::counted;
use crate::output::Output;
use crate::verify::{Outcome, as_written, outcomes};

/// What came out of repeating the runs of a report.
#[derive(Debug)]
pub(crate) struct Repetition {
    /// The files that the report's manifest lists.
    pub listed: Vec<OutputEntry>,
    /// The deterministic files of the new runs. `None` if only a sample of the runs was repeated.
    pub outputs: Option<Vec<Output>>,
    /// Further files of the manifest, which an earlier release has derived from the results by its own method.
    pub derived: Vec<OutputEntry>,
    /// Each repeated run compared with its stored results.
    pub runs: Vec<Check>,
}

/// A file or a run, and whether it is the same in the repetition.
#[derive(Debug)]
pub(crate) struct Check {
    pub name: String,
    pub outcome: Outcome,
}

/// The result of verifying a report.
#[derive(Debug)]
pub(crate) struct Verification {
    files: Vec<Check>,
    /// The sampled runs, or the runs that explain why a file differs.
    runs: Vec<Check>,
}

/// Compares the report in `folder` with its repetition. After a sample, files are only compared with their hashes.
pub(crate) fn verify(folder: &Path, repetition: Repetition) -> Verification {
    let Repetition { listed, outputs, derived, mut runs } = repetition;
    let by_hash = |entries: Vec<OutputEntry>| {
        let files = entries.into_iter().filter(|entry| entry.deterministic);
        files.map(|entry| Check { outcome: as_written(folder, &entry), name: entry.name })
    };
    let Some(outputs) = outputs else {
        return Verification { files: by_hash(listed).chain(by_hash(derived)).collect(), runs };
    };

    let files = outcomes(folder, &listed, &outputs).into_iter();
    let files: Vec<Check> =
        files.map(|(name, outcome)| Check { name, outcome }).chain(by_hash(derived)).collect();
    let has_failed = files.iter().any(|file| !file.outcome.holds());
    runs.retain(|run| has_failed && !run.outcome.holds());
    Verification { files, runs }
}

/// Tells the user if the stored runs were done by another `commit`, whose results may differ.
pub(crate) fn note_other_commit(commit: &str, note: &dyn Fn(&str)) {
    if commit != COMMIT {
        note(&format!("note: commit {commit} did the runs, and {COMMIT} made this program"));
    }
}

impl Verification {
    /// Takes the outcomes of files whose runs were not repeated.
    pub(crate) fn of_files(outcomes: Vec<(String, Outcome)>) -> Self {
        let files = outcomes.into_iter().map(|(name, outcome)| Check { name, outcome });
        Self { files: files.collect(), runs: Vec::new() }
    }

    /// Iterates over the files, and then over the runs.
    pub(crate) fn checks(&self) -> impl Iterator<Item = &Check> {
        self.files.iter().chain(&self.runs)
    }

    /// Whether the repetition has the report's data.
    pub(crate) fn holds(&self) -> bool {
        self.checks().all(|check| check.outcome.holds())
    }

    /// Returns a line for each check, and a summary that names the `folder`.
    pub(crate) fn text(&self, folder: &Path) -> String {
        let lines: String = self
            .checks()
            .map(|Check { name, outcome }| format!("{name:<26} {outcome}\n"))
            .collect();
        let failed = self.checks().filter(|check| !check.outcome.holds()).count();
        let redrawn = self.checks().filter(|check| check.outcome == Outcome::Redrawn).count();
        let verdict = match (failed, redrawn) {
            (0, 0) => "all the same".to_owned(),
            (0, _) => format!("all with the same data, {redrawn} drawn differently"),
            _ => format!("{failed} not the same"),
        };
        let noun = if self.runs.is_empty() { "file" } else { "check" };
        format!(
            "{lines}{}: {}, {verdict}\n",
            folder.display(),
            counted(self.checks().count(), noun)
        )
    }
}
