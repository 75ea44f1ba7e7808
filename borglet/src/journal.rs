//! The journal: the state that survives a crash of the machine. It holds the highest fence that was
//! accepted and the records of tasks, each added by one synced write.
//!
//! The file consists of lines `CHECKSUM ENTRY` and is filled up with zeros. Its size never changes,
//! so a sync has to write the new data only. It begins with a summary: everything that held when
//! the file was written. Each later entry begins at a block of its own, and is on disk before the
//! next one is written. So a crash in the middle of a write can damage the last entry only.
//!
//! A new file with a new summary is written when the journal is opened, when it is full, and after
//! a failed write. The new file and the old one then swap names. The other file keeps its disk
//! space for the next time, so that even with a full disk a master's order to stop a task can be
//! accepted.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use anyhow::{Context, bail};
use cell::borglet::{Fence, Incarnation};
use monitoring::metrics::{Histogram, latencies};
use rustix::fs::{CWD, RenameFlags, renameat_with};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::folder::{Record, sync_folder};

/// Smallest size of the file, in bytes: enough for about 300 tasks that are started and forgotten.
const BYTES_MIN: usize = 4 << 20;

/// Largest sector size of disks, in bytes. A failed write can destroy everything in its sector, so
/// no two entries share one.
const BLOCK: usize = 4096;

/// Zeros, written after the last entry.
static ROOM: [u8; 64 << 10] = [0; 64 << 10];

/// The open journal.
#[derive(Debug)]
pub(crate) struct Journal {
    path: PathBuf,
    kept: Mutex<Kept>,
    /// Times of writes, with their sync.
    pub writes: Histogram,
}

/// The current state, and the file that it is written to.
#[derive(Debug)]
struct Kept {
    fence: Fence,
    records: BTreeMap<Incarnation, Arc<Record>>,
    /// `None`: the next write has to make a new file.
    file: Option<Room>,
}

/// An open file; entries can be added from `at` on.
#[derive(Debug)]
struct Room {
    file: File,
    at: usize,
    byte_count: usize,
}

#[derive(Serialize, Deserialize)]
enum Entry {
    Fence(Fence),
    Record(Arc<Record>),
    Forgotten(Incarnation),
}

/// Length of a line's beginning: the checksum in 16 hexadecimal digits, and a space.
const CHECKSUM_BYTES: usize = 17;

impl Entry {
    fn line(&self) -> anyhow::Result<Vec<u8>> {
        let text = serde_json::to_string(self)?;
        Ok(format!("{:016x} {text}\n", xxh3_64(text.as_bytes())).into_bytes())
    }
}

/// Returns the text of the line at `at` and the position after it; `None` if there is no line, or
/// its checksum is wrong.
fn line_at(bytes: &[u8], at: usize) -> Option<(&[u8], usize)> {
    let rest = bytes.get(at..)?;
    let length = rest.iter().position(|&byte| byte == b'\n')?;
    let (checksum, text) = rest[..length].split_at_checked(CHECKSUM_BYTES)?;
    let is_whole = checksum == format!("{:016x} ", xxh3_64(text)).as_bytes();
    is_whole.then_some((text, at + length + 1))
}

/// Returns whether `rest` can be the remains of a single interrupted write: at most one damaged
/// line, then zeros.
fn is_torn(rest: &[u8]) -> bool {
    let end = rest.iter().position(|&byte| byte == b'\n').map_or(rest.len(), |at| at + 1);
    rest[end..].iter().all(|&byte| byte == 0)
}

impl Kept {
    /// Reads the content of a file.
    fn read(bytes: &[u8]) -> anyhow::Result<Self> {
        let mut kept = Self { fence: Fence::default(), records: BTreeMap::new(), file: None };
        let mut at = 0;
        while let Some((text, end)) = line_at(bytes, at) {
            let entry = serde_json::from_slice(text);
            kept.take(
                entry.context("this version cannot read an entry, although it is undamaged")?,
            );
            // The lines of the summary follow each other directly; later entries begin at blocks.
            at = if bytes.get(end) == Some(&0) { end.next_multiple_of(BLOCK) } else { end };
        }
        // The summary was synced before the file got its name, so its first line is never torn by a
        // crash.
        if at == 0 || !is_torn(bytes.get(at..).unwrap_or_default()) {
            bail!(
                "the journal is damaged: without it, deposed masters cannot be told from the \
                 current one. If no task of this machine is running any more, move the folder \
                 that it is in away and start anew"
            );
        }
        Ok(kept)
    }

