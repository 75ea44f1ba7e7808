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
//! Steps: `yaml` splits a file into documents, `take` and `objects` read the objects in them,
//! `pile` keeps each object once, and `assemble` builds the cell. `borg` describes pods in Borg's
//! terms.
//!
//! A wrong object is an error that names file, line, object and field. A lenient reader skips and
//! counts wrong objects, and files that are not YAML.
//!
//! Source: the Kubernetes API, v1.36, by the types of `k8s-openapi`.

mod admission;
mod asks;
mod assemble;
mod borg;
mod budget;
mod custom;
mod daemon;
mod dump;
mod eviction;
mod fault;
mod gpu_share;
mod kind;
mod node;
mod objects;
pub(crate) mod offered;
mod owners;
mod pile;
mod pod;
mod quantity;
pub(crate) mod recording;
mod resize;
mod selector;
mod spelling;
mod take;
#[cfg(test)]
mod tests;
mod told;
mod tree;
mod typed;
mod volume;
mod workload;
mod yaml;

use std::path::Path;

use cell::Cell;
use traces_model::doctor::Examiner;
use traces_model::error::{TraceError, one_line, quoted};
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_tables::input::{self, InputFile, InputHash, Reach};

use pile::Pile;
use take::Taker;
pub use tree::{Spot, Tree};

/// Reads all files of a folder and of the folders below it, or one file.
pub(crate) fn read(
    path: &Path,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    assemble::assemble(pile_of(path, examiner, hash)?, None, examiner)
}

/// Reads a cluster, and as its last job one new replica of the pod or controller in another file, as that cluster
/// would admit it.
///
/// # Errors
/// As [`crate::load`], and if that file does not describe exactly one kind of pod.
pub fn load_with_pod(
    cluster: &str,
    pod: &str,
    options: traces_model::doctor::ReadOptions,
) -> Result<crate::Trace, TraceError> {
    let (mut examiner, mut hash) = (Examiner::new(options), InputHash::default());
    let (probe, findings) = pile_of(&input::path(pod), &mut examiner, &mut hash)?.sorted();
    findings.report(&mut examiner);
    let refused = |problem| Err(TraceError::BadSource { given: pod.to_owned(), problem });
    if probe.makers.len() != 1 {
        return refused(format!(
            "it has {} pods and pod templates, but exactly one is needed",
            probe.makers.len()
        ));
    }
    let pile = pile_of(&input::path(cluster), &mut examiner, &mut hash)?;
    let cell = assemble::assemble(pile, Some(probe), &mut examiner)?;
    if !cell.jobs.iter().last().is_some_and(|job| job.name.contains(dump::PROBE)) {
        return refused("its pod is wrong and was skipped".to_owned());
    }
    crate::finish(&format!("manifests:{cluster}"), cell, crate::Workload::All, examiner, hash)
}

fn pile_of(path: &Path, examiner: &mut Examiner, hash: &mut InputHash) -> Result<Pile, TraceError> {
    let mut pile = Pile::default();
    for (name, path) in input::documents(path, Reach::Recursive, examiner)? {
        add_file(&name, &InputFile::read(&path)?, &mut pile, examiner, hash)?;
    }
    Ok(pile)
}

/// Returns the documents of a file, or of all files in and below a folder, each with the name of its file.
///
/// # Errors
/// If a file cannot be read, is not YAML, or has a key twice in one map.
pub fn documents(path: &Path) -> Result<Vec<(String, Spot)>, TraceError> {
    let mut all = Vec::new();
    let examiner = &mut Examiner::new(traces_model::doctor::ReadOptions::default());
    for (_, path) in input::documents(path, Reach::Recursive, examiner)? {
        let file = InputFile::read(&path)?;
        for document in parse(&file)? {
            if let Some((line, key)) = document.repeated_keys.first() {
                return Err(row(&file, *line, &format!("{} is there twice", quoted(key))));
            }
            all.push((file.label.to_string(), document.spot));
        }
    }
    Ok(all)
}

/// Reads a quantity of CPU, such as `250m`, in milli-cores.
///
/// # Errors
/// The problem, if the text is no quantity.
pub fn milli_quantity(text: &str) -> Result<u64, String> {
    quantity::milli(text).map(i64::unsigned_abs).map_err(|fault| fault.problem)
}

/// Reads a quantity of bytes or devices, such as `64Mi`.
///
/// # Errors
/// The problem, if the text is no quantity.
pub fn whole_quantity(text: &str) -> Result<u64, String> {
    quantity::whole(text).map(i64::unsigned_abs).map_err(|fault| fault.problem)
}

/// Reads one file.
pub(crate) fn read_file(
    file: &InputFile,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    let mut pile = Pile::default();
    add_file(file.name(), file, &mut pile, examiner, hash)?;
    assemble::assemble(pile, None, examiner)
}

fn add_file(
    name: &str,
    file: &InputFile,
    pile: &mut Pile,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<(), TraceError> {
    hash.add(name, file);
    examiner.open(&file.label);
    let documents = parse(file);
    let problem = documents.as_ref().err().cloned();
    let Some(documents) = examiner.skip_if_lenient(documents)? else {
        pile.left_out = pile.left_out.take().or(problem);
        return Ok(());
    };
    if documents.is_empty() {
        let place = Place { file: file.label.clone(), line: 1 };
        examiner.note(FindingKind::UnreadFile, &place, || {
            format!("{}: there is no object in it", file.label)
        });
    }
    for document in &documents {
        for (line, key) in &document.repeated_keys {
            let place = Place { file: file.label.clone(), line: *line };
            examiner.note(FindingKind::RepeatedKey, &place, || quoted(key));
        }
        Taker { file, pile, examiner }.take(&document.spot, None)?;
    }
    Ok(())
}

fn parse(file: &InputFile) -> Result<Vec<yaml::Document>, TraceError> {
    let text = file.whole_text()?;
    yaml::documents(&text).map_err(|error| row(file, error.line, &error.problem))
}

fn row(file: &InputFile, line: u64, problem: &str) -> TraceError {
    TraceError::Row { file: file.label.to_string(), line, problem: one_line(problem) }
}
