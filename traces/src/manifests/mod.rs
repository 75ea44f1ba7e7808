//! A Kubernetes cluster as `kubectl get -o yaml` writes it: manifests, with or without a status.
//!
//! In: one file, or a folder, whose `*.yaml`, `*.yml` and `*.json` files are read in the order of
//! their paths, including those in the folders below; names that begin with a dot are skipped. A
//! file contains one or more documents, each an object or a list. Out: a cell with its Kubernetes
//! side (`cell.kube`): machine i is node i, and the tasks of job j are pods like pod j. Jobs are in
//! the order of reading, users are namespaces, and a job's name is `KIND/NAMESPACE/NAME`.
//!
//! The reader understands nodes, pods, controllers that make pods (Kubernetes' own ones and, by
//! their shape, other people's), what admission adds to pods (LimitRanges, RuntimeClasses),
//! priority classes, bound volumes, disruption budgets, services (for default spreading) and namespaces. The
//! doctor counts objects of other kinds.
//!
//! A wrong object is an error that names file, line, object and field. A lenient reader skips and
//! counts wrong objects, and files that are not YAML.
//!
//! Source: the Kubernetes API, v1.36, by the types of `k8s-openapi`.

pub(crate) mod recording;
#[cfg(test)]
mod tests;

use std::path::Path;

use cell::Cell;
use traces_kube::Manifests;
pub use traces_kube::{Spot, Tree, milli_quantity, whole_quantity};
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_tables::input::{self, InputFile, InputHash, Reach};

use crate::trace::{Trace, Workload};

/// Reads all files of a folder and of the folders below it, or one file.
pub(crate) fn read(
    path: &Path,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    read_folder(path, examiner, hash)?.into_cell(examiner)
}

/// Reads one file.
pub(crate) fn read_file(
    file: &InputFile,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    let mut manifests = Manifests::default();
    hash.add(file.name(), file);
    manifests.add(&file.label, file.whole_text(), examiner)?;
    manifests.into_cell(examiner)
}

/// Reads a cluster, and as its last job one new replica of the pod or controller in another file, as that cluster
/// would admit it.
///
/// # Errors
/// As [`crate::load()`], and if that file does not describe exactly one kind of pod.
pub fn load_with_pod(cluster: &str, pod: &str, options: ReadOptions) -> Result<Trace, TraceError> {
    let (mut examiner, mut hash) = (Examiner::new(options), InputHash::default());
    let probe =
        read_folder(&input::path(pod), &mut examiner, &mut hash)?.into_probe(pod, &mut examiner)?;
    let manifests = read_folder(&input::path(cluster), &mut examiner, &mut hash)?;
    let cell = manifests.into_cell_with(probe, &mut examiner)?;
    let source = format!("manifests:{cluster}");
    crate::trace::finish(&source, cell, Workload::All, examiner, hash)
}

/// Returns the documents of a file, or of all files in and below a folder, each with the name of its file.
///
/// # Errors
/// If a file cannot be read, is not YAML, or has a key twice in one map.
pub fn documents(path: &Path) -> Result<Vec<(String, Spot)>, TraceError> {
    let mut all = Vec::new();
    let examiner = &mut Examiner::new(ReadOptions::default());
    for (_, path) in input::documents(path, Reach::Recursive, examiner)? {
        let file = InputFile::read(&path)?;
        let documents = traces_kube::documents(&file.label, &file.whole_text()?)?;
        all.extend(documents.into_iter().map(|document| (file.label.to_string(), document)));
    }
    Ok(all)
}

fn read_folder(
    path: &Path,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Manifests, TraceError> {
    let mut manifests = Manifests::default();
    for (name, path) in input::documents(path, Reach::Recursive, examiner)? {
        let file = InputFile::read(&path)?;
        hash.add(&name, &file);
        manifests.add(&file.label, file.whole_text(), examiner)?;
    }
    Ok(manifests)
}
