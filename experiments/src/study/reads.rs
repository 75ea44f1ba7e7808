//! The files that the user's code reads during a run.
//!
//! These files are known only after the run, so they cannot be part of the hash that names it. The stored run lists
//! them instead, and is reused only while they are unchanged.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::inputs::sha256_of_file;
use super::runner::Job;
use super::store::Record;
use crate::number::counted;
use crate::output::sha256;

/// What a run depends on, apart from its options, its trace and its code.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reads {
    /// The SHA-256 of each file by its path, or `None` for a file that the code tried in vain to open.
    pub files: BTreeMap<String, Option<String>>,
    /// The SHA-256 of the working directory's path, if the code used an absolute path. Such a path may have been
    /// derived from the working directory, so the code might read another file elsewhere.
    pub directory: Option<String>,
    /// What the code does whose result cannot be tracked, such as "mine starts another program".
    pub untracked: BTreeSet<String>,
}

impl Reads {
    /// Adds the reads of another replay of the same run.
    pub fn add(&mut self, other: Self) {
        for (path, sha256) in other.files {
            self.files.entry(path).or_insert(sha256);
        }
        self.directory = self.directory.take().or(other.directory);
        self.untracked.extend(other.untracked);
    }

    pub(super) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Says why the run has to be repeated, if it has to. `current` remembers the present hashes of files.
    fn why_outdated(&self, current: &mut BTreeMap<String, Option<String>>) -> Option<String> {
        if let Some(action) = self.untracked.first() {
            return Some(action.clone());
        }

        let here = || Some(sha256(std::env::current_dir().ok()?.as_os_str().as_encoded_bytes()));
        if self.directory.is_some() && self.directory != here() {
            return Some("the working directory has changed".to_owned());
        }

        self.files.iter().find_map(|(path, then)| {
            let now =
                current.entry(path.clone()).or_insert_with(|| sha256_of_file(Path::new(path)).ok());
            (now != then).then(|| format!("`{path}` has changed"))
        })
    }
}

/// The runs that a study has yet to do.
#[derive(Debug, Default)]
pub(super) struct ToDo<'j> {
    pub missing: Vec<&'j Job>,
    /// The missing runs that have a stored result which cannot be trusted, by the reason.
    pub outdated: BTreeMap<String, Vec<&'j Job>>,
}

impl<'j> ToDo<'j> {
    pub(super) fn of(jobs: &'j [Job], stored: impl Fn(&str) -> Option<Record>) -> Self {
        let mut to_do = Self::default();
        let mut current = BTreeMap::new();
        for job in jobs {
            if let Some(record) = stored(&job.id) {
                let Some(reason) = record.header().reads.why_outdated(&mut current) else {
                    continue;
                };
                to_do.outdated.entry(reason).or_default().push(job);
            }
            to_do.missing.push(job);
        }
        to_do
    }

    /// Tells the user why stored runs are not reused.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        self.outdated.iter().map(|(reason, jobs)| {
            format!("{} must be repeated, because {reason}", counted(jobs.len(), "stored run"))
        })
    }
}
