//! The curves of a long table in a temporary file, of which the pages that were read last are in memory.
//!
//! A replay asks for the past of a job as well as for its present, so the curves are not cut into stretches. They stand one
//! after the other, and each step has a position and a fixed size.

use std::ops::Range;
use std::sync::{Mutex, PoisonError};

use traces_model::error::TraceError;
use traces_model::usage::curves::{StoredCurves, UsageStep};

use crate::cache::Files;

/// The steps of a page. Our choice: a page that is not in memory costs about as much as parsing two rows.
const PAGE_STEP_COUNT: usize = 32;

/// The fewest slots for pages, which take 6.5 MB.
const SLOT_COUNT_MIN: usize = 1 << 13;

/// The slots for each of the curves that go on at the same time. A replay reads those curves in turn, and about a fifth of
/// them then share a slot with another one.
const SLOTS_A_CURVE: usize = 4;

const STEP_BYTES: usize = 24;

/// The bytes that are written at a time.
const WRITTEN_BYTES: usize = 64 << 10;

#[derive(Debug)]
struct Extent {
    positions: Range<usize>,
    begin_us: u64,
    last_us: u64,
}

/// Returns the largest number of curves that go on at the same time.
fn most_at_once(extents: &[Extent]) -> usize {
    let sorted = |time_us: fn(&Extent) -> u64| {
        let mut times_us: Vec<u64> = extents.iter().map(time_us).collect();
        times_us.sort_unstable();
        times_us
    };
    let ends_us = sorted(|extent| extent.last_us);
    let begun = (1..).zip(sorted(|extent| extent.begin_us));
    let at_once = begun.map(|(count, now_us)| count - ends_us.partition_point(|&us| us < now_us));
    at_once.max().unwrap_or(0)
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
        let last_us = steps[steps.len() - 1].time_us;
        self.extents.push(Extent { positions, begin_us: steps[0].time_us, last_us });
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
        let slot_count = SLOT_COUNT_MIN.max(SLOTS_A_CURVE * most_at_once(&extents));
        let slots = (0..slot_count.min(page_times_us.len())).map(|_| Mutex::default()).collect();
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
    /// A page has one slot, which it may share with other pages.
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
        let has_own_slot = self.slots.len() == self.page_times_us.len();
        let slot = if has_own_slot { number } else { scattered as usize % self.slots.len() };
        let mut slot = self.slots[slot].lock().unwrap_or_else(PoisonError::into_inner);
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
    fn the_slots_follow_the_curves_that_go_on_at_the_same_time() {
        let slot_count = |delay_us: u64| {
            let mut writer = Writer::default();
            for curve in 0..3000 {
                let step =
                    |us| UsageStep { time_us: curve * delay_us + us, ..UsageStep::default() };
                writer.add(&Vec::from_iter((0..160).map(step))).unwrap();
            }
            writer.finish().unwrap().slots.len()
        };
        assert_eq!([0, 1].map(slot_count), [3000 * SLOTS_A_CURVE, SLOT_COUNT_MIN]);
    }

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
