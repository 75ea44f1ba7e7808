//! The list of formats, from which dispatch, recognition, help, errors and the manual's table come.

use std::fmt::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};

use cell::{Cell, Machine};
use serde::{Deserialize, Serialize};
use traces_model::doctor::{Examiner, ReadOptions};
use traces_model::error::TraceError;
use traces_model::history::{History, HistoryOptions, Outside};
use traces_tables::input::{self, InputFile, InputHash, listed};
use traces_tables::mapped::{Opening, is_known};
use traces_tables::records::Records;
use traces_tables::rows::{Layout, plain};

use crate::Workload;
use crate::cache::Cache;
use crate::formats::ALL;
use crate::jobs::fields::{FIELDS, SCHEMA};
use crate::jobs::read::table_files;
use crate::source::Source;

/// What reading a trace needs, and what it finds out on the way.
pub(crate) struct Reader<'a> {
    pub(crate) source: &'a Source<'a>,
    pub(crate) options: HistoryOptions,
    pub(crate) examiner: Examiner,
    pub(crate) hash: InputHash,
    pub(crate) parents: Parents,
    /// The nodes of `--slurm-conf`, until a reader takes them.
    pub(crate) slurm_nodes: Vec<Machine>,
    /// The machines of `--catalogue` that are [left bare](History::bare_rows).
    pub(crate) bare_rows: Vec<Range<usize>>,
    /// Whether some job asks for a type of GPU, so that no machine can be left bare.
    pub(crate) has_gpu_types: bool,
}

/// How a history depends on [`HistoryOptions::follows_parents`]. Parts of a trace follow no parents, and this tells
/// whether they can share one reading with the whole.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Parents {
    /// The reader has gone by the option.
    AsAsked,
    /// No job follows another.
    None,
    /// The reader has followed parents in any case. These are the recorded arrivals and kills of their children.
    Followed(Vec<Outside>),
}

impl<'a> Reader<'a> {
    pub(crate) fn new(source: &'a Source<'a>, read: ReadOptions, options: HistoryOptions) -> Self {
        let (examiner, hash) = (Examiner::new(read), InputHash::default());
        Self {
            source,
            options,
            examiner,
            hash,
            parents: Parents::AsAsked,
            slurm_nodes: Vec::new(),
            bare_rows: Vec::new(),
            has_gpu_types: false,
        }
    }

    /// Reads a file, and hashes it.
    pub(crate) fn read(&mut self, path: &Path) -> Result<InputFile, TraceError> {
        let file = self.read_table(path)?;
        file.choice().into_iter().for_each(|it| self.examiner.tell(&file.label, it));
        Ok(file)
    }

    /// Does the same for a [`Table`](traces_tables::mapped::Table), which chooses its sheet itself.
    pub(crate) fn read_table(&mut self, path: &Path) -> Result<InputFile, TraceError> {
        let file = InputFile::read(path)?;
        self.hash.add(file.name(), &file);
        Ok(file)
    }
}

