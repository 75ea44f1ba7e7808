//! CSV files of a replay, written row by row and renamed into place when they are complete.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Serialize;

/// Puts `'` before a text that a spreadsheet would take for a formula.
pub fn defuse(text: &mut String) {
    if text.starts_with(['=', '+', '-', '@', '\t', '\r']) {
        text.insert(0, '\'');
    }
}

/// A CSV file in the making. Dropped before [`CsvFile::finish`], it leaves nothing behind.
#[derive(Debug)]
pub(crate) struct CsvFile {
    path: PathBuf,
    /// `None` for a pipe, a device or a link to one, which a rename would replace.
    draft: Option<PathBuf>,
    writer: csv::Writer<File>,
}

/// Returns the name that a file has until it is complete.
pub(crate) fn draft_of(path: &Path) -> PathBuf {
    path.with_added_extension(format!("{}.draft", std::process::id()))
}

fn cannot_write(path: &Path) -> String {
    format!("cannot write `{}`", path.display())
}

impl CsvFile {
    pub(crate) fn create(path: &Path) -> anyhow::Result<Self> {
        let path = fs::canonicalize(path).unwrap_or_else(|_| path.to_owned());
        let is_regular = !path.exists() || path.is_file();
        let draft = is_regular.then(|| draft_of(&path));
        let file = match &draft {
            Some(draft) if draft.exists() => anyhow::bail!("`{}` is named twice", path.display()),
            draft => File::create(draft.as_ref().unwrap_or(&path)),
        };
        let writer = csv::Writer::from_writer(file.with_context(|| cannot_write(&path))?);
        Ok(Self { path, draft, writer })
    }

    pub(crate) fn write(&mut self, row: impl Serialize) -> anyhow::Result<()> {
        self.writer.serialize(row).with_context(|| cannot_write(&self.path))
    }

    pub(crate) fn finish(mut self) -> anyhow::Result<()> {
        let rename = |()| self.draft.as_ref().map_or(Ok(()), |draft| fs::rename(draft, &self.path));
        self.writer.flush().and_then(rename).with_context(|| cannot_write(&self.path))
    }
}

impl Drop for CsvFile {
    fn drop(&mut self) {
        if let Some(draft) = &self.draft {
            // It is gone already if the file was finished.
            let _ = fs::remove_file(draft);
        }
    }
}
