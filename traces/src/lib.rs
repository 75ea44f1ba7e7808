//! Readers of cluster traces and cell files.
//!
//! [`load`] takes a source, `FORMAT:PATH` or the name of a bundled trace, and returns a [`Trace`]:
//! the [`cell::Cell`] as it stood at one moment, a hash of the input files, and the [`Doctor`]'s
//! report on everything odd in them. Reading is strict by default: the first wrong row is an error
//! that names file, line and field. A lenient reader skips such rows and counts them.
//!
//! The crate never schedules, and never panics, whatever the input.
//!
//! [`history()`] reads a trace over time instead of one moment of it, and [`follow`] the rows of Google's of 2011.
//! [`Format::all`] lists the formats, and [`Reading`] has the options that a source may end with.
//!
//! - `format`, `formats`: the list of formats, and those that are presets of `jobs`.
//! - `mapped`: opens any table whose columns users may name. `records` reads its rows from CSV, JSON or Parquet.
//! - `jobs`: any table of jobs.
//! - [`speeds`], [`catalogue`], [`series`]: tables beside a trace. `usage`: what tasks use over time.
//! - `services`: builds histories of long-running services with their usage.
//! - `batch_log`: recorded starts and accounts of such jobs. `slurm_conf`: their scheduler's settings and nodes.
//! - `google_2011`, `google_2019`, `openb`, `swf`, `alibaba_2017`, `cell_folder`, `manifests`: other readers.
//! - `scaled`, `part`: traces that are made of others. `timeline` cuts windows and moments out of a history.
//! - `generated`: seeded workloads with the statistics of published traces.
//! - `export`: writes the schema of 2019. `workload_file` completes the tables of 2011 that a replay writes.
//! - `input`: finds, reads, unpacks and hashes files.
//! - `cache`: keeps what the readers make of them on disk, if a program asks for that.
//! - `table`: reads csv files, however a program or spreadsheet saved them.
//! - `doctor` and `finding`: collect and describe what is odd about a trace.
//! - `source`, `reading`: split the names of traces.
//! - `submissions`: builds histories of jobs whose tasks each run once.
//! - `other_traces`: recognises tables that were taken for `openb`, to name them in errors.

mod alibaba_2017;
mod bare_rows;
mod cache;
pub mod catalogue;
mod cell_folder;
pub mod export;
mod format;
mod formats;
mod generated;
mod google_2011;
mod google_2019;
mod gres;
mod jobs;
pub mod manifests;
mod not_found;
mod openb;
mod other_traces;
mod part;
mod reading;
mod remarks;
mod rules;
mod scaled;
pub mod series;
mod services;
mod slurm_conf;
mod source;
pub mod speeds;
mod streamed;
mod swf;
#[cfg(test)]
mod table_tests;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod usage;
mod workload_file;

use std::ops::ControlFlow;
use std::path::Path;

use cell::{Cell, JobId, JobKind};
use serde::{Deserialize, Serialize};

pub use format::{Format, recognise};
pub use google_2011::Spool;
use reading::MachineForm;
pub use reading::Reading;
pub use traces_model::doctor::{Doctor, Example, FileRows, Finding, ReadOptions};
pub use traces_model::error::TraceError;
pub use traces_model::finding::{Concerns, FindingKind};

use history::{History, HistoryOptions};
use traces_model::doctor::Examiner;
use traces_tables::input::{InputFile, InputHash};

use cache::{Cache, ParsedCell, ParsedHistory};
use format::{Parents, Reader};
use google_2011::Tables;
use source::Source;

pub mod history {
    //! Events that reached a cell from outside over time, apart from where its tasks were placed.
    //!
    //! A recording mixes two kinds of events. Some came from outside: users submitted and killed jobs,
    //! machines broke. Others followed from where the scheduler had put the tasks. A [`History`] keeps
    //! the first kind, and instead of the second what each task does when it runs: its [`Act`]s. Another
    //! scheduler can therefore be given the same work.
    //!
    //! Times are in microseconds on the trace's own clock.

