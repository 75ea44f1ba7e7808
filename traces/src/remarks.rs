//! What is said about a table beside a trace.

use traces_model::doctor::{Doctor, Examiner, Finding};
use traces_model::history::History;
use traces_model::topic::Topic;
use traces_tables::mapped::EXCLUDED_ROWS;
use warnings::Warning;

/// The findings about a table of speeds or a series.
#[derive(Debug)]
pub struct Remarks {
    /// How the table was read. Even a flawless table has such notes.
    notes: Vec<Finding>,
    /// What was left out or may be wrong.
    pub(crate) warnings: Vec<Warning>,
}

fn lines(findings: Vec<Finding>) -> Vec<String> {
    Doctor { findings, ..Doctor::default() }.lines(|_| true)
}

fn as_warnings(findings: Vec<Finding>) -> Vec<Warning> {
    let doctor = Doctor { findings, ..Doctor::default() };
    let warning = |finding: &Finding| Warning::TableFinding {
        finding: finding.code().to_owned(),
        description: doctor.line(finding),
    };
    doctor.findings.iter().map(warning).collect()
}

impl Remarks {
    pub(crate) fn of(examiner: Examiner) -> Self {
        let is_warning = |finding: &Finding| finding.is_count() && finding.note != EXCLUDED_ROWS;
        let (counted, notes) = examiner.finish().findings.into_iter().partition(is_warning);
        Self { notes, warnings: as_warnings(counted) }
    }

    /// Makes a warning of the note about unread columns.
    pub(crate) fn warn_of_unread_columns(&mut self) {
        let raised = self.notes.extract_if(.., |note| note.topic() == Some(Topic::UnreadColumns));
        self.warnings.splice(..0, as_warnings(raised.collect()));
    }

    /// Returns the lines that say how the table was read.
    #[must_use]
    pub fn into_notes(self) -> Vec<String> {
        lines(self.notes)
    }

    /// Adds the notes to those of a history, and returns the warnings.
    #[must_use]
    pub fn note_in(mut self, history: &mut History) -> Vec<Warning> {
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
