//! The doctor: a report on what is odd about a trace.
//!
//! A finding is not an error. It tells where the data was repaired, completed or left unexplained,
//! so that a figure computed from the trace can be judged. Findings are sorted by kind.

use std::borrow::Cow;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use warnings::{Counted, Note, Spelling};

use crate::error::one_line;
use crate::finding::FindingKind;

/// Options for reading a trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// Skips wrong rows and entries, and reads a damaged file as far as possible; the doctor counts
    /// both. Without this option, the first of them is an error.
    pub lenient: bool,
}

/// The first occurrence of a kind of finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Example {
    /// The file.
    pub file: String,
    /// The line, from 1.
    pub line: u64,
    /// Description of the occurrence, on one line.
    pub detail: String,
}

/// What a finding is about.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Topic {
    /// Rows or entries that are counted, described in the plural: [`FindingKind::note`], or a narrower case of it.
    Rows(Cow<'static, str>),
    /// The same, where the description names an option, which each front end spells in its own way.
    RowsWithOption(Counted),
    /// How a file was read. Such a finding counts nothing.
    Note {
        /// What the reader says.
        note: Note,
        /// The name of the option that the note is about, if it is not about a file.
        option: Option<String>,
    },
}

impl From<&'static str> for Topic {
    fn from(rows: &'static str) -> Self {
        Self::Rows(Cow::Borrowed(rows))
    }
}

impl From<Counted> for Topic {
    fn from(rows: Counted) -> Self {
        Self::RowsWithOption(rows)
    }
}

/// All occurrences of one oddity, or a note on how a file was read.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// The kind.
    pub kind: FindingKind,
    /// Number of occurrences, at least 1.
    pub count: u64,
    /// What was counted or noted.
    pub topic: Topic,
    /// The first occurrence.
    pub example: Example,
}

impl Finding {
    /// Returns the note that says how a file was read; `None` if the finding counts something.
    #[must_use]
    pub const fn note(&self) -> Option<&Note> {
        match &self.topic {
            Topic::Note { note, .. } => Some(note),
            Topic::Rows(_) | Topic::RowsWithOption(_) => None,
        }
    }

    /// Whether it counts something, and so has no note.
    #[must_use]
    pub const fn is_count(&self) -> bool {
        self.note().is_none()
    }

    /// Whether it is a [routine note](Note::is_routine), which is printed only on request.
    #[must_use]
    pub fn is_routine(&self) -> bool {
        self.note().is_some_and(Note::is_routine)
    }

    /// Returns the stable code of the finding's note, or the name of its kind if it counts something.
    #[must_use]
    pub fn code(&self) -> String {
        self.note().map_or_else(|| self.kind.name().to_owned(), Note::code)
    }

    /// Returns the description of what was counted, or the sentence of the note, for a front end.
    #[must_use]
    pub fn text(&self, spelling: Spelling) -> String {
        match &self.topic {
            Topic::Rows(rows) => rows.to_string(),
            Topic::RowsWithOption(rows) => rows.text(spelling),
            Topic::Note { note, .. } => one_line(&note.text(spelling)),
        }
    }
}

/// Number of rows read from one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRows {
    /// The file.
    pub file: String,
    /// Number of rows or entries that were read, with wrong ones but without the header.
    pub row_count: u64,
}

/// Report on a trace: what was read, and what is odd about it. Its serialised form is that of the trace cache.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Doctor {
    /// The files, in the order of reading.
    pub files: Vec<FileRows>,
    /// Findings in the order of their kinds. Each has a count of at least 1.
    pub findings: Vec<Finding>,
    /// Number of Kubernetes objects by kind, for kinds that are not read.
    pub unread_kinds: BTreeMap<String, u64>,
    /// Files and folders that were found but not read, each with its format or the reason, if
    /// known.
    pub unread_files: Vec<String>,
}

/// Maximum number of file names in one line. Our guess at what still reads well.
const NAMED_MAX: usize = 10;

impl Doctor {
    /// Returns the command line's text of each finding whose kind is `wanted`, with its count and first occurrence.
    #[must_use]
    pub fn lines(&self, wanted: impl Fn(FindingKind) -> bool) -> Vec<String> {
        let wanted = self.findings.iter().filter(|finding| wanted(finding.kind));
        wanted.map(|finding| self.line(finding, Spelling::CommandLine)).collect()
    }

    /// Returns the line of one of the findings for a front end.
    #[must_use]
    pub fn line(&self, finding: &Finding, spelling: Spelling) -> String {
        let Finding { kind, count, topic, example: Example { file, line, detail } } = finding;
        let text = finding.text(spelling);
        if let Topic::Note { option, .. } = topic {
            let option = option.as_deref().map(|option| spelling.option(option));
            return format!("{}: {text}", option.as_ref().unwrap_or(file));
        }
        if *kind == FindingKind::UnreadFile {
            return format!("{count} {text}: {}", self.unread_file_names());
        }
        if *kind == FindingKind::UnreadKind {
            // List every kind: one that is left out may be the one that matters.
            let kinds = self.unread_kinds.iter().map(|(kind, count)| format!("{count} {kind}"));
            let kinds: Vec<String> = kinds.collect();
            return format!("{count} {text}: {}; the first {file}:{line}", kinds.join(", "));
        }
        if detail.starts_with(file.as_str()) {
            // The detail is an error message, which already names its place.
            return format!("{count} {text}, the first {detail}");
        }
        format!("{count} {text}, the first {file}:{line}: {detail}")
    }

    /// Returns a report of only the findings that are `wanted`.
    #[must_use]
    pub fn only(mut self, wanted: impl Fn(&Finding) -> bool) -> Self {
        self.findings.retain(wanted);
        self
    }

    /// Lists the first unread files, and how many more there are.
    pub fn unread_file_names(&self) -> String {
        let more = self.unread_files.len().saturating_sub(NAMED_MAX);
        let names = self.unread_files.len().min(NAMED_MAX);
        let mut listed = self.unread_files[..names].join(", ");
        if more > 0 {
            listed.push_str(&format!(" and {more} more"));
        }
        listed
    }

    /// Returns the number of rows read from all files.
    #[must_use]
    pub fn row_count(&self) -> u64 {
        self.files.iter().map(|file| file.row_count).sum()
    }

    /// Returns how often a kind of finding occurred.
    #[must_use]
    pub fn count(&self, kind: FindingKind) -> u64 {
        self.findings.iter().filter(|it| it.kind == kind && it.is_count()).map(|it| it.count).sum()
    }
}
