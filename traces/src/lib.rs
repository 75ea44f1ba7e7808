//! Readers of cluster traces and cell files.
//!
//! [`load`] takes a source, `FORMAT:PATH` or the name of a bundled trace, and returns a [`Trace`]:
//! the [`cell::Cell`] as it stood at one moment, a hash of the input files, and the [`Doctor`]'s
//! report on everything odd in them. Reading is strict by default: the first wrong row is an error
//! that names file, line and field. A lenient reader skips such rows and counts them.
//!
//! The crate never schedules, and never panics, whatever the input.
//!
//! Formats, each a module:
//!
//! - `google_2011`: Google's trace of 2011, from its original tables or from two small tables
//!   derived from them. The derived tables of time 0 are bundled in `traces/data`.
//! - `openb`: the node and pod lists of Alibaba's GPU cluster of 2023.
//! - `cell_folder`: machines, alloc sets and jobs in YAML or JSON, in the schema of [`cell::spec`].
//! - `manifests`: a Kubernetes cluster, as `kubectl get -o yaml` writes it.
//! - `scaled`: several copies of another trace's cell, merged into one.
//! - `part`: a random part of another trace's cell.
//! - `swf`: logs of parallel computers in the Standard Workload Format. Only for replays, as the next.
//! - `alibaba_2017`: the batch jobs of Alibaba's trace of 2017.
//!
//! Shared by the formats:
//!
//! - `input`: finds, reads, unpacks and hashes files.
//! - `table`: reads csv files, however a program or spreadsheet saved them.
//! - `doctor` and `finding`: collect and describe what is odd about a trace.
//! - `error`: [`TraceError`].
//! - `source`: splits the names of traces.
//! - `submissions`: builds histories of jobs whose tasks each run once.
//! - `other_traces`: recognises published traces that no module reads, to name them in errors.
//!
//! [`follow`] and [`history()`] read a trace over time instead of one moment of it.
//!
//! To add a format, write a module that returns a `Cell` and reports to the doctor, and add it to
//! [`FORMATS`] and [`load`].

mod alibaba_2017;
mod cell_folder;
mod doctor;
mod error;
mod finding;
mod google_2011;
pub mod history;
mod input;
mod manifests;
mod openb;
mod other_traces;
mod part;
pub mod recorded;
pub mod sample;
mod scaled;
mod source;
mod submissions;
mod swf;
mod table;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;

use std::ops::ControlFlow;
use std::path::Path;

use cell::{Cell, JobId, JobKind};
use serde::Serialize;

pub use doctor::{Doctor, Example, FileRows, Finding};
pub use error::TraceError;
pub use finding::{Concerns, FindingKind};

use doctor::Examiner;
use google_2011::Tables;
use history::{History, HistoryOptions};
use input::{InputFile, InputHash};
use source::Source;

pub mod events {
    //! Rows of Google's trace of 2011 as typed events; see [`follow`](crate::follow).

    pub use crate::google_2011::{
        Amounts, BEGIN_US, Event, Happened, Kinship, MachineEvent, MachineEventKind, TableWriter,
        TaskEvent, TaskEventKind, TaskKey, TimeUs, Usage, machine_events, priority,
    };
}

