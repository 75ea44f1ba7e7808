//! Records a cluster: turns the updates of its watches into the lines that `kube-history:FILE` reads.

mod file;

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::{Duration, Instant, SystemTime};

use anyhow::bail;
use kube_watch::{Change, Update};
use serde_json::{Value, json};
use traces::kube::{LineType, RECORDED_KINDS, RECORDING_VERSION, Redaction};
use xxhash_rust::xxh3::xxh3_64;

use self::file::{RecordingFile, timestamp};

/// How often the recorder looks at the clock and at signals while nothing changes.
const TICK: Duration = Duration::from_millis(200);

/// If two ticks are further apart, the recorder itself has stood still, for example in a suspended laptop.
const STANDSTILL: Duration = Duration::from_secs(10);

pub(crate) struct Options<'a> {
    pub out: &'a Path,
    pub length: Option<Duration>,
    pub redaction: Redaction,
    pub is_stopped: &'a AtomicBool,
    /// Tells the user how the recording goes.
    pub tell: &'a dyn Fn(&str),
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Name {
    namespace: Option<String>,
    name: Option<String>,
}

/// All that is remembered of an object, and only while it exists.
struct Known {
    /// A hash of the stored fields. Most changes, such as heartbeats, concern other fields.
    hash: u64,
    is_listed: bool,
}

struct Recorder<'a> {
    options: &'a Options<'a>,
    file: RecordingFile,
    known: [BTreeMap<Name, Known>; RECORDED_KINDS.len()],
    /// The resources without a working watch.
    behind: BTreeSet<usize>,
    /// When all watches worked for the first time.
    began: Option<Instant>,
    change_count: u64,
    gap_count: u64,
    has_warned_of_numbers: bool,
    has_warned_of_busy_server: bool,
}

/// Records until the time is over or the recording is stopped. Returns a summary for the user.
pub(crate) fn record(updates: &Receiver<Update>, options: &Options<'_>) -> anyhow::Result<String> {
    let mut recorder = Recorder {
        options,
        file: RecordingFile::create(options.out)?,
        known: Default::default(),
        behind: (0..RECORDED_KINDS.len()).collect(),
        began: None,
        change_count: 0,
        gap_count: 0,
        has_warned_of_numbers: false,
        has_warned_of_busy_server: false,
    };
    let result = recorder.run(updates);
    let Some(began) = recorder.began else {
        // The file has no history yet, and would be in the way of the next attempt.
        std::fs::remove_file(options.out)?;
        result?;
        bail!("stopped before the cluster was listed, so there is no recording");
    };
    result.and(recorder.file.finish())?;
    if !recorder.behind.is_empty() {
        let kinds =
            Vec::from_iter(recorder.behind.iter().map(|&resource| RECORDED_KINDS[resource].plural));
        (options.tell)(&format!(
            "the recording ends in a gap, without a watch of {}",
            kinds.join(", ")
        ));
    }
    Ok(format!(
        "recorded {} in {} s, with {}: {}",
        terminal::counted(recorder.change_count, "change"),
        began.elapsed().as_secs(),
        terminal::counted(recorder.gap_count, "gap"),
        options.out.display()
    ))
}

