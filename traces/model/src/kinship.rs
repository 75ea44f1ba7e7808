//! How the jobs of a trace are related: by their names, and as parents and children.

use foldhash::{HashMap, HashSet};
use serde::{Deserialize, Serialize};

/// Parents and children among the jobs. The maps are only used for lookups, never iterated.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Kinship {
    parent_of: HashMap<u64, u64>,
    parents: HashSet<u64>,
    /// The number of each job's name. Jobs that run the same program mostly have the same name.
    names: HashMap<u64, usize>,
    /// Scheduling classes, which are only written back.
    pub classes: HashMap<u64, u8>,
}

impl Kinship {
    /// Takes every job for one that has no parent.
    pub fn forget_parents(&mut self) {
        self.parent_of.clear();
        self.parents.clear();
    }

    /// Adds a job with the number of its name and its parent.
    pub fn add(&mut self, job: u64, name: Option<usize>, parent: Option<u64>) {
        self.names.extend(name.map(|name| (job, name)));
        if let Some(parent) = parent {
            self.parent_of.insert(job, parent);
            self.parents.insert(parent);
        }
    }

    /// Adds the jobs of another part of the same work.
    pub fn extend(&mut self, other: &Self) {
        self.names.extend(&other.names);
        self.parent_of.extend(&other.parent_of);
        self.parents.extend(&other.parents);
    }

    /// Returns the number of a job's name, if the job has one.
    #[must_use]
    pub fn name_of(&self, job: u64) -> Option<usize> {
        self.names.get(&job).copied()
    }

    /// Returns the job whose end ended this one.
    #[must_use]
    pub fn parent_of(&self, job: u64) -> Option<u64> {
        self.parent_of.get(&job).copied()
    }

    /// Whether the end of a job ended others.
    pub fn is_parent(&self, job: u64) -> bool {
        self.parents.contains(&job)
    }
}