/// Name and one-line description of each format.
pub const FORMATS: &[(&str, &str)] = &[
    (
        "google-2011-t0",
        "Google's cell of May 2011 at time 0, bundled; with :DIR, from cell_t0_machines.csv[.gz] and \
         cell_t0_tasks.csv[.gz] there",
    ),
    (
        "google-2011",
        "google-2011:DIR: the tables of clusterdata-2011-2 (machine_events/ and task_events/, each \
         part-*.csv[.gz]), as of time 0",
    ),
    (
        "google-2011-4h",
        "the first four hours of Google's cell of May 2011, bundled: the tables of the whole cell, for replays",
    ),
    ("openb", "openb:NODES,PODS: Alibaba's GPU cluster of 2023, a node and a pod list, csv[.gz]"),
    (
        "cell",
        "cell:DIR: machines, alloc sets and jobs from all *.yaml, *.yml and *.json there; or one file, or - \
         for standard input",
    ),
    (
        "manifests",
        "manifests:DIR: a Kubernetes cluster from all *.yaml, *.yml and *.json there and below, as \
         `kubectl get -o yaml` writes them; or one file, or - for standard input",
    ),
    (
        "scaled",
        "scaled:N:TRACE: N copies of another trace's cell as one, with the copies' limits perturbed",
    ),
    (
        "part",
        "part:N[,seed=S]:TRACE: N machines of another trace's cell, drawn at random, with their share of its \
         tasks",
    ),
    ("swf", "swf:FILE: an HPC job log in the Standard Workload Format, for replays"),
    (
        "alibaba-2017",
        "alibaba-2017:DIR: the batch jobs of Alibaba's trace of 2017 (server_event.csv[.gz] and \
         batch_task.csv[.gz]), for replays",
    ),
    (
        "synthetic",
        "synthetic:DAYS[,seed=N][,load=FACTOR][,from=TRACE]: a workload like that of a trace, for replays",
    ),
];

/// Tasks that a packing from scratch places unless told otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Workload {
    /// Running tasks only. A pending task may be waiting for a reason that the trace does not show.
    Running,
    /// All tasks.
    All,
}

/// Options for reading a trace.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOptions {
    /// Skips wrong rows and entries, and reads a damaged file as far as possible; the doctor counts
    /// both. Without this option, the first of them is an error.
    pub lenient: bool,
}

/// A trace that was read.
#[derive(Clone, Debug)]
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

/// Returns whether a source is a bundled trace, or copies or a part of one. The oddities of bundled traces
/// are documented beside them, so programs need not report them.
#[must_use]
pub fn is_bundled(source: &str) -> bool {
    let made_of = ["scaled:", "part:"].iter().find_map(|format| source.strip_prefix(format));
    match made_of.and_then(|made_of| made_of.split_once(':')) {
        Some((_, of)) => is_bundled(of),
        None => matches!(source, "google-2011-t0" | "google-2011-4h"),
    }
}

/// Reads the trace that `source` names: a bundled one, or `FORMAT:PATH` ([`FORMATS`]).
///
/// # Errors
/// If the source names no format, a file cannot be read, a row or an entry is wrong (in strict
/// reading only), or the trace has no machine or no job. The message is one line.
pub fn load(source: &str, options: ReadOptions) -> Result<Trace, TraceError> {
    if let Some(scaled) = source.strip_prefix("scaled:") {
        return load_scaled(source, scaled, options);
    }
    if let Some(part) = part::Wish::read(source) {
        return load_part(source, part?, options);
    }
    let mut examiner = Examiner::new(options);
    let mut hash = InputHash::default();
    let named = Source::new(source);
    let (cell, workload) = match named.format {
        "google-2011-t0" if named.path.is_none() => {
            (google_2011::t0::read_bundled(&mut examiner, &mut hash)?, Workload::Running)
        }
        "google-2011-t0" => {
            (google_2011::t0::read(&named.folder()?, &mut examiner, &mut hash)?, Workload::Running)
        }
        "google-2011" => {
            let tables = Tables::find(&named.folder()?, &mut examiner)?;
            (google_2011::read(&tables, &mut examiner, &mut hash)?, Workload::Running)
        }
        "google-2011-4h" if named.path.is_none() => {
            let tables = Tables::bundled();
            (google_2011::read(&tables, &mut examiner, &mut hash)?, Workload::Running)
        }
        "openb" => (openb::read(&named.lists()?, &mut examiner, &mut hash)?, Workload::All),
        "cell" => {
            (cell_folder::read(&named.path("DIR")?, &mut examiner, &mut hash)?, Workload::All)
        }
        "manifests" => {
            (manifests::read(&named.path("DIR")?, &mut examiner, &mut hash)?, Workload::All)
        }
        "swf" | "alibaba-2017" | "synthetic" => {
            return Err(named.error(
                "its jobs come one after another and never were in the cell at once: use \
                 `fauxmaster replay`",
            ));
        }
        _ => return Err(TraceError::UnknownFormat { given: source.to_owned() }),
    };
    finish(source, cell, workload, examiner, hash)
}