type Read<T> = Option<fn(&mut Reader<'_>) -> Result<T, TraceError>>;

/// A format of traces.
#[derive(Clone, Copy, Debug)]
pub struct Format {
    /// What stands before the colon.
    pub name: &'static str,
    /// The form of a source.
    pub syntax: &'static str,
    /// What it is, in a line.
    pub about: &'static str,
    /// Reads the cell at the trace's own moment, if it has one.
    pub(crate) snapshot: Read<(Cell, Workload)>,
    pub(crate) history: Read<History>,
    pub(crate) recognises: fn(&Probe) -> bool,
    /// Which of `--cluster` and `--columns` it takes.
    pub(crate) takes: [bool; 2],
    /// Whether it is a list of jobs that begins with an empty cell.
    pub(crate) is_job_table: bool,
}

impl Format {
    /// Returns a format that reads nothing yet.
    pub(crate) const fn new(name: &'static str, syntax: &'static str, about: &'static str) -> Self {
        let recognises = |_: &Probe| false;
        let takes = [false; 2];
        Self {
            name,
            syntax,
            about,
            snapshot: None,
            history: None,
            recognises,
            takes,
            is_job_table: false,
        }
    }

    /// Returns a format that the reader of tables of jobs reads.
    pub(crate) const fn of_jobs(
        [name, syntax, about]: [&'static str; 3],
        recognises: fn(&Probe) -> bool,
        history: fn(&mut Reader<'_>) -> Result<History, TraceError>,
    ) -> Self {
        let (history, takes) = (Some(history), [true; 2]);
        Self { history, recognises, takes, is_job_table: true, ..Self::new(name, syntax, about) }
    }

    /// Whether it is a list of jobs that a batch system may have written.
    pub(crate) fn is_log(&self) -> bool {
        self.is_job_table || self.name == "swf"
    }

    /// Returns all formats.
    #[must_use]
    pub const fn all() -> &'static [Self] {
        ALL
    }

    /// Returns a line for each format, for `--help`.
    #[must_use]
    pub fn help() -> String {
        let mut help =
            "The trace: a path (its format is detected), or one of the forms below. A file named - is \
            standard input.\n"
                .to_owned();
        ALL.iter().for_each(|it| _ = write!(help, "\n{}\n    {}", it.syntax, it.about));
        help
    }

    /// Returns the format of a source, which has to take the source's options.
    pub(crate) fn of(source: &Source<'_>) -> Result<&'static Self, TraceError> {
        if let Some(error) = crate::not_found::public_trace(source) {
            return Err(error);
        }
        let format = ALL.iter().find(|it| it.name == source.format);
        let format = format.ok_or_else(|| crate::not_found::without_format(source))?;
        let reading = &source.reading;
        if !reading.cluster.is_empty() && !format.takes[0] {
            return Err(source.error("it has machines of its own, so --cluster does not apply"));
        }
        if !reading.columns.is_empty() && !format.takes[1] {
            return Err(source.error("its columns are fixed, so --columns does not apply"));
        }
        if reading.slurm_conf.is_some() && !format.is_log() {
            return Err(source.error("--slurm-conf is for a table of jobs or an SWF log"));
        }
        if reading.tables && format.name != "google-2011" {
            return Err(source.error("--tables is for a folder that `replay --events` wrote"));
        }
        Ok(format)
    }
}

/// What recognition knows of the paths that a user named.
#[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct Probe {
    pub(crate) path_count: usize,
    /// Names in the last path, in lower case, if it is a folder.
    entries: Vec<String>,
    /// The columns of the last path, if it is a table.
    pub(crate) columns: Vec<String>,
    /// The beginning of its text, or of that of the documents in it.
    pub(crate) start: String,
}

impl Probe {
    const START_LENGTH: usize = 1 << 16;

    fn of(paths: &[PathBuf]) -> Result<Self, TraceError> {
        let mut probe = Self { path_count: paths.len(), ..Self::default() };
        let Some(path) = paths.last() else { return Ok(probe) };
        let start = |file: &InputFile| {
            let text = file.text().map(|it| it.bytes).unwrap_or_default();
            String::from_utf8_lossy(&text[..text.len().min(Self::START_LENGTH)]).into_owned()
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

    pub(crate) fn has_columns(&self, names: &[&str]) -> bool {
        names.iter().all(|name| self.columns.iter().any(|it| plain(it) == plain(name)))
    }

    /// Whether a name in the folder begins so.
    pub(crate) fn has_entry(&self, stem: &str) -> bool {
        self.entries.iter().any(|name| name.starts_with(stem))
    }
}

/// Whether a file has the content of a trace of any format, which need not be complete or free of errors.
///
/// Looking at the file does not make it an input, so call this function before the inputs are read.
#[must_use]
pub fn looks_like_trace(path: &Path) -> bool {
    let probe = Probe::of(&[path.to_owned()]);
    user_files::forget_input(path);
    probe.is_ok_and(|probe| {
        ALL.iter().any(|format| (format.recognises)(&probe))
            || crate::other_traces::batch_log(&probe.start).is_some()
    })
}

/// Returns a source with its format named. A path without one is recognised by its content.
///
/// # Errors
/// If the path exists, and its content fits no format or several.
pub fn recognise(source: &str) -> Result<String, TraceError> {
    let named = Source::new(source);
    if let Some(part) = crate::part::Wish::read(source).and_then(Result::ok) {
        return Ok(format!("{}{}", &source[..source.len() - part.of.len()], recognise(part.of)?));
    }
    let is_stream = |path: &Path| path.exists() && !path.is_file() && !path.is_dir();
    if named.name == "-" || is_stream(Path::new(named.name)) {
        return Err(named.error(format!(
            "a stream can be read only once: name its format, as in `jobs:{}`",
            named.name
        )));
    }
    let whole = vec![input::path(named.name)];
    let paths =
        if whole[0].exists() { whole } else { named.name.split(',').map(input::path).collect() };
    if ALL.iter().any(|it| it.name == named.format) || !paths.iter().all(|path| path.exists()) {
        return Ok(source.to_owned());
    }
    // A look at the beginning of a file unpacks all of it.
    let probe = match paths.last().filter(|it| it.is_file()).cloned().and_then(Cache::of_file) {
        Some(cache) => {
            cache.get_or_fill(&format!("probe {}", paths.len()), || Probe::of(&paths))?
        }
        None => Probe::of(&paths)?,
    };
    let mut found: Vec<&Format> = ALL.iter().filter(|it| (it.recognises)(&probe)).collect();
    // Any other folder may be one table in several files.
    if let Some(folder) = paths.last().filter(|it| found.is_empty() && it.is_dir())
        && let Some(first) =
            table_files(folder, &mut Examiner::new(ReadOptions::default()))?.first()
        && let Ok(probe) = Probe::of(std::slice::from_ref(first))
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
        [format] => Ok(format!("{}:{source}", format.name)),
        [] if let Some(what) = crate::other_traces::batch_log(&probe.start) => {
            Err(named.error(what))
        }
        [] => {
            let kind = if paths[0].is_dir() { ["DIR", "PATH"] } else { ["JOBS", "FILE"] };
            let is_candidate = |it: &&Format| kind.iter().any(|kind| it.syntax.contains(kind));
            let names = names(&ALL.iter().filter(is_candidate).collect::<Vec<_>>());
            Err(named.error(format!("its format is not recognised; name one of {names}")))
        }
        [..] => Err(named.error(format!("its format may be any of {}; name one", names(&found)))),
    }
}
