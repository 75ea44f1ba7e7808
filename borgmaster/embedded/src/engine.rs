//! The storage engine on redb.
//!
//! Tables:
//! - `numbers`: the format, and the number of syncs.
//! - `log`: the entries by index.
//! - `state`: the hard state, and the newest snapshot without its data.
//! - `snapshot`: the data of the newest snapshot, in parts.
//!
//! A write is one transaction that redb keeps in memory. A sync is a transaction that redb puts on
//! disk, and all transactions before it with it.

use std::fs;
use std::path::{Path, PathBuf};

use borgmaster_replica::engine::record::{FORMAT, seal, seal_part};
use borgmaster_replica::engine::{Engine, StorageError};
use borgmaster_replica::{Loaded, Snapshot, Write};
use redb::{
    Builder, Database, Durability, ReadableDatabase, ReadableTable, TableDefinition,
    WriteTransaction,
};

use crate::fault::{classify, classify_io, corrupt};
use crate::records::Records;
use crate::synced::Synced;

/// Name of the database's file in its folder.
pub const FILE: &str = "replica.redb";

const NUMBERS: TableDefinition<&str, u64> = TableDefinition::new("numbers");
pub(crate) const LOG: TableDefinition<u64, &[u8]> = TableDefinition::new("log");
pub(crate) const STATE: TableDefinition<&str, &[u8]> = TableDefinition::new("state");
pub(crate) const SNAPSHOT: TableDefinition<u32, &[u8]> = TableDefinition::new("snapshot");

const FORMAT_KEY: &str = "format";
pub(crate) const HARD_STATE_KEY: &str = "hard state";
pub(crate) const SNAPSHOT_KEY: &str = "snapshot";
const SYNC_COUNT_KEY: &str = "syncs";

/// Size of a part of a snapshot, in bytes. redb rounds the room of a value up to a power of two, so
/// a part with its checksum and key is just below one.
const PART_BYTE_COUNT: usize = (1 << 20) - 4096;

/// Memory for pages that were read or not yet written, in bytes.
const CACHE_BYTE_COUNT: usize = 32 << 20;

/// A replica's storage in a file of redb.
#[derive(Debug)]
pub struct RedbEngine {
    folder: PathBuf,
    /// The open database; `None` after a failure, until the next write opens it again.
    open: Option<Open>,
    /// Whether there are writes since the last sync.
    has_unsynced: bool,
    /// Whether a failure lost writes that the next sync has to answer for.
    has_lost: bool,
}

#[derive(Debug)]
pub(crate) struct Open {
    db: Database,
    synced: Synced,
}

impl RedbEngine {
    /// Opens the storage in a folder, or creates it.
    ///
    /// # Errors
    /// If the storage is in use, damaged or of a newer version, or if the disk fails.
    pub fn open(folder: &Path) -> Result<Self, StorageError> {
        Ok(Self::with(folder, Open::new(folder)?))
    }

    pub(crate) fn with(folder: &Path, open: Open) -> Self {
        let (folder, open) = (folder.to_owned(), Some(open));
        Self { folder, open, has_unsynced: false, has_lost: false }
    }

    /// Runs an operation on the open database. After a failure the database is closed, because redb
    /// then refuses everything; the next operation opens it again. Writes since the last sync are
    /// lost with it.
    fn on_open<T>(
        &mut self,
        operation: impl FnOnce(&Open) -> Result<T, redb::Error>,
    ) -> Result<T, StorageError> {
        let open = match self.open.take() {
            Some(open) => open,
            None => Open::new(&self.folder)?,
        };
        match operation(&open) {
            Ok(done) => {
                self.open = Some(open);
                Ok(done)
            }
            Err(error) => {
                self.has_lost |= std::mem::take(&mut self.has_unsynced);
                Err(classify(&self.folder, error))
            }
        }
    }
}

impl Engine for RedbEngine {
    fn load(&mut self) -> Result<Loaded, StorageError> {
        let records = self.on_open(|open| Records::read(&open.db.begin_read()?))?;
        records.decode(&self.folder)
    }

    fn write(&mut self, write: &Write) -> Result<(), StorageError> {
        self.on_open(|open| {
            let mut transaction = open.db.begin_write()?;
            transaction.set_durability(Durability::None)?;
            put(&transaction, write)?;
            Ok(transaction.commit()?)
        })?;
        self.has_unsynced = true;
        Ok(())
    }

