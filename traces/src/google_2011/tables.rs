//! The tables of a trace: the parts of each, in a folder or bundled.

use std::path::{Path, PathBuf};

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_tables::input::{InputFile, InputHash, label, listed};

use super::{event, layout};
use crate::google_2011::workload_file::Header;
use crate::source::Source;

/// Names of the tables, each a folder of parts.
pub(crate) const MACHINE_EVENTS: &str = "machine_events";
pub(crate) const TASK_EVENTS: &str = "task_events";
pub(crate) const JOB_EVENTS: &str = "job_events";
pub(super) const TASK_USAGE: &str = "task_usage";

/// The tables.
pub(crate) struct Tables {
    /// The folder as messages name it.
    pub(super) label: String,
    pub(super) machine_events: Vec<Part>,
    pub(super) task_events: Vec<Part>,
    /// `None` if the table is missing.
    pub(super) job_events: Option<Vec<Part>>,
    /// `None` if the table is missing, as usual: it is 40 times as large as the others.
    pub(super) task_usage: Option<Vec<Part>>,
    /// What the file beside the events of a replay says about them.
    pub(super) header: Option<Header>,
}

/// A part of a table, with the name under which it is hashed.
pub(super) struct Part {
    name: String,
    from: Origin,
}

enum Origin {
    Path(PathBuf),
    Bundled(&'static [u8]),
}

impl Tables {
    /// Returns the tables of a source.
    pub(crate) fn of(source: &Source, examiner: &mut Examiner) -> Result<Self, TraceError> {
        if source.format == "google-2011-4h" {
            Ok(Self::bundled())
        } else {
            Self::find(&source.folder()?, examiner)
        }
    }

    /// Finds the tables in the folder that contains theirs.
    pub(crate) fn find(folder: &Path, examiner: &mut Examiner) -> Result<Self, TraceError> {
        let mut parts = |table| -> Result<Vec<Part>, TraceError> {
            let parts = layout::parts(folder, table, examiner)?.into_iter();
            Ok(parts.map(|(name, path)| Part { name, from: Origin::Path(path) }).collect())
        };
        let mut optional =
            |table: &'static str| folder.join(table).is_dir().then(|| parts(table)).transpose();
        let (job_events, task_usage) = (optional(JOB_EVENTS)?, optional(TASK_USAGE)?);
        Ok(Self {
            label: label(folder),
            machine_events: parts(MACHINE_EVENTS)?,
            task_events: parts(TASK_EVENTS)?,
            job_events,
            task_usage,
            header: Header::of(folder)?,
        })
    }

    /// Returns the latest time in the last part of `task_events`; 0 if that cannot be read.
    pub(super) fn last_us(&self) -> u64 {
        let last_us = |part: &Part| {
            let file = part.read(&mut InputHash::default()).ok()?;
            let times = event::task_times(&file).ok()?.flatten().map(|it| it.0);
            times.filter(|&time| time < i64::MAX.unsigned_abs()).max()
        };
        self.task_events.last().and_then(last_us).unwrap_or(0)
    }

    /// Returns the bundled tables: the first four hours of Google's cell.
    pub(crate) fn bundled() -> Self {
        let parts = |table, bytes| {
            vec![Part { name: format!("{table}/part-0.csv"), from: Origin::Bundled(bytes) }]
        };
        Self {
            label: "google-2011-4h".to_owned(),
            machine_events: parts(
                MACHINE_EVENTS,
                include_bytes!("../../data/google-2011-4h/machine_events/part-0.csv.gz"),
            ),
            task_events: parts(
                TASK_EVENTS,
                include_bytes!("../../data/google-2011-4h/task_events/part-0.csv.gz"),
            ),
            job_events: Some(parts(
                JOB_EVENTS,
                include_bytes!("../../data/google-2011-4h/job_events/part-0.csv.gz"),
            )),
            task_usage: None,
            header: None,
        }
    }
}

impl Part {
    pub(super) fn read(&self, hash: &mut InputHash) -> Result<InputFile, TraceError> {
        let file = match &self.from {
            Origin::Path(path) => InputFile::read(path)?,
            Origin::Bundled(bytes) => {
                InputFile::embedded(&format!("google-2011-4h/{}", self.name), bytes)
            }
        };
        hash.add(&self.name, &file);
        Ok(file)
    }
}

/// Returns a hash of all files in the folders of the three tables.
pub(crate) fn tables_hash(folder: &Path) -> Result<String, TraceError> {
    let mut hash = InputHash::default();
    for table in [MACHINE_EVENTS, TASK_EVENTS, JOB_EVENTS] {
        for (name, path) in listed(&folder.join(table))? {
            hash.add(&name, &InputFile::read(&path)?);
        }
    }
    Ok(hash.finish())
}
