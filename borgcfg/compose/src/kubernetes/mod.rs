//! Importer of Kubernetes manifests, for `borgcfg import kubernetes`.
//!
//! In: manifests, read by [`traces::manifests`] as kubectl reads them. Out: one job for each workload, into which its
//! Services, its autoscaler, its disruption budget, its ConfigMaps and its claims go.
//!
//! Source: the Kubernetes API reference.

mod container;
mod objects;
mod rest;
mod scaling;
mod services;
mod volumes;
mod workload;

use std::path::PathBuf;

use cell::spec::is_label;
use cell::{Bytes, MilliCpu};

use crate::draft::Head;
use crate::{Error, Imported, Level, units, unread};
use objects::{Manifests, Workload};

type Draft<'a> = crate::draft::Draft<'a, Manifests<'a>, Workload<'a>>;

/// The manifests to import, and what a job needs that they do not say.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// Files, or folders of them.
    pub files: Vec<PathBuf>,
    /// Group of the jobs; `None`: the name of the first file or folder.
    pub group: Option<String>,
    /// Priority of all jobs.
    pub priority: u16,
    /// CPU limit of containers that state neither a limit nor a request.
    pub cpu: Option<MilliCpu>,
    /// RAM limit of containers that state neither a limit nor a request.
    pub ram: Option<Bytes>,
}

/// Translates manifests to job files.
///
/// # Errors
/// If a file cannot be read or is no valid manifest, or if there is no workload. What is valid, but cannot run in a
/// cell, is an [impossible](Level::Impossible) finding.
pub fn import(options: &Options) -> Result<Imported, Error> {
    crate::check_priority(options.priority)?;
    let first = options.files.first().ok_or_else(|| Error::about("FILE", "name a manifest"))?;
    let objects = objects::read(&options.files)?;
    let manifests = Manifests::new(options, &objects)?;
    if manifests.workloads.is_empty() {
        let problem = "has no Deployment, StatefulSet, DaemonSet, ReplicaSet, Job, CronJob or Pod";
        return Err(Error::about(first.display(), problem));
    }
    let group = options.group.clone().unwrap_or_else(|| {
        let path = first.canonicalize().unwrap_or_default();
        units::label(&path.file_stem().unwrap_or_default().to_string_lossy())
    });
    if !is_label(&group) {
        return Err(Error::about("--group", format!("{group:?} is no DNS label: give another")));
    }
    let mut drafts = Vec::new();
    for workload in &manifests.workloads {
        let head = Head { name: &workload.job, group: &group, priority: options.priority };
        let mut draft = Draft::new(&manifests, workload, &workload.object.node, head);
        workload::translate(&mut draft)?;
        container::translate(&mut draft)?;
        volumes::translate(&mut draft)?;
        services::translate(&mut draft)?;
        scaling::translate(&mut draft)?;
        // An update's strategy depends on the volumes and ports.
        workload::strategy(&mut draft)?;
        unread::report(&rest::TABLES, draft.node, &mut draft.findings);
        drafts.push((draft.node, draft.job, draft.findings));
    }
    let mut findings = Vec::new();
    for object in objects.iter().filter(|it| !it.is_workload()) {
        if object.is_used.get() {
            unread::report(&rest::TABLES, &object.node, &mut findings);
        } else {
            let (level, why) = rest::unused(&object.kind);
            findings.push(object.node.finding(level, format!("left out: {why}")));
        }
    }
    findings.retain(|it| it.level != Level::Kept);
    crate::finish(group, drafts, findings)
}
