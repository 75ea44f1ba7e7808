//! Groups of jobs in a temporary file, by the times at which they begin.
//!
//! This is an external merge sort without its last step: the file has sorted *runs* of compressed blocks, and each reader
//! merges the runs. A block is unpacked only when its first group is due.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use serde::{Deserialize, Serialize};
use traces_model::error::TraceError;
use traces_model::history::pieces::Group;

use crate::cache::{Block, Files};

/// Bytes of groups that are sorted in memory, and that a block has before it is compressed. Our choices.
const RUN_BYTES: usize = 2 << 20;
const BLOCK_BYTES: usize = 32 << 10;

/// The blocks of each run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Index(Vec<Vec<TimedBlock>>);

#[derive(Clone, Debug, Serialize, Deserialize)]
struct TimedBlock {
    /// When its first group begins.
    first_us: u64,
    block: Block,
}

/// Writes the file.
#[derive(Debug, Default)]
pub(super) struct Sorter {
    files: Files,
    index: Index,
    /// The groups of the next run, each after the time at which it begins.
    bytes: Vec<u8>,
    records: Vec<Record>,
}

#[derive(Debug)]
struct Record {
    first_us: u64,
    bytes: Range<usize>,
}

impl Sorter {
    pub(super) const fn files(&mut self) -> &mut Files {
        &mut self.files
    }

    pub(super) fn add(&mut self, group: &Group) -> Result<(), TraceError> {
        let (first_us, start) = (group.first_us(), self.bytes.len());
        self.bytes.extend(first_us.to_le_bytes());
        postcard::to_extend(group, &mut self.bytes).expect("a group can be encoded");
        self.records.push(Record { first_us, bytes: start..self.bytes.len() });
        if self.bytes.len() >= RUN_BYTES { self.write_run() } else { Ok(()) }
    }

    fn write_run(&mut self) -> Result<(), TraceError> {
        self.records.sort_by_key(|record| record.first_us);
        let (mut run, mut block, mut first_us) = (Vec::new(), Vec::new(), None);
        for (position, record) in self.records.iter().enumerate() {
            let begins_us = *first_us.get_or_insert(record.first_us);
            block.extend(&self.bytes[record.bytes.clone()]);
            if block.len() >= BLOCK_BYTES || position + 1 == self.records.len() {
                run.push(TimedBlock { first_us: begins_us, block: self.files.add_block(&block)? });
                first_us = None;
                block.clear();
            }
        }
        self.index.0.push(run);
        self.bytes.clear();
        self.records.clear();
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<(Files, Index), TraceError> {
        self.write_run()?;
        Ok((self.files, self.index))
    }
}

/// Reads the groups by the times at which they begin.
#[derive(Debug)]
pub(crate) struct Groups<'a> {
    files: &'a Files,
    runs: Vec<Run<'a>>,
    /// The runs that have more, by the time of their next group.
    due: BinaryHeap<Reverse<(u64, usize)>>,
    from_us: u64,
}

#[derive(Debug)]
struct Run<'a> {
    unread: &'a [TimedBlock],
    /// The present block, of which the bytes from `position` on are unread.
    bytes: Vec<u8>,
    position: usize,
}

impl Run<'_> {
    fn next_us(&self) -> Option<u64> {
        let in_block = self.bytes[self.position..].first_chunk().copied().map(u64::from_le_bytes);
        in_block.or_else(|| Some(self.unread.first()?.first_us))
    }

    fn take(&mut self, files: &Files) -> Result<Group, TraceError> {
        if self.bytes.is_empty() {
            self.bytes = files.read_block(&self.unread[0].block)?;
            self.unread = &self.unread[1..];
        }
        let encoded = &self.bytes[self.position + size_of::<u64>()..];
        let (group, rest) =
            postcard::take_from_bytes(encoded).expect("these readers have written the block");
        self.position = self.bytes.len() - rest.len();
        if rest.is_empty() {
            (self.bytes, self.position) = (Vec::new(), 0);
        }
        Ok(group)
    }
}

impl<'a> Groups<'a> {
    pub(super) fn new(files: &'a Files, index: &'a Index, from_us: u64) -> Self {
        let run = |blocks: &'a Vec<TimedBlock>| {
            let early_count = blocks.partition_point(|block| block.first_us < from_us);
            Run { unread: &blocks[early_count.saturating_sub(1)..], bytes: Vec::new(), position: 0 }
        };
        let runs: Vec<Run<'a>> = index.0.iter().map(run).collect();
        let due = runs
            .iter()
            .enumerate()
            .filter_map(|(number, run)| Some(Reverse((run.next_us()?, number))));
        Self { files, due: due.collect(), runs, from_us }
    }

    /// Returns when the next group begins, or an earlier time before the first one is taken.
    pub(crate) fn next_us(&self) -> Option<u64> {
        self.due.peek().map(|Reverse((time_us, _))| *time_us)
    }
}

impl Iterator for Groups<'_> {
    type Item = Result<Group, TraceError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Reverse((time_us, number)) = self.due.pop()?;
            let group = self.runs[number].take(self.files);
            self.due.extend(self.runs[number].next_us().map(|next_us| Reverse((next_us, number))));
            if time_us >= self.from_us || group.is_err() {
                return Some(group);
            }
        }
    }
}
