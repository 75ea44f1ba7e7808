//! The files that `apply` and `diff` read, and the order of their jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jobfile::{Job, Place};

use crate::failure::Failure;
use crate::jsonnet::{Libraries, read_jobs};

/// Endings of the files that a folder of jobs has.
const ENDINGS: [&str; 4] = ["json", "jsonnet", "yaml", "yml"];

/// Reads files and folders, and returns their jobs in an order in which a cell takes them.
pub(super) async fn read(paths: &[PathBuf], libraries: &Libraries) -> Result<Vec<Job>, Failure> {
    let mut jobs = Vec::new();
    for path in paths {
        for file in files_of(path)? {
            jobs.extend(read_jobs(&file, libraries).await?);
        }
    }
    let mut places: BTreeMap<&str, &Place> = BTreeMap::new();
    for job in &jobs {
        if let Some(first) = places.insert(&job.spec.name, &job.place) {
            return Err(Failure::BadInput(format!("{}: it is also at {first}", job.place)));
        }
    }
    Ok(in_order(jobs))
}

/// Returns the job files of a folder, or the path itself if it is none.
fn files_of(path: &Path) -> Result<Vec<PathBuf>, Failure> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let bad = |problem: &str| Failure::BadInput(format!("{}: {problem}", path.display()));
    let entries = path.read_dir().and_then(Iterator::collect::<Result<Vec<_>, _>>);
    let entries = entries.map_err(|error| bad(&error.to_string()))?;
    let is_job_file = |path: &PathBuf| {
        let ending = path.extension().and_then(|ending| ending.to_str());
        let is_hidden = path.file_name().is_some_and(|name| name.as_encoded_bytes()[0] == b'.');
        ending.is_some_and(|ending| ENDINGS.contains(&ending)) && !is_hidden && path.is_file()
    };
    let mut files: Vec<PathBuf> =
        entries.into_iter().map(|entry| entry.path()).filter(is_job_file).collect();
    files.sort();
    if files.is_empty() {
        return Err(bad("the folder has no job file (.yaml, .yml, .json or .jsonnet)"));
    }
    Ok(files)
}

/// Puts alloc sets first, and each job after those that it waits for, since these have to exist before it.
fn in_order(jobs: Vec<Job>) -> Vec<Job> {
    let (mut ordered, mut left): (Vec<Job>, Vec<Job>) =
        jobs.into_iter().partition(|job| job.is_alloc_set);
    while !left.is_empty() {
        let names: BTreeSet<String> = left.iter().map(|job| job.spec.name.clone()).collect();
        let waits = |job: &Job| job.spec.run.predecessors().any(|name| names.contains(&name));
        let (waiting, ready): (Vec<Job>, Vec<Job>) = left.into_iter().partition(waits);
        // Jobs that wait for each other are the cell's to refuse.
        let is_stuck = ready.is_empty();
        ordered.extend(ready);
        left = waiting;
        if is_stuck {
            ordered.append(&mut left);
        }
    }
    ordered
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jobs_come_after_those_that_they_wait_for() {
        let text = "alloc_sets: [{name: set, priority: 1, limit: {}}]\njobs:\n\
                    - {name: c, priority: 1, limit: {}, run: {start_after: [b]}}\n\
                    - {name: b, priority: 1, limit: {}, run: {start_after: [a, elsewhere]}}\n\
                    - {name: x, priority: 1, limit: {}, run: {start_after: [y]}}\n\
                    - {name: y, priority: 1, limit: {}, run: {start_after: [x]}}\n\
                    - {name: a, priority: 1, limit: {}}\n";
        let jobs = jobfile::jobs_in("test", text).unwrap();
        let names: Vec<String> = in_order(jobs).into_iter().map(|job| job.spec.name).collect();
        assert_eq!(names, ["set", "a", "b", "c", "x", "y"]);
    }
}
