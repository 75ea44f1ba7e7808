//! Compares the deterministic files of a report with those of a new run, for the verification of any report.
//!
//! In: a report's folder and manifest, and the deterministic files of a run with the same flags.
//! Out: a finding for each file. Nothing is written.

use std::collections::BTreeSet;
use std::fmt;
use std::fs;
use std::path::Path;

use crate::chart::HAS_PDF;
use crate::manifest::OutputEntry;
use crate::output::{Output, sha256};

/// Result of comparing a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The file is the same in the new run.
    Same,
    /// The file was changed after the report was written: its hash is not that of the manifest.
    Changed,
    /// The file is as it was written, but the new run gives another.
    Differs,
    /// The file is missing from the report.
    Missing,
    /// The manifest lists the file as deterministic, but the new run does not make it.
    NotMade,
    /// The file is the same in the new run, but the manifest does not list it with this hash.
    NotListed,
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Same => "same",
            Self::Changed => "CHANGED since the report was written",
            Self::Differs => "DIFFERS from the new run",
            Self::Missing => "MISSING",
            Self::NotMade => "NOT MADE by the new run",
            Self::NotListed => "NOT LISTED in the manifest with this hash",
        })
    }
}

/// Error: the trace is not the one from which the report was made.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("trace {trace} has changed: its SHA-256 is {found}, but the manifest has {listed}")]
pub struct TraceChanged {
    /// Source of the trace.
    pub trace: String,
    /// Hash in the manifest.
    pub listed: String,
    /// Hash of the trace as it is now.
    pub found: String,
}

/// Result of comparing a file, which tells data from how it is drawn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// What comparing the bytes has found.
    Bytes(Finding),
    /// A figure or LaTeX table is as it was written, and all data is the same, but this version draws it
    /// differently.
    Redrawn,
    /// The file is as it was written. It was not made again: this build writes no PDF, only a sample of the
    /// runs was repeated, or an earlier release has derived the file by its own method.
    Unchanged,
}

impl Outcome {
    /// Whether nothing speaks against the file.
    #[must_use]
    pub fn holds(self) -> bool {
        matches!(self, Self::Bytes(Finding::Same) | Self::Redrawn | Self::Unchanged)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Bytes(finding) => finding.fmt(f),
            Self::Redrawn => f.write_str("drawn differently, from the same data"),
            Self::Unchanged => f.write_str("unchanged, not made again"),
        }
    }
}

/// Compares the `listed` files in `folder` with the deterministic outputs of a new run, byte for byte.
#[must_use]
pub fn outcomes(
    folder: &Path,
    listed: &[OutputEntry],
    outputs: &[Output],
) -> Vec<(String, Outcome)> {
    let made: BTreeSet<&str> = outputs.iter().map(|output| output.name.as_str()).collect();
    let is_drawing =
        |name: &str| [".svg", ".pdf", ".tex"].iter().any(|ending| name.ends_with(ending));
    // Earlier versions wrote a figure as SVG alone, and no LaTeX.
    let is_newer = |name: &str| {
        let is_of_figure =
            name.strip_suffix(".csv").is_some_and(|it| made.contains(&*format!("{it}.svg")));
        (is_of_figure || name.ends_with(".pdf") || name.ends_with(".tex"))
            && listed.iter().all(|it| it.name != name)
    };
    let compared = outputs.iter().filter(|output| !is_newer(&output.name));
    let mut all: Vec<_> =
        compared.map(|it| (it.name.clone(), Outcome::Bytes(compare(folder, listed, it)))).collect();
    for entry in listed.iter().filter(|it| it.deterministic && !made.contains(it.name.as_str())) {
        let is_left_out = !HAS_PDF && entry.name.ends_with(".pdf");
        let outcome =
            if is_left_out { as_written(folder, entry) } else { Outcome::Bytes(Finding::NotMade) };
        all.push((entry.name.clone(), outcome));
    }
    if all.iter().all(|(name, outcome)| is_drawing(name) || outcome.holds()) {
        let differing = all.iter_mut().filter(|it| it.1 == Outcome::Bytes(Finding::Differs));
        differing.for_each(|it| it.1 = Outcome::Redrawn);
    }
    all
}

