//! What is said about a table beside a trace.

use traces_model::doctor::{Doctor, Finding, Topic};
use traces_model::examiner::Examiner;
use traces_model::history::History;
use warnings::{Counted, Note, Spelling, Warning};

/// The findings about a table of speeds or a series.
#[derive(Debug)]
pub struct Remarks {
    /// How the table was read. Even a flawless table has such notes.
    notes: Doctor,
    /// What was left out or may be wrong.
    pub(crate) warnings: Vec<Warning>,
}

/// Takes the findings that are `wanted` out of a report, and returns them as warnings.
fn take_as_warnings(report: &mut Doctor, wanted: impl Fn(&Finding) -> bool) -> Vec<Warning> {
    let taken: Vec<Finding> = report.findings.extract_if(.., |finding| wanted(finding)).collect();
    let warning = |finding: &Finding| Warning::TableFinding {
        finding: finding.code(),
        description: report.line(finding, Spelling::CommandLine),
    };
    taken.iter().map(warning).collect()
}

/// Takes the notes that are doubts out of a report, and returns them as warnings.
#[must_use]
pub fn take_doubts(report: &mut Doctor) -> Vec<Warning> {
    let mut warnings = Vec::new();
    report.findings.retain(|finding| {
        let Some(note) = finding.note().filter(|note| note.is_doubt()) else { return true };
        let file = finding.example.file.clone();
        warnings.push(Warning::ReadingDoubt { file, note: note.clone() });
        false
    });
    warnings
}

impl Remarks {
    pub(crate) fn of(examiner: Examiner) -> Self {
        let mut notes = examiner.finish();
        // The rows of such a table are not rows of the trace.
        notes.files.clear();
        let mut warnings = take_as_warnings(&mut notes, |finding| {
            finding.is_count() && finding.topic != Topic::RowsWithOption(Counted::ExcludedRows)
        });
        warnings.extend(take_doubts(&mut notes));
        Self { notes, warnings }
    }

    /// Makes a warning of the note about unread columns.
    pub(crate) fn warn_of_unread_columns(&mut self) {
        let raised = take_as_warnings(&mut self.notes, |finding| {
            matches!(finding.note(), Some(Note::UnreadColumns { .. }))
        });
        self.warnings.splice(..0, raised);
    }

    /// Returns how the table was read, and the warnings.
    #[must_use]
    pub fn into_parts(self) -> (Doctor, Vec<Warning>) {
        (self.notes, self.warnings)
    }

    /// Adds the notes to those of a history, and returns the warnings.
    #[must_use]
    pub fn note_in(self, history: &mut History) -> Vec<Warning> {
        let new = self.notes.only(|finding| !history.doctor.findings.contains(finding));
        history.examine(|examiner| examiner.absorb(Examiner::of(new)));
        self.warnings
    }
}

/// Returns the findings about the user's own files. Those about a bundled trace are documented beside it.
#[must_use]
pub fn own_findings(history: &History) -> Doctor {
    let is_bundled = crate::source::is_bundled(&history.source);
    history
        .doctor
        .clone()
        .only(|finding| !(is_bundled && finding.example.file.starts_with("google-2011-")))
}
