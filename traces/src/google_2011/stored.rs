//! The stream of events in a file, from which the cache repeats it without parsing the tables.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};

use cell::{Bytes, GpuRequest, MilliCpu, Priority};
use serde::{Deserialize, Deserializer, Serialize};

use super::{
    Amounts, Event, MachineEvent, MachineEventKind, TaskEvent, TaskEventKind, TaskKey, TimeUs,
};
use crate::input::Place;

/// Number of records that are encoded together, behind their length.
const BATCH: usize = 4096;

#[derive(Serialize, Deserialize)]
enum Record {
    Machine(StoredMachine),
    /// An event without its user, and the user's number.
    Task(#[serde(with = "TaskFields")] TaskEvent, Option<usize>),
    /// The user of the next number.
    User(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct StoredMachine(#[serde(with = "MachineFields")] pub(super) MachineEvent);

// Places are left out: what is odd about a row has been reported before it is stored.
#[derive(Serialize, Deserialize)]
#[serde(remote = "MachineEvent")]
struct MachineFields {
    #[serde(skip)]
    place: Place,
    time: TimeUs,
    machine: u64,
    #[serde(with = "MachineKind")]
    kind: MachineEventKind,
    platform: String,
    #[serde(with = "AmountFields")]
    capacity: Amounts,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "MachineEventKind")]
enum MachineKind {
    Add,
    Remove,
    Update,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TaskEvent")]
struct TaskFields {
    #[serde(skip)]
    place: Place,
    time: TimeUs,
    is_imputed: bool,
    task: TaskKey,
    machine: Option<u64>,
    kind: TaskEventKind,
    #[serde(skip)]
    user: Option<String>,
    priority: u8,
    #[serde(with = "AmountFields")]
    request: Amounts,
    different_machines: Option<bool>,
    exact_priority: Option<Priority>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Amounts")]
struct AmountFields {
    #[serde(deserialize_with = "milli_cpu")]
    cpu: Option<MilliCpu>,
    #[serde(deserialize_with = "bytes")]
    ram: Option<Bytes>,
    #[serde(deserialize_with = "bytes")]
    disk: Option<Bytes>,
    gpu: GpuRequest,
    shares: [u64; 2],
    clipped_count: u32,
    largest: u64,
}

// The amounts' own readers also take text with units, which only a self-describing format can tell.
fn milli_cpu<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<MilliCpu>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(MilliCpu))
}

fn bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Bytes>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(Bytes))
}

/// Writes events to a temporary file of a limited length.
pub(crate) struct EventWriter {
    file: File,
    room: u64,
    batch: Vec<Record>,
    /// Never iterated.
    users: foldhash::HashMap<String, usize>,
}

impl EventWriter {
    pub(crate) fn new(room: u64) -> io::Result<Self> {
        Ok(Self { file: tempfile::tempfile()?, room, batch: Vec::new(), users: Default::default() })
    }

    pub(crate) fn add(&mut self, event: Event) -> io::Result<()> {
        let record = match event {
            Event::Machine(event) => Record::Machine(StoredMachine(event)),
            Event::Task(mut event) => {
                let next = self.users.len();
                let user = event.user.take().map(|name| {
                    *self.users.entry(name).or_insert_with_key(|name| {
                        self.batch.push(Record::User(name.clone()));
                        next
                    })
                });
                Record::Task(event, user)
            }
        };
        self.batch.push(record);
        if self.batch.len() < BATCH { Ok(()) } else { self.flush() }
    }

    pub(crate) fn finish(mut self) -> io::Result<File> {
        self.flush().map(|()| self.file)
    }

    fn flush(&mut self) -> io::Result<()> {
        let bytes = postcard::to_stdvec(&self.batch).map_err(io::Error::other)?;
        self.batch.clear();
        self.room = self.room.checked_sub(bytes.len() as u64).ok_or(io::ErrorKind::FileTooLarge)?;
        self.file.write_all(&(bytes.len() as u64).to_le_bytes())?;
        self.file.write_all(&bytes)
    }
}

/// Passes the events of such a file to `each`.
pub(crate) fn repeat(file: impl Read, each: &mut dyn FnMut(&Event)) -> io::Result<()> {
    let (mut file, mut users, mut bytes) = (BufReader::new(file), Vec::new(), Vec::new());
    while !file.fill_buf()?.is_empty() {
        let mut length = [0; 8];
        file.read_exact(&mut length)?;
        bytes.clear();
        (&mut file).take(u64::from_le_bytes(length)).read_to_end(&mut bytes)?;
        for record in postcard::from_bytes::<Vec<Record>>(&bytes).map_err(io::Error::other)? {
            match record {
                Record::Machine(event) => each(&Event::Machine(event.0)),
                Record::Task(event, user) => {
                    let user = user.and_then(|number| users.get(number)).cloned();
                    each(&Event::Task(TaskEvent { user, ..event }));
                }
                Record::User(name) => users.push(name),
            }
        }
    }
    Ok(())
}
