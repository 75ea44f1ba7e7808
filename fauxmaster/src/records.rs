//! CSV files of a replay, written row by row and renamed into place when they are complete.

use std::fs::{self, File};
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use serde::Serialize;
use user_files::{OutputFile, check_output};

/// A CSV file in the making. Dropped before [`CsvFile::finish`], it leaves nothing behind, unless a checkpoint refers to it.
#[derive(Debug)]
pub struct CsvFile {
    path: PathBuf,
    draft: Draft,
    writer: csv::Writer<File>,
    /// The header to write at the end if the file gets no row.
    missing_header: Option<&'static [&'static str]>,
    /// The number of columns of a resumed draft, if an earlier version began it with fewer columns than rows have now.
    column_limit: Option<usize>,
}

/// Where the rows are until the file is complete.
#[derive(Debug)]
enum Draft {
    OfThisProcess(OutputFile),
    Resumable(ResumableDraft),
}

/// A draft under a name by which the next process finds it.
#[derive(Debug)]
struct ResumableDraft {
    path: PathBuf,
    /// Whether a checkpoint refers to it.
    is_saved: bool,
}

impl Drop for ResumableDraft {
    fn drop(&mut self) {
        if !self.is_saved {
            // It is gone already if the file was finished.
            let _ = fs::remove_file(&self.path);
        }
    }
}

fn cannot_write(path: &Path) -> String {
    format!("cannot write `{}`", path.display())
}

/// Returns the fields that a row has in a CSV file.
fn fields_of(row: impl Serialize) -> csv::Result<csv::ByteRecord> {
    let mut line = Vec::new();
    csv::WriterBuilder::new().has_headers(false).from_writer(&mut line).serialize(row)?;
    Ok(csv::Reader::from_reader(&*line).byte_headers()?.clone())
}

impl CsvFile {
    /// Begins a file, which replaces `path` only when it is finished.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn create(path: &Path) -> anyhow::Result<Self> {
        let output = OutputFile::create(path).with_context(|| cannot_write(path))?;
        let file = output.as_file().try_clone().with_context(|| cannot_write(path))?;
        Ok(Self {
            path: output.path().to_owned(),
            draft: Draft::OfThisProcess(output),
            writer: csv::Writer::from_writer(file),
            missing_header: None,
            column_limit: None,
        })
    }

    /// Gives the file a header even if it gets no row, so that programs can read it as an empty table.
    pub(crate) fn with_columns(mut self, columns: &'static [&'static str]) -> Self {
        self.missing_header = Some(columns);
        self
    }

    /// Gives the draft a name under which the next process finds it, and keeps the first `length` bytes of that.
    pub(crate) fn resumable(mut self, length: Option<u64>) -> anyhow::Result<Self> {
        let is_stream = matches!(&self.draft, Draft::OfThisProcess(output) if output.is_stream());
        ensure!(!is_stream, "--checkpoint: `{}` is no regular file", self.path.display());

        let path = self.path.with_added_extension("draft");
        let file = check_output(&path).and_then(|()| match length {
            Some(length) => traces::export::tables_2011::cut(&path, length),
            None => File::create(&path),
        });
        let file = file.and_then(|file| user_files::keep_mode(&self.path, &file).map(|()| file));
        let file = file.with_context(|| cannot_write(&self.path))?;
        let has_header = length.is_some_and(|it| it > 0);
        if let Some(columns) = self.missing_header.take_if(|_| has_header) {
            let header =
                csv::Reader::from_path(&path).and_then(|mut draft| Ok(draft.headers()?.len()));
            let column_count = header.with_context(|| cannot_write(&self.path))?;
            self.column_limit = Some(column_count).filter(|&count| count < columns.len());
        }
        self.writer = csv::WriterBuilder::new().has_headers(!has_header).from_writer(file);
        self.draft = Draft::Resumable(ResumableDraft { path, is_saved: length.is_some() });
        Ok(self)
    }

    /// Brings all rows to the disk, and returns their length in bytes.
    pub(crate) fn save(&mut self) -> anyhow::Result<u64> {
        if let Draft::Resumable(draft) = &mut self.draft {
            draft.is_saved = true;
        }
        let flushed = self.writer.flush();
        let file = self.writer.get_ref();
        let about = flushed.and_then(|()| file.sync_data()).and_then(|()| file.metadata());
        Ok(about.with_context(|| cannot_write(&self.path))?.len())
    }

    /// Appends a row.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&mut self, row: impl Serialize) -> anyhow::Result<()> {
        self.missing_header = None;
        match self.column_limit {
            None => self.writer.serialize(row),
            Some(count) => fields_of(row)
                .and_then(|fields| self.writer.write_record(fields.iter().take(count))),
        }
        .with_context(|| cannot_write(&self.path))
    }

    /// Completes the file, and gives it its name.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn finish(mut self) -> anyhow::Result<()> {
        if let Some(columns) = self.missing_header {
            self.writer.write_record(columns).with_context(|| cannot_write(&self.path))?;
        }
        self.writer.flush().with_context(|| cannot_write(&self.path))?;
        match self.draft {
            Draft::OfThisProcess(output) => output.finish(),
            Draft::Resumable(draft) => {
                check_output(&self.path).and_then(|()| fs::rename(&draft.path, &self.path))
            }
        }
        .with_context(|| cannot_write(&self.path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_draft_of_an_earlier_version_goes_on_with_its_own_columns() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("rows.csv");
        let draft = "name,count\nfirst,1\n";
        fs::write(path.with_added_extension("draft"), draft).unwrap();

        let file = CsvFile::create(&path).unwrap().with_columns(&["name", "count", "band"]);
        let mut file = file.resumable(Some(draft.len() as u64)).unwrap();
        file.write(("second, quoted", 2, "free")).unwrap();
        file.finish().unwrap();
        assert_eq!(fs::read_to_string(path).unwrap(), format!("{draft}\"second, quoted\",2\n"));
    }
}
