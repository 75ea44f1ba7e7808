//! Changes of specs: those that files would bring, and those that a job went through.

use std::collections::BTreeSet;

use serde::Serialize;
use serde_json::Value;

use crate::id::JobId;
use crate::live::{Rejected, State, Timestamp};
use crate::spec::JobSpec;

/// Maximum number of differences that are listed for a job. Our own limit.
const DIFFERENCE_COUNT_MAX: usize = 100;

/// The changes that applying some files would make.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Plan {
    /// The jobs of their group that the files lack, then the jobs of the files in their order.
    pub jobs: Vec<JobPlan>,
}

/// Kind of change of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// The job is as its file says.
    #[default]
    None,
    /// The job is submitted.
    New,
    /// The job gets another spec.
    Update,
    /// The job is in the group and in no file, and stays.
    Stray,
    /// The job is in the group and in no file, and is killed.
    Prune,
}

/// The change that applying files would make to one job.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct JobPlan {
    /// Name of the job.
    pub name: String,
    /// Kind of change.
    pub change: Action,
    /// Number of the job that has the name now; 0: there is none.
    pub uid: u64,
    /// Version of that job.
    pub version: u32,
    /// User who last changed that job's spec.
    pub changed_by: Option<String>,
    /// Fields that the file has otherwise.
    pub fields: Vec<Difference>,
    /// Number of tasks after the change.
    pub task_count: u32,
    /// Number of tasks that are restarted.
    pub restart_count: u32,
    /// Number of tasks that are restarted at a time.
    pub at_once_count: u32,
    /// Number of tasks that would find no room.
    pub no_room_count: u32,
    /// Number of other tasks that would be preempted.
    pub victim_count: u32,
    /// Reason why the cell would refuse the change.
    pub refused: Option<Rejected>,
}

/// A field in which two specs differ.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// Path of the field.
    pub field: String,
    /// Older value; null if there is none.
    pub before: Value,
    /// Newer value; null if there is none.
    pub after: Value,
}

/// The last specs of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Versions {
    /// The specs, oldest first.
    pub versions: Vec<Version>,
}

/// A spec that a job has or had.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Version {
    /// First version of the job with this spec.
    pub version: u32,
    /// User who asked for it; `None`: the cell took an update back.
    pub by: Option<String>,
    /// Time at which the job got it.
    pub at: Timestamp,
    /// The spec.
    pub spec: Box<JobSpec>,
}

impl State {
    /// Returns the last specs of a job.
    ///
    /// # Panics
    /// If no job has the slot.
    #[must_use]
    pub fn versions(&self, slot: JobId) -> Versions {
        let releases = self.history(slot).releases.into_iter();
        let versions = releases.filter_map(|it| {
            Some(Version { spec: Box::new(it.spec()?), version: it.version, by: it.by, at: it.at })
        });
        Versions { versions: versions.collect() }
    }
}

/// Lists the fields in which two specs differ. Fields count by what they mean, so `1` and `1000m` are the same CPU.
#[must_use]
pub fn differences(before: &JobSpec, after: &JobSpec) -> Vec<Difference> {
    let json = |spec| serde_json::to_value(spec).unwrap_or_default();
    let mut found = Vec::new();
    compare("", &json(before), &json(after), &mut found);
    found.truncate(DIFFERENCE_COUNT_MAX);
    found
}

fn compare(path: &str, before: &Value, after: &Value, found: &mut Vec<Difference>) {
    if let (Value::Object(old), Value::Object(new)) = (before, after) {
        for name in old.keys().chain(new.keys()).collect::<BTreeSet<_>>() {
            let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
            compare(&path, &before[name], &after[name], found);
        }
    } else if before != after {
        found.push(Difference {
            field: path.to_owned(),
            before: before.clone(),
            after: after.clone(),
        });
    }
}