/// Compares a file with its hash in the manifest.
pub(crate) fn as_written(folder: &Path, entry: &OutputEntry) -> Outcome {
    match fs::read(folder.join(&entry.name)) {
        Ok(bytes) if sha256(&bytes) == entry.sha256 => Outcome::Unchanged,
        Ok(_) => Outcome::Bytes(Finding::Changed),
        Err(_) => Outcome::Bytes(Finding::Missing),
    }
}

fn compare(folder: &Path, listed: &[OutputEntry], output: &Output) -> Finding {
    let Ok(bytes) = fs::read(folder.join(&output.name)) else {
        return Finding::Missing;
    };
    let listed = listed.iter().find(|entry| entry.name == output.name);
    let is_listed = listed.is_some_and(|entry| entry.sha256 == sha256(&bytes));
    match (bytes == output.bytes, is_listed) {
        (true, true) => Finding::Same,
        (true, false) => Finding::NotListed,
        (false, true) => Finding::Differs,
        (false, false) => Finding::Changed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn output(name: &str, text: &str) -> Output {
        Output { name: name.to_owned(), bytes: text.as_bytes().to_vec(), deterministic: true }
    }

    #[test]
    fn every_way_to_differ_is_found() {
        let folder = tempfile::tempdir().unwrap();
        let reported = [output("a", "1"), output("b", "1"), output("c", "1"), output("d", "1")];
        let listed: Vec<OutputEntry> = reported.iter().map(OutputEntry::from).collect();
        for output in &reported {
            fs::write(folder.path().join(&output.name), &output.bytes).unwrap();
        }
        fs::write(folder.path().join("b"), "x").unwrap();
        fs::remove_file(folder.path().join("c")).unwrap();
        fs::write(folder.path().join("e"), "2").unwrap();
        let again = [
            output("a", "1"),
            output("b", "1"),
            output("c", "1"),
            output("d", "2"),
            output("e", "2"),
        ];
        let findings: Vec<Outcome> = outcomes(folder.path(), &listed, &again)
            .into_iter()
            .map(|(_, outcome)| outcome)
            .collect();
        let expected = [
            Finding::Same,
            Finding::Changed,
            Finding::Missing,
            Finding::Differs,
            Finding::NotListed,
        ];
        assert_eq!(findings, expected.map(Outcome::Bytes));
        let findings = outcomes(folder.path(), &listed, &again[..3]);
        assert_eq!(findings[3], ("d".to_owned(), Outcome::Bytes(Finding::NotMade)));
    }

    #[test]
    fn a_figure_is_only_drawn_differently_while_all_data_is_the_same() {
        let folder = tempfile::tempdir().unwrap();
        let stored = [output("results.csv", "1"), output("f.svg", "old")];
        stored.iter().for_each(|it| fs::write(folder.path().join(&it.name), &it.bytes).unwrap());
        let listed: Vec<OutputEntry> = stored.iter().map(OutputEntry::from).collect();
        let found = |data: &str| -> Vec<Outcome> {
            let again = [
                output("results.csv", data),
                output("f.svg", "new"),
                output("f.csv", ""),
                output("f.pdf", ""),
            ];
            outcomes(folder.path(), &listed, &again).into_iter().map(|it| it.1).collect()
        };
        assert_eq!(found("1"), [Outcome::Bytes(Finding::Same), Outcome::Redrawn]);
        assert_eq!(found("2"), [Outcome::Bytes(Finding::Differs); 2]);
        fs::write(folder.path().join("f.svg"), "edited").unwrap();
        assert_eq!(found("1")[1], Outcome::Bytes(Finding::Changed));
    }
}