    fn take(&mut self, entry: Entry) {
        match entry {
            Entry::Fence(fence) => self.fence = self.fence.max(fence),
            Entry::Record(record) => {
                self.records.insert(record.task.incarnation, record);
            }
            Entry::Forgotten(incarnation) => drop(self.records.remove(&incarnation)),
        }
    }

    /// Writes the current state to the other file, and swaps the names of the two.
    fn write(&mut self, path: &Path) -> anyhow::Result<()> {
        let other = path.with_extension("next");
        let path_text = || format!("{}", other.display());
        let mut bytes = Entry::Fence(self.fence).line()?;
        for record in self.records.values() {
            bytes.extend(Entry::Record(Arc::clone(record)).line()?);
        }
        let at = bytes.len().next_multiple_of(BLOCK);
        bytes.resize(at, 0);
        // Only the borglet may read this: environments of tasks can hold secrets.
        let file =
            File::options().write(true).create(true).truncate(false).mode(0o600).open(&other);
        let file = file.with_context(path_text)?;
        let length = usize::try_from(file.metadata().with_context(path_text)?.len())?;
        let byte_count = (2 * at).max(BYTES_MIN).max(length).next_multiple_of(BLOCK);
        file.write_all_at(&bytes, 0).with_context(path_text)?;
        for room in (at..byte_count).step_by(ROOM.len()) {
            let part = &ROOM[..ROOM.len().min(byte_count - room)];
            file.write_all_at(part, room as u64).with_context(path_text)?;
        }
        file.sync_all().with_context(path_text)?;
        match renameat_with(CWD, &other, CWD, path, RenameFlags::EXCHANGE) {
            Ok(()) => {}
            // There is no old file yet, or the file system cannot swap names. Without a swap, the
            // other file is made again each time.
            Err(rustix::io::Errno::NOENT | rustix::io::Errno::INVAL | rustix::io::Errno::NOSYS) => {
                fs::rename(&other, path).with_context(path_text)?;
            }
            Err(error) => return Err(error).with_context(path_text),
        }
        sync_folder(path.parent().unwrap_or(path))?;
        self.file = Some(Room { file, at, byte_count });
        Ok(())
    }

    /// Adds an entry. If there is no room, writes a new file instead: the current state already
    /// includes the entry.
    fn keep(&mut self, path: &Path, entry: &Entry) -> anyhow::Result<()> {
        let mut line = entry.line()?;
        // Whole blocks are written, so that the kernel need not read the rest of the last one
        // first.
        line.resize(line.len().next_multiple_of(BLOCK), 0);
        // Give up the file while writing: after an error its content is unknown, and a new file is
        // needed.
        let room = self.file.take().filter(|room| room.at + line.len() <= room.byte_count);
        let Some(mut room) = room else { return self.write(path) };
        let path_text = || format!("{}", path.display());
        room.file.write_all_at(&line, room.at as u64).with_context(path_text)?;
        room.file.sync_data().with_context(path_text)?;
        room.at += line.len();
        self.file = Some(room);
        Ok(())
    }
}

impl Journal {
    /// Opens the journal, or makes a new one.
    ///
    /// # Errors
    /// If the journal is damaged: the highest accepted fence is then unknown.
    pub(crate) fn open(path: &Path) -> anyhow::Result<Self> {
        let path_text = || format!("{}", path.display());
        let bytes = match fs::read(path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == ErrorKind::NotFound => {
                Entry::Fence(Fence::default()).line()?
            }
            Err(error) => return Err(error).with_context(path_text),
        };
        let mut kept = Kept::read(&bytes).with_context(path_text)?;
        kept.write(path)?;
        if !path.with_extension("next").try_exists().with_context(path_text)? {
            kept.write(path)?;
        }
        Ok(Self { path: path.to_owned(), kept: Mutex::new(kept), writes: latencies() })
    }

