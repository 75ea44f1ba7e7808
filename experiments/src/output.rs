//! The files of a report as bytes: their names, their content, and whether every run gives the same bytes.

use serde::Serialize;
use sha2::{Digest, Sha256};

/// Name of the page.
pub const PAGE: &str = "index.html";
/// Name of the manifest, which lists all other files.
pub const MANIFEST: &str = "manifest.json";
pub(crate) const RESULTS_CSV: &str = "results.csv";

/// File of a report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Output {
    /// Name of the file.
    pub name: String,
    /// Content of the file.
    pub bytes: Vec<u8>,
    /// Whether every run with the same flags gives the same bytes.
    pub deterministic: bool,
}

impl Output {
    /// Makes a file that is the same on every run.
    pub(crate) fn fixed(name: impl Into<String>, bytes: Vec<u8>) -> Self {
        Self { name: name.into(), bytes, deterministic: true }
    }

    /// Returns the SHA-256 of the content, in hexadecimal.
    #[must_use]
    pub fn sha256(&self) -> String {
        sha256(&self.bytes)
    }
}

/// Returns the SHA-256 of `bytes`, in hexadecimal.
#[must_use]
pub fn sha256(bytes: &[u8]) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Formats a value as indented JSON that ends with a line feed.
#[must_use]
pub fn json<T: Serialize>(value: &T) -> Vec<u8> {
    let mut bytes =
        serde_json::to_vec_pretty(value).expect("keys are strings, and no value refuses");
    bytes.push(b'\n');
    bytes
}

pub(crate) fn csv<R: Serialize>(rows: &[R]) -> Vec<u8> {
    let mut writer = csv::Writer::from_writer(Vec::new());
    for row in rows {
        writer.serialize(row).expect("rows are flat, and memory does not refuse");
    }
    writer.into_inner().expect("memory does not refuse")
}
