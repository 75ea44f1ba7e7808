//! Writes to test a store with, and the state that they lead to.

use borgmaster_replica::engine::Engine;
use borgmaster_replica::engine::memory::MemoryEngine;
use borgmaster_replica::{Entry, HardState, Loaded, Members, Snapshot, Write};

/// Expected content of a store that the script is written to.
#[derive(Clone, Default)]
pub(crate) struct Model {
    script: Script,
    content: MemoryEngine,
    /// Number of writes so far.
    pub done: u64,
}

impl Model {
    /// Goes on to the write that `left`, the content of a store after a crash, ends with. That is
    /// the write `synced` or one of those after it: they may be there or not, but only whole and in
    /// order.
    ///
    /// # Panics
    /// If there is no such write.
    pub(crate) fn catch_up(&mut self, synced: u64, left: &Loaded) {
        while self.done < synced || self.content.load().unwrap() != *left {
            assert!(self.done < synced + 100, "{synced} writes were synced, and are not all there");
            self.content.write(&self.script.next().unwrap()).unwrap();
            self.content.sync().unwrap();
            self.done += 1;
        }
    }
}

/// Random numbers of a linear congruential generator.
#[derive(Clone, Debug, Default)]
pub(crate) struct Noise(pub u64);

impl Noise {
    pub(crate) fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (self.0 >> 33) % limit
    }

    /// Returns bytes, as many as one of the counts says.
    fn bytes(&mut self, counts: [u64; 3]) -> Vec<u8> {
        let count = usize::try_from(counts[usize::try_from(self.below(3)).unwrap()]).unwrap();
        // Eight bytes a step, because test programs are not optimised.
        let mut bytes = Vec::with_capacity(count + 8);
        while bytes.len() < count {
            self.below(1);
            bytes.extend_from_slice(&(self.0 ^ (self.0 >> 32)).to_le_bytes());
        }
        bytes.truncate(count);
        bytes
    }
}

/// Writes of a busy replica, always the same ones: entries, changed ends of the log, checkpoints.
#[derive(Clone)]
pub(crate) struct Script {
    noise: Noise,
    number: u64,
    hard_state: HardState,
    /// Index of the last entry.
    last: u64,
}

impl Default for Script {
    fn default() -> Self {
        let hard_state = HardState { term: 1, vote: 1, commit: 0 };
        Self { noise: Noise(1), number: 0, hard_state, last: 0 }
    }
}

impl Iterator for Script {
    type Item = Write;

    fn next(&mut self) -> Option<Write> {
        let Self { noise, number, hard_state, last } = self;
        *number += 1;
        if noise.below(20) == 0 {
            // Another leader replaces entries that were not committed.
            hard_state.term += 1;
            *last = hard_state.commit + noise.below(*last - hard_state.commit + 1);
        }
        let mut write = Write { number: *number, ..Write::default() };
        if noise.below(20) == 0 && hard_state.commit > 0 {
            let (index, term) = (hard_state.commit, hard_state.term);
            let data = noise.bytes([1_000, 100_000, 2_500_000]);
            let members = Members { voters: vec![1, 2, 3], ..Members::default() };
            write.snapshot = Some(Snapshot { index, term, members, data });
            write.compact_below = Some(index.saturating_sub(noise.below(10)));
        }
        for _ in 0..=noise.below(4) {
            *last += 1;
            let data = noise.bytes([100, 3_000, 30_000]);
            let term = hard_state.term;
            write.entries.push(Entry { index: *last, term, data, ..Entry::default() });
        }
        hard_state.commit += noise.below(*last - hard_state.commit + 1);
        write.hard_state = Some(*hard_state);
        write.must_sync = noise.below(3) > 0;
        Some(write)
    }
}
