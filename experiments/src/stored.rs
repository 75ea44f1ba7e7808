//! The folders that `experiments compare`, `replay` and `gpu` wrote up to release 0.6: "experiment results", format 1.
//!
//! Such a folder is self-contained HTML, CSV and JSON. Its files are compared with the hashes in its manifest, and its
//! runs are not repeated.

use std::path::Path;

use anyhow::{Context, ensure};
use serde::Deserialize;

use crate::manifest::OutputEntry;
use crate::output::MANIFEST;
use crate::verify::{Outcome, as_written};

/// What to tell a user who verifies such a folder.
pub const NOT_REPEATED: &str = "this report is no study, so its files are only compared with their checksums; \
                                release 0.6 can repeat its runs";

#[derive(Deserialize)]
struct Manifest {
    schema_version: u32,
    outputs: Vec<OutputEntry>,
}

/// Returns, for each deterministic file of the report in `folder`, whether the file is as it was written.
///
/// # Errors
/// If the folder has no manifest of format 1.
pub fn check(folder: &Path) -> anyhow::Result<Vec<(String, Outcome)>> {
    let path = folder.join(MANIFEST);
    let shown = path.display();
    let bytes = std::fs::read(&path).with_context(|| format!("cannot read `{shown}`"))?;
    let Manifest { schema_version, outputs } =
        serde_json::from_slice(&bytes).with_context(|| format!("`{shown}` is not a manifest"))?;
    ensure!(
        schema_version == 1,
        "`{shown}` has schema version {schema_version}; this program reads only version 1"
    );

    let files = outputs.iter().filter(|entry| entry.deterministic);
    Ok(files.map(|entry| (entry.name.clone(), as_written(folder, entry))).collect())
}
