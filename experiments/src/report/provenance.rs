//! Where a report comes from and how to repeat it: the last section of every page.

use serde::Serialize;

/// The facts of a manifest that a page shows. The layout leaves out the fields that are empty.
#[derive(Debug, Serialize)]
pub(crate) struct Provenance<'a> {
    /// The report's folder as the user named it, quoted for a shell.
    pub folder: String,
    /// The command that verifies the report, if `experiments verify` cannot because a policy is in Python.
    pub python_command: Option<String>,
    /// Sentences that say which code and inputs the folder stores.
    pub stored: String,
    /// The files in the folder whose code a verification runs.
    pub code_files: Vec<String>,
    pub traces: Vec<ShownTrace<'a>>,
    pub inputs: Vec<ShownInput<'a>>,
    /// The commit of the program that did the runs.
    pub commit: &'a str,
    /// The SHA-256 of the program that did the runs.
    pub program: Option<&'a str>,
    /// Where and when the runs were done.
    pub facts: Vec<Fact>,
}

/// A trace that the runs have read.
#[derive(Debug, Serialize)]
pub(crate) struct ShownTrace<'a> {
    pub source: &'a str,
    pub sha256: &'a str,
}

/// A file that the runs have read.
#[derive(Debug, Serialize)]
pub(crate) struct ShownInput<'a> {
    pub path: &'a str,
    pub sha256: &'a str,
    /// Whether the report's folder holds a copy of the file.
    pub is_stored: bool,
}

/// An entry of a definition list.
#[derive(Debug, Serialize)]
pub(crate) struct Fact {
    pub term: &'static str,
    pub text: String,
}