    fn sync(&mut self) -> Result<(), StorageError> {
        if std::mem::take(&mut self.has_lost) {
            let what = "an earlier failure lost the writes since the last sync".to_owned();
            return Err(StorageError::Io { place: self.folder.display().to_string(), what });
        }
        let synced = self.on_open(|open| {
            let transaction = open.db.begin_write()?;
            let count = count_sync(&transaction)?;
            transaction.commit()?;
            Ok(open.synced.note(count))
        });
        // The caller hears of a failed sync now, and repeats what was lost.
        (self.has_unsynced, self.has_lost) = (false, false);
        synced?.map_err(|error| classify_io(&self.folder, &error))
    }
}

impl Open {
    fn new(folder: &Path) -> Result<Self, StorageError> {
        fs::create_dir_all(folder).map_err(|error| classify_io(folder, &error))?;
        let db = options().create(folder.join(FILE));
        Self::begin(folder, db.map_err(|error| classify(folder, error.into()))?)
    }

    /// Checks an open database, and creates what a new one lacks.
    pub(crate) fn begin(folder: &Path, db: Database) -> Result<Self, StorageError> {
        let (format, sync_count) = prepare(&db).map_err(|error| classify(folder, error))?;
        if format > FORMAT {
            let place = folder.display().to_string();
            return Err(StorageError::TooNew { place, found: format, supported: FORMAT });
        }
        if let Some(noted) = Synced::read(folder).filter(|&noted| noted > sync_count) {
            let what = format!("{FILE}: the last synced writes are lost ({sync_count} of {noted})");
            return Err(corrupt(folder, what));
        }
        let synced = Synced::begin(folder, sync_count);
        let synced = synced.map_err(|error| classify_io(folder, &error))?;
        Ok(Self { db, synced })
    }
}

/// Returns the options of the database.
pub(crate) fn options() -> Builder {
    let mut options = Database::builder();
    // Without the check, redb trusts a file that was closed, and may panic if it is damaged.
    options.set_cache_size(CACHE_BYTE_COUNT).set_check_integrity_on_open(true);
    options
}

/// Creates the tables of a new database. Returns the number of the format, and of syncs.
fn prepare(db: &Database) -> Result<(u32, u64), redb::Error> {
    let transaction = db.begin_write()?;
    let mut numbers = transaction.open_table(NUMBERS)?;
    let format = numbers.get(FORMAT_KEY)?.map_or(FORMAT.into(), |it| it.value());
    let format = u32::try_from(format).unwrap_or(u32::MAX);
    let sync_count = numbers.get(SYNC_COUNT_KEY)?.map_or(0, |it| it.value());
    // A newer version may have other tables: then nothing is written.
    if format <= FORMAT {
        numbers.insert(FORMAT_KEY, u64::from(format))?;
        drop(numbers);
        transaction.open_table(LOG)?;
        transaction.open_table(STATE)?;
        transaction.open_table(SNAPSHOT)?;
        transaction.commit()?;
    }
    Ok((format, sync_count))
}

/// Counts a sync within its transaction. Returns the new count.
fn count_sync(transaction: &WriteTransaction) -> Result<u64, redb::Error> {
    let mut numbers = transaction.open_table(NUMBERS)?;
    let count = numbers.get(SYNC_COUNT_KEY)?.map_or(0, |it| it.value()) + 1;
    numbers.insert(SYNC_COUNT_KEY, count)?;
    Ok(count)
}

fn put(transaction: &WriteTransaction, write: &Write) -> Result<(), redb::Error> {
    let Write { number: _, snapshot, entries, hard_state, compact_below, must_sync: _ } = write;
    let mut log = transaction.open_table(LOG)?;
    let mut state = transaction.open_table(STATE)?;
    if let Some(snapshot) = snapshot {
        // A snapshot beyond the end of the log replaces it.
        if log.get(snapshot.index)?.is_none() {
            log.retain_in(.., |_, _| false)?;
        }
        let mut parts = transaction.open_table(SNAPSHOT)?;
        parts.retain_in(.., |_, _| false)?;
        for (number, part) in (0..).zip(snapshot.data.chunks(PART_BYTE_COUNT)) {
            parts.insert(number, seal_part(part).as_slice())?;
        }
        let Snapshot { index, term, members, data } = snapshot;
        let meta = (index, term, members, data.len() as u64);
        state.insert(SNAPSHOT_KEY, seal(&meta).as_slice())?;
    }
    if let Some(first) = entries.first() {
        log.retain_in(first.index.., |_, _| false)?;
    }
    for entry in entries {
        log.insert(entry.index, seal(entry).as_slice())?;
    }
    if let Some(hard_state) = hard_state {
        state.insert(HARD_STATE_KEY, seal(hard_state).as_slice())?;
    }
    if let Some(below) = *compact_below {
        log.retain_in(..below, |_, _| false)?;
    }
    Ok(())
}
