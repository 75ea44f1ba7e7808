//! The disk thread: writes in order, and syncs once for all waiting writes (group commit).
//!
//! In: writes. Out: the last write that is on disk, or the write that failed. After a failure the
//! thread skips all writes until the failed one comes again. Damaged storage or storage of another
//! version is no such failure: it ends the replica.

use std::fs::File;
use std::io::Write as _;
use std::path::Path;
use std::sync::mpsc::Receiver;
use std::time::{Duration, Instant};

use borgmaster_replica::Write;
use borgmaster_replica::engine::{Engine, StorageError};
use borgmaster_replica::replica::Input;
use crossbeam_channel::Sender;
use monitoring::metrics::Histogram;

use crate::replica_thread::Message;

/// Writes until the replica is gone.
///
/// The writes come by the standard library's channel, which sleeps at once when it is empty. That of crossbeam first
/// gives the core away, which on a busy machine delays the next write by milliseconds.
pub(crate) fn run(
    mut engine: impl Engine,
    writes: &Receiver<Write>,
    replica: &Sender<Message>,
    syncs: Histogram,
) {
    let mut disk = Disk { syncs: Some(syncs), ..Disk::default() };
    while let Ok(first) = writes.recv() {
        let batch = std::iter::once(first).chain(writes.try_iter()).collect();
        let inputs = match disk.take(&mut engine, batch) {
            Ok(inputs) => inputs,
            Err(error) => {
                let _ = replica.send(Message::Broken(error.to_string()));
                // Further writes are useless, because the replica is about to end.
                for _ in writes {}
                return;
            }
        };
        for input in inputs {
            if replica.send(Message::Input(input)).is_err() {
                return;
            }
        }
    }
}

#[derive(Debug, Default)]
struct Disk {
    /// Number of the last write on disk.
    done: u64,
    /// Number of the failed write, which has to come again first; `None` while writes succeed.
    missing: Option<u64>,
    /// Whether the failure was logged.
    is_failing: bool,
    /// Times of syncs.
    syncs: Option<Histogram>,
}

impl Disk {
    fn take(
        &mut self,
        engine: &mut impl Engine,
        batch: Vec<Write>,
    ) -> Result<Vec<Input>, StorageError> {
        let (mut first, mut last, mut must_sync, mut failed) = (None, None, false, None);
        for write in batch {
            let number = write.number;
            let is_due = self.missing.is_none_or(|missing| missing == number);
            // A write that comes again although it is on disk must not undo later ones.
            if !is_due || number <= self.done {
                continue;
            }
            if let Err(error) = engine.write(&write) {
                self.fail(number, error)?;
                failed = Some(number);
                break;
            }
            self.missing = None;
            first.get_or_insert(number);
            last = Some(number);
            must_sync |= write.must_sync;
        }
        let mut inputs = Vec::new();
        if let (Some(first), Some(last)) = (first, last) {
            let began = Instant::now();
            let synced = if must_sync { engine.sync() } else { Ok(()) };
            if let Some(syncs) = self.syncs.as_ref().filter(|_| must_sync) {
                syncs.observe(began.elapsed().as_secs_f64());
            }
            if let Err(error) = synced {
                self.fail(first, error)?;
                return Ok(vec![Input::PersistFailed { number: first }]);
            }
            if failed.is_none() && std::mem::take(&mut self.is_failing) {
                tracing::info!("disk writes succeed again: this replica accepts changes");
            }
            self.done = last;
            inputs.push(Input::Persisted { number: last });
        }
        inputs.extend(failed.map(|number| Input::PersistFailed { number }));
        Ok(inputs)
    }

    /// Notes a failed write. Logs only the first failure, because the write is tried again several
    /// times a second.
    fn fail(&mut self, number: u64, error: StorageError) -> Result<(), StorageError> {
        match error {
            StorageError::Corrupt { .. } | StorageError::TooNew { .. } => return Err(error),
            StorageError::Full { .. } | StorageError::Locked { .. } | StorageError::Io { .. } => {}
        }
        self.missing = Some(number);
        if !std::mem::replace(&mut self.is_failing, true) {
            tracing::error!(%error, "cannot write to disk: this replica accepts no changes until writes succeed");
        }
        Ok(())
    }
}

/// Measures the median time that a sync of a small write takes in a folder.
///
/// # Errors
/// If the disk fails.
pub(crate) fn measure_sync(folder: &Path) -> std::io::Result<Duration> {
    const COUNT: usize = 9;
    let path = folder.join("sync-probe");
    let mut file = File::create(&path)?;
    let mut times = Vec::with_capacity(COUNT);
    for _ in 0..COUNT {
        file.write_all(&[0; 4096])?;
        let begin = Instant::now();
        file.sync_data()?;
        times.push(begin.elapsed());
    }
    drop(file);
    std::fs::remove_file(path)?;
    times.sort_unstable();
    Ok(times[COUNT / 2])
}

#[cfg(test)]
mod tests {
    use borgmaster_replica::Entry;
    use borgmaster_replica::engine::memory::MemoryEngine;

    use super::*;

    fn write(number: u64) -> Write {
        let entry = Entry { index: number, term: 1, ..Entry::default() };
        Write { number, entries: vec![entry], must_sync: true, ..Write::default() }
    }

    #[allow(clippy::wildcard_enum_match_arm, reason = "the disk thread sends nothing else")]
    fn told(inputs: &Result<Vec<Input>, StorageError>) -> Vec<(bool, u64)> {
        let one = |input: &Input| match input {
            Input::Persisted { number } => (true, *number),
            Input::PersistFailed { number } => (false, *number),
            other => panic!("{other:?}"),
        };
        inputs.as_ref().unwrap().iter().map(one).collect()
    }

    #[test]
    fn a_batch_is_told_once() {
        let (mut disk, mut engine) = (Disk::default(), MemoryEngine::default());
        let inputs = disk.take(&mut engine, vec![write(1), write(2), write(3)]);
        assert_eq!(told(&inputs), [(true, 3)]);
        assert_eq!(engine.unsynced_count(), 0);
    }

    #[test]
    fn after_a_failure_writes_wait_for_the_one_that_failed() {
        let (mut disk, mut engine) = (Disk::default(), MemoryEngine::default());
        assert_eq!(told(&disk.take(&mut engine, vec![write(1)])), [(true, 1)]);
        engine.is_full = true;
        assert_eq!(told(&disk.take(&mut engine, vec![write(2), write(3)])), [(false, 2)]);
        engine.is_full = false;
        assert_eq!(told(&disk.take(&mut engine, vec![write(3)])), []);
        assert_eq!(told(&disk.take(&mut engine, vec![write(2), write(3)])), [(true, 3)]);
        assert_eq!(told(&disk.take(&mut engine, vec![write(2)])), [], "3 stays as it is");
        assert_eq!(engine.load().unwrap().entries.len(), 3);
    }
}
