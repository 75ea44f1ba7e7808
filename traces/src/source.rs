//! The names of traces as users write them: `FORMAT:PATH`, or a bundled trace.

use std::path::{Path, PathBuf};

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_tables::input;
use traces_tables::mapped::{Choice, TableOptions};

use crate::reading::Reading;

/// A source, split into its parts.
#[derive(Clone, Debug)]
pub(crate) struct Source<'a> {
    pub(crate) given: &'a str,
    /// The source without its options.
    pub(crate) name: &'a str,
    pub(crate) reading: Reading,
    /// The parts of `--columns` that are about tables beside the trace. `reading` has the others.
    pub(crate) side_columns: Vec<String>,
    pub(crate) format: &'a str,
    /// `None` if the source has no colon, as that of a bundled trace.
    pub(crate) path: Option<&'a str>,
}

impl<'a> Source<'a> {
    pub(crate) fn new(given: &'a str) -> Self {
        let (name, mut reading) = Reading::split(given);
        let side_columns = reading.take_side_columns();
        let (format, path) = name.split_once(':').map_or((name, None), |it| (it.0, Some(it.1)));
        Self { given, name, reading, side_columns, format, path }
    }

    /// Returns the error for this source.
    pub(crate) fn error(&self, problem: impl Into<String>) -> TraceError {
        TraceError::BadSource { given: self.given.to_owned(), problem: problem.into() }
    }

    /// Returns the parts of `--columns` about the trace's own tables, which have to name one of the `known` fields.
    pub(crate) fn choices(&self, known: &[impl AsRef<str>]) -> Result<Vec<Choice<'_>>, TraceError> {
        let parts = self.reading.columns.iter().flat_map(|option| option.split(','));
        Choice::checked(parts, known).map_err(|problem| self.error(problem))
    }

    /// Returns how the tables beside the trace are read.
    pub(crate) fn table_options(&self, read: ReadOptions) -> TableOptions {
        TableOptions::new(self.side_columns.clone(), read)
    }

    /// Returns the path, which stands for `what`: `DIR` or `FILE`.
    pub(crate) fn path(&self, what: &str) -> Result<PathBuf, TraceError> {
        let path = self.path.filter(|path| !path.is_empty());
        path.map(input::path).ok_or_else(|| self.error(format!("write `{}:{what}`", self.format)))
    }

    /// Returns the path of a format of several files, which needs their folder.
    pub(crate) fn folder(&self) -> Result<PathBuf, TraceError> {
        let folder = self.path("DIR")?;
        if folder.is_file() || folder == Path::new("-") {
            let problem = format!("this is one file; name its folder: `{}:DIR`", self.format);
            return Err(self.error(problem));
        }
        Ok(folder)
    }

    /// Returns the paths of `[MACHINES,]JOBS`. A comma may also be in the name of a file.
    pub(crate) fn machines_and_jobs(&self) -> Result<(Option<PathBuf>, PathBuf), TraceError> {
        let whole = self.path("[MACHINES,]JOBS")?;
        match self.path.and_then(|path| path.split_once(',')).filter(|_| !whole.exists()) {
            Some(("-", "-")) => Err(self.error("standard input is one table, not both")),
            Some((machines, jobs)) => Ok((Some(input::path(machines)), input::path(jobs))),
            None => Ok((None, whole)),
        }
    }

    /// Returns the paths of a node list and a pod list.
    pub(crate) fn lists(&self) -> Result<Lists, TraceError> {
        let (nodes, pods) = self
            .path
            .and_then(|path| path.split_once(','))
            .filter(|(nodes, pods)| !nodes.is_empty() && !pods.is_empty())
            .ok_or_else(|| self.error("write `openb:NODES,PODS`"))?;
        if (nodes, pods) == ("-", "-") {
            return Err(self.error("standard input is one list, not both"));
        }
        Ok(Lists { nodes: input::path(nodes), pods: input::path(pods) })
    }
}

/// Returns how the tables beside a trace are read, by the `--columns` in the trace's name.
#[must_use]
pub fn table_options(trace: &str, read: ReadOptions) -> TableOptions {
    Source::new(trace).table_options(read)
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

/// The paths of a node list and a pod list.
pub(crate) struct Lists {
    pub(crate) nodes: PathBuf,
    pub(crate) pods: PathBuf,
}
