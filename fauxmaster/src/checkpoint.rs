//! The state of a long replay in a file, from which the replay can go on.
//!
//! The file is compressed with gzip and has two lines of JSON: which replay it is, and its state. The first has the
//! [key](Run::key) of the run; `stored` reads what earlier releases wrote there.

mod stored;

use std::fs::{self, File};
use std::io::{BufRead, BufReader, BufWriter, ErrorKind, Write};
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use replay::Paused;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::program::outputs::SavedOutputs;
use crate::run::{Run, RunConfig};
use crate::work::Work;

/// Version of the format. The state of version 1 is converted when it is read.
const VERSION: u32 = 2;

/// The version for a trace on disk. Its state names the groups of jobs that the replay held, and numbers only their tasks.
const STREAMED_VERSION: u32 = 3;

/// The keys of the header that are not options.
const TRACE_HASH: &str = "trace_sha256";
const SPEEDS_HASH: &str = "speeds_sha256";
const SERIES_HASH: &str = "series_sha256";
const POLICY_FILE: &str = "policy_file";

type Reader = BufReader<GzDecoder<File>>;

/// Time between two versions of the file, so that writing it takes little of a long replay.
const EVERY: Duration = Duration::from_secs(60);

/// A file for the state of a replay.
#[derive(Debug)]
pub struct Checkpoint {
    path: PathBuf,
    /// The options of the replay, by their names.
    options: Value,
    written: Option<Instant>,
    version: u32,
    /// How far the files of the replay were written at the pause.
    pub(crate) outputs: SavedOutputs,
}

#[derive(Debug, Serialize, Deserialize)]
struct Header {
    version: u32,
    options: Value,
    #[serde(default)]
    outputs: SavedOutputs,
}

impl Checkpoint {
    /// Names the file, and the replay by the options that decide its result.
    #[must_use]
    pub fn new(path: PathBuf, options: Value) -> Self {
        Self { path, options, written: None, version: VERSION, outputs: SavedOutputs::default() }
    }

    /// Names the file alone: [`Checkpoint::read_of`] names the replay.
    pub(crate) fn at(path: PathBuf) -> Self {
        Self::new(path, Value::Null)
    }

    /// Resolves the options of a command. One that wrote the file with an earlier release keeps the defaults of that.
    pub(crate) fn resolve(&self, mut config: RunConfig) -> anyhow::Result<Run> {
        if let Some((Header { options: stored, .. }, _)) = self.open()? {
            stored::keep_defaults(&stored, &mut config);
        }
        config.resolve()
    }

    /// Returns how far the files were written; `None` if there is no checkpoint yet.
    pub(crate) fn saved_outputs(&self) -> anyhow::Result<Option<SavedOutputs>> {
        Ok(self.open()?.map(|(header, _)| header.outputs))
    }

    /// Whether the file exists, and has the state of a replay that held its whole trace.
    pub(crate) fn numbers_all_tasks(&self) -> anyhow::Result<bool> {
        Ok(self.open()?.is_some_and(|(header, _)| header.version != STREAMED_VERSION))
    }

    /// Does the same as [`Checkpoint::read`] for a [settled](Run::settled) run on this work.
    pub(crate) fn read_of(&mut self, run: &Run, work: &Work) -> anyhow::Result<Option<Paused>> {
        self.options = key_of(run)?;
        self.options[TRACE_HASH] = work.recording.sha256.as_str().into();
        self.version = if work.is_streamed() { STREAMED_VERSION } else { VERSION };
        self.check_writable()?;
        let Some((Header { options: stored, outputs, .. }, text)) = self.open()? else {
            return Ok(None);
        };
        let config = match stored::is_its(&stored) {
            true => stored::config(&stored, run),
            false => config_of(&stored),
        };
        let config = config.with_context(|| {
            format!("`{}` has options that this program does not know", self.path.display())
        })?;
        let mut theirs = key_of(&config.unchecked().with_policy(run.policy_name()))?;
        for name in ["policy", TRACE_HASH, POLICY_FILE] {
            theirs[name] = stored[name].clone();
        }
        for key in [SPEEDS_HASH, SERIES_HASH] {
            stored.get(key).into_iter().for_each(|it| theirs[key] = it.clone());
        }
        let paused = self.state(&theirs, text)?;
        // The header stays as it is, so that the same command goes on the next time too.
        (self.options, self.outputs) = (stored, outputs);
        Ok(Some(paused))
    }

    /// Returns the state in the file; `None` if there is no file.
    ///
    /// # Errors
    /// If the file cannot be read, is that of another replay, or could not be written later.
    pub fn read(&self) -> anyhow::Result<Option<Paused>> {
        self.check_writable()?;
        self.open()?.map(|(header, text)| self.state(&header.options, text)).transpose()
    }

    fn check_writable(&self) -> anyhow::Result<()> {
        let draft = self.draft();
        user_files::check_output(&draft)
            .and_then(|()| File::create(&draft))
            .and_then(|_| fs::remove_file(&draft))
            .with_context(|| format!("cannot write `{}`", self.path.display()))
    }

