//! How much a replay prints: a summary, or with `--full` everything.

use terminal::counted;
use traces::{Doctor, Finding, FindingKind};
use warnings::{Note, Spelling};

/// Maximum number of lines of brief output, including the notes and warnings on standard error.
pub(crate) const BRIEF_LINES_MAX: usize = 25;

/// Maximum number of lines that brief output spends on the notes of the trace reader.
const BRIEF_NOTES_MAX: usize = 6;

/// The options that choose the [`Detail`].
#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct DetailArgs {
    /// Print a summary of at most 25 lines (the default).
    #[arg(long, overrides_with = "full", conflicts_with = "json")]
    brief: bool,
    /// Print all results and notes.
    #[arg(long, overrides_with = "brief")]
    full: bool,
}

impl DetailArgs {
    /// Returns the chosen detail. JSON output has everything.
    pub(crate) const fn detail(self, is_json: bool) -> Detail {
        if self.full || is_json { Detail::Full } else { Detail::Brief }
    }

    /// Whether the notes that even a flawless trace gets are printed.
    pub(crate) const fn prints_routine_notes(self) -> bool {
        self.full
    }
}

/// How much a replay prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    /// A summary that fits on a screen.
    Brief,
    /// Everything.
    Full,
}

impl Detail {
    /// Returns the notes of the trace reader that are printed before the replay starts.
    ///
    /// If brief output has no room for all notes, it keeps the most important ones.
    pub(crate) fn notes(self, doctor: &Doctor) -> Vec<String> {
        if self == Self::Full || doctor.findings.len() <= BRIEF_NOTES_MAX {
            return doctor.lines(|_| true);
        }
        let mut findings = Vec::from_iter(&doctor.findings);
        findings.sort_by_key(|finding| rank(finding, finding.note()));
        shortened(
            findings
                .into_iter()
                .map(|finding| doctor.line(finding, Spelling::CommandLine))
                .collect(),
            BRIEF_NOTES_MAX,
            "more note",
        )
    }
}

/// Returns the place of a note in brief output: what was lost, other doubts, and then how columns were found.
fn rank(finding: &Finding, note: Option<&Note>) -> u8 {
    use FindingKind::{
        BrokenOffFile, MissingCapacity, OrphanConstraint, OrphanMachine, SkippedRow, TitleLine,
    };

    match note {
        None if matches!(finding.kind, SkippedRow | BrokenOffFile) => 1,
        None if matches!(
            finding.kind,
            MissingCapacity | OrphanConstraint | OrphanMachine | TitleLine
        ) =>
        {
            2
        }
        Some(Note::GuessedColumns { .. }) => 4,
        Some(Note::UnreadColumns { .. }) => 5,
        None | Some(_) => 3,
    }
}

/// What a replay prints when it has ended.
#[derive(Debug)]
pub(crate) struct Printed {
    /// The text for standard output.
    pub(crate) text: String,
    /// The lines for standard error.
    pub(crate) warnings: Vec<String>,
}

/// Cuts a list to `line_count` lines, at least one. The last line then counts what is left out, as `noun`s.
pub(crate) fn shortened(mut lines: Vec<String>, line_count: usize, noun: &str) -> Vec<String> {
    if lines.len() > line_count.max(1) {
        let left_out = lines.split_off(line_count.saturating_sub(1));
        lines.push(format!("add --full to see {}", counted(left_out.len(), noun)));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shortened_list_counts_what_it_leaves_out() {
        let lines = ["a", "b", "c"].map(String::from).to_vec();
        assert_eq!(shortened(lines.clone(), 3, "more note"), lines);
        assert_eq!(shortened(lines, 2, "more note"), ["a", "add --full to see 2 more notes"]);
    }
}