    pub use traces_model::history::{
        Act, ActEnd, Arrival, BatchLog, Decision, DecisionKind, Family, History, HistoryOptions,
        JobTerms, Life, Outside, Start, TaskNumber, What,
    };
}

pub mod recorded {
    //! The state of a cell as its trace records it, from one event to the next.

    pub use traces_model::recorded::Recorded;
}

pub mod sample {
    //! The state of a cell at one moment of a trace or of a replay, in a few figures.

    pub use traces_model::sample::{
        ByBand, EventCounts, MachinesUp, NotUp, OverCapacity, Pair, ProjectUnits, Sample, Spread,
    };
    pub use traces_model::scale::Share;
}

pub mod events {
    //! Rows of Google's trace of 2011 as typed events; see [`follow`](crate::follow).

    pub use crate::google_2011::TableWriter;
    pub use traces_model::events::{
        BEGIN_US, Event, Happened, MachineEvent, MachineEventKind, TaskEvent, TaskEventKind,
        machine_events,
    };
    pub use traces_model::keys::{TaskKey, TimeUs};
    pub use traces_model::kinship::Kinship;
    pub use traces_model::scale::{Amounts, priority};
    pub use traces_model::usage::Usage;
}

/// Name and one-line description of each format.
pub const FORMATS: &[(&str, &str)] = &{
    let (mut all, mut at) = ([("", ""); formats::ALL.len()], 0);
    while at < all.len() {
        all[at] = (formats::ALL[at].name, formats::ALL[at].about);
        at += 1;
    }
    all
};

const ONLY_TABLES: &str =
    "the events of a synthetic trace can only be cut as tables: write `google-2011:DIR --tables`";

const ONLY_REPLAYED: &str =
    "a recording can only be replayed; to pack a cluster, give its dump to --manifests";

/// Tasks that a packing from scratch places unless told otherwise.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Workload {
    /// Running tasks only. A pending task may be waiting for a reason that the trace does not show.
    Running,
    /// All tasks.
    All,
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
        None => matches!(Source::new(source).name, "google-2011-t0" | "google-2011-4h"),
    }
}

/// Reads the trace that `source` names: a bundled one, or `FORMAT:PATH` ([`FORMATS`]).
///
/// # Errors
/// If the source names no format, a file cannot be read, a row or an entry is wrong (in strict
/// reading only), or the trace has no machine or no job. The message is one line.
pub fn load(source: &str, options: ReadOptions) -> Result<Trace, TraceError> {
    let recognised = recognise(source)?;
    let mut trace = load_named(&recognised, options)?;
    tell_format(&mut trace.doctor, source, &recognised);
    Ok(trace)
}

/// Says which format a trace was read as, if that was recognised by its content or decides what columns mean.
fn tell_format(doctor: &mut Doctor, given: &str, recognised: &str) {
    let named = Source::new(recognised);
    if let (Ok(format), Some(path)) = (Format::of(&named), named.path)
        && (given != recognised || format.is_job_table)
        // A generated workload has no file that could have been read in another way.
        && format.name != generated::FORMAT.name
    {
        let mut examiner = Examiner::of(std::mem::take(doctor));
        examiner.tell_once(path, format!("read in the format `{}`", format.name));
        *doctor = examiner.finish();
    }
}

/// Returns whether an error says that a table of jobs has no machines, and that `--cluster infer` would give it some.
#[must_use]
pub fn can_infer_machines(error: &TraceError) -> bool {
    matches!(error, TraceError::BadSource { problem, .. } if problem.contains(jobs::machines::PROPOSAL))
}

