//! The folder of the cache.
//!
//! An entry has the number of its [`Files`], where each ends, and their bytes; then the list of its inputs and its value
//! in postcard's encoding; and a checksum of all that. It is written under another name and renamed, so processes on
//! several hosts need no lock: each sees a whole entry or none.

use std::fs::{self, DirBuilder, File};
use std::io::{self, BufWriter, Read, Write};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use postcard::SerializerError;
use postcard::ser_flavors::Flavor;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tempfile::NamedTempFile;
use traces_tables::input::watch::Seen;
use xxhash_rust::xxh3::Xxh3;

use super::Files;

const ENDING: &str = ".parsed";
const DRAFT_PREFIX: &str = ".parsed-draft-";

/// Most entries, so that listing them stays quick on a network file system.
const ENTRY_COUNT_MAX: usize = 256;

/// Age from which a draft is that of a process that was killed.
const DRAFT_AGE_MAX: Duration = Duration::from_secs(3600);

/// More files than any entry has.
const FILE_COUNT_MAX: u64 = 1024;

pub(super) struct Folder {
    pub(super) path: PathBuf,
    /// Most bytes of all entries together.
    pub(super) size_max: u64,
}

impl Folder {
    fn entry(&self, name: u128) -> PathBuf {
        self.path.join(format!("{name:032x}{ENDING}"))
    }

    /// Returns copies of the entry's files, because another host may evict it while they are in use.
    pub(super) fn read<T: DeserializeOwned>(&self, name: u128) -> Option<(T, Files)> {
        let path = self.entry(name);
        fs::metadata(&path).ok().filter(|it| it.is_file() && it.len() <= self.size_max)?;
        let (mut file, mut bytes) = (File::open(path).ok()?, Vec::new());
        let (mut files, mut hasher) = (Files::default(), Xxh3::new());
        let number = |mut file: &File, hasher: &mut Xxh3| {
            let mut bytes = [0; 8];
            file.read_exact(&mut bytes).ok()?;
            hasher.update(&bytes);
            Some(u64::from_le_bytes(bytes))
        };
        let count = number(&file, &mut hasher).filter(|&count| count <= FILE_COUNT_MAX)?;
        let ends: Vec<u64> =
            (0..count).map(|_| number(&file, &mut hasher)).collect::<Option<_>>()?;
        if let Some(&room) = ends.last() {
            let mut whole = tempfile::tempfile().ok()?;
            let mut copy = Summed { file: &mut whole, hasher, room };
            io::copy(&mut (&file).take(room), &mut copy).ok()?;
            hasher = copy.hasher;
            files = Files::of(whole, ends);
        }
        file.read_to_end(&mut bytes).ok()?;
        let (bytes, checksum) = bytes.split_last_chunk()?;
        hasher.update(bytes);
        // With the name, a file that was renamed counts as damaged.
        (hasher.digest128() ^ name == u128::from_le_bytes(*checksum)).then_some(())?;
        let (seen, value) = postcard::take_from_bytes::<Vec<Seen>>(bytes).ok()?;
        seen.iter().all(Seen::is_unchanged).then_some(())?;
        seen.iter().for_each(Seen::note_as_input);
        // Eviction goes by the time of the last use.
        let _ = file.set_modified(SystemTime::now());
        Some((postcard::from_bytes(value).ok()?, files))
    }

    pub(super) fn draft(&self) -> io::Result<NamedTempFile> {
        let mut folder = DirBuilder::new();
        // A trace may hold the names of users and jobs.
        #[cfg(unix)]
        std::os::unix::fs::DirBuilderExt::mode(&mut folder, 0o700);
        folder.recursive(true).create(&self.path)?;
        tempfile::Builder::new().prefix(DRAFT_PREFIX).tempfile_in(&self.path)
    }

    pub(super) fn write(
        &self,
        name: u128,
        seen: &[Seen],
        (value, files): (&impl Serialize, &Files),
    ) -> io::Result<()> {
        if files.ends().last().is_some_and(|&length| length > self.size_max) {
            return Err(io::ErrorKind::FileTooLarge.into());
        }
        let mut draft = self.draft()?;
        let room = self.size_max.saturating_sub(size_of::<u128>() as u64);
        let summed = Summed { file: draft.as_file_mut(), hasher: Xxh3::new(), room };
        let mut buffer = BufWriter::with_capacity(1 << 18, summed);
        for number in [files.count()].iter().chain(files.ends()) {
            buffer.write_all(&number.to_le_bytes())?;
        }
        for number in 0..files.count() {
            io::copy(&mut files.open(number), &mut buffer)?;
        }
        let written = match postcard::serialize_with_flavor(&(seen, value), Encoded(buffer)) {
            Ok(checksum) => Ok(checksum),
            Err(SerializerError::PushError(error) | SerializerError::FinalizeError(error)) => {
                Err(error)
            }
            Err(_) => Err(io::ErrorKind::InvalidData.into()),
        };
        let stored = written.and_then(|checksum| {
            draft.write_all(&(checksum ^ name).to_le_bytes())?;
            Ok(draft.persist(self.entry(name)).map(drop)?)
        });
        self.evict().and(stored)
    }

