//! The manifest of a report: everything that is needed to run the report again and to tell whether
//! the new run gives the same files.
//!
//! The manifest is the last file written to a report's folder, and the only one that `verify` has
//! to trust.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::host::Host;
use crate::output::{MANIFEST, Output, json};
use crate::plan::CompareFlags;
use crate::trace_facts::{Finding, TraceFacts};

/// Version of the manifest's keys. Manifests of other versions are refused.
pub const MANIFEST_VERSION: u32 = 1;

/// Commit that this program was built from. It ends in `-dirty` if the code differed from the
/// commit, and is `unknown` outside a git checkout.
pub const COMMIT: &str = env!("COMMIT");

/// Experiment that writes a report.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Experiment {
    /// Comparison of policies by compaction: [`crate::compare`].
    #[default]
    Compare,
    /// Allocation of GPUs while tasks arrive: [`crate::gpu`].
    Gpu,
    /// The same hours under several policies: [`mod@crate::replay`].
    Replay,
}

/// Manifest of a report; `F` is the type of the experiment's flags.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest<F = CompareFlags> {
    /// Version of the keys: [`MANIFEST_VERSION`].
    pub schema_version: u32,
    /// Experiment that wrote the report.
    #[serde(default)]
    pub experiment: Experiment,
    /// Trace that was packed.
    pub trace: TraceEntry,
    /// Commit of the program that wrote the report: [`COMMIT`].
    pub commit: String,
    /// Flags that decide the results.
    pub flags: F,
    /// Seeds of all random numbers.
    pub seeds: Seeds,
    /// Number of threads used; the results do not depend on it.
    pub thread_count: usize,
    /// Policies that are not part of this program.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub own_policies: Option<OwnPolicies>,
    /// Whether figures colour policies by their names. Reports of `b6ab818` and before lack it.
    #[serde(default)]
    pub colours_by_name: bool,
    /// Host that the experiment ran on.
    pub host: Host,
    /// Start of the run, in UTC.
    pub started: String,
    /// Duration of the run in seconds, without writing the files.
    pub wall_seconds: f64,
    /// Other files of the report.
    pub outputs: Vec<OutputEntry>,
}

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

/// Trace of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TraceEntry {
    /// Source of the trace, as in the flags. A path is relative to the folder in which the command
    /// was run.
    pub source: String,
    /// SHA-256 of the files that were read.
    pub sha256: String,
    /// Number of findings of the trace doctor, by kind.
    pub doctor: BTreeMap<String, u64>,
}

impl TraceEntry {
    /// Lists a trace with the doctor's findings.
    #[must_use]
    pub fn new(source: &str, sha256: &str, doctor: &[Finding]) -> Self {
        let mut counts = BTreeMap::new();
        for finding in doctor {
            *counts.entry(finding.kind.clone()).or_default() += finding.count;
        }
        Self { source: source.to_owned(), sha256: sha256.to_owned(), doctor: counts }
    }
}

impl From<&TraceFacts> for TraceEntry {
    fn from(facts: &TraceFacts) -> Self {
        Self::new(&facts.source, &facts.sha256, &facts.doctor)
    }
}

/// Seeds of a report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Seeds {
    /// Seed that the user gave.
    pub base: u64,
    /// Numbers of the trials. Together with the base, a number decides the order of machines and
    /// the ties of a trial.
    pub trials: Vec<usize>,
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

/// Reason why a manifest cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// The manifest is missing or cannot be read.
    #[error("cannot read `{path}`")]
    Unreadable {
        /// Path of the manifest.
        path: PathBuf,
        /// Error of the operating system.
        source: io::Error,
    },
    /// The file is not a manifest.
    #[error("`{path}` is not a manifest")]
    Garbled {
        /// Path of the file.
        path: PathBuf,
        /// Error with line and column.
        source: serde_json::Error,
    },
    /// The manifest has a version that this program does not know.
    #[error(
        "`{path}` has schema version {found}; this program reads only version {MANIFEST_VERSION}"
    )]
    Version {
        /// Path of the manifest.
        path: PathBuf,
        /// Version of the manifest.
        found: u64,
    },
}

impl<F: Clone + Serialize + DeserializeOwned> Manifest<F> {
    /// Creates the manifest of a run that began at `started`. The caller still has to list the
    /// outputs.
    #[must_use]
    pub fn new(
        experiment: Experiment,
        trace: TraceEntry,
        flags: &F,
        seeds: Seeds,
        thread_count: usize,
        started: String,
    ) -> Self {
        Self {
            schema_version: MANIFEST_VERSION,
            colours_by_name: true,
            experiment,
            trace,
            commit: COMMIT.to_owned(),
            flags: flags.clone(),
            seeds,
            thread_count,
            own_policies: None,
            host: Host::here(),
            started,
            wall_seconds: 0.0,
            outputs: Vec::new(),
        }
    }

