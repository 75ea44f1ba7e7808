//! What is said about a table beside a trace.

use traces_model::doctor::{Doctor, Examiner, Finding};
use traces_model::history::History;
use traces_tables::mapped::EXCLUDED_ROWS;

/// The findings about a table of speeds or a series.
#[derive(Debug)]
pub struct Remarks {
    /// How the table was read. Even a flawless table has such notes.
    notes: Vec<Finding>,
    /// What was left out or may be wrong.
    pub(crate) warnings: Vec<String>,
}

fn lines(findings: Vec<Finding>) -> Vec<String> {
    Doctor { findings, ..Doctor::default() }.lines(|_| true)
}

impl Remarks {
    pub(crate) fn of(examiner: Examiner) -> Self {
        let is_warning = |finding: &Finding| finding.is_count() && finding.note != EXCLUDED_ROWS;
        let (counted, notes) = examiner.finish().findings.into_iter().partition(is_warning);
        Self { notes, warnings: lines(counted) }
    }

    /// Makes a warning of the note about unread columns.
    pub(crate) fn warn_of_unread_columns(&mut self) {
        let raised = self.notes.extract_if(.., |note| note.lists_unread_columns());
        self.warnings.splice(..0, lines(raised.collect()));
    }

    /// Returns the lines that say how the table was read.
    #[must_use]
    pub fn into_notes(self) -> Vec<String> {
        lines(self.notes)
    }

    /// Adds the notes to those of a history, and returns the warnings.
    #[must_use]
    pub fn note_in(mut self, history: &mut History) -> Vec<String> {
        let findings = &mut history.doctor.findings;
        self.notes.retain(|note| !findings.contains(note));
        findings.extend(self.notes);
        findings.sort_by_key(|finding| finding.kind);
        self.warnings
    }
}

/// Returns the findings about the user's own files. Those about a bundled trace are documented beside it.
#[must_use]
pub fn own_findings(history: &History) -> Doctor {
    let mut doctor = history.doctor.clone();
    if crate::source::is_bundled(&history.source) {
        doctor.findings.retain(|finding| !finding.example.file.starts_with("google-2011-"));
    }
    doctor
}
