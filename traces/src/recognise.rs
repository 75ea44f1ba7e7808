//! Finds the format of a path from its content.

use std::path::{Path, PathBuf};

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_tables::input::{self, InputFile, listed};
use traces_tables::mapped::{Opening, is_known};
use traces_tables::records::Records;
use traces_tables::rows::Layout;
use warnings::{Note, problem};

use crate::cache::Cache;
use crate::format::{Format, Probe};
use crate::formats::{self, ALL};
use crate::job_fields::{FIELDS, SCHEMA};
use crate::jobs::read::table_files;
use crate::part::Wish;
use crate::reading::{escape, option_starts};
use crate::source::Source;

/// The workloads that the crate `replay` draws from another trace, whose name follows `from=`.
const DRAWN_FORMATS: [&str; 2] = ["synthetic", "steady"];

/// Returns a source with its format named. A path without one is recognised by its content.
///
/// # Errors
/// If the path exists, and its content fits no format or several.
pub fn recognise(source: &str) -> Result<String, TraceError> {
    resolve(Source::new(source)).map(|source| source.given)
}

/// Does the work of [`recognise`] for a name that is parsed.
pub(crate) fn resolve(source: Source) -> Result<Source, TraceError> {
    if let Some(Ok(part)) = Wish::read(&source) {
        let prefix = &source.given[..source.given.len() - part.of.given.len()];
        let of = resolve(part.of.clone())?;
        if of.given == part.of.given {
            return Ok(source);
        }
        return Ok(Source {
            is_detected: of.is_detected,
            ..Source::new(&format!("{prefix}{}", of.given))
        });
    }
    let named = with_whole_path(source);
    let is_stream = |path: &Path| path.exists() && !path.is_file() && !path.is_dir();
    if named.name == "-" || is_stream(Path::new(&named.name)) {
        return Err(named.error(format!(
            "a stream can be read only once: name its format, as in `jobs:{}`",
            named.name
        )));
    }
    let Some(paths) = existing_paths(&named.name).filter(|_| !names_format(&named)) else {
        return Ok(named);
    };
    // A look at the beginning of a file unpacks all of it.
    let probe = match paths.last().filter(|it| it.is_file()).cloned().and_then(Cache::of_file) {
        Some(cache) => cache.get_or_fill(&format!("probe {}", paths.len()), || look_at(&paths))?,
        None => look_at(&paths)?,
    };
    let mut found: Vec<&Format> = ALL.iter().filter(|it| (it.recognises)(&probe)).collect();
    // Any other folder may be one table in several files.
    if let Some(folder) = paths.last().filter(|it| found.is_empty() && it.is_dir())
        && let Some(first) =
            table_files(folder, &mut Examiner::new(ReadOptions::default()))?.first()
        && let Ok(probe) = look_at(std::slice::from_ref(first))
    {
        let takes_folders = |it: &&Format| it.is_job_table && it.syntax.contains(",]");
        found = ALL.iter().filter(|it| takes_folders(it) && (it.recognises)(&probe)).collect();
    }
    // Each named table is a table of jobs too.
    if found.len() > 1 {
        found.retain(|it| it.name != "jobs");
    }
    let names = |formats: &[&Format]| {
        formats.iter().map(|it| format!("`{}`", it.syntax)).collect::<Vec<_>>().join(", ")
    };
    match found[..] {
        [format] => Ok(Source {
            is_detected: true,
            ..Source::new(&format!("{}:{}", format.name, named.given))
        }),
        [] if let Some(what) = crate::other_traces::batch_log(&probe.start) => {
            Err(named.error(what))
        }
        [] => {
            let kind = if paths[0].is_dir() { ["DIR", "PATH"] } else { ["JOBS", "FILE"] };
            let is_candidate = |it: &&Format| kind.iter().any(|kind| it.syntax.contains(kind));
            let names = names(&ALL.iter().filter(is_candidate).collect::<Vec<_>>());
            Err(named.error(problem!(
                UnknownFormat,
                "its format is not recognised; name one of {formats}",
                formats = names
            )))
        }
        [..] => Err(named.error(problem!(
            UnknownFormat,
            "its format may be any of {formats}; name one",
            formats = names(&found)
        ))),
    }
}

fn names_format(source: &Source) -> bool {
    ALL.iter().any(|format| format.name == source.format)
}

/// Returns the path that a text names, or else the paths between its commas; `None` if one of them does not exist.
fn existing_paths(text: &str) -> Option<Vec<PathBuf>> {
    let whole = input::path(text);
    let paths =
        if whole.exists() { vec![whole] } else { text.split(',').map(input::path).collect() };
    paths.iter().all(|path| path.exists()).then_some(paths)
}

