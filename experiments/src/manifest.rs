//! The parts of a report's manifest that say what made the report, and which files it has.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::output::Output;

/// Commit that this program was built from. It ends in `-dirty` if the code differed from the
/// commit, and is `unknown` outside a git checkout.
pub const COMMIT: &str = env!("COMMIT");

/// Policies that are not part of this program, with all that runs them again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnPolicies {
    /// Language that they are written in, with its version.
    pub language: String,
    /// Versions of the packages that they use.
    pub packages: BTreeMap<String, String>,
    /// The policies, by their names.
    pub policies: BTreeMap<String, OwnPolicy>,
}

/// Policy that is not part of this program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OwnPolicy {
    /// Its source, with everything that it uses.
    pub source: String,
    /// Parts that the source lacks, because they cannot be written down.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<String>,
    /// How it is asked: `task`, `class`, or `queue:N` for parts of N tasks.
    pub asked: String,
    /// Whether two packings of the cell gave the same answers.
    pub is_repeatable: bool,
}

/// File of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct OutputEntry {
    /// Name of the file in the folder.
    pub name: String,
    /// Length in bytes.
    pub bytes: usize,
    /// SHA-256 of the file.
    pub sha256: String,
    /// Whether every run with the same flags gives the same bytes.
    pub deterministic: bool,
}

impl From<&Output> for OutputEntry {
    fn from(output: &Output) -> Self {
        Self {
            name: output.name.clone(),
            bytes: output.bytes.len(),
            sha256: output.sha256(),
            deterministic: output.deterministic,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_commit_is_a_hash_or_unknown() {
        let hash = COMMIT.trim_end_matches("-dirty");
        let is_hash = hash.len() == 40 && hash.chars().all(|c| c.is_ascii_hexdigit());
        assert!(COMMIT == "unknown" || is_hash, "{COMMIT}");
    }
}