impl Recorder<'_> {
    fn run(&mut self, updates: &Receiver<Update>) -> anyhow::Result<()> {
        self.file.write(LineType::Recording, Some(("version", &RECORDING_VERSION.to_string())))?;
        let mut last_tick = SystemTime::now();
        while !self.is_over() {
            let update = updates.recv_timeout(TICK);
            if last_tick.elapsed().is_ok_and(|time| time > STANDSTILL) && self.behind.is_empty() {
                self.begin_gap(last_tick, "the recorder stood still")?;
                self.file.write(LineType::Resumed, None)?;
            }
            last_tick = SystemTime::now();

            match update {
                Ok(update) => self.follow(update)?,
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => bail!("the watches have ended"),
            }
            self.file.tick()?;
        }
        Ok(())
    }

    fn is_over(&self) -> bool {
        self.options.is_stopped.load(Ordering::Relaxed)
            || self
                .began
                .zip(self.options.length)
                .is_some_and(|(began, length)| began.elapsed() >= length)
    }

    fn follow(&mut self, Update { resource, change }: Update) -> anyhow::Result<()> {
        match change {
            Change::ListBegins => {
                for known in self.known[resource].values_mut() {
                    known.is_listed = false;
                }
            }
            Change::ListEnds => {
                let gone: Vec<_> =
                    self.known[resource].extract_if(.., |_, known| !known.is_listed).collect();
                for (name, _) in gone {
                    self.write_deletion(resource, &name)?;
                }
            }
            Change::Seen(object) => self.write_object(resource, &object, false)?,
            Change::Deleted(object) => self.write_object(resource, &object, true)?,
            Change::Watching => {
                if self.behind.remove(&resource) && self.behind.is_empty() {
                    self.catch_up()?;
                }
            }
            Change::Busy { cause } => {
                if !std::mem::replace(&mut self.has_warned_of_busy_server, true) {
                    (self.options.tell)(&format!(
                        "the API server is busy, so the recorder keeps trying: {cause}"
                    ));
                }
            }
            Change::Lost { since, cause } => {
                if self.behind.is_empty() {
                    self.begin_gap(
                        since,
                        &format!("lost the watch of {}: {cause}", RECORDED_KINDS[resource].plural),
                    )?;
                }
                self.behind.insert(resource);
            }
            Change::Failed(error) => return Err(error),
        }
        Ok(())
    }

    /// The cause may name the server or the user, so it stays out of the file.
    fn begin_gap(&mut self, since: SystemTime, cause: &str) -> anyhow::Result<()> {
        self.gap_count += 1;
        (self.options.tell)(&format!("a gap begins: {cause}"));
        self.file.write(LineType::Gap, Some(("since", &timestamp(since)?)))
    }

    fn catch_up(&mut self) -> anyhow::Result<()> {
        self.file
            .write(if self.began.is_some() { LineType::Resumed } else { LineType::Listed }, None)?;
        self.file.flush()?;
        self.began.get_or_insert_with(Instant::now);
        let [nodes, pods, ..] = &self.known;
        (self.options.tell)(&format!(
            "watching {} and {}; Ctrl-C ends the recording",
            terminal::counted(nodes.len(), "node"),
            terminal::counted(pods.len(), "pod")
        ));
        Ok(())
    }

    fn write_object(
        &mut self,
        resource: usize,
        object: &Value,
        is_deleted: bool,
    ) -> anyhow::Result<()> {
        let stored = self.options.redaction.stored(&RECORDED_KINDS[resource], object);
        let [namespace, name] =
            ["namespace", "name"].map(|key| stored["metadata"][key].as_str().map(str::to_owned));
        let name = Name { namespace, name };
        let text = stored.to_string();
        let hash = xxh3_64(text.as_bytes());
        if self.options.redaction.salt.is_some()
            && !self.has_warned_of_numbers
            && ["\"Gt\"", "\"Lt\""].iter().any(|operator| text.contains(operator))
        {
            self.has_warned_of_numbers = true;
            (self.options.tell)(
                "an affinity compares numbers, and will not match a hashed label of more than nine digits",
            );
        }

        let old = self.known[resource].remove(&name);
        let is_unchanged = old.as_ref().is_some_and(|old| old.hash == hash);
        if is_deleted {
            return if is_unchanged {
                self.write_deletion(resource, &name)
            } else {
                self.write_change(LineType::Deleted, &text)
            };
        }
        self.known[resource].insert(name, Known { hash, is_listed: true });
        if is_unchanged {
            return Ok(());
        }
        self.write_change(if old.is_some() { LineType::Modified } else { LineType::Added }, &text)
    }

    fn write_deletion(
        &mut self,
        resource: usize,
        Name { namespace, name }: &Name,
    ) -> anyhow::Result<()> {
        let kind = &RECORDED_KINDS[resource];
        let metadata = json!({"name": name, "namespace": namespace});
        let object =
            json!({"apiVersion": kind.api_version, "kind": kind.name, "metadata": metadata});
        self.write_change(LineType::Deleted, &object.to_string())
    }

    fn write_change(&mut self, change: LineType, object: &str) -> anyhow::Result<()> {
        self.change_count += u64::from(self.began.is_some());
        self.file.write(change, Some(("object", object)))
    }
}