fn load_named(source: &str, options: ReadOptions) -> Result<Trace, TraceError> {
    if let Some(scaled) = source.strip_prefix("scaled:") {
        return load_scaled(source, scaled, options);
    }
    if let Some(part) = part::Wish::read(source) {
        return load_part(source, part?, options);
    }
    let named = Source::new(source);
    let format = Format::of(&named)?;
    if format.name == manifests::recording::FORMAT.name {
        return Err(named.error(ONLY_REPLAYED));
    }
    if named.reading.from.is_some() || named.reading.length.is_some() {
        return Err(
            named.error("--from and --for are for replays; --at chooses the moment to pack")
        );
    }
    if named.reading.catalogue.is_some() {
        return Err(named.error("--catalogue is an option of replays and of `optimizer compact`"));
    }
    // `optimizer compact` reads its catalogue itself.
    if let Some(part) = named.side_columns.iter().find(|part| !part.starts_with("catalogue.")) {
        return Err(named.error(format!("--columns {part}: only a replay reads that table")));
    }
    if let Some(at) = &named.reading.at {
        return moment(whole_history(&named, options, HistoryOptions::default())?, at);
    }
    let Some(snapshot) = format.snapshot else {
        return Err(named.error(
            "its jobs come one after another and never were in the cell at once: use \
             `fauxmaster replay`, or choose a moment with --at TIME or --at peak",
        ));
    };
    let parse = || {
        let mut reader = Reader::new(&named, options, HistoryOptions::default());
        let (cell, workload) = snapshot(&mut reader)?;
        finish(source, cell, workload, reader.examiner, reader.hash).map(ParsedCell)
    };
    let ParsedCell(trace) = Cache::of(&named, options)?.get_or_fill("cell", parse)?;
    Ok(Trace { source: source.to_owned(), ..trace })
}

/// Returns the machines of a history at a time, with the tasks that run then if nobody waits. `at` is a time, or `peak`
/// for that of the highest demand for the scarcest resource.
///
/// # Errors
/// If `at` is no time, or nothing runs then.
pub fn moment(history: History, at: &str) -> Result<Trace, TraceError> {
    let (source, sha256) = (history.source.clone(), history.sha256.clone());
    let wrong = |problem| TraceError::BadSource { given: source.clone(), problem };
    if history.cell.kube.is_some() {
        return Err(wrong(ONLY_REPLAYED.to_owned()));
    }
    if history.generator.is_some() {
        return Err(wrong(ONLY_TABLES.to_owned()));
    }
    if history.has_steps() {
        return Err(wrong(
            "its work is in steps, so only a replay with --speeds knows what runs at a time"
                .to_owned(),
        ));
    }
    let time_us = if at == "peak" {
        Ok(history.peak_us())
    } else {
        reading::time_us("--at", at, history.begin_us)
    };
    let time_us = time_us.map_err(wrong)?;
    check_within("--at", time_us, &history).map_err(wrong)?;
    let mut examiner = Examiner::of(history.doctor.clone());
    examiner.tell("--at", format!("the tasks that run at {} if nobody waits", hours(time_us)));
    let is_misjudged = |(index, job): (usize, &cell::Job)| {
        let is_service = history.is_service(cell::JobId::from_index(index));
        job.tasks.len() > 1 && !job.tied_to_machines && job.priority.band().is_prod() != is_service
    };
    if history.cell.jobs.iter().enumerate().any(is_misjudged) {
        let note = "a packing takes the production jobs for its services, whatever `service` and `gang` say";
        examiner.tell("--at", note.to_owned());
    }
    let cell = history.moment(time_us);
    if cell.jobs.is_empty() || cell.machines.is_empty() {
        return Err(wrong(format!("nothing runs at {}; try --at peak", hours(time_us))));
    }
    Ok(Trace { source, cell, workload: Workload::All, doctor: examiner.finish(), sha256 })
}

fn hours(time_us: u64) -> String {
    format!("{:.2} h", time_us as f64 / 3.6e9)
}

fn check_within(option: &str, time_us: u64, history: &History) -> Result<(), String> {
    if (history.begin_us..=history.end_us).contains(&time_us) {
        return Ok(());
    }
    let (begin, end) = (hours(history.begin_us), hours(history.end_us));
    Err(format!(
        "{option} is not within {begin} to {end} on the trace's clock; begin+TIME counts from the first"
    ))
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
    streamed::follow_until(source, options, until_us, each).map(|it| (it.kinship, it.doctor))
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
    read_history(source, options, of, MachineForm::Complete)
}

