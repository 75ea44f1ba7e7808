//! The address of each service on this machine, from 127.64.0.0/10, all of which Linux takes for its own.
//!
//! An address follows from a hash of the name, so it stays through restarts and even if the service comes again.
//! The folder is hashed too, because the machines of a local cell share one network. Where two names meet, the
//! later one moves on; a file keeps who came first.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

#[derive(Debug)]
pub(crate) struct Addresses {
    file: PathBuf,
    of: BTreeMap<String, Ipv4Addr>,
}

impl Addresses {
    pub(crate) fn open(folder: &Path) -> Self {
        let file = folder.join("addresses.json");
        let of = fs::read(&file).ok().and_then(|text| serde_json::from_slice(&text).ok());
        Self { file, of: of.unwrap_or_default() }
    }

    /// Returns the addresses of exactly these names.
    pub(crate) fn settle(&mut self, names: BTreeSet<String>) -> &BTreeMap<String, Ipv4Addr> {
        if names.iter().eq(self.of.keys()) {
            return &self.of;
        }
        self.of.retain(|name, _| names.contains(name));
        let mut taken: BTreeSet<Ipv4Addr> = self.of.values().copied().collect();
        let seed = xxh3_64(self.file.as_os_str().as_encoded_bytes());
        for name in names {
            self.of.entry(name).or_insert_with_key(|name| {
                let mut tries = (0..).map(|turn: u64| {
                    let [a, b, c, ..] =
                        xxh3_64_with_seed(name.as_bytes(), seed ^ turn).to_le_bytes();
                    Ipv4Addr::new(127, 64 + a % 64, b, c)
                });
                tries.find(|&address| taken.insert(address)).expect("the tries have no end")
            });
        }
        // On a full disk the hashes alone have to do.
        let (beside, text) = (self.file.with_extension("new"), serde_json::to_vec(&self.of));
        let _ = fs::write(&beside, text.unwrap_or_default())
            .and_then(|()| fs::rename(&beside, &self.file));
        &self.of
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Among 20,000 names about 50 pairs have the same hash.
    #[test]
    fn addresses_differ_and_stay_through_a_restart_with_more_names() {
        let folder = tempfile::tempdir().unwrap();
        let settled = |from| {
            Addresses::open(folder.path())
                .settle((from..20_000).map(|it| format!("{it:05}")).collect())
                .clone()
        };
        let (first, second) = (settled(10_000), settled(0));
        assert!(first.iter().all(|(name, address)| second[name] == *address));
        assert_eq!(second.values().collect::<BTreeSet<_>>().len(), 20_000);
    }
}
