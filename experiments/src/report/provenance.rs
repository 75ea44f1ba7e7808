//! Where a report comes from and how to repeat it: the last section of every page.

use serde::Serialize;

use crate::host::Host;
use crate::manifest::{Manifest, OutputEntry, OwnPolicies};
use crate::number::{counted, decimal};
use crate::shell::quoted;

/// The facts of a manifest that a page shows. The layout leaves out the fields that are empty.
#[derive(Debug, Default, Serialize)]
pub(crate) struct Provenance<'a> {
    /// The report's folder as the user named it, quoted for a shell.
    pub folder: String,
    /// The command that verifies the report, if `experiments verify` cannot because a policy is in Python.
    pub python_command: Option<String>,
    /// The policies whose source the page shows.
    pub own_policies: Option<&'a OwnPolicies>,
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
    /// The files that the page lists with their hashes.
    pub outputs: &'a [OutputEntry],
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

impl<'a> Provenance<'a> {
    /// Describes a report of `compare`, `gpu` or `replay`. `folder` is the report's folder as the user named it.
    pub(crate) fn of<F>(manifest: &'a Manifest<F>, folder: &str) -> Self {
        let Host { cpu_model, core_count, os } = &manifest.host;
        let cores = counted(*core_count, "core");
        let threads = counted(manifest.thread_count, "thread");
        let seconds = decimal(manifest.wall_seconds, 1);
        let trace = &manifest.trace;
        Self {
            folder: quoted(folder),
            python_command: manifest.own_policies.as_ref().map(|_| verify_in_python(folder)),
            own_policies: manifest.own_policies.as_ref(),
            traces: vec![ShownTrace { source: &trace.source, sha256: &trace.sha256 }],
            commit: &manifest.commit,
            facts: vec![
                Fact { term: "Host", text: format!("{cpu_model}, {cores}, {threads}; {os}") },
                Fact {
                    term: "Run",
                    text: format!("started {}, took {seconds} s", manifest.started),
                },
            ],
            outputs: &manifest.outputs,
            ..Self::default()
        }
    }
}

/// Returns the shell command that verifies a folder with the Python package.
fn verify_in_python(folder: &str) -> String {
    // A JSON string is a Python string too.
    let folder = serde_json::Value::from(folder);
    let program = format!("import fauxmaster; print(fauxmaster.verify({folder}))");
    format!("python -c {}", quoted(&program))
}