/// Does the same as [`history()`], but reads an SWF log in which only processors count as one machine, with one task
/// for each job. Its size then follows the jobs and not their processors.
///
/// # Errors
/// As [`history()`].
pub fn pooled_history(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    read_history(source, options, of, MachineForm::Pooled)
}

fn read_history(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
    form: MachineForm,
) -> Result<History, TraceError> {
    let (name, mut reading) = Reading::split(source);
    // A pool has no machines that could cost anything, and power follows usage.
    let has = |key| {
        reading.catalogue.is_some()
            || reading.cluster.iter().any(|it| it.replace(' ', "").contains(key))
    };
    let form = match form {
        MachineForm::Pooled if ["price=", "peak=", "max="].into_iter().any(has) => {
            MachineForm::Complete
        }
        MachineForm::Bare if reading.catalogue.is_none() => MachineForm::Complete,
        MachineForm::Complete | MachineForm::Pooled | MachineForm::Bare => form,
    };
    let of = HistoryOptions { reads_usage: of.reads_usage || has("peak="), ..of };
    let Some(path) = reading.catalogue.take() else {
        return read_window(source, options, of, form);
    };
    let (catalogue, named) = (
        catalogue::Catalogue::read_with(&path, &source::table_options(source, options))?,
        recognise(source)?,
    );
    let mut history;
    // The reader of openb builds machines only for `--cluster`, and otherwise reads its node list.
    let builds_machines = |format: &Format| {
        format.takes[0] && (format.name != "openb" || !reading.cluster.is_empty())
    };
    if Format::of(&Source::new(&named)).is_ok_and(builds_machines)
        && part::Wish::read(&named).is_none()
    {
        history = read_window(source, options, of, form)?;
    } else {
        history = read_window(&reading.join(name), options, of, MachineForm::Complete)?;
        let applied = if history.cell.kube.is_some() {
            traces_kube::recording::pools::price_nodes(&catalogue.types, &mut history)
        } else {
            catalogue.replace_machines(&mut history, form)
        };
        applied.map_err(|it| Source::new(source).error(it))?;
        history.source = named;
    }
    catalogue.sign(&mut history);
    Ok(history)
}

fn read_window(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
    form: MachineForm,
) -> Result<History, TraceError> {
    let (given, source) = (source, &*recognise(source)?);
    if let Some(part) = part::Wish::read(source) {
        return history_of_part(source, part?, options, of);
    }
    let mut named = Source::new(source);
    named.reading.machine_form = form;
    let wrong = |problem: String| named.error(problem);
    if named.reading.at.is_some() {
        return Err(named.error("--at is for packing; --from and --for choose a window"));
    }
    let length_us = named.reading.length_us().map_err(wrong)?;
    let from_us = |begin_us| {
        named
            .reading
            .from
            .as_ref()
            .map_or(Ok(begin_us), |it| reading::time_us("--from", it, begin_us))
    };
    if length_us.is_some() && of.until_us < u64::MAX {
        return Err(named.error("--for and --until exclude each other"));
    }
    let mut history = whole_history(&named, options, of)?;
    if history.generator.is_some() && (length_us.is_some() || named.reading.from.is_some()) {
        return Err(named.error(ONLY_TABLES));
    }
    let from_us = from_us(history.begin_us).map_err(wrong)?;
    if named.reading.from.is_some() {
        if history.has_steps() {
            return Err(named.error("--from needs run times, and its work is in steps; --warm-up leaves a beginning out"));
        }
        check_within("--from", from_us, &history).map_err(wrong)?;
        history.begin_at(from_us);
        (history.decisions, history.log.starts) = Default::default();
    }
    length_us.into_iter().for_each(|us| history.end_at(from_us.saturating_add(us)));
    tell_format(&mut history.doctor, given, source);
    Ok(history)
}