    /// Removes old drafts, and the entries that were used least recently until the rest is within the limits. Other
    /// files stay.
    fn evict(&self) -> io::Result<()> {
        let mut entries = Vec::new();
        for entry in fs::read_dir(&self.path)?.flatten() {
            // Another process may have removed it.
            let Ok((used, size)) = entry.metadata().and_then(|it| Ok((it.modified()?, it.len())))
            else {
                continue;
            };
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_hash = |it: &str| it.len() == 32 && it.bytes().all(|it| it.is_ascii_hexdigit());
            if name.strip_suffix(ENDING).is_some_and(is_hash) {
                entries.push((used, size, entry.path()));
            } else if name.starts_with(DRAFT_PREFIX)
                && used.elapsed().is_ok_and(|age| age > DRAFT_AGE_MAX)
            {
                let _ = fs::remove_file(entry.path());
            }
        }
        entries.sort();
        let mut total = 0;
        for (newer_count, (_, size, path)) in entries.into_iter().rev().enumerate() {
            if total + size > self.size_max || newer_count >= ENTRY_COUNT_MAX {
                let _ = fs::remove_file(path);
            } else {
                total += size;
            }
        }
        Ok(())
    }
}

/// A file that hashes what it gets, and refuses more than it has room for.
struct Summed<'a> {
    file: &'a mut File,
    hasher: Xxh3,
    room: u64,
}

impl Write for Summed<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.room = self.room.checked_sub(bytes.len() as u64).ok_or(io::ErrorKind::FileTooLarge)?;
        self.file.write_all(bytes)?;
        self.hasher.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Lets postcard write to an entry. Its output is the checksum of all that the entry has got.
struct Encoded<'a>(BufWriter<Summed<'a>>);

impl Flavor for Encoded<'_> {
    type Output = u128;
    type PushError = io::Error;
    type FinalizeError = io::Error;

    fn try_push(&mut self, byte: u8) -> io::Result<()> {
        self.0.write_all(&[byte])
    }

    fn try_extend(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.write_all(bytes)
    }

    fn finalize(self) -> io::Result<u128> {
        Ok(self.0.into_inner()?.hasher.digest128())
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn age(path: &Path, seconds: u64) {
        let file = File::options().write(true).create(true).truncate(false).open(path).unwrap();
        file.set_modified(SystemTime::now() - Duration::from_secs(seconds)).unwrap();
    }

    #[test]
    fn the_entries_that_were_used_last_stay() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = Folder { path: temporary.path().to_owned(), size_max: 2500 };
        let others = ["notes.parsed", ".parsed-draft-new", ".parsed-draft-old"];
        let others = others.map(|name| folder.path.join(name));
        others.iter().zip([9000, 60, 9000]).for_each(|(path, seconds)| age(path, seconds));
        let value = vec![7_u8; 1000];
        for name in [1, 2] {
            folder.write(name, &[], (&value, &Files::default())).unwrap();
        }
        age(&folder.entry(1), 200);
        age(&folder.entry(2), 100);
        assert_eq!(folder.read(1).map(|it| it.0), Some(value.clone()));
        folder.write(3, &[], (&value, &Files::default())).unwrap();
        assert!(folder.write(4, &[], (&vec![7_u8; 2500], &Files::default())).is_err());
        assert_eq!([1, 2, 3, 4].map(|it| folder.entry(it).exists()), [true, false, true, false]);
        assert_eq!(others.map(|path| path.exists()), [true, true, false]);
        assert_eq!(fs::read_dir(&folder.path).unwrap().count(), 4);
    }

    #[test]
    fn the_number_of_entries_is_bounded() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = Folder { path: temporary.path().to_owned(), size_max: u64::MAX };
        (0..260).for_each(|name| folder.write(name, &[], (&0, &Files::default())).unwrap());
        assert_eq!(fs::read_dir(&folder.path).unwrap().count(), ENTRY_COUNT_MAX);
    }

    #[test]
    fn any_damage_is_a_miss() {
        let temporary = tempfile::tempdir().unwrap();
        let folder = Folder { path: temporary.path().join("new"), size_max: 1000 };
        let mut files = Files::default();
        for text in ["one window", "", "another"] {
            let mut file = tempfile::tempfile().unwrap();
            file.write_all(text.as_bytes()).unwrap();
            files.push(file).unwrap();
        }
        folder.write(1, &[], (&"a trace", &files)).unwrap();
        let (value, copies) = folder.read::<String>(1).unwrap();
        let text = |number| io::read_to_string(copies.open(number)).unwrap();
        assert_eq!((&*value, copies.count()), ("a trace", 3));
        assert_eq!([0, 1, 2].map(text), ["one window", "", "another"]);
        let sound = fs::read(folder.entry(1)).unwrap();
        fs::write(folder.entry(2), &sound).unwrap();
        assert!(folder.read::<String>(2).is_none());
        for at in 0..sound.len() {
            let mut flipped = sound.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped, &sound[..at]] {
                fs::write(folder.entry(1), damaged).unwrap();
                assert!(folder.read::<String>(1).is_none(), "{at}");
            }
        }
    }
}
