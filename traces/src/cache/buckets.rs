//! Records that are dealt to numbered buckets on disk, and read back bucket by bucket.

use std::collections::BTreeMap;

use serde::Serialize;
use serde::de::DeserializeOwned;
use traces_model::error::TraceError;

use super::files::{Block, Files};

/// After so many new bytes, the buckets are written that are idle or have enough for a block. Our choices.
const PERIOD_BYTES: usize = 1 << 20;
const BLOCK_BYTES_MIN: usize = 16 << 10;

/// The records of a bucket that are not written yet.
#[derive(Debug, Default)]
struct Waiting {
    bytes: Vec<u8>,
    /// Whether it got no record in the present period, as happens if the buckets are filled one after the other.
    is_idle: bool,
}

#[derive(Debug)]
pub(crate) struct Buckets<T> {
    files: Files,
    blocks: BTreeMap<u64, Vec<Block>>,
    waiting: BTreeMap<u64, Waiting>,
    /// The bytes that were added in the present period.
    new_bytes: usize,
    of: std::marker::PhantomData<T>,
}

impl<T: Serialize + DeserializeOwned> Buckets<T> {
    pub(crate) fn new() -> Self {
        let (files, blocks, waiting, of) = Default::default();
        Self { files, blocks, waiting, new_bytes: 0, of }
    }

    pub(crate) fn add(&mut self, bucket: u64, record: &T) -> Result<(), TraceError> {
        let Waiting { bytes, is_idle } = self.waiting.entry(bucket).or_default();
        let length = bytes.len();
        postcard::to_extend(record, bytes).expect("a record can be encoded");
        *is_idle = false;
        self.new_bytes += bytes.len() - length;
        if self.new_bytes > PERIOD_BYTES { self.end_period() } else { Ok(()) }
    }

    fn end_period(&mut self) -> Result<(), TraceError> {
        self.new_bytes = 0;
        let is_due = |_: &u64, waiting: &mut Waiting| {
            std::mem::replace(&mut waiting.is_idle, true) || waiting.bytes.len() >= BLOCK_BYTES_MIN
        };
        for (bucket, Waiting { bytes, .. }) in self.waiting.extract_if(.., is_due) {
            self.blocks.entry(bucket).or_default().push(self.files.add_block(&bytes)?);
        }
        Ok(())
    }

    /// Returns the numbers of the buckets that have records, ascending.
    pub(crate) fn numbers(&self) -> Vec<u64> {
        let mut numbers: Vec<u64> =
            self.blocks.keys().chain(self.waiting.keys()).copied().collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }

    pub(crate) fn all_of(&self, bucket: u64) -> Result<Vec<T>, TraceError> {
        let mut records = Vec::new();
        let keep = |record| {
            records.push(record);
            Ok(())
        };
        self.read(bucket, keep).map(|()| records)
    }

    /// Visits the records of a bucket in the order in which they were added.
    pub(crate) fn read(
        &self,
        bucket: u64,
        mut visit: impl FnMut(T) -> Result<(), TraceError>,
    ) -> Result<(), TraceError> {
        let mut decode = |mut bytes: &[u8]| {
            while !bytes.is_empty() {
                let (record, rest) =
                    postcard::take_from_bytes(bytes).expect("this process has written the record");
                visit(record)?;
                bytes = rest;
            }
            Ok(())
        };
        for block in self.blocks.get(&bucket).into_iter().flatten() {
            decode(&self.files.read_block(block)?)?;
        }
        decode(self.waiting.get(&bucket).map_or(&[], |waiting| &waiting.bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_bucket_keeps_the_order_of_its_records_on_disk_and_in_memory() {
        let mut buckets = Buckets::new();
        (0..600_000_u64).for_each(|number| buckets.add(number % 3 * 7, &number).unwrap());
        assert!(!buckets.blocks.is_empty() && !buckets.waiting.is_empty());
        assert_eq!(buckets.numbers(), [0, 7, 14]);
        assert!(buckets.all_of(7).unwrap().into_iter().eq((1..600_000).step_by(3)));
    }

    #[test]
    fn small_buckets_that_are_filled_in_turn_leave_the_memory() {
        let mut buckets = Buckets::new();
        (0..6000_u64).for_each(|bucket| buckets.add(bucket, &vec![7_u8; 1000]).unwrap());
        let waiting = buckets.waiting.values().map(|waiting| waiting.bytes.len());
        assert!(waiting.sum::<usize>() <= 2 * PERIOD_BYTES);
        assert_eq!(buckets.all_of(0).unwrap(), [vec![7; 1000]]);
    }
}
