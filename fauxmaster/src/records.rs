//! CSV files of a replay, written row by row and renamed into place when they are complete.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Serialize;
pub use terminal::table::defuse;

/// A CSV file in the making. Dropped before [`CsvFile::finish`], it leaves nothing behind, unless a checkpoint refers to it.
/// This is unstable.
#[doc(hidden)]
#[derive(Debug)]
pub struct CsvFile {
    path: PathBuf,
    /// `None` for a pipe, a device or a link to one, which a rename would replace.
    draft: Option<PathBuf>,
    writer: csv::Writer<File>,
    is_saved: bool,
    /// The header to write at the end if the file gets no row.
    missing_header: Option<&'static [&'static str]>,
}

/// Returns the name that a file has until it is complete.
pub(crate) fn draft_of(path: &Path) -> PathBuf {
    path.with_added_extension(format!("{}.draft", std::process::id()))
}

fn cannot_write(path: &Path) -> String {
    format!("cannot write `{}`", path.display())
}

impl CsvFile {
    pub fn create(path: &Path) -> anyhow::Result<Self> {
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let is_regular = !path.exists() || path.is_file();
        let draft = is_regular.then(|| draft_of(&path));
        let file = match &draft {
            Some(draft) if draft.exists() => anyhow::bail!("`{}` is named twice", path.display()),
            draft => File::create(draft.as_ref().unwrap_or(&path)),
        };
        let writer = csv::Writer::from_writer(file.with_context(|| cannot_write(&path))?);
        Ok(Self { path, draft, writer, is_saved: false, missing_header: None })
    }

    /// Gives the file a header even if it gets no row, so that programs can read it as an empty table.
    pub(crate) fn with_columns(mut self, columns: &'static [&'static str]) -> Self {
        self.missing_header = Some(columns);
        self
    }

    /// Gives the draft a name under which the next process finds it, and keeps the first `length` bytes of that.
    pub(crate) fn resumable(mut self, length: Option<u64>) -> anyhow::Result<Self> {
        let name = self.path.display();
        let own = self
            .draft
            .as_ref()
            .with_context(|| format!("--checkpoint: `{name}` is no regular file"))?;
        let draft = self.path.with_added_extension("draft");
        let file = match length {
            Some(length) => traces::internal::cut(&draft, length),
            None => File::create(&draft),
        };
        let file = fs::remove_file(own).and(file).with_context(|| cannot_write(&self.path))?;
        let has_header = length.is_some_and(|it| it > 0);
        self.missing_header = self.missing_header.filter(|_| !has_header);
        self.writer = csv::WriterBuilder::new().has_headers(!has_header).from_writer(file);
        (self.draft, self.is_saved) = (Some(draft), length.is_some());
        Ok(self)
    }

    /// Brings all rows to the disk, and returns their length in bytes.
    pub(crate) fn save(&mut self) -> anyhow::Result<u64> {
        self.is_saved = true;
        let flushed = self.writer.flush();
        let file = self.writer.get_ref();
        let about = flushed.and_then(|()| file.sync_data()).and_then(|()| file.metadata());
        Ok(about.with_context(|| cannot_write(&self.path))?.len())
    }

    pub fn write(&mut self, row: impl Serialize) -> anyhow::Result<()> {
        self.missing_header = None;
        self.writer.serialize(row).with_context(|| cannot_write(&self.path))
    }

    pub fn finish(mut self) -> anyhow::Result<()> {
        if let Some(columns) = self.missing_header {
            self.writer.write_record(columns).with_context(|| cannot_write(&self.path))?;
        }
        let rename = |()| self.draft.as_ref().map_or(Ok(()), |draft| fs::rename(draft, &self.path));
        self.writer.flush().and_then(rename).with_context(|| cannot_write(&self.path))
    }
}

impl Drop for CsvFile {
    fn drop(&mut self) {
        if let Some(draft) = self.draft.as_ref().filter(|_| !self.is_saved) {
            // It is gone already if the file was finished.
            let _ = fs::remove_file(draft);
        }
    }
}
