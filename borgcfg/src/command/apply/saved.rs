//! Plans in files: the specs that somebody has approved, and the versions of the jobs that they were held against.

use std::path::Path;

use cell::live::view::JobPlan;
use cell::spec::JobSpec;
use jobfile::{Job, Place};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::Wanted;
use crate::failure::Failure;

/// Version of the file's format.
const FORMAT: u32 = 1;

/// Size of the largest plan, as of a job file.
const MIB_MAX: u64 = 64;

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SavedPlan {
    format: u32,
    group: Option<String>,
    prunes: bool,
    jobs: Vec<SavedJob>,
    /// Each job as the plan has met it.
    met: Vec<Value>,
}

#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SavedJob {
    place: String,
    is_alloc_set: bool,
    spec: Box<JobSpec>,
}

/// Returns what must not change between a plan and its use. Scaling keeps a job's version, and shows in its fields.
fn met(job: &JobPlan) -> Value {
    let JobPlan { name, uid, version, change, fields, .. } = job;
    json!({ "name": name, "uid": uid, "version": version, "change": change, "fields": fields })
}

impl SavedPlan {
    /// Writes a plan to a file that is closed to other users, since specs hold environments.
    pub(super) fn write(path: &Path, wanted: &Wanted, plan: &[JobPlan]) -> Result<(), Failure> {
        let jobs = wanted.jobs.iter().map(|job| SavedJob {
            place: job.place.to_string(),
            is_alloc_set: job.is_alloc_set,
            spec: job.spec.clone(),
        });
        let met = plan.iter().map(met).collect();
        let saved = Self {
            format: FORMAT,
            group: wanted.group.clone(),
            prunes: wanted.prunes,
            jobs: jobs.collect(),
            met,
        };
        let write = || -> std::io::Result<()> {
            user_files::OutputFile::create_private(path)?
                .finish_with(&serde_json::to_vec_pretty(&saved)?)
        };
        write().map_err(|error| {
            Failure::Failed(format!("{}: cannot write the plan: {}", path.display(), error.kind()))
        })
    }

    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let bad = |problem: String| Failure::BadInput(format!("{}: {problem}", path.display()));
        let bytes = user_files::open(path).and_then(|file| jobfile::read_up_to(file, MIB_MAX));
        let bytes = bytes.map_err(|error| bad(error.to_string()))?;
        match serde_json::from_slice::<Self>(
            bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes),
        ) {
            Ok(saved) if saved.format == FORMAT => Ok(saved),
            Ok(_) => {
                Err(bad("another version of borgcfg made this plan: make it again".to_owned()))
            }
            Err(error) => Err(bad(format!("is no plan of `borgcfg apply --plan --out`: {error}"))),
        }
    }

    pub(super) fn wanted(&self) -> Wanted {
        let job = |it: &SavedJob| Job {
            spec: it.spec.clone(),
            is_alloc_set: it.is_alloc_set,
            why_not: None,
            place: Place::Named(it.place.clone()),
        };
        Wanted {
            jobs: self.jobs.iter().map(job).collect(),
            group: self.group.clone(),
            prunes: self.prunes,
        }
    }

    /// Checks that a plan made now meets the jobs as this one did.
    pub(super) fn check(&self, now: &[JobPlan]) -> Result<(), Failure> {
        let is_other = |job: &&JobPlan| !self.met.contains(&met(job));
        let Some(job) = now.iter().find(is_other) else { return Ok(()) };
        let by = job
            .changed_by
            .as_ref()
            .map(|user| format!(" (its last update is by {user})"))
            .unwrap_or_default();
        Err(Failure::Failed(format!(
            "job {} has changed since the plan was made{by}; nothing was applied",
            job.name
        )))
    }
}
