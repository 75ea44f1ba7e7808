//! A cell at one moment, as it was read.

use cell::{Cell, JobKind};
use serde::{Deserialize, Serialize};
use traces_model::doctor::Doctor;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_tables::input::InputHash;

/// Tasks that a packing from scratch places unless told otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Workload {
    /// Running tasks only. A pending task may be waiting for a reason that the trace does not show.
    Running,
    /// All tasks.
    All,
}

/// A trace that was read. Its serialised form is that of the trace cache.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trace {
    /// The source as given.
    pub source: String,
    /// The cell at the trace's moment. It has at least one machine and one job.
    pub cell: Cell,
    /// Tasks that a packing from scratch places unless told otherwise.
    pub workload: Workload,
    /// Report on what is odd about the trace.
    pub doctor: Doctor,
    /// SHA-256 in hexadecimal over the names and bytes of the input files, in a fixed order. A copy
    /// of the files in another folder has the same hash.
    pub sha256: String,
}

/// Makes a trace of a cell, which needs a machine and a job.
pub(crate) fn finish(
    source: &str,
    cell: Cell,
    workload: Workload,
    examiner: Examiner,
    hash: InputHash,
) -> Result<Trace, TraceError> {
    let doctor = examiner.finish();
    let empty = |what| {
        let given = source.to_owned();
        if doctor.unread_files.is_empty() {
            return Err(TraceError::Empty { given, what });
        }
        let unread = doctor.unread_file_names();
        let problem = format!("it has no {what}; these files were found but not read: {unread}");
        Err(TraceError::BadSource { given, problem: problem.into() })
    };
    // Use the terms of the input format.
    let (machine, job) = if cell.kube.is_some() { ("node", "pod") } else { ("machine", "job") };
    if cell.machines.is_empty() {
        return empty(machine);
    }
    if !cell.jobs.iter().any(|job| job.kind == JobKind::Job) {
        return empty(job);
    }
    Ok(Trace { source: source.to_owned(), cell, workload, doctor, sha256: hash.finish() })
}
