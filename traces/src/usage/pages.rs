//! The curves of a long table in a temporary file, of which the pages that were read last are in memory.
//!
//! A replay asks for the past of a job as well as for its present, so the curves are not cut into stretches. They stand one
//! after the other, and each step has a position and a fixed size.

use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use traces_model::error::TraceError;
use traces_model::usage::curves::{StoredCurves, UsageStep};

use crate::cache::Files;

/// The steps of a page, and the pages in memory, which take 6.5 MB. Our choices: a page that is not in memory costs about
/// as much as parsing two rows.
const PAGE_STEP_COUNT: usize = 32;
const SLOT_COUNT: usize = 1 << 13;

const STEP_BYTES: usize = 24;

/// The bytes that are written at a time.
const WRITTEN_BYTES: usize = 64 << 10;

#[derive(Debug)]
struct Extent {
    positions: Range<usize>,
    begin_us: u64,
}

#[derive(Debug, Default)]
pub(super) struct Writer {
    files: Files,
    unwritten: Vec<u8>,
    step_count: usize,
    extents: Vec<Extent>,
    /// The time of the first step of each page.
    page_times_us: Vec<u64>,
}

impl Writer {
    /// Adds a curve that is not empty.
    pub(super) fn add(&mut self, steps: &[UsageStep]) -> Result<(), TraceError> {
        let positions = self.step_count..self.step_count + steps.len();
        self.extents.push(Extent { positions, begin_us: steps[0].time_us });
        for &UsageStep { time_us, milli_cpu, bytes } in steps {
            if self.step_count.is_multiple_of(PAGE_STEP_COUNT) {
                self.page_times_us.push(time_us);
            }
            self.step_count += 1;
            self.unwritten.extend([time_us, milli_cpu, bytes].map(u64::to_le_bytes).as_flattened());
            if self.unwritten.len() >= WRITTEN_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }

    fn flush(&mut self) -> Result<(), TraceError> {
        self.files.add_plain(&self.unwritten)?;
        self.unwritten.clear();
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Pages, TraceError> {
        self.flush()?;
        let Self { files, step_count, extents, page_times_us, .. } = self;
        let slots = (0..SLOT_COUNT.min(page_times_us.len())).map(|_| Mutex::default()).collect();
        Ok(Pages { files, step_count, extents, page_times_us, slots })
    }
}

/// The steps of a page, and the first one of the next page.
#[derive(Debug)]
struct Page {
    number: usize,
    steps: Vec<UsageStep>,
}

#[derive(Debug)]
pub(super) struct Pages {
    files: Files,
    step_count: usize,
    extents: Vec<Extent>,
    page_times_us: Vec<u64>,
    /// A page has one slot, which it shares with other pages.
    slots: Vec<Mutex<Option<Page>>>,
}

impl Pages {
    fn read(&self, positions: Range<usize>) -> Vec<UsageStep> {
        let offset = |position: usize| (position * STEP_BYTES) as u64;
        let bytes = self.files.read_range(offset(positions.start)..offset(positions.end));
        let bytes = bytes.expect("this process has written the temporary file");
        let (numbers, _) = bytes.as_chunks();
        let step = |numbers: &[[u8; 8]; 3]| {
            let [time_us, milli_cpu, bytes] = numbers.map(u64::from_le_bytes);
            UsageStep { time_us, milli_cpu, bytes }
        };
        numbers.as_chunks().0.iter().map(step).collect()
    }

    /// Returns steps of one page, which may end with the first step of the next page.
    fn read_in_page(&self, number: usize, positions: Range<usize>) -> Vec<UsageStep> {
        // Curves of one length would otherwise meet in a few slots.
        let scattered = (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
        let slot = &self.slots[scattered as usize % self.slots.len()];
        let mut slot = slot.lock().unwrap_or_else(PoisonError::into_inner);
        let first = number * PAGE_STEP_COUNT;
        slot.take_if(|page| page.number != number);
        let page = slot.get_or_insert_with(|| Page {
            number,
            steps: self.read(first..self.step_count.min(first + PAGE_STEP_COUNT + 1)),
        });
        page.steps[positions.start - first..positions.end - first].to_vec()
    }
}

impl StoredCurves for Pages {
    fn count(&self) -> usize {
        self.extents.len()
    }

    fn begin_us(&self, number: usize) -> u64 {
        self.extents[number].begin_us
    }

    fn around(&self, number: usize, span_us: &Range<u64>) -> Vec<UsageStep> {
        let own = &self.extents[number].positions;
        let own_first_page = own.start / PAGE_STEP_COUNT;
        let later_times_us =
            &self.page_times_us[own_first_page + 1..own.end.div_ceil(PAGE_STEP_COUNT)];
        let skipped_count = later_times_us.partition_point(|&time_us| time_us <= span_us.start);
        let further_count = later_times_us[skipped_count..]
            .iter()
            .take_while(|&&time_us| time_us < span_us.end)
            .count();

        let first_page = own_first_page + skipped_count;
        let end = (first_page + further_count + 1) * PAGE_STEP_COUNT + 1;
        let positions = own.start.max(first_page * PAGE_STEP_COUNT)..own.end.min(end);
        match further_count {
            0 => self.read_in_page(first_page, positions),
            _ => self.read(positions),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_span_gets_the_steps_that_hold_in_it_and_the_next_one() {
        let curves: Vec<Vec<UsageStep>> = [1, 31, 32, 33, 2, 64, 100, 1]
            .into_iter()
            .map(|length| {
                let step = |number| UsageStep {
                    time_us: 10 + 3 * number,
                    milli_cpu: number,
                    bytes: length,
                };
                (0..length).map(step).collect()
            })
            .collect();
        let mut writer = Writer::default();
        curves.iter().for_each(|steps| writer.add(steps).unwrap());
        let mut pages = writer.finish().unwrap();
        pages.slots.truncate(2);

        for (number, steps) in curves.iter().enumerate() {
            assert_eq!(&pages.around(number, &(0..u64::MAX)), steps);
            for start_us in 0..320 {
                for end_us in [0, 1, 5, 97, 200].map(|length_us| start_us + length_us) {
                    let part = pages.around(number, &(start_us..end_us));
                    let first = steps.iter().position(|step| *step == part[0]).unwrap();
                    let end = first + part.len();
                    assert_eq!(part, steps[first..end]);
                    assert!(first == 0 || part[0].time_us <= start_us);
                    assert!(end == steps.len() || steps[end - 1].time_us >= end_us);
                    assert!(
                        part.len() as u64
                            <= (end_us - start_us) / 3 + 2 * PAGE_STEP_COUNT as u64 + 1
                    );
                }
            }
        }
    }
}