    /// Reads the manifest of the report in `folder`.
    ///
    /// # Errors
    /// If the manifest is missing, not a manifest, or of another version.
    pub fn read(folder: &Path) -> Result<Self, ManifestError> {
        let (path, text, _) = raw(folder)?;
        // The text is parsed again, because errors of a parsed value have no line number.
        serde_json::from_slice(&text).map_err(|source| ManifestError::Garbled { path, source })
    }

    /// Returns the manifest as a file of the report.
    #[must_use]
    pub fn output(&self) -> Output {
        Output { name: MANIFEST.to_owned(), bytes: json(self), deterministic: false }
    }
}

/// Returns the experiment that wrote the report in `folder`.
///
/// # Errors
/// If the manifest is missing, not a manifest, or of another version.
pub fn experiment(folder: &Path) -> Result<Experiment, ManifestError> {
    let (path, _, value) = raw(folder)?;
    match value.get("experiment") {
        None => Ok(Experiment::default()),
        Some(name) => {
            Experiment::deserialize(name).map_err(|source| ManifestError::Garbled { path, source })
        }
    }
}

/// Reads a manifest of a version that this program knows. Returns its path, its text and its JSON
/// value.
fn raw(folder: &Path) -> Result<(PathBuf, Vec<u8>, serde_json::Value), ManifestError> {
    let path = folder.join(MANIFEST);
    let text = match fs::read(&path) {
        Ok(text) => text,
        Err(source) => return Err(ManifestError::Unreadable { path, source }),
    };
    let value: serde_json::Value = match serde_json::from_slice(&text) {
        Ok(value) => value,
        Err(source) => return Err(ManifestError::Garbled { path, source }),
    };
    // The version is checked first, because it decides what the other keys mean.
    match value["schema_version"].as_u64() {
        Some(found) if found != u64::from(MANIFEST_VERSION) => {
            Err(ManifestError::Version { path, found })
        }
        _ => Ok((path, text, value)),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::plan::tests::flags;
    use crate::run::example;

    pub(crate) fn manifest() -> Manifest {
        let seeds = Seeds { base: 1, trials: (0..5).collect() };
        let mut manifest = Manifest::new(
            Experiment::Compare,
            TraceEntry::from(&example::facts()),
            &flags(),
            seeds,
            2,
            "2026-04-14T12:00:00Z".to_owned(),
        );
        manifest.wall_seconds = 123.4;
        let output =
            Output { name: "results.json".to_owned(), bytes: vec![1, 2, 3], deterministic: true };
        manifest.outputs.push(OutputEntry::from(&output));
        manifest
    }

    #[test]
    fn a_manifest_is_read_back_as_it_was_written() {
        let folder = tempfile::tempdir().unwrap();
        let manifest = manifest();
        fs::write(folder.path().join(MANIFEST), manifest.output().bytes).unwrap();
        assert_eq!(Manifest::<CompareFlags>::read(folder.path()).unwrap(), manifest);
        assert_eq!(experiment(folder.path()).unwrap(), Experiment::Compare);
        assert_eq!(manifest.trace.doctor["orphan_machine"], 13);
        assert_eq!(manifest.seeds.trials, [0, 1, 2, 3, 4]);
    }

    #[test]
    fn findings_of_one_kind_are_added_up() {
        let imputed =
            |count| Finding { kind: "imputed_value".to_owned(), count, note: String::new() };

        let entry = TraceEntry::new("jobs.csv", "", &[imputed(1_291), imputed(1)]);

        assert_eq!(entry.doctor["imputed_value"], 1_292);
    }

    #[test]
    fn what_is_no_manifest_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(MANIFEST);
        let error = Manifest::<CompareFlags>::read(folder.path()).unwrap_err();
        assert!(matches!(error, ManifestError::Unreadable { .. }));
        let good = String::from_utf8(manifest().output().bytes).unwrap();
        let check = |text: &str, expected: fn(&ManifestError) -> bool| {
            fs::write(&path, text).unwrap();
            let error = Manifest::<CompareFlags>::read(folder.path()).unwrap_err();
            assert!(expected(&error), "{error}");
        };
        check("", |error| matches!(error, ManifestError::Garbled { .. }));
        check("[]", |error| matches!(error, ManifestError::Garbled { .. }));
        check(&good[..good.len() / 2], |error| matches!(error, ManifestError::Garbled { .. }));
        let newer = good.replace("\"schema_version\": 1", "\"schema_version\": 9");
        check(&newer, |error| matches!(error, ManifestError::Version { found: 9, .. }));
        let odd = good.replace("cpu=0.27,", "cpu=2,");
        check(&odd, |error| matches!(error, ManifestError::Garbled { .. }));
    }

    #[test]
    fn the_commit_is_a_hash_or_unknown() {
        let hash = COMMIT.trim_end_matches("-dirty");
        let is_hash = hash.len() == 40 && hash.chars().all(|c| c.is_ascii_hexdigit());
        assert!(COMMIT == "unknown" || is_hash, "{COMMIT}");
    }
}
