//! The names of traces as users write them: `FORMAT:PATH`, or a bundled trace.

use std::path::{Path, PathBuf};

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_tables::input;
use traces_tables::mapped::{Choice, TableOptions};
use warnings::Problem;

use crate::reading::{Reading, unescape};

/// The formats that make a trace of another one, and are written `FORMAT:ARGUMENTS:TRACE`.
const DERIVED_FORMATS: [&str; 2] = ["part", "scaled"];
/// The maximum number of such formats in one name. Our own limit.
const DEPTH_MAX: usize = 100;

/// The name of a trace, parsed. Each public function parses its argument, and passes this on.
#[derive(Clone, Debug)]
pub struct Source {
    /// The whole text, with the options.
    pub(crate) given: String,
    /// The text without the options.
    pub(crate) name: String,
    /// The length of that text in `given`, where a path may have backslashes.
    pub(crate) written_length: usize,
    /// The options in `given`.
    pub(crate) written_options: Reading,
    /// The options for the reader of the trace's own tables.
    pub(crate) reading: Reading,
    /// The parts of `--columns` that are about tables beside the trace. `reading` has the others.
    pub(crate) side_columns: Vec<String>,
    pub(crate) format: String,
    /// `None` if the source has no colon, as that of a bundled trace.
    pub(crate) path: Option<String>,
    pub(crate) derivation: Option<Derivation>,
    /// Whether the user named no format, and the content of the path told it.
    pub(crate) is_detected: bool,
}

/// How a trace is made of another one.
#[derive(Clone, Debug)]
pub(crate) struct Derivation {
    /// What stands between the format and the other trace.
    pub(crate) arguments: String,
    /// The other trace, which gets all options.
    pub(crate) of: Box<Source>,
}

impl Source {
    /// Parses a name.
    pub fn new(given: &str) -> Self {
        Self::at_depth(given, 0)
    }

    fn at_depth(given: &str, depth: usize) -> Self {
        let (written_name, written_options) = Reading::split(given);
        let (name, mut reading) = (unescape(written_name), written_options.clone());
        let (format, path) =
            name.split_once(':').map_or((&*name, None), |(format, path)| (format, Some(path)));
        let is_derived = DERIVED_FORMATS.contains(&format) && path.is_some() && depth < DEPTH_MAX;
        let parts = is_derived.then(|| given[format.len() + 1..].split_once(':')).flatten();
        let derivation = parts.map(|(arguments, of)| Derivation {
            arguments: arguments.to_owned(),
            of: Box::new(Self::at_depth(of, depth + 1)),
        });
        Self {
            given: given.to_owned(),
            written_length: written_name.len(),
            written_options,
            side_columns: reading.take_side_columns(),
            reading,
            format: format.to_owned(),
            path: path.map(str::to_owned),
            name,
            derivation,
            is_detected: false,
        }
    }

    /// Returns the beginning of `given` that has no options.
    pub(crate) fn written_name(&self) -> &str {
        &self.given[..self.written_length]
    }

    /// Returns the same trace with other options.
    pub(crate) fn with_reading(&self, change: impl FnOnce(&mut Reading)) -> Self {
        let mut reading = self.written_options.clone();
        change(&mut reading);
        let given = reading.join(self.written_name());
        Self { is_detected: self.is_detected, ..Self::new(&given) }
    }

    fn is_bundled(&self) -> bool {
        match &self.derivation {
            Some(derivation) => derivation.of.is_bundled(),
            None => matches!(&*self.name, "google-2011-t0" | "google-2011-4h"),
        }
    }

    /// Returns the error for this source.
    pub(crate) fn error(&self, problem: impl Into<Problem>) -> TraceError {
        TraceError::BadSource { given: self.given.clone(), problem: problem.into() }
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
        let path = self.path.as_deref().filter(|path| !path.is_empty());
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
        match self.path.as_deref().and_then(|path| path.split_once(',')).filter(|_| !whole.exists())
        {
            Some(("-", "-")) => Err(self.error("standard input is one table, not both")),
            Some((machines, jobs)) => Ok((Some(input::path(machines)), input::path(jobs))),
            None => Ok((None, whole)),
        }
    }

    /// Returns the paths of a node list and a pod list.
    pub(crate) fn lists(&self) -> Result<Lists, TraceError> {
        let (nodes, pods) = self
            .path
            .as_deref()
            .and_then(|path| path.split_once(','))
            .filter(|(nodes, pods)| !nodes.is_empty() && !pods.is_empty())
            .ok_or_else(|| self.error("write `openb:NODES,PODS`"))?;
        if (nodes, pods) == ("-", "-") {
            return Err(self.error("standard input is one list, not both"));
        }
        Ok(Lists { nodes: input::path(nodes), pods: input::path(pods) })
    }
}

/// Returns whether a source is a bundled trace, or copies or a part of one. The oddities of bundled traces
/// are documented beside them, so programs need not report them.
#[must_use]
pub fn is_bundled(source: &str) -> bool {
    Source::new(source).is_bundled()
}

/// The paths of a node list and a pod list.
pub(crate) struct Lists {
    pub(crate) nodes: PathBuf,
    pub(crate) pods: PathBuf,
}
