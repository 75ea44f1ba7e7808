//! The doctor's report with the values of its notes, for which the released [`Finding`] has no field.

use std::ops::Deref;

use serde::{Deserialize, Serialize};
use warnings::{Counted, Note, Spelling};

use crate::doctor::{Doctor, Example, Finding, StoredDoctor};
use crate::error::one_line;

/// A note, with the example of the finding that was made of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Told {
    pub(crate) example: Example,
    pub(crate) note: Note,
    /// The option that the note is about, in the place of a file.
    pub(crate) option: Option<String>,
}

/// The notes behind the findings of a [`Doctor`]. The doctor decides which of them are shown, and in which order.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Notes {
    pub(crate) told: Vec<Told>,
}

/// A report on a trace that each front end can put into its own words. Its serialised form is that of the trace cache.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct ExtendedDoctor {
    /// The report in its released form, which has the words of the command line.
    #[serde(with = "StoredDoctor")]
    pub doctor: Doctor,
    /// The notes behind its findings.
    pub notes: Notes,
}

impl Deref for ExtendedDoctor {
    type Target = Doctor;

    fn deref(&self) -> &Doctor {
        &self.doctor
    }
}

impl ExtendedDoctor {
    /// Joins a report and its notes.
    #[must_use]
    pub const fn new(doctor: Doctor, notes: Notes) -> Self {
        Self { doctor, notes }
    }

    /// Returns the note that a finding was made of; `None` if the finding counts something.
    #[must_use]
    pub fn note(&self, finding: &Finding) -> Option<&Note> {
        self.told(finding).map(|told| &told.note)
    }

    fn told(&self, finding: &Finding) -> Option<&Told> {
        self.notes.told.iter().find(|told| !finding.is_count() && told.example == finding.example)
    }

    /// Returns the line of one of the findings for a front end.
    #[must_use]
    pub fn spelled_line(&self, finding: &Finding, spelling: Spelling) -> String {
        if let Some(Told { example, note, option }) = self.told(finding) {
            let option = option.as_deref().map(|option| spelling.option(option));
            let subject = option.as_ref().unwrap_or(&example.file);
            return format!("{subject}: {}", one_line(&note.text(spelling)));
        }
        let counted = Counted::of(finding.note).map(|counted| counted.text(spelling));
        self.line_with(finding, counted.as_deref().unwrap_or(finding.note))
    }

    /// Returns the lines of all findings for a front end.
    #[must_use]
    pub fn spelled_lines(&self, spelling: Spelling) -> Vec<String> {
        self.findings.iter().map(|finding| self.spelled_line(finding, spelling)).collect()
    }

    /// Returns a report of only the findings that are `wanted`.
    #[must_use]
    pub fn only(mut self, wanted: impl Fn(&Finding) -> bool) -> Self {
        self.doctor.findings.retain(wanted);
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::ReadOptions;
    use crate::examiner::Examiner;
    use crate::finding::FindingKind;
    use crate::place::Place;

    fn examined() -> ExtendedDoctor {
        let mut examiner = Examiner::new(ReadOptions::default());
        examiner.tell("a --at b.csv", Note::LeadIn { hours: 3, arrival_count: 2 });
        examiner.tell_of_option("at", Note::Moment { hours: 1.5 });
        let place = Place { file: "tasks.csv".into(), line: 7 };
        let waiting = Counted::WaitingTasks.note();
        examiner.remark(FindingKind::WaitingTask, waiting, &place, || "task --x/0".to_owned());
        examiner.finish()
    }

    #[test]
    fn python_gets_its_own_names_of_options_and_the_users_text_as_it_is() {
        let lines = examined().spelled_lines(Spelling::Python);

        assert!(lines[0].starts_with("a --at b.csv: "), "{}", lines[0]);
        assert!(lines[0].contains(r#"; warm_up="3h" leaves"#), "{}", lines[0]);
        assert!(lines[1].starts_with("at: the tasks that run at 1.50 h"), "{}", lines[1]);
        assert!(
            lines[2]
                .ends_with(r#"(start="recorded" packs them), the first tasks.csv:7: task --x/0"#)
        );
    }

    #[test]
    fn the_released_report_has_the_codes_and_the_lines_of_the_command_line() {
        let extended = examined();

        let codes: Vec<&str> = extended.findings.iter().map(Finding::code).collect();
        assert_eq!(codes, ["lead_in", "moment", "waiting_task"]);
        assert_eq!(FindingKind::WaitingTask.note(), Counted::WaitingTasks.note());
        assert_eq!(extended.lines(|_| true), extended.spelled_lines(Spelling::CommandLine));
    }
}
