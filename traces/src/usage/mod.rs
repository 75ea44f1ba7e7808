//! Tables of usage over time. `table` reads the files of `--usage`, for any workload, in two stages.
//!
//! The first stage turns each file into `samples`. `inspection` finds the file's `layout`, `prometheus` presents Prometheus'
//! JSON as a table, and `rows` reads the rows. `subjects` has the names that samples may have, `containers` tells the
//! containers of a subject apart, and `metrics` interprets the names of metrics and files. `row_counter` gives times to rows
//! that have none, and `missing_units` words the error about the units of several files.
//!
//! The second stage, `assignment`, gives each task its curve, and `comparison` checks the curves against the jobs.
//!
//! A long table stays on disk: `sample_store` has its samples while it is read, and `pages` its curves during a replay.

mod assignment;
mod comparison;
mod containers;
mod inspection;
mod layout;
mod metrics;
mod missing_units;
mod pages;
mod prometheus;
mod row_counter;
mod rows;
mod sample_store;
mod samples;
mod subjects;
pub mod table;

use std::fs;
use std::path::Path;

use crate::part;
use crate::source::Source;

/// Returns the size in bytes of a trace that has a usage table of its own, which is read only on request.
#[must_use]
pub fn size_with_usage(source: &str) -> Option<u64> {
    size_of_source(&Source::new(source))
}

fn size_of_source(source: &Source) -> Option<u64> {
    if let Some(part) = part::Wish::read(source) {
        return size_of_source(part.ok()?.of);
    }

    let table = match &*source.format {
        "google-2011" => "task_usage",
        "google-2019" => "instance_usage",
        "opendc" => "fragments",
        _ => return None,
    };
    let (_, folder) = source.machines_and_jobs().ok()?;
    let mut entries = fs::read_dir(&folder).ok()?.flatten();
    let has_table = entries.any(|entry| entry.file_name().to_string_lossy().starts_with(table));
    has_table.then(|| size_of(&folder, 2))
}

/// Adds up the sizes of the files that are at most `depth` levels below a path.
fn size_of(path: &Path, depth: u32) -> u64 {
    match fs::read_dir(path) {
        Ok(entries) if depth > 0 => {
            entries.flatten().map(|entry| size_of(&entry.path(), depth - 1)).sum()
        }
        _ => fs::metadata(path).map_or(0, |metadata| metadata.len()),
    }
}
