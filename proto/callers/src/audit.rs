//! The audit log: who changed the cell, or read or entered what belongs to others, one JSON object a line.
//!
//! The log never holds specs, arguments or environments.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use serde::Serialize;
use tonic::Request;

use crate::{Caller, Proof, Trust};

/// Size at which the file is moved aside; the one before is deleted then.
const BYTES_MAX: u64 = 64 << 20;

/// Shortest time between two lines about [`Refusals`] of one kind.
const TELL_EVERY: Duration = Duration::from_secs(60);

/// Deed of a caller, done or only tried.
#[derive(Debug, Serialize)]
pub struct Deed<'a> {
    /// Caller, as far as proven.
    pub who: &'a str,
    /// User in whose name it was done.
    pub user: &'a str,
    /// Kind of request, such as `kill`.
    pub what: &'a str,
    /// Job, task, machine or member that it is about.
    pub on: &'a str,
    /// `done`, or the reason why it was not.
    pub outcome: &'a str,
}

#[derive(Serialize)]
struct Line<'a> {
    at_ms: u64,
    #[serde(flatten)]
    deed: &'a Deed<'a>,
}

/// The log, written by a thread of its own.
#[derive(Clone, Debug)]
pub struct Audit {
    lines: Sender<Vec<u8>>,
}

impl Audit {
    /// Opens the log in a file, which nobody else may read.
    ///
    /// # Errors
    /// If the file cannot be opened.
    pub fn open(path: &Path) -> io::Result<Self> {
        let (lines, to_write) = mpsc::channel();
        let mut log = Log::open(path)?;
        let write = move || {
            while let Ok(first) = to_write.recv() {
                log.write(std::iter::once(first).chain(to_write.try_iter()));
            }
        };
        thread::Builder::new().name("audit".to_owned()).spawn(write)?;
        Ok(Self { lines })
    }

    /// Notes a deed.
    pub fn note(&self, deed: &Deed<'_>) {
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let at_ms = u64::try_from(since.as_millis()).unwrap_or(u64::MAX);
        let Ok(mut line) = serde_json::to_vec(&Line { at_ms, deed }) else { return };
        line.push(b'\n');
        // If this fails, the thread has said why.
        let _ = self.lines.send(line);
    }

    /// Begins a deed whose outcome is not known yet. The arguments are the fields of a [`Deed`].
    #[must_use]
    pub fn begin<'a>(
        &'a self,
        who: &'a str,
        user: &'a str,
        what: &'a str,
        on: &'a str,
    ) -> Attempt<'a> {
        let outcome = "unknown: the caller left before the answer";
        Attempt { audit: self, deed: Deed { who, user, what, on, outcome }, outcome: None }
    }
}

/// A deed under way. It is noted when it is dropped, because a change takes effect even if its caller hangs up.
#[derive(Debug)]
pub struct Attempt<'a> {
    audit: &'a Audit,
    deed: Deed<'a>,
    outcome: Option<String>,
}

impl Attempt<'_> {
    /// Notes the deed with its outcome.
    pub fn end(mut self, outcome: String) {
        self.outcome = Some(outcome);
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        let outcome = self.outcome.as_deref().unwrap_or(self.deed.outcome);
        self.audit.note(&Deed { outcome, ..self.deed });
    }
}

/// Refusals of one kind, of which the log gets one a minute: a task may ask as often as it likes.
#[derive(Clone, Debug, Default)]
pub struct Refusals {
    /// Number of refusals since the last line, and the time of that line.
    untold: Arc<Mutex<(u64, Option<Instant>)>>,
}

impl Refusals {
    /// Counts a refusal. If it is time for a line, writes one and returns for how many refusals it stands.
    pub fn note(&self, audit: &Audit, who: &str, what: &str, on: &str) -> Option<u64> {
        let mut untold = self.untold.lock().unwrap_or_else(PoisonError::into_inner);
        let (count, told_at) = *untold;
        if told_at.is_some_and(|at| at.elapsed() < TELL_EVERY) {
            untold.0 += 1;
            return None;
        }
        *untold = (0, Some(Instant::now()));
        let outcome = format!("refused, with {count} others before");
        audit.note(&Deed { who, user: "", what, on, outcome: &outcome });
        Some(count + 1)
    }
}

/// The open file. While the disk is full, lines are lost and counted.
#[derive(Debug)]
struct Log {
    path: PathBuf,
    file: File,
    byte_count: u64,
    lost_count: usize,
}

impl Log {
    fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().append(true).create(true).mode(0o600).open(path)?;
        let byte_count = file.metadata()?.len();
        Ok(Self { path: path.to_owned(), file, byte_count, lost_count: 0 })
    }

    fn write(&mut self, lines: impl Iterator<Item = Vec<u8>>) {
        let (mut text, mut count) = (Vec::new(), 0);
        for line in lines {
            text.extend(line);
            count += 1;
        }
        let written = self.add(&text);
        let file = self.path.display();
        match written {
            Ok(()) if self.lost_count > 0 => {
                tracing::warn!(%file, lost = self.lost_count, "the audit log can be written again");
                self.lost_count = 0;
            }
            Ok(()) => {}
            Err(error) => {
                if self.lost_count == 0 {
                    tracing::error!(%error, %file, "cannot write the audit log");
                }
                self.lost_count += count;
            }
        }
    }

    /// Adds whole lines, or nothing.
    fn add(&mut self, text: &[u8]) -> io::Result<()> {
        if let Err(error) = self.file.write_all(text) {
            self.file.set_len(self.byte_count)?;
            return Err(error);
        }
        self.byte_count += text.len() as u64;
        if self.byte_count > BYTES_MAX {
            fs::rename(&self.path, self.path.with_extension("old"))?;
            *self = Self { lost_count: self.lost_count, ..Self::open(&self.path)? };
        }
        Ok(())
    }
}

impl Trust {
    /// Says who sent a request, as far as that is proven, for the audit log.
    #[must_use]
    pub fn name_of<T>(&self, request: &Request<T>) -> String {
        request.extensions().get().map_or_else(|| "nobody".to_owned(), |proof| self.name_by(proof))
    }

    pub(crate) fn name_by(&self, proof: &Proof) -> String {
        match (self.caller(proof), proof) {
            (Caller::Unknown, Proof::Nothing(address)) => format!("somebody at {address}"),
            (Caller::Unknown, Proof::Key(key)) => format!("unknown key {key}"),
            (Caller::Unknown, Proof::Kernel(_)) => "a user without an account".to_owned(),
            (Caller::User(name), _) => format!("user/{name}"),
            (Caller::Machine(name), _) => format!("machine/{name}"),
            (Caller::Replica(id), _) => format!("replica/{id}"),
            (Caller::Trusted, _) => "root or the cell's own user".to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deeds_are_lines_of_json() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("audit.jsonl");
        let (who, user, what, on, outcome) = ("user/ann", "ann", "kill", "a\n\"b", "done");
        Audit::open(&path).unwrap().note(&Deed { who, user, what, on, outcome });
        let text = loop {
            let text = fs::read_to_string(&path).unwrap();
            if text.ends_with('\n') {
                break text;
            }
            thread::yield_now();
        };
        let line: serde_json::Value = serde_json::from_str(&text).unwrap();
        assert_eq!((line["who"].as_str(), line["on"].as_str()), (Some(who), Some(on)));
        assert!(line["at_ms"].as_u64().unwrap() > 1_700_000_000_000);
    }
}
