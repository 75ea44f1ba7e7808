//! The rows of a job table, which go to a temporary file when they are many.

use std::borrow::Cow;
use std::cell::RefCell;

use traces_model::error::TraceError;

use super::row::JobRow;
use crate::cache::{Block, Files};

/// The most rows that are held in memory while a table is read: about 40 MB. Our choice.
const HELD_MAX: usize = if cfg!(test) { 2 * PAGE_LENGTH } else { 1 << 17 };

/// The number of rows that are stored together. It is small, because related rows may be far apart.
const PAGE_LENGTH: usize = if cfg!(test) { 2 } else { 64 };

/// The number of pages that are kept for access by position.
const KEPT_PAGE_COUNT: usize = 251;

/// A list of rows. The first ones may be in pages on disk.
#[derive(Debug, Default)]
pub struct JobRows {
    files: Files,
    pages: Vec<Block>,
    /// The rows after the pages.
    held: Vec<JobRow>,
    /// Pages that were read, each in the slot of its number.
    kept_pages: RefCell<Vec<Option<KeptPage>>>,
    /// Why a page could not be written. The rows stay in memory from then on.
    failure: Option<TraceError>,
}

#[derive(Debug)]
struct KeptPage {
    number: usize,
    rows: Vec<JobRow>,
}

impl JobRows {
    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.stored_count() + self.held.len()
    }

    /// Whether there is no row.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn stored_count(&self) -> usize {
        self.pages.len() * PAGE_LENGTH
    }

    pub(crate) fn push(&mut self, row: JobRow) {
        // Doubling would hold two large copies for a moment. Room that is never used takes no memory.
        if self.held.len() == HELD_MAX / 16 && self.pages.is_empty() {
            let _ = self.held.try_reserve_exact(HELD_MAX - self.held.len());
        }
        self.held.push(row);
        let held_max = if self.pages.is_empty() { HELD_MAX } else { PAGE_LENGTH };
        if self.held.len() >= held_max && self.failure.is_none() {
            let pages = self
                .held
                .as_chunks::<PAGE_LENGTH>()
                .0
                .iter()
                .map(|rows| write(&mut self.files, rows));
            match pages.collect::<Result<Vec<_>, _>>() {
                Ok(pages) => {
                    self.held.drain(..pages.len() * PAGE_LENGTH);
                    self.held.shrink_to(PAGE_LENGTH);
                    self.pages.extend(pages);
                }
                Err(error) => self.failure = Some(error),
            }
        }
    }

    /// Returns the error of the temporary file, if it had one.
    pub(crate) fn check(&self) -> Result<(), TraceError> {
        self.failure.clone().map_or(Ok(()), Err)
    }

    fn page(&self, number: usize) -> Vec<JobRow> {
        let bytes =
            self.files.read_plain(&self.pages[number]).expect("this process has written the page");
        postcard::from_bytes(&bytes).expect("this process has written the page")
    }

    /// Iterates over the rows in order.
    pub fn iter(&self) -> impl Iterator<Item = Cow<'_, JobRow>> {
        let stored = (0..self.pages.len()).flat_map(|number| self.page(number));
        stored.map(Cow::Owned).chain(self.held.iter().map(Cow::Borrowed))
    }

    /// Returns the row at a position.
    pub fn get(&self, position: usize) -> Cow<'_, JobRow> {
        if let Some(held) = position.checked_sub(self.stored_count()) {
            return Cow::Borrowed(&self.held[held]);
        }
        let (number, mut kept_pages) = (position / PAGE_LENGTH, self.kept_pages.borrow_mut());
        kept_pages.resize_with(KEPT_PAGE_COUNT, || None);
        let slot = &mut kept_pages[number % KEPT_PAGE_COUNT];
        slot.take_if(|page| page.number != number);
        let page = slot.get_or_insert_with(|| KeptPage { number, rows: self.page(number) });
        Cow::Owned(page.rows[position % PAGE_LENGTH].clone())
    }

    /// Changes each row, and drops those for which `change` returns `false`.
    pub(crate) fn retain_mut(&mut self, mut change: impl FnMut(&mut JobRow) -> bool) {
        if self.pages.is_empty() {
            return self.held.retain_mut(change);
        }
        let old = std::mem::take(self);
        self.failure.clone_from(&old.failure);
        self.extend(
            old.iter().map(Cow::into_owned).filter_map(|mut row| change(&mut row).then_some(row)),
        );
    }

    /// Changes each row.
    pub(crate) fn change(&mut self, mut change: impl FnMut(&mut JobRow)) {
        self.retain_mut(|row| {
            change(row);
            true
        });
    }

    /// Brings all rows into memory, for a reader that reorders them.
    pub(crate) fn hold(&mut self) -> &mut Vec<JobRow> {
        if !self.pages.is_empty() {
            let held = self.iter().map(Cow::into_owned).collect();
            *self = Self { held, failure: self.failure.take(), ..Self::default() };
        }
        &mut self.held
    }
}

