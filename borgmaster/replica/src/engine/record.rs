//! Encodes records as all engines store them: a checksum, then the record in postcard's encoding.

use serde::Serialize;
use serde::de::DeserializeOwned;
use xxhash_rust::xxh3::xxh3_64;

use super::StorageError;
use crate::types::{Entry, HardState, Loaded, Snapshot};

/// Format that this version writes.
pub const FORMAT: u32 = 1;

/// Encodes a record, with its checksum before it.
///
/// # Panics
/// Never: every record can be written.
#[must_use]
pub fn seal(record: &impl Serialize) -> Vec<u8> {
    let mut bytes = vec![0; 8];
    postcard::to_extend(record, &mut bytes).expect("a record can be written");
    let checksum = xxh3_64(&bytes[8..]);
    bytes[..8].copy_from_slice(&checksum.to_le_bytes());
    bytes
}

/// Like [`seal`], with the same result, for a part of a snapshot. It copies the part at once and not byte by byte,
/// because all writes of the log wait meanwhile.
#[must_use]
pub fn seal_part(part: &[u8]) -> Vec<u8> {
    struct Part<'a>(&'a [u8]);
    impl Serialize for Part<'_> {
        fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.serialize_bytes(self.0)
        }
    }
    seal(&Part(part))
}

/// Decodes a record after checking its checksum.
///
/// # Errors
/// Says what is wrong with the record.
pub fn open<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, String> {
    let (checksum, record) = bytes.split_first_chunk().ok_or("it is cut short")?;
    if u64::from_le_bytes(*checksum) != xxh3_64(record) {
        return Err("its checksum does not hold".to_owned());
    }
    postcard::from_bytes(record).map_err(|error| error.to_string())
}

/// Builds the loaded state from its records, and checks that nothing is missing: entries follow
/// each other without a gap, begin no later than right after the snapshot, and reach at least to
/// the last index known to be committed.
///
/// # Errors
/// If something is missing.
pub fn assemble(
    place: &str,
    hard_state: Option<HardState>,
    snapshot: Option<Snapshot>,
    entries: Vec<Entry>,
) -> Result<Loaded, StorageError> {
    let corrupt = |what: String| StorageError::Corrupt { place: place.to_owned(), what };
    let snapshot = snapshot.unwrap_or_default();
    let hard_state = hard_state.unwrap_or_default();
    let pairs = entries.iter().zip(entries.iter().skip(1));
    for (entry, next) in pairs {
        if next.index != entry.index + 1 {
            return Err(corrupt(format!(
                "entry {} comes right after entry {}",
                next.index, entry.index
            )));
        }
        if next.term < entry.term {
            return Err(corrupt(format!(
                "entry {} has an earlier term than the entry before it",
                next.index
            )));
        }
    }
    if let Some(first) = entries.first().filter(|first| first.index > snapshot.index + 1) {
        let what =
            format!("entry {} comes right after the snapshot at {}", first.index, snapshot.index);
        return Err(corrupt(what));
    }
    let last = entries.last().map_or(snapshot.index, |entry| entry.index.max(snapshot.index));
    if last < hard_state.commit {
        let what = format!("the log ends at {last}, but was committed up to {}", hard_state.commit);
        return Err(corrupt(what));
    }
    Ok(Loaded { hard_state, snapshot, entries })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_part_is_stored_as_it_always_was() {
        for length in [0, 1, 127, 128, 70_000] {
            let part: Vec<u8> = (0..=u8::MAX).cycle().take(length).collect();
            assert_eq!(seal_part(&part), seal(&part));
        }
    }
}
