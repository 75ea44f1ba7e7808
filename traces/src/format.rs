//! What a format is: its name, how it is recognised, and the functions that read it.

use std::ops::Range;
use std::path::Path;

use cell::queue::SlurmSettings;
use cell::{Cell, Machine};
use serde::{Deserialize, Serialize};
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::history::{History, HistoryOptions, Outside};

use traces_tables::input::{InputFile, InputHash};
use traces_tables::rows::plain;

use crate::source::Source;
use crate::stream::{Holding, Writer};
use crate::trace::Workload;

/// What reading a trace needs, and what it finds out on the way.
#[derive(Debug)]
pub struct Reader<'a> {
    pub(crate) source: &'a Source,
    pub(crate) options: HistoryOptions,
    pub(crate) examiner: Examiner,
    pub(crate) hash: InputHash,
    pub(crate) parents: Parents,
    /// The nodes of `--slurm-conf`, until a reader takes them.
    pub(crate) slurm_nodes: Vec<Machine>,
    /// The settings of a `slurm.conf` that stands for the table of machines.
    pub(crate) slurm_settings: Option<SlurmSettings>,
    /// Whether the reader looks at the type of every machine, so that none may be left bare.
    pub(crate) reads_machine_types: bool,
    /// The machines of `--catalogue` that are [left bare](History::bare_rows).
    pub(crate) bare_rows: Vec<Range<usize>>,
    /// Whether some job asks for a type of GPU, so that no machine can be left bare.
    pub(crate) has_gpu_types: bool,
    pub(crate) holding: Holding,
    /// Whether the trace is too long for [`Holding::Streamed`] to hold it whole.
    pub(crate) is_long: bool,
    /// The jobs, if the reader has not put them into its history.
    pub(crate) stream: Option<Writer>,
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
    /// Begins to read a source.
    pub fn new(source: &'a Source, read: ReadOptions, options: HistoryOptions) -> Self {
        let (examiner, hash) = (Examiner::new(read), InputHash::default());
        Self {
            source,
            options,
            examiner,
            hash,
            parents: Parents::AsAsked,
            slurm_nodes: Vec::new(),
            slurm_settings: None,
            reads_machine_types: false,
            bare_rows: Vec::new(),
            has_gpu_types: false,
            holding: Holding::Whole(None),
            is_long: false,
            stream: None,
        }
    }

    /// Notes whether the trace is long. Returns the writer for its jobs, unless they belong in the history.
    pub(crate) fn writer_if(&mut self, is_long: bool) -> Option<Writer> {
        self.is_long = is_long;
        (is_long && !self.holding.is_whole()).then(|| Writer::new(self.holding.sizes()))
    }

    /// Reads a file, and hashes it.
    pub(crate) fn read(&mut self, path: &Path) -> Result<InputFile, TraceError> {
        Ok(self.take(InputFile::read(path)?))
    }

    /// Does the same for a file that is only opened as [`Records`](traces_tables::records::Records), and may stay on disk.
    pub(crate) fn read_rows(&mut self, path: &Path) -> Result<InputFile, TraceError> {
        Ok(self.take(InputFile::read_table(path)?))
    }

    fn take(&mut self, file: InputFile) -> InputFile {
        self.hash.add(file.name(), &file);
        file.choice().into_iter().for_each(|note| self.examiner.tell(&file.label, note));
        file
    }

    /// Does the same for a [`Table`](traces_tables::mapped::Table), which chooses its sheet itself.
    pub(crate) fn read_table(&mut self, path: &Path) -> Result<InputFile, TraceError> {
        let file = InputFile::read_table(path)?;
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
    /// Whether `--cluster` can give it machines.
    pub(crate) takes_cluster: bool,
    /// Whether `--columns` can name its columns.
    pub(crate) takes_columns: bool,
    /// Whether it is a list of jobs that begins with an empty cell.
    pub(crate) is_job_table: bool,
}

impl Format {
    /// Returns a format that reads nothing yet.
    pub(crate) const fn new(name: &'static str, syntax: &'static str, about: &'static str) -> Self {
        let recognises = |_: &Probe| false;
        Self {
            name,
            syntax,
            about,
            snapshot: None,
            history: None,
            recognises,
            takes_cluster: false,
            takes_columns: false,
            is_job_table: false,
        }
    }

    /// Returns a format that is a list of jobs, from its [`name`](Self::name), [`syntax`](Self::syntax) and
    /// [`about`](Self::about), a test of whether a path has this format, and its reader.
    pub(crate) const fn of_jobs(
        [name, syntax, about]: [&'static str; 3],
        recognises: fn(&Probe) -> bool,
        history: fn(&mut Reader<'_>) -> Result<History, TraceError>,
    ) -> Self {
        Self {
            history: Some(history),
            recognises,
            takes_cluster: true,
            takes_columns: true,
            is_job_table: true,
            ..Self::new(name, syntax, about)
        }
    }

    /// Whether it is a list of jobs that a batch system may have written.
    pub(crate) fn is_log(&self) -> bool {
        self.is_job_table || self.name == "swf"
    }
}

/// What recognition knows of the paths that a user named.
#[derive(Debug, Default, serde::Serialize, serde::Deserialize)]
pub(crate) struct Probe {
    pub(crate) path_count: usize,
    /// Names in the last path, in lower case, if it is a folder.
    pub(crate) entries: Vec<String>,
    /// The columns of the last path, if it is a table.
    pub(crate) columns: Vec<String>,
    /// The beginning of its text, or of that of the documents in it.
    pub(crate) start: String,
}

impl Probe {
    pub(crate) fn has_columns(&self, names: &[&str]) -> bool {
        names.iter().all(|name| self.columns.iter().any(|it| plain(it) == plain(name)))
    }

    /// Whether a name in the folder begins so.
    pub(crate) fn has_entry(&self, stem: &str) -> bool {
        self.entries.iter().any(|name| name.starts_with(stem))
    }
}