    fn kept(&self) -> MutexGuard<'_, Kept> {
        self.kept.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn append(&self, kept: &mut Kept, entry: &Entry) -> anyhow::Result<()> {
        let began = Instant::now();
        let done = kept.keep(&self.path, entry);
        self.writes.observe(began.elapsed().as_secs_f64());
        done
    }

    /// Returns the highest fence that was accepted.
    pub(crate) fn fence(&self) -> Fence {
        self.kept().fence
    }

    /// Returns the records of all tasks that were not forgotten.
    pub(crate) fn records(&self) -> Vec<Arc<Record>> {
        self.kept().records.values().cloned().collect()
    }

    /// Writes a fence, if it is higher than the current one.
    pub(crate) fn keep_fence(&self, fence: Fence) -> anyhow::Result<()> {
        let mut kept = self.kept();
        let before = kept.fence;
        if fence <= before {
            return Ok(());
        }
        kept.fence = fence;
        let done = self.append(&mut kept, &Entry::Fence(fence));
        if done.is_err() {
            kept.fence = before;
        }
        done
    }

    /// Writes the record of a task.
    pub(crate) fn keep(&self, record: Arc<Record>) -> anyhow::Result<()> {
        let mut kept = self.kept();
        kept.records.insert(record.task.incarnation, Arc::clone(&record));
        self.append(&mut kept, &Entry::Record(record))
    }

