//! Reads a trace as a cell at one moment.

use std::path::Path;

use cell::{JobId, JobKind};
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::history::{History, HistoryOptions};
use traces_tables::input::{InputFile, InputHash};
use warnings::{Note, Problem, problem};

use crate::cache::Cache;
use crate::format::Reader;
use crate::over_time::{check_within, hours, only_tables};
use crate::parsed::uncut;
use crate::recognise::{resolve, tell_format};
use crate::source::{Derivation, Source};
use crate::stream::Holding;
use crate::trace::{Trace, Workload, finish};
use crate::{cell_folder, formats, manifests, part, reading, scaled};

fn only_replayed() -> Problem {
    problem!(
        UnfitTrace,
        "a recording can only be replayed; to pack a cluster, give its dump to {--manifests}"
    )
}

/// Reads the trace that `source` names: a bundled one, or `FORMAT:PATH` ([`Format::all`](crate::Format::all)).
///
/// # Errors
/// If the source names no format, a file cannot be read, a row or an entry is wrong (in strict
/// reading only), or the trace has no machine or no job. The message is one line.
pub fn load(source: &str, options: ReadOptions) -> Result<Trace, TraceError> {
    load_source(Source::new(source), options, HistoryOptions::default())
}

pub(crate) fn load_source(
    source: Source,
    options: ReadOptions,
    over_time: HistoryOptions,
) -> Result<Trace, TraceError> {
    let source = resolve(source)?;
    let trace = load_named(&source, options, over_time)?;
    let mut examiner = Examiner::of(trace.doctor);
    tell_format(&mut examiner, &source);
    Ok(Trace { doctor: examiner.finish(), ..trace })
}

/// Returns the machines of a history at a time, with the tasks that run then if nobody waits. `at` is a time, or `peak`
/// for that of the highest demand for the scarcest resource.
///
/// # Errors
/// If `at` is no time, or nothing runs then.
pub fn moment(mut history: History, at: &str, of: HistoryOptions) -> Result<Trace, TraceError> {
    let (source, sha256) = (history.source.clone(), history.sha256.clone());
    let wrong = |problem| TraceError::BadSource { given: source.clone(), problem };
    if history.cell.kube.is_some() {
        return Err(wrong(only_replayed()));
    }
    if history.generator.is_some() {
        return Err(wrong(only_tables()));
    }
    if history.has_steps() {
        return Err(wrong(
            problem!(
                UnfitTrace,
                "its work is in steps, so only a replay with {--speeds} knows what runs at a time"
            )
            .to_owned(),
        ));
    }
    let time_us = if at == "peak" {
        Ok(history.peak_us())
    } else {
        reading::time_us("at", at, history.begin_us)
    };
    let time_us = time_us.map_err(wrong)?;
    check_within("at", time_us, &history).map_err(wrong)?;
    let mut examiner = Examiner::of(history.doctor.clone());
    examiner.tell_of_option("at", Note::Moment { hours: time_us as f64 / 3.6e9 });
    // The stored runs of 0.6 take the production jobs for the services.
    if !of.is_of_0_6 {
        for id in (0..history.cell.jobs.len()).map(JobId::from_index) {
            let (job, is_service) = (history.cell.job(id), history.is_service(id));
            if job.tasks.len() > 1 && is_service != job.is_service() {
                history.cell.jobs[id.index()].service = Some(is_service);
            }
        }
    }
    let cell = history.moment(time_us);
    if cell.jobs.is_empty() || cell.machines.is_empty() {
        return Err(wrong(problem!(
            BadValue,
            "nothing runs at {time}; try {--at=peak}",
            time = hours(time_us)
        )));
    }
    Ok(Trace { source, cell, workload: Workload::All, doctor: examiner.finish(), sha256 })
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
        return Err(TraceError::BadSource { given: trace.source, problem: problem.into() });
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

fn load_named(
    named: &Source,
    options: ReadOptions,
    over_time: HistoryOptions,
) -> Result<Trace, TraceError> {
    if named.format == "scaled" && named.path.is_some() {
        return load_scaled(named, options, over_time);
    }
    if let Some(part) = part::Wish::read(named) {
        return load_part(named, part?, options, over_time);
    }
    let format = formats::of(named)?;
    if format.name == manifests::recording::FORMAT.name {
        return Err(named.error(only_replayed()));
    }
    if named.reading.from.is_some() || named.reading.length.is_some() {
        return Err(named.error(problem!(
            Conflict,
            "{--from} and {--for} are for replays; {--at} chooses the moment to pack"
        )));
    }
    if named.reading.catalogue.is_some() {
        return Err(named.error(problem!(
            Conflict,
            "{--catalogue} is an option of replays and of `optimizer compact`"
        )));
    }
    // `optimizer compact` reads its catalogue itself.
    if let Some(part) = named.side_columns.iter().find(|part| !part.starts_with("catalogue.")) {
        return Err(named.error(problem!(
            Conflict,
            "{--columns=<part>}: only a replay reads that table",
            part
        )));
    }
    if let Some(at) = &named.reading.at {
        return moment(
            uncut(named, options, over_time, Holding::Whole(None))?.history,
            at,
            over_time,
        );
    }
    let Some(snapshot) = format.snapshot else {
        return Err(named.error(problem!(
            UnfitTrace,
            "its jobs come one after another and never were in the cell at once: use \
             `fauxmaster replay`, or choose a moment with {--at=TIME} or {--at=peak}"
        )));
    };
    let parse = || {
        let mut reader = Reader::new(named, options, HistoryOptions::default());
        let (cell, workload) = snapshot(&mut reader)?;
        finish(&named.given, cell, workload, reader.examiner, reader.hash)
    };
    let trace = Cache::of(named, options)?.get_or_fill("cell", parse)?;
    Ok(Trace { source: named.given.clone(), ..trace })
}

/// Reads a scaled trace.
fn load_scaled(
    source: &Source,
    options: ReadOptions,
    over_time: HistoryOptions,
) -> Result<Trace, TraceError> {
    let Derivation { arguments: copies, of } = source
        .derivation
        .as_ref()
        .ok_or_else(|| source.error("write `scaled:N:TRACE`, such as `scaled:8:google-2011-t0`"))?;
    let copies = copies.parse().ok().filter(|copies| (1..=scaled::COPIES_MAX).contains(copies));
    let copies =
        copies.ok_or_else(|| source.error(format!("N is not in 1..={}", scaled::COPIES_MAX)))?;
    let trace = load_source((**of).clone(), options, over_time)?;
    if trace.cell.kube.is_some() {
        return Err(source.error("a Kubernetes cluster cannot be copied"));
    }
    Ok(Trace { source: source.given.clone(), ..scaled::scale(trace, copies) })
}

/// Reads a part of a trace.
fn load_part(
    source: &Source,
    part: part::Wish<'_>,
    options: ReadOptions,
    over_time: HistoryOptions,
) -> Result<Trace, TraceError> {
    let trace = load_source(part.of.clone(), options, over_time)?;
    part.check(source, &trace.cell.machines)?;
    if trace.cell.kube.is_some() || trace.cell.jobs.iter().any(|job| job.kind == JobKind::AllocSet)
    {
        let problem = "a Kubernetes cluster or a cell with alloc sets cannot be divided";
        return Err(source.error(problem));
    }
    let drawn = part::draw(trace, part.machine_count, part.seed);
    Ok(Trace { source: source.given.clone(), ..drawn })
}
