//! Newest version of the rules that each replica knows.
//!
//! Each replica tells the leader which version it knows. Once all of them know a newer one than that
//! of the cell's state, the leader lets the state adopt it. Replicas of versions that do not tell it
//! keep the old rules in force, and so do replicas that are silent.

use std::collections::BTreeMap;

/// Number of ticks between two messages to the leader.
const TELL_TICKS: u32 = 5;

/// Number of such times after which a replica that was not heard again may run another version.
const SILENT_COUNT_MAX: u32 = 12;

/// Begins a message, and nothing that replicas without such messages could read: they tell each other
/// hashes, which begin with a number of at most 64 bits, and ignore what they cannot read.
const MARK: [u8; 10] = [0xff; 10];

#[derive(Debug, Default)]
pub(crate) struct Versions {
    /// The version of each other replica, and how many times it was silent since.
    known: BTreeMap<u64, (u32, u32)>,
    ticks: u32,
}

/// Returns the message that says which version is known here.
pub(crate) fn message(version: u32) -> Vec<u8> {
    [&MARK[..], &version.to_le_bytes()].concat()
}

/// Reads such a message; `None` if it is another one.
pub(crate) fn read(bytes: &[u8]) -> Option<u32> {
    let version = bytes.strip_prefix(&MARK)?.first_chunk()?;
    Some(u32::from_le_bytes(*version))
}

impl Versions {
    pub(crate) fn hear(&mut self, from: u64, version: u32) {
        self.known.insert(from, (version, 0));
    }

    /// Advances by a tick. Returns whether it is time to tell the version, and to look at those of the
    /// others.
    pub(crate) fn tick(&mut self) -> bool {
        self.ticks += 1;
        let is_due = self.ticks >= TELL_TICKS;
        if is_due {
            self.ticks = 0;
            for (_, silent_count) in self.known.values_mut() {
                *silent_count += 1;
            }
            self.known.retain(|_, (_, silent_count)| *silent_count <= SILENT_COUNT_MAX);
        }
        is_due
    }

    /// Returns whether all these replicas know a version.
    pub(crate) fn all_know(&self, version: u32, mut replicas: impl Iterator<Item = u64>) -> bool {
        replicas.all(|id| self.known.get(&id).is_some_and(|&(known, _)| known >= version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_no_hash_for_older_versions() {
        assert_eq!(read(&message(2)), Some(2));
        postcard::from_bytes::<(u64, u128)>(&message(2)).unwrap_err();
        let hash = postcard::to_vec(&(u64::MAX, u128::MAX)).unwrap();
        assert_eq!(read(&hash), None);
    }

    #[test]
    fn silent_replicas_know_nothing() {
        let mut versions = Versions::default();
        versions.hear(2, 2);
        versions.hear(3, 1);
        assert!(versions.all_know(2, [2].into_iter()));
        assert!(!versions.all_know(2, [2, 3].into_iter()));
        assert!(!versions.all_know(1, [2, 4].into_iter()));
        for _ in 0..TELL_TICKS * (SILENT_COUNT_MAX + 1) {
            assert!(versions.all_know(2, [2].into_iter()));
            versions.tick();
        }
        assert!(!versions.all_know(2, [2].into_iter()));
    }
}
