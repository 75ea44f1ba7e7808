//! How much a replay prints: `--brief`, `--full`, or what suits the standard output.

use std::io::{self, IsTerminal};

use terminal::counted;
use traces::{Doctor, FindingKind};

use crate::units::Units;
use crate::warnings::readable;

/// Maximum number of lines of brief output, including the notes and warnings on standard error.
pub const BRIEF_LINES_MAX: usize = 25;

/// Maximum number of lines that brief output spends on the notes of the trace reader.
const BRIEF_NOTES_MAX: usize = 6;

/// Phrases of the notes that even a flawless table gets, from the most to the least useful.
const ROUTINE_NOTES: [&str; 4] =
    [": columns ", ": unread columns", "clock begins at", "read in the format"];

/// The options that choose the [`Detail`].
#[derive(clap::Args, Clone, Copy, Debug, Default)]
pub struct DetailArgs {
    /// Print a summary of at most 25 lines (the default on a terminal).
    #[arg(long, overrides_with = "full", conflicts_with = "json")]
    brief: bool,
    /// Print all results and notes (the default in a pipe).
    #[arg(long, overrides_with = "brief")]
    full: bool,
}

impl DetailArgs {
    /// Returns the chosen detail. JSON output comes with all notes, also on a terminal.
    #[must_use]
    pub fn detail(self, is_json: bool) -> Detail {
        if self.full {
            Detail::Full
        } else if self.brief || !is_json && io::stdout().is_terminal() {
            Detail::Brief
        } else {
            Detail::Piped
        }
    }
}

/// How much a replay prints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// A summary that fits on a screen.
    Brief,
    /// Everything, formatted for a person.
    Full,
    /// Everything, in the released format that scripts may parse.
    Piped,
}

impl Detail {
    /// Returns how tables choose the units of durations.
    #[must_use]
    pub const fn units(self) -> Units {
        match self {
            Self::Brief | Self::Full => Units::PerColumn,
            Self::Piped => Units::PerValue,
        }
    }

    /// Returns the notes of the trace reader that are printed before the replay starts.
    ///
    /// If brief output has no room for all notes, it keeps the most important ones.
    #[must_use]
    pub fn notes(self, doctor: &Doctor) -> Vec<String> {
        let mut notes = doctor.lines(|_| true);
        if self == Self::Brief && notes.len() > BRIEF_NOTES_MAX {
            let lost_rows = doctor
                .lines(|kind| matches!(kind, FindingKind::SkippedRow | FindingKind::BrokenOffFile));
            notes.sort_by_key(|note| {
                let routine = ROUTINE_NOTES.iter().position(|phrase| note.contains(phrase));
                (
                    !note.contains(": in total "),
                    !lost_rows.contains(note),
                    !note.contains("left out"),
                    routine,
                )
            });
            notes = shortened(notes, BRIEF_NOTES_MAX, "more note");
        }
        notes.iter().map(|note| readable(note)).collect()
    }
}

/// What a replay prints when it has ended.
#[derive(Debug)]
pub struct Printed {
    /// The text for standard output.
    pub text: String,
    /// The lines for standard error.
    pub warnings: Vec<String>,
}

/// Cuts a list to `line_count` lines, at least one. The last line then counts what is left out, as `noun`s.
#[must_use]
pub fn shortened(mut lines: Vec<String>, line_count: usize, noun: &str) -> Vec<String> {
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