/// Reads the trace that `source` names as a stream of events in the order of time, and passes them
/// to `each` until it wants no more. Memory does not grow with the number of events.
///
/// # Errors
/// As [`load`], and if the trace has no events.
pub fn follow(
    source: &str,
    options: ReadOptions,
    each: &mut dyn FnMut(&events::Event) -> ControlFlow<()>,
) -> Result<Doctor, TraceError> {
    let mut examiner = Examiner::new(options);
    let tables = events_of(source, &mut examiner)?;
    let mut hash = InputHash::default();
    google_2011::follow(&tables, &mut examiner, &mut hash, &mut |event, _| Ok(each(&event)))?;
    Ok(examiner.finish())
}

/// Like [`follow`], and reads how the jobs are related, for the time up to `until_us`. In a trace
/// without a table of jobs, none of them are.
///
/// # Errors
/// As [`follow`].
pub fn follow_with_kinship(
    source: &str,
    options: ReadOptions,
    until_us: events::TimeUs,
    each: &mut dyn FnMut(&events::Event),
) -> Result<(events::Kinship, Doctor), TraceError> {
    let mut examiner = Examiner::new(options);
    let tables = events_of(source, &mut examiner)?;
    let mut hash = InputHash::default();
    let kinship = google_2011::kinship(&tables, until_us, &mut examiner, &mut hash)?;
    google_2011::follow(&tables, &mut examiner, &mut hash, &mut |event, _| {
        if event.time() > until_us {
            return Ok(ControlFlow::Break(()));
        }
        each(&event);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok((kinship, examiner.finish()))
}

/// Reads what happened from outside in the trace that `source` names.
///
/// # Errors
/// As [`load`], and if the trace does not say when its tasks came.
pub fn history(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    if let Some(part) = part::Wish::read(source) {
        return history_of_part(source, part?, options, of);
    }
    let mut examiner = Examiner::new(options);
    let mut hash = InputHash::default();
    let named = Source::new(source);
    let history = match named.format {
        "openb" => openb::history(source, &named.lists()?, of, &mut examiner, &mut hash)?,
        "swf" => swf::history(source, &named.path("FILE")?, of, &mut examiner, &mut hash)?,
        "alibaba-2017" => {
            alibaba_2017::history(source, &named.folder()?, of, &mut examiner, &mut hash)?
        }
        _ => {
            let tables = tables_of(named, &mut examiner)?.ok_or_else(|| {
                if FORMATS.iter().all(|(format, _)| *format != named.format) {
                    return TraceError::UnknownFormat { given: source.to_owned() };
                }
                named.error(
                    "it does not say when its tasks came; these do: `google-2011-4h`, which is \
                     bundled, `google-2011:DIR`, `openb:NODES,PODS`, `swf:FILE`, `alibaba-2017:DIR`, \
                     `synthetic:DAYS`, and parts of them such as `part:200:google-2011-4h`",
                )
            })?;
            google_2011::history(source, &tables, of, &mut examiner, &mut hash)?
        }
    };
    Ok(History { doctor: examiner.finish(), sha256: hash.finish(), ..history })
}

/// Returns whether a trace says where its tasks ran, so that [`follow`] can read it.
#[must_use]
pub fn has_rows(source: &str) -> bool {
    matches!(Source::new(source).format, "google-2011" | "google-2011-4h")
}

/// Returns whether a source is made of Google's tables of 2011, or of a part of them.
#[must_use]
pub fn is_google_2011(source: &str) -> bool {
    match part::Wish::read(source) {
        Some(part) => part.is_ok_and(|part| is_google_2011(part.of)),
        None => has_rows(source),
    }
}

/// Returns the tables of a trace that says where its tasks ran.
fn events_of(source: &str, examiner: &mut Examiner) -> Result<Tables, TraceError> {
    let named = Source::new(source);
    tables_of(named, examiner)?.ok_or_else(|| {
        named.error(
            "it does not say where its tasks ran; these do: `google-2011-4h`, which is bundled, and \
             `google-2011:DIR`",
        )
    })
}

/// Returns the tables of Google's trace; `None` if the source is another one.
fn tables_of(source: Source<'_>, examiner: &mut Examiner) -> Result<Option<Tables>, TraceError> {
    match (source.format, source.path) {
        ("google-2011-4h", None) => Ok(Some(Tables::bundled())),
        ("google-2011", _) => Tables::find(&source.folder()?, examiner).map(Some),
        _ => Ok(None),
    }
}

/// Reads a scaled trace; `text` is the part `N:TRACE` of `source`.
fn load_scaled(source: &str, text: &str, options: ReadOptions) -> Result<Trace, TraceError> {
    let bad_source = |problem: String| TraceError::BadSource { given: source.to_owned(), problem };
    let (copies, of) = text.split_once(':').ok_or_else(|| {
        bad_source("write `scaled:N:TRACE`, such as `scaled:8:google-2011-t0`".into())
    })?;
    let copies = copies.parse().ok().filter(|copies| (1..=scaled::COPIES_MAX).contains(copies));
    let copies =
        copies.ok_or_else(|| bad_source(format!("N is not in 1..={}", scaled::COPIES_MAX)))?;
    let trace = load(of, options)?;
    if trace.cell.kube.is_some() {
        return Err(bad_source("a Kubernetes cluster cannot be copied".into()));
    }
    Ok(Trace { source: source.to_owned(), ..scaled::scale(trace, copies) })
}

/// Reads a part of a trace.
fn load_part(
    source: &str,
    part: part::Wish<'_>,
    options: ReadOptions,
) -> Result<Trace, TraceError> {
    let trace = load(part.of, options)?;
    part.check(source, &trace.cell.machines)?;
    if trace.cell.kube.is_some() || trace.cell.jobs.iter().any(|job| job.kind == JobKind::AllocSet)
    {
        let problem = "a Kubernetes cluster or a cell with alloc sets cannot be divided";
        return Err(Source::new(source).error(problem));
    }
    Ok(Trace { source: source.to_owned(), ..part::draw(trace, part.machine_count, part.seed) })
}

/// Reads what happened from outside in a part of a trace.
fn history_of_part(
    source: &str,
    part: part::Wish<'_>,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    let whole = history(part.of, options, HistoryOptions { follows_parents: false, ..of })?;
    part.check(source, &whole.cell.machines)?;
    let drawn = part::draw_over_time(whole, part.machine_count, part.seed);
    Ok(History { source: source.to_owned(), ..drawn })
}

/// Adds the jobs of a file in the schema of `cell:DIR` to the trace's cell, all of them pending,
/// and returns their ids too.
///
/// # Errors
/// If the file cannot be read or has another schema, a job's name is taken, a task is already
/// placed, or the cell is a Kubernetes cluster. The message is one line.
pub fn with_arrivals(trace: Trace, path: &Path) -> Result<(Trace, Vec<JobId>), TraceError> {
    if trace.cell.kube.is_some() {
        let problem = "jobs cannot be added to a Kubernetes cluster".to_owned();
        return Err(TraceError::BadSource { given: trace.source, problem });
    }
    let path = path.to_str().map_or_else(|| path.to_owned(), input::path);
    let (cell, jobs) = cell_folder::arrive(trace.cell, &path)?;
    Ok((Trace { cell, ..trace }, jobs))
}

/// Reads a Kubernetes cluster from one file of manifests in memory. Messages name the file by
/// `label`.
///
/// # Errors
/// The same as those of [`load`].
pub fn load_manifest(label: &str, bytes: &[u8], options: ReadOptions) -> Result<Trace, TraceError> {
    let mut examiner = Examiner::new(options);
    let mut hash = InputHash::default();
    let file = InputFile::of(label, bytes);
    let cell = manifests::read_file(&file, &mut examiner, &mut hash)?;
    finish(&file.label, cell, Workload::All, examiner, hash)
}

fn finish(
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
        Err(TraceError::BadSource { given, problem })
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
