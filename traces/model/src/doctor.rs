//! The doctor: a report on what is odd about a trace.
//!
//! A finding is not an error. It tells where the data was repaired, completed or left unexplained,
//! so that a figure computed from the trace can be judged. Findings are sorted by kind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::finding::FindingKind;
/// The `note` of a finding that counts nothing has these words, and then its code.
const TOLD: &str = "how the file is read: ";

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

/// All findings of one kind.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// The kind.
    pub kind: FindingKind,
    /// Number of occurrences, at least 1.
    pub count: u64,
    /// What was counted: [`FindingKind::note`], or a narrower case of it.
    pub note: &'static str,
    /// The first occurrence.
    pub example: Example,
}

impl Finding {
    /// Whether it counts something. If not, its example says how a file was read.
    #[must_use]
    pub fn is_count(&self) -> bool {
        !self.note.starts_with(TOLD)
    }

    /// Returns the stable code of the finding's note, or the name of its kind if it counts something. This is unstable.
    #[must_use]
    pub fn code(&self) -> &'static str {
        self.note.strip_prefix(TOLD).unwrap_or(self.kind.name())
    }
}

/// Returns the `note` of a finding for the life of the process. No note has a user's text, so there are few.
fn interned(note: String) -> &'static str {
    static NOTES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut notes = NOTES.lock().unwrap_or_else(PoisonError::into_inner);
    notes.get(&*note).copied().unwrap_or_else(|| {
        let note = &*note.leak();
        notes.insert(note);
        note
    })
}

/// Returns the `note` of the findings that have this code, and count nothing.
pub(crate) fn note_of_code(code: &str) -> &'static str {
    interned(format!("{TOLD}{code}"))
}

/// Number of rows read from one file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileRows {
    /// The file.
    pub file: String,
    /// Number of rows or entries that were read, with wrong ones but without the header.
    pub row_count: u64,
}

/// Report on a trace: what was read, and what is odd about it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Doctor {
    /// The files, in the order of reading.
    pub files: Vec<FileRows>,
    /// Findings in the order of their kinds. Each has a count of at least 1.
    pub findings: Vec<Finding>,
    /// Number of Kubernetes objects by kind, for kinds that are not read.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub unread_kinds: BTreeMap<String, u64>,
    /// Files and folders that were found but not read, each with its format or the reason, if
    /// known.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unread_files: Vec<String>,
}

/// Maximum number of file names in one line. Our guess at what still reads well.
const NAMED_MAX: usize = 10;

impl Doctor {
    /// Returns one line for each kind of finding that is `wanted`, with its count and first
    /// occurrence.
    #[must_use]
    pub fn lines(&self, wanted: impl Fn(FindingKind) -> bool) -> Vec<String> {
        let wanted = self.findings.iter().filter(|finding| wanted(finding.kind));
        wanted.map(|finding| self.line(finding)).collect()
    }

    /// Returns the line of one of the findings. This is unstable.
    #[must_use]
    pub fn line(&self, finding: &Finding) -> String {
        self.line_with(finding, finding.note)
    }

    /// Does the same with other words for what was counted.
    pub(crate) fn line_with(&self, finding: &Finding, note: &str) -> String {
        let Finding { kind, count, example: Example { file, line, detail }, .. } = finding;
        if !finding.is_count() {
            return format!("{file}: {detail}");
        }
        if *kind == FindingKind::UnreadFile {
            return format!("{count} {note}: {}", self.unread_file_names());
        }
        if *kind == FindingKind::UnreadKind {
            // List every kind: one that is left out may be the one that matters.
            let kinds = self.unread_kinds.iter().map(|(kind, count)| format!("{count} {kind}"));
            let kinds: Vec<String> = kinds.collect();
            return format!("{count} {note}: {}; the first {file}:{line}", kinds.join(", "));
        }
        if detail.starts_with(file.as_str()) {
            // The detail is an error message, which already names its place.
            return format!("{count} {note}, the first {detail}");
        }
        format!("{count} {note}, the first {file}:{line}: {detail}")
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

/// For `#[serde(with)]` on a [`Doctor`], whose own form leaves out empty fields, which only JSON can tell.
#[derive(Debug, Serialize, Deserialize)]
#[serde(remote = "Doctor")]
pub struct StoredDoctor {
    files: Vec<FileRows>,
    #[serde(serialize_with = "store_findings", deserialize_with = "findings")]
    findings: Vec<Finding>,
    unread_kinds: BTreeMap<String, u64>,
    unread_files: Vec<String>,
}

fn store_findings<S: Serializer>(findings: &[Finding], serializer: S) -> Result<S::Ok, S::Error> {
    let fields = |Finding { kind, count, note, example }| (kind, count, note, example);
    serializer.collect_seq(findings.iter().cloned().map(fields))
}

fn findings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Finding>, D::Error> {
    let stored = Vec::<(FindingKind, u64, String, Example)>::deserialize(deserializer)?;
    let finding =
        |(kind, count, note, example)| Finding { kind, count, note: interned(note), example };
    Ok(stored.into_iter().map(finding).collect())
}