/// Reads a `google-2011:DIR` of more than a day into temporary files. Returns these with the history of the first window,
/// which has the report on the whole; `None` for any other trace, which [`history()`] reads.
///
/// # Errors
/// As [`history()`].
pub fn spool(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<Option<(Spool, History)>, TraceError> {
    let named = Source::new(source);
    if named.format != "google-2011" || !has_rows(source) || traits(source).has_workload_file {
        return Ok(None);
    }
    streamed::spool(&named, options, of)
}

/// Reads a history without cutting a window out of it.
fn whole_history(
    source: &Source<'_>,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    let read = Format::of(source)?.history.ok_or_else(|| {
        let known = Format::all().iter().filter(|it| it.history.is_some()).map(|it| format!("`{}`", it.syntax));
        source.error(format!(
            "it does not say when its tasks came; these do: {}, `synthetic:DAYS`, and parts of them such as \
             `part:200:google-2011-4h`",
            known.collect::<Vec<_>>().join(", ")
        ))
    })?;
    let parse = || {
        let mut reader = Reader::new(source, options, of);
        let slurm = slurm_conf::read(&mut reader)?;
        let mut history = read(&mut reader)?;
        history.log.bare_rows = reader.bare_rows.as_slice().into();
        catalogue::keep_spare_out(&mut history);
        slurm_conf::tell_unused_nodes(&mut reader);
        // The workload of `--events` brings the settings that it was written with.
        history.log.slurm = slurm.map(Into::into).or(history.log.slurm);
        history.doctor = reader.examiner.finish();
        history.sha256 = reader.hash.finish();
        Ok(ParsedHistory {
            extra_columns: std::mem::take(&mut history.log.extra_columns),
            history,
            parents: reader.parents,
            bare_rows: reader.bare_rows,
        })
    };
    let has_extra_columns = jobs::extra_columns::are_kept();
    let shared = format!(
        "{has_extra_columns} any parents {:?}",
        HistoryOptions { follows_parents: true, ..of }
    );
    let as_asked = format!("{has_extra_columns} {of:?}");
    let variant_of = |parsed: &ParsedHistory| match parsed.parents {
        Parents::AsAsked => as_asked.clone(),
        Parents::None | Parents::Followed(_) => shared.clone(),
    };
    let cache = Cache::of(source, options)?;
    let cached = cache.get(&shared).or_else(|| cache.get(&as_asked));
    let ParsedHistory { mut history, parents, bare_rows, extra_columns } =
        cached.map_or_else(|| cache.fill(parse, variant_of), Ok)?;
    history.log.bare_rows = bare_rows.into();
    history.log.extra_columns = extra_columns;
    if let (Parents::Followed(of_children), false) = (parents, of.follows_parents) {
        history.forget_parents(of_children);
    }
    source.given.clone_into(&mut history.source);
    Ok(history)
}

/// What the defaults of a replay depend on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Traits {
    /// Whether the workload is that of Google's tables of 2011.
    pub is_google_2011: bool,
    /// Whether it is a list of jobs that begins with an empty cell.
    pub is_job_table: bool,
    /// Whether it is such a list or an SWF log, which may have [recorded starts](history::BatchLog).
    pub is_job_log: bool,
    /// Whether its history has the decisions of its own scheduler.
    pub has_decisions: bool,
    /// Whether it is the events of a replay, with the workload beside them.
    pub has_workload_file: bool,
    /// Whether it is the recording of a Kubernetes cluster. This is unstable.
    #[doc(hidden)]
    pub is_kube_recording: bool,
}