fn write(files: &mut Files, rows: &[JobRow]) -> Result<Block, TraceError> {
    files.add_plain(&postcard::to_vec(rows).expect("rows can be encoded"))
}

impl Extend<JobRow> for JobRows {
    fn extend<T: IntoIterator<Item = JobRow>>(&mut self, rows: T) {
        rows.into_iter().for_each(|row| self.push(row));
    }
}

/// The positions of rows by a hash of some of their fields. The hash has 96 bits, so no two keys of a table share one.
#[derive(Debug)]
pub(crate) struct RowIndex {
    /// Sorted.
    entries: Vec<Entry>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Entry {
    hash: [u32; 3],
    position: u32,
}

fn hash_of(name: &str, salt: u64) -> [u32; 3] {
    let bytes = xxhash_rust::xxh3::xxh3_128_with_seed(name.as_bytes(), salt).to_le_bytes();
    let (words, _) = bytes.as_chunks();
    std::array::from_fn(|word| u32::from_le_bytes(words[word]))
}

impl RowIndex {
    /// Indexes the rows by their names, and by a number that `salt` makes of further fields.
    pub(crate) fn of(rows: &JobRows, mut salt: impl FnMut(&JobRow) -> u64) -> Self {
        let mut entries = Vec::with_capacity(rows.len());
        let entry = |(position, row): (u32, Cow<'_, JobRow>)| Entry {
            hash: hash_of(&row.name, salt(&row)),
            position,
        };
        entries.extend((0..).zip(rows.iter()).map(entry));
        entries.sort_unstable();
        Self { entries }
    }

    /// Iterates over the positions of the rows with a name and the salt 0, ascending.
    pub(crate) fn named(&self, name: &str) -> impl Iterator<Item = usize> + use<'_> {
        let hash = hash_of(name, 0);
        let from = &self.entries[self.entries.partition_point(|entry| entry.hash < hash)..];
        from.iter().take_while(move |entry| entry.hash == hash).map(|entry| entry.position as usize)
    }

    /// Returns the positions of the rows whose key an earlier row has too, ascending.
    pub(crate) fn repeated(&self) -> Vec<usize> {
        let pairs = self.entries.windows(2).filter(|pair| pair[0].hash == pair[1].hash);
        let mut positions: Vec<usize> = pairs.map(|pair| pair[1].position as usize).collect();
        positions.sort_unstable();
        positions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_on_disk_are_read_and_changed_like_rows_in_memory() {
        let mut rows = JobRows::default();
        rows.extend((0..11).map(|line| JobRow::new(line, format!("j{}", line % 7))));
        assert_eq!((rows.len(), rows.pages.len()), (11, 5));
        assert_eq!([10, 0, 5, 0].map(|position| rows.get(position).line), [10, 0, 5, 0]);

        let index = RowIndex::of(&rows, |_| 0);
        assert_eq!(Vec::from_iter(index.named("j2")), [2, 9]);
        assert_eq!((index.named("j7").count(), index.repeated()), (0, vec![7, 8, 9, 10]));

        rows.retain_mut(|row| row.line % 2 == 0);
        rows.change(|row| row.line += 1);
        assert_eq!(Vec::from_iter(rows.iter().map(|row| row.line)), [1, 3, 5, 7, 9, 11]);
        assert_eq!(rows.get(1).line, 3);
        assert_eq!(rows.hold().len(), 6);
    }
}