    /// Returns the header, and the rest of the file.
    fn open(&self) -> anyhow::Result<Option<(Header, Reader)>> {
        let name = self.path.display();
        let file = match File::open(&self.path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            file => file.with_context(|| format!("cannot read `{name}`"))?,
        };
        let mut text = BufReader::new(GzDecoder::new(file));
        let mut line = String::new();
        let header = text.read_line(&mut line).map_err(anyhow::Error::from);
        let header = header.and_then(|_| Ok(serde_json::from_str::<Header>(&line)?));
        let no_checkpoint = || format!("`{name}` is no checkpoint of a replay: name another file");
        let header @ Header { version, .. } = header.with_context(no_checkpoint)?;
        if !(1..=STREAMED_VERSION).contains(&version) {
            bail!(
                "`{name}` has version {version} of the format, and this program reads up to {STREAMED_VERSION}"
            );
        }
        Ok(Some((header, text)))
    }

    /// Reads the state, unless the options in its header are those of another replay.
    fn state(&self, stored: &Value, text: Reader) -> anyhow::Result<Paused> {
        let name = self.path.display();
        if let Some((option, theirs, ours)) = difference(stored, &self.options) {
            bail!(
                "`{name}` is the checkpoint of another replay, with {option} {theirs} instead of \
                 {ours}: name another file, or remove it"
            );
        }
        serde_json::from_reader(text).with_context(|| format!("`{name}` is damaged: remove it"))
    }

    /// Writes the state, unless that was done a moment ago.
    ///
    /// # Errors
    /// If the file cannot be written.
    pub fn write(&mut self, paused: &Paused) -> anyhow::Result<()> {
        if self.written.is_some_and(|written| written.elapsed() < EVERY) {
            return Ok(());
        }
        let draft = self.draft();
        let write = || -> anyhow::Result<()> {
            let file = File::create(&draft)?;
            user_files::keep_mode(&self.path, &file)?;
            let file = BufWriter::new(file);
            let mut text = BufWriter::new(GzEncoder::new(file, Compression::fast()));
            let (options, outputs) = (self.options.clone(), self.outputs.clone());
            let header = Header { version: self.version, options, outputs };
            serde_json::to_writer(&mut text, &header)?;
            text.write_all(b"\n")?;
            serde_json::to_writer(&mut text, paused)?;
            let file = text.into_inner().map_err(|error| error.into_error())?.finish()?;
            file.into_inner().map_err(|error| error.into_error())?.sync_all()?;
            Ok(fs::rename(&draft, &self.path)?)
        };
        write().with_context(|| format!("cannot write `{}`", self.path.display()))?;
        self.written = Some(Instant::now());
        Ok(())
    }

    fn draft(&self) -> PathBuf {
        self.path.with_added_extension("draft")
    }

    /// Returns whether the replay can go on from the file.
    #[must_use]
    pub fn is_written(&self) -> bool {
        self.written.is_some()
    }

    /// Removes the file once the replay is complete.
    ///
    /// # Errors
    /// If the file cannot be removed.
    pub fn remove(&self) -> anyhow::Result<()> {
        match fs::remove_file(&self.path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(error).with_context(|| format!("cannot remove `{}`", self.path.display()))
            }
            _ => Ok(()),
        }
    }
}

/// Returns the key of a run without the switches of the scheduler's speed-ups, which change no state.
fn key_of(run: &Run) -> anyhow::Result<Value> {
    let mut key = run.key()?;
    for name in ["no_equivalence", "no_cache", "no_index"] {
        key[name] = false.into();
    }
    Ok(key)
}

/// Returns the options in a header. Those that a later version has added get their defaults.
fn config_of(stored: &Value) -> anyhow::Result<RunConfig> {
    let mut options = stored.as_object().context("they are no object")?.clone();
    options.retain(|name, _| {
        ![TRACE_HASH, POLICY_FILE, SPEEDS_HASH, SERIES_HASH].contains(&name.as_str())
    });
    Ok(serde_json::from_value(options.into())?)
}

/// Returns the first option that differs, with both values. Options may have options of their own.
fn difference<'a>(theirs: &'a Value, ours: &'a Value) -> Option<(&'a str, &'a Value, &'a Value)> {
    let (theirs, ours) = (theirs.as_object()?, ours.as_object()?);
    let value = |of: &'a serde_json::Map<String, Value>, name| of.get(name).unwrap_or(&Value::Null);
    // Checking changes no result, so a replay may go on with or without it.
    let mut names = ours.keys().chain(theirs.keys()).filter(|name| *name != "check_invariants");
    names.find_map(|name| {
        let (theirs, ours) = (value(theirs, name), value(ours, name));
        let itself = (theirs != ours).then_some((name.as_str(), theirs, ours));
        itself.and_then(|itself| difference(theirs, ours).or(Some(itself)))
    })
}