/// Returns the traits of a source, or of the trace that it is a part of. One that cannot be read has none.
#[must_use]
pub fn traits(source: &str) -> Traits {
    let source = &*recognise(source).unwrap_or_default();
    if let Some(part) = part::Wish::read(source) {
        return part.map_or(Traits::default(), |part| traits(part.of));
    }
    let named = Source::new(source);
    if let Ok(Some(header)) = workload_file::Header::of_source(&named) {
        let workload_file::Header { is_google_2011, is_job_table, .. } = header;
        return Traits {
            is_google_2011,
            is_job_table,
            is_job_log: is_job_table,
            has_decisions: false,
            has_workload_file: true,
            is_kube_recording: false,
        };
    }
    let is_google_2011 = matches!(named.format, "google-2011" | "google-2011-4h");
    let is_kube_recording = named.format == manifests::recording::FORMAT.name;
    let is_google = is_google_2011 || named.format == "google-2019";
    Traits {
        is_google_2011,
        is_job_table: Format::of(&named).is_ok_and(|it| it.is_job_table),
        is_job_log: Format::of(&named).is_ok_and(Format::is_log),
        has_decisions: (is_kube_recording || is_google && named.reading.catalogue.is_none())
            && named.reading.from.is_none(),
        has_workload_file: false,
        is_kube_recording,
    }
}

/// Returns whether a trace says where its tasks ran, so that [`follow`] can read it.
#[must_use]
pub fn has_rows(source: &str) -> bool {
    let Source { format, reading, .. } = Source::new(source);
    matches!(format, "google-2011" | "google-2011-4h")
        && Reading { tables: false, ..reading } == Reading::default()
}

/// Returns whether a source is made of Google's tables of 2011, or of a part of them.
#[must_use]
pub fn is_google_2011(source: &str) -> bool {
    traits(source).is_google_2011
}

/// Returns the tables of a trace that says where its tasks ran.
fn events_of(source: &str, examiner: &mut Examiner) -> Result<Tables, TraceError> {
    let named = Source::new(source);
    if !has_rows(source) {
        return Err(named.error(
            "it does not say where its tasks ran; these do: `google-2011-4h`, which is bundled, and \
             `google-2011:DIR`",
        ));
    }
    Tables::of(&named, examiner)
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
    if whole.generator.is_some() {
        return Err(Source::new(source).error(ONLY_TABLES));
    }
    if whole.cell.kube.is_some() {
        return Err(Source::new(source).error("a Kubernetes cluster cannot be divided"));
    }
    part.check(source, &whole.cell.machines)?;
    let mut drawn = part::draw_over_time(whole, part.machine_count, part.seed);
    source.clone_into(&mut drawn.source);
    Ok(drawn)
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
    let path = path.to_str().map_or_else(|| path.to_owned(), traces_tables::input::path);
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

/// What the other crates of this workspace need. It is unstable: any release may change it.
#[doc(hidden)]
pub mod internal {
    pub use crate::bare_rows::bare_history;
    pub use crate::cache::use_cache;
    pub use crate::export::replay::SavedExport;
    pub use crate::export::settings::ExportSettings;
    pub use crate::format::looks_like_trace;
    pub use crate::google_2011::write::{SavedTables, cut};
    pub use crate::jobs::extra_columns::keep_extra_columns;
    pub use crate::not_found::{PUBLIC_NAMES, PublicName};
    pub use crate::remarks::{Remarks, own_findings};
    pub use crate::series::SeriesOptions;
    pub use crate::series::carbon::read_carbon;
    pub use crate::series::spot::read_spot_supply;
    pub use crate::source::table_options;
    pub use crate::streamed::{Followed, follow_until};
    pub use crate::usage::size_with_usage;
    pub use crate::usage::table::read_usage;
    pub use traces_kube::offered::kept::{Kept, is_control_plane};
    pub use traces_kube::offered::{OfferedNode, Offering};
    pub use traces_kube::recording::fields::{RECORDED_KINDS, Redaction};
    pub use traces_kube::recording::lines::{LineType, RECORDING_VERSION};
    pub use traces_kube::recording::pools::{has_spot_nodes, rent_from_pools};
    pub use traces_model::events::RunEnd;
    pub use traces_model::extra_columns::{ExtraColumn, ExtraColumns};
    pub use traces_model::keys::{JOB_IDS, original_job};
    pub use traces_model::usage::curves::UsageStep;
    pub use traces_tables::input::scope::{
        Substitute, note_input, path as input_path, with_inputs,
    };
    pub use traces_tables::mapped::TableOptions;
}
