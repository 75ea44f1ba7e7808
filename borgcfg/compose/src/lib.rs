//! Importers of Compose projects and of [Kubernetes manifests](kubernetes), for `borgcfg import`.
//!
//! In: Compose files, and the files that they name. Out: the text of one job file for each service,
//! and a [`Finding`] for each field that says what became of it. Never writes a file, reads the
//! environment of the process, or talks to a cell.
//!
//! - `input`, `yaml` and `tree` read files into trees whose nodes know their file, line and field.
//! - `variables` and `env_file` put the values of variables in.
//! - `load` and `merge` make one tree of overrides, `extends` and `include`.
//! - `project` chooses the services by their profiles, and works out what they share.
//! - `service` translates the fields of one service, with `units` for their values.
//! - `draft` is a job in the making, and `unread` reports the fields that no translation has read.
//! - `write` makes the text of a job file.
//!
//! Source: the Compose specification.

mod draft;
mod env_file;
mod finding;
mod input;
pub mod kubernetes;
mod load;
mod merge;
mod project;
mod service;
mod tree;
mod units;
mod unread;
mod variables;
mod write;
mod yaml;

use std::collections::BTreeMap;
use std::path::PathBuf;

use cell::{Bytes, MilliCpu, Priority};

pub use finding::{Error, Finding, Level};

use input::Budget;
use project::Project;

/// The files to import, and what a job needs that they do not say.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Compose files; later ones override earlier ones. A folder stands for the Compose file in it
    /// and its override file, and an empty list for the working directory.
    pub files: Vec<PathBuf>,
    /// Name of the project; `None`: `COMPOSE_PROJECT_NAME`, the files' `name`, or their folder's.
    pub project: Option<String>,
    /// Active profiles, `*` for all; empty: those of `COMPOSE_PROFILES`.
    pub profiles: Vec<String>,
    /// Files with variables for interpolation; empty: `.env` beside the first file, if it is there.
    pub env_files: Vec<PathBuf>,
    /// Variables of the shell, which beat those of the files.
    pub environment: BTreeMap<String, String>,
    /// User who will submit the jobs; the paths of secrets have this name in them.
    pub user: String,
    /// Priority of all jobs.
    pub priority: u16,
    /// CPU limit of services that state none.
    pub cpu: Option<MilliCpu>,
    /// RAM limit of services that state none.
    pub ram: Option<Bytes>,
    /// Whether mounts that a cell cannot provide count as changed instead of impossible.
    pub drops_volumes: bool,
}

/// Result of an import.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Imported {
    /// Name of the project as a DNS label, which is the group of its jobs.
    pub project: String,
    /// One job for each active service, after those that it depends on. A job with an impossible
    /// finding is there too, without what is impossible.
    pub jobs: Vec<JobFile>,
    /// Findings about the project as a whole, then those of each job.
    pub findings: Vec<Finding>,
}

/// A job file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobFile {
    /// Name of the job: a DNS label, and so fit for the name of a file.
    pub name: String,
    /// YAML that [`jobfile::jobs_in`] accepts.
    pub text: String,
}

/// Translates a Compose project to job files.
///
/// # Errors
/// If a file cannot be read, is no valid Compose file or exceeds a limit, or if an option is out of
/// range. What is valid, but cannot run in a cell, is an [impossible](Level::Impossible) finding.
pub fn import(options: &Options) -> Result<Imported, Error> {
    check_priority(options.priority)?;
    let budget = Budget::new();
    let (loaded, mut findings) = load::load(options, &budget)?;
    let project = Project::new(options, &budget, &loaded, &mut findings)?;
    let mut drafts = Vec::new();
    for service in &project.services {
        let (job, mut own) = service::translate(&project, service)?;
        let prefix = format!("{}.", service.node.field);
        own.extend(findings.extract_if(.., |finding| finding.field.starts_with(&prefix)));
        drafts.push((service.node, job, own));
    }
    finish(loaded.name.clone(), drafts, findings)
}

fn check_priority(priority: u16) -> Result<(), Error> {
    let problem = || format!("{priority} is above {}", Priority::MAX.get());
    Priority::new(priority).map(drop).ok_or_else(|| Error::about("--priority", problem()))
}

/// Writes the jobs, each of which comes with its place in the input and its findings.
fn finish(
    project: String,
    drafts: Vec<(&tree::Node, serde_json::Value, Vec<Finding>)>,
    mut findings: Vec<Finding>,
) -> Result<Imported, Error> {
    let mut jobs = Vec::new();
    for (node, job, mut own) in drafts {
        own.sort_by(|a, b| (&a.file, a.line).cmp(&(&b.file, b.line)));
        // Findings about the whole project are written once, into the first job.
        let first_index = if jobs.is_empty() { 0 } else { findings.len() };
        findings.extend(own);
        let text = write::job_file(&job, &findings[first_index..]);
        check(&text).map_err(|problem| node.error(problem))?;
        jobs.push(JobFile { name: job["name"].as_str().unwrap_or_default().to_owned(), text });
    }
    Ok(Imported { project, jobs, findings })
}

/// Reads a job file back, so that no rule of job files has to be repeated in this crate.
fn check(text: &str) -> Result<(), String> {
    jobfile::generated_job(text)
        .map(drop)
        .map_err(|refusal| format!("makes no valid job: {refusal}"))
}