/// Returns the trace that a source is drawn or derived from, through all steps, or else the source itself.
fn origin(source: &Source) -> Source {
    let mut source = source.clone();
    loop {
        let is_drawn = DRAWN_FORMATS.contains(&&*source.format);
        let drawn_from = source.given.split_once("from=").filter(|_| is_drawn);
        source = match (drawn_from, &source.derivation) {
            (Some((_, from)), _) => Source::new(from),
            (None, Some(derivation)) => Source::clone(&derivation.of),
            (None, None) => return source,
        };
    }
}

/// Whether the files that a source names exist.
fn exists(source: &Source) -> bool {
    let source = origin(source);
    match (&source.path, names_format(&source)) {
        (None, true) => true,
        (Some(path), true) => existing_paths(path).is_some(),
        (_, false) => existing_paths(&source.name).is_some(),
    }
}

/// Takes what looks like options for a part of the path, as in `week --at work.csv`, if only then the path exists.
/// If no path exists, an option whose value is no time stays in the path, so that the error names the whole file.
pub(crate) fn with_whole_path(source: Source) -> Source {
    let given = &source.given;
    let ends = option_starts(given);
    if ends.is_empty() || exists(&source) {
        return source;
    }
    let candidates = ends
        .into_iter()
        .chain([given.len()])
        .map(|end| Source::new(&(escape(&given[..end]) + &given[end..])));
    let is_bare_path = origin(&source).path.is_none();
    let is_plausible = |candidate: &Source| is_bare_path && candidate.reading.has_valid_times();
    let chosen = candidates.clone().find(exists).or_else(|| candidates.clone().find(is_plausible));
    chosen.unwrap_or(source)
}

/// Whether a file has the content of a trace of any format, which need not be complete or free of errors.
///
/// Looking at the file does not make it an input, so call this function before the inputs are read.
#[must_use]
pub fn looks_like_trace(path: &Path) -> bool {
    let probe = look_at(&[path.to_owned()]);
    user_files::forget_input(path);
    probe.is_ok_and(|probe| {
        ALL.iter().any(|format| (format.recognises)(&probe))
            || crate::other_traces::batch_log(&probe.start).is_some()
    })
}

/// Says which format a trace was read as, if that was recognised by its content or decides what columns mean.
pub(crate) fn tell_format(examiner: &mut Examiner, source: &Source) {
    if let (Ok(format), Some(path)) = (formats::of(source), &source.path)
        && (source.is_detected || format.is_job_table)
        // A generated workload has no file that could have been read in another way.
        && format.name != crate::generated::FORMAT.name
    {
        examiner.tell_once(path, Note::Format { format: format.name.to_owned() });
    }
}

/// The most bytes of a text that recognition looks at.
const START_LENGTH: usize = 1 << 16;

/// Looks at the last of the paths that a user named.
fn look_at(paths: &[PathBuf]) -> Result<Probe, TraceError> {
    let mut probe = Probe { path_count: paths.len(), ..Probe::default() };
    let Some(path) = paths.last() else { return Ok(probe) };
    let start = |file: &InputFile| {
        let text = file.text().map(|it| it.bytes).unwrap_or_default();
        String::from_utf8_lossy(&text[..text.len().min(START_LENGTH)]).into_owned()
    };
    if path.is_dir() {
        let entries = listed(path)?;
        probe.entries = entries.iter().map(|(name, _)| name.to_lowercase()).collect();
        let is_document =
            |name: &str| [".yaml", ".yml", ".json"].iter().any(|it| name.ends_with(it));
        for (_, path) in entries.iter().filter(|(name, _)| is_document(name)).take(5) {
            probe.start += &InputFile::read(path).map(|it| start(&it)).unwrap_or_default();
        }
        return Ok(probe);
    }
    let file = InputFile::read(path)?;
    if let Some(start) = file.database_start(START_LENGTH) {
        // A database begins with the statements that made its tables.
        probe.start = String::from_utf8_lossy(&start).into_owned();
        if ALL.iter().any(|format| (format.recognises)(&probe)) {
            return Ok(probe);
        }
    }
    if file.parquet()?.is_none() {
        // An archive or a workbook gets its own advice.
        file.text()?;
    }
    probe.start = start(&file);
    let layout = Layout { is_known: &|name| is_known(FIELDS, &[], name), without_header: &[] };
    let records = match file.is_workbook() {
        true => Opening::new(&SCHEMA, &[]).open(&file).map(|table| table.records),
        false => Records::open(&file, &layout),
    };
    if let Ok(records) = records {
        probe.columns = records.rows.names().to_vec();
    }
    Ok(probe)
}
