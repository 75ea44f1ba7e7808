//! The stream of events in a file, from which the cache repeats it without parsing the tables.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};

use serde::{Deserialize, Serialize};
use traces_model::events::Event;
use traces_model::events::stored::{StoredMachine, StoredTask};

/// Number of records that are encoded together, behind their length.
const BATCH: usize = 4096;

#[derive(Serialize, Deserialize)]
enum Record {
    Machine(StoredMachine),
    /// An event without its user, and the user's number.
    Task(StoredTask, Option<usize>),
    /// The user of the next number.
    User(String),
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
                Record::Task(StoredTask(event), user)
            }
        };
        self.batch.push(record);
        if self.batch.len() < BATCH { Ok(()) } else { self.flush() }
    }

    pub(crate) fn finish(mut self) -> io::Result<File> {
        self.flush().map(|()| self.file)
    }

    fn flush(&mut self) -> io::Result<()> {
        let bytes = postcard::to_vec(&self.batch).map_err(io::Error::other)?;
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
                Record::Task(StoredTask(mut event), user) => {
                    event.user = user.and_then(|number| users.get(number)).cloned();
                    each(&Event::Task(event));
                }
                Record::User(name) => users.push(name),
            }
        }
    }
    Ok(())
}