    /// Deletes the record of a task.
    pub(crate) fn forget(&self, incarnation: Incarnation) -> anyhow::Result<()> {
        let mut kept = self.kept();
        match kept.records.remove(&incarnation) {
            Some(_) => self.append(&mut kept, &Entry::Forgotten(incarnation)),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use cell::Resources;
    use cell::borglet::{TaskKey, WantedTask};
    use proptest::prelude::*;
    use proptest::sample::Index;
    use proptest::test_runner::RngSeed;
    use tempfile::TempDir;

    use super::*;
    use crate::folder::Grants;

    const fn fence(term: u64, generation: u64) -> Fence {
        Fence { term, generation }
    }

    pub(crate) fn record(number: u64, argument: &str) -> Arc<Record> {
        let task = WantedTask {
            key: TaskKey { job: number, index: 0 },
            incarnation: Incarnation(number),
            name: format!("job-{number}/0"),
            priority: 200,
            limit: Resources::default(),
            gpu_devices: 0,
            user: "ann".to_owned(),
            command: vec!["echo".to_owned(), argument.to_owned()],
            grace_ms: 0,
            latency_sensitive: false,
            stop_after_disconnect_ms: None,
            container: None,
            stop: None,
        };
        Arc::new(Record { task, given: Grants::default(), group: number.to_string() })
    }

    fn opened(folder: &TempDir) -> Journal {
        Journal::open(&folder.path().join("journal")).unwrap()
    }

    #[test]
    fn a_reopened_journal_has_all_entries() {
        let folder = TempDir::new().unwrap();
        let journal = opened(&folder);
        assert_eq!((journal.fence(), journal.records()), (fence(0, 0), vec![]));
        for kept in [fence(1, 5), fence(2, 1), fence(1, 9), fence(2, 1)] {
            journal.keep_fence(kept).unwrap();
        }
        let (first, second, adjusted) = (record(1, "1"), record(2, "a\nb"), record(1, "2"));
        for kept in [&first, &second, &adjusted] {
            journal.keep(Arc::clone(kept)).unwrap();
        }
        journal.keep(record(3, "3")).unwrap();
        journal.forget(Incarnation(3)).unwrap();
        journal.forget(Incarnation(4)).unwrap();
        // Opening writes a new file; the second round reads that one.
        for _ in 0..2 {
            let found = opened(&folder);
            assert_eq!(found.fence(), fence(2, 1));
            assert_eq!(found.records(), [Arc::clone(&adjusted), Arc::clone(&second)]);
        }
    }

    #[test]
    fn only_the_owner_can_read_the_journal() {
        use std::os::unix::fs::PermissionsExt;
        let folder = TempDir::new().unwrap();
        opened(&folder).keep(record(1, "secret")).unwrap();
        for name in ["journal", "journal.next"] {
            let mode = fs::metadata(folder.path().join(name)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
        }
    }

    #[test]
    fn a_full_journal_is_rewritten() {
        let folder = TempDir::new().unwrap();
        let journal = opened(&folder);
        let long = "x".repeat(200_000);
        for number in 0..50 {
            journal.keep(record(number, &long)).unwrap();
            if number >= 3 {
                journal.forget(Incarnation(number - 3)).unwrap();
            }
        }
        let size = std::fs::metadata(folder.path().join("journal")).unwrap().len();
        assert_eq!(size, BYTES_MIN as u64);
        let other = fs::metadata(folder.path().join("journal.next")).unwrap().len();
        assert_eq!(other, size);
        assert_eq!(opened(&folder).records(), [47, 48, 49].map(|number| record(number, &long)));
        // This entry is larger than a file of the smallest size.
        let long = record(50, &"x".repeat(2 * BYTES_MIN));
        journal.keep(Arc::clone(&long)).unwrap();
        journal.keep_fence(fence(3, 3)).unwrap();
        let found = opened(&folder);
        assert_eq!((found.records().last(), found.fence()), (Some(&long), fence(3, 3)));
    }

    #[test]
    fn a_failed_write_is_made_up_for_by_the_next_one() {
        let folder = TempDir::new().unwrap();
        let own = folder.path().join("own");
        fs::create_dir(&own).unwrap();
        let path = own.join("journal");
        let journal = Journal::open(&path).unwrap();
        let away = folder.path().join("away");
        fs::rename(&own, &away).unwrap();
        // Entries go to the open file until it is full.
        let long = "x".repeat(BYTES_MIN / 2);
        journal.keep(record(1, &long)).unwrap();
        journal.keep_fence(fence(1, 1)).unwrap();
        let said = format!("{:#}", journal.keep(record(2, &long)).unwrap_err());
        assert!(said.contains("journal.next"), "{said}");
        journal.keep_fence(fence(1, 2)).unwrap_err();
        assert_eq!(journal.fence(), fence(1, 1));
        fs::rename(&away, &own).unwrap();
        journal.keep_fence(fence(1, 2)).unwrap();
        let found = Journal::open(&path).unwrap();
        assert_eq!(found.fence(), fence(1, 2));
        assert_eq!(found.records(), [record(1, &long), record(2, &long)]);
    }

    #[test]
    fn a_crash_loses_only_the_entry_being_written() {
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("journal");
        let journal = opened(&folder);
        journal.keep_fence(fence(2, 1)).unwrap();
        let begin = fs::read(&path).unwrap();
        // The entry is longer than a block.
        let kept = record(1, &"word ".repeat(1_200));
        journal.keep(Arc::clone(&kept)).unwrap();
        let end = fs::read(&path).unwrap();
        let (from, to) = {
            let mut differing = (0..end.len()).filter(|&at| begin[at] != end[at]);
            (differing.next().unwrap(), differing.next_back().unwrap() + 1)
        };
        assert!(to - from > BLOCK && from.is_multiple_of(BLOCK));
        for at in (from..to).step_by(397).chain([from + 1, to - 1, to]) {
            // The disk may write the sectors in any order.
            for torn in [[&end[..at], &begin[at..]].concat(), [&begin[..at], &end[at..]].concat()] {
                fs::write(&path, &torn).unwrap();
                let found = opened(&folder);
                assert_eq!(found.fence(), fence(2, 1));
                let is_whole = torn == end;
                assert_eq!(found.records().len(), usize::from(is_whole), "{at} in {from}..{to}");
                found.keep(record(2, "2")).unwrap();
                let last = opened(&folder).records().last().map(|it| it.task.incarnation.0);
                assert_eq!(last, Some(2));
            }
        }
    }

    #[test]
    fn a_crash_while_a_new_file_is_written_loses_nothing() {
        let folder = TempDir::new().unwrap();
        opened(&folder).keep(record(1, "1")).unwrap();
        fs::write(folder.path().join("journal.next"), "half of").unwrap();
        assert_eq!(opened(&folder).records(), [record(1, "1")]);
        fs::remove_file(folder.path().join("journal.next")).unwrap();
        assert_eq!(opened(&folder).records(), [record(1, "1")]);
        assert!(folder.path().join("journal.next").exists());
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        /// Any changes, with checksums that fit them or not, are refused or read, and what was read can be
        /// written.
        #[test]
        fn no_damage_breaks_the_reader(
            changes in prop::collection::vec((any::<Index>(), any::<u8>()), 1..6),
            cut in prop::option::weighted(0.2, any::<Index>()),
            fits in any::<bool>(),
        ) {
            let entries = [
                Entry::Fence(fence(1, 2)),
                Entry::Record(record(1, "a")),
                Entry::Record(record(2, "b")),
                Entry::Forgotten(Incarnation(1)),
                Entry::Fence(fence(2, 1)),
            ];
            let mut bytes = Vec::new();
            for entry in &entries {
                let mut line = entry.line().unwrap();
                for (at, byte) in &changes {
                    let at = at.index(5 * line.len());
                    if let Some(old) = line.get_mut(at) {
                        *old = *byte;
                    }
                }
                if fits {
                    let text = line.get(CHECKSUM_BYTES..line.len() - 1).unwrap_or_default().to_vec();
                    line = format!("{:016x} ", xxh3_64(&text)).into_bytes();
                    line.extend(&text);
                    line.push(b'\n');
                }
                line.resize(line.len().next_multiple_of(BLOCK), 0);
                bytes.extend(line);
            }
            if let Some(cut) = cut {
                bytes.truncate(cut.index(bytes.len()));
            }
            let Ok(kept) = Kept::read(&bytes) else { return Ok(()) };
            let mut again = Entry::Fence(kept.fence).line().unwrap();
            for record in kept.records.values() {
                again.extend(Entry::Record(Arc::clone(record)).line().unwrap());
            }
            let again = Kept::read(&again).unwrap();
            prop_assert_eq!((again.fence, again.records), (kept.fence, kept.records));
        }
    }

    #[test]
    fn damage_is_not_taken_for_a_torn_entry() {
        let folder = TempDir::new().unwrap();
        let path = folder.path().join("journal");
        let journal = opened(&folder);
        for number in 1..4 {
            journal.keep(record(number, "1")).unwrap();
        }
        journal.keep_fence(fence(2, 1)).unwrap();
        let whole = fs::read(&path).unwrap();
        let refused = |bytes: &[u8]| {
            fs::write(&path, bytes).unwrap();
            format!("{:#}", Journal::open(&path).unwrap_err())
        };
        let last = 4 * BLOCK;
        for at in (0..last).filter(|&at| whole[at] != 0).step_by(29) {
            let mut bytes = whole.clone();
            bytes[at] ^= 1;
            let said = refused(&bytes);
            assert!(said.contains("damaged") && said.contains("start anew"), "{at}: {said}");
        }
        // Several damaged entries at the end are no torn write either.
        let mut bytes = whole.clone();
        for block in 2..5 {
            bytes[block * BLOCK + 30] ^= 1;
        }
        assert!(refused(&bytes).contains("damaged"));
        for bytes in [Vec::new(), vec![0; 4096]] {
            assert!(refused(&bytes).contains("damaged"));
        }
        let of_another = r#"{"Weather":"fine"}"#;
        let line = format!("{:016x} {of_another}\n", xxh3_64(of_another.as_bytes()));
        let said = refused(&[&whole[..5 * BLOCK], line.as_bytes()].concat());
        assert!(said.contains("this version cannot read an entry"), "{said}");
    }
}
