//! What is said about a table beside a trace.

use traces_model::doctor::Finding;
use traces_model::examiner::Examiner;
use traces_model::extended_doctor::ExtendedDoctor;
use traces_model::history::History;
use warnings::{Counted, Note, Warning};

/// The findings about a table of speeds or a series.
#[derive(Debug)]
pub struct Remarks {
    /// How the table was read. Even a flawless table has such notes.
    notes: ExtendedDoctor,
    /// What was left out or may be wrong.
    pub(crate) warnings: Vec<Warning>,
}

/// Takes the findings that are `wanted` out of a report, and returns them as warnings.
fn take_as_warnings(
    report: &mut ExtendedDoctor,
    wanted: impl Fn(&Finding, Option<&Note>) -> bool,
) -> Vec<Warning> {
    let (taken, kept): (Vec<Finding>, _) =
        report.findings.iter().cloned().partition(|finding| wanted(finding, report.note(finding)));
    report.doctor.findings = kept;
    let warning = |finding: &Finding| Warning::TableFinding {
        finding: finding.code().to_owned(),
        description: report.line(finding),
    };
    taken.iter().map(warning).collect()
}

/// Takes the doubts out of a report, and returns them as warnings.
fn take_doubts_of(report: &mut ExtendedDoctor) -> Vec<Warning> {
    let mut warnings = Vec::new();
    for finding in std::mem::take(&mut report.doctor.findings) {
        match report.note(&finding).filter(|note| note.is_doubt()) {
            Some(note) => warnings
                .push(Warning::ReadingDoubt { file: finding.example.file, note: note.clone() }),
            None => report.doctor.findings.push(finding),
        }
    }
    warnings
}

/// Takes the notes that are doubts out of a history's report, and returns them as warnings.
#[must_use]
pub fn take_doubts(history: &mut History) -> Vec<Warning> {
    let mut report = history.extended_doctor();
    let warnings = take_doubts_of(&mut report);
    history.set_doctor(report);
    warnings
}

impl Remarks {
    pub(crate) fn of(examiner: Examiner) -> Self {
        let mut notes = examiner.finish();
        // The rows of such a table are not rows of the trace.
        notes.doctor.files.clear();
        let mut warnings = take_as_warnings(&mut notes, |finding, _| {
            finding.is_count() && Counted::of(finding.note) != Some(Counted::ExcludedRows)
        });
        warnings.extend(take_doubts_of(&mut notes));
        Self { notes, warnings }
    }

    /// Makes a warning of the note about unread columns.
    pub(crate) fn warn_of_unread_columns(&mut self) {
        let raised = take_as_warnings(&mut self.notes, |_, note| {
            matches!(note, Some(Note::UnreadColumns { .. }))
        });
        self.warnings.splice(..0, raised);
    }

    /// Returns the lines that say how the table was read.
    #[must_use]
    pub fn into_notes(self) -> Vec<String> {
        self.notes.lines(|_| true)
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
pub fn own_findings(history: &History) -> ExtendedDoctor {
    let is_bundled = crate::source::is_bundled(&history.source);
    history
        .extended_doctor()
        .only(|finding| !(is_bundled && finding.example.file.starts_with("google-2011-")))
}
