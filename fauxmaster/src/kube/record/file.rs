//! The file of a recording, which can be read up to its last second whenever the recorder is killed.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, ensure};
use flate2::Compression;
use flate2::write::GzEncoder;
use traces::kube::LineType;

const FLUSH_EVERY: Duration = Duration::from_secs(1);

/// After so long without a line, a bookmark says that the recording still goes on.
const BOOKMARK_EVERY: Duration = Duration::from_mins(1);

/// The maximum length of the text, a little below that of any input file.
const BYTES_MAX: usize = 2000 << 20;

enum Output {
    Plain(BufWriter<File>),
    Gzip(Box<GzEncoder<File>>),
}

pub(super) struct RecordingFile {
    path: PathBuf,
    output: Output,
    byte_count: usize,
    /// The time of the last line. No line gets an earlier one, even if the clock is set back.
    written: SystemTime,
    unflushed_since: Option<Instant>,
}

/// Formats a time as a JSON string.
pub(super) fn timestamp(time: SystemTime) -> anyhow::Result<String> {
    Ok(format!("\"{:.6}\"", jiff::Timestamp::try_from(time)?))
}

impl RecordingFile {
    /// Creates a file that only its owner can read. A recording cannot be made again, so no file is overwritten.
    pub(super) fn create(path: &Path) -> anyhow::Result<Self> {
        let file = File::options()
            .write(true)
            .create_new(true)
            .mode(0o600)
            .open(path)
            .with_context(|| format!("cannot create `{}`", path.display()))?;
        let output = if path.extension().is_some_and(|ending| ending.eq_ignore_ascii_case("gz")) {
            Output::Gzip(Box::new(GzEncoder::new(file, Compression::default())))
        } else {
            Output::Plain(BufWriter::new(file))
        };
        Ok(Self {
            path: path.to_owned(),
            output,
            byte_count: 0,
            written: SystemTime::now(),
            unflushed_since: None,
        })
    }

    fn writer(&mut self) -> &mut dyn Write {
        match &mut self.output {
            Output::Plain(writer) => writer,
            Output::Gzip(writer) => writer,
        }
    }

    fn problem(&self) -> String {
        format!("cannot write `{}`", self.path.display())
    }

    /// Adds a line with the present time, and perhaps with one more field, whose value is JSON.
    pub(super) fn write(
        &mut self,
        kind: LineType,
        field: Option<(&str, &str)>,
    ) -> anyhow::Result<()> {
        self.written = self.written.max(SystemTime::now());
        let field = field.map_or(String::new(), |(key, value)| format!(",\"{key}\":{value}"));
        let line = format!(
            "{{\"time\":{},\"type\":{}{field}}}\n",
            timestamp(self.written)?,
            serde_json::to_string(&kind)?
        );
        self.byte_count += line.len();
        self.unflushed_since.get_or_insert_with(Instant::now);
        self.writer().write_all(line.as_bytes()).with_context(|| self.problem())
    }

    /// Has to be called several times per second.
    pub(super) fn tick(&mut self) -> anyhow::Result<()> {
        ensure!(
            self.byte_count < BYTES_MAX,
            "the recording ends here, because a replay reads at most {} MiB of text",
            BYTES_MAX >> 20
        );
        if self.written.elapsed().is_ok_and(|time| time >= BOOKMARK_EVERY) {
            self.write(LineType::Bookmark, None)?;
        }
        if self.unflushed_since.is_some_and(|since| since.elapsed() >= FLUSH_EVERY) {
            self.flush()?;
        }
        Ok(())
    }

    pub(super) fn flush(&mut self) -> anyhow::Result<()> {
        self.unflushed_since = None;
        self.writer().flush().with_context(|| self.problem())
    }

    pub(super) fn finish(&mut self) -> anyhow::Result<()> {
        self.write(LineType::End, None)?;
        let finished = match &mut self.output {
            Output::Plain(writer) => writer.flush(),
            Output::Gzip(writer) => writer.try_finish(),
        };
        finished.with_context(|| self.problem())
    }
}
