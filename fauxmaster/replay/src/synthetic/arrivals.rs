//! The times at which groups of jobs arrive.
//!
//! The rate wanders as that of Google's cell did in a month of 2011: with the hour, the weekday, from
//! hour to hour and from minute to minute, and now and then there is a bad day. Arrivals cluster: a
//! user sends several jobs within milliseconds.

use std::ops::Range;

use super::recording::Recording;
use crate::draw::Draw;
use crate::usage::distance_from_peak;

const SECOND_US: u64 = 1_000_000;
const MINUTE_US: u64 = 60 * SECOND_US;
const DAY_MINUTES: u64 = 24 * 60;

/// Time in which at most a few clusters begin.
const SLOT_US: u64 = SECOND_US / 10;

/// Maximum number of groups that arrive in a slot. The trace's cell has one in sixty slots.
const SLOT_COUNT_MAX: u64 = 1 << 12;

/// Share of groups that follow another one of the same user at once. In the trace a quarter of all gaps
/// between jobs is below 10 ms; half of these jobs have the user of the one before, and hardly any its
/// program.
const FOLLOWING: f64 = 0.15;

/// Longest time from a group to one that follows at once.
const FOLLOWS_WITHIN_US: u64 = 10_000;

/// Factors of the quietest and of the busiest hour of a day. Means over the trace's month, with what
/// else happened in it, were 0.83 and 1.35.
const HOURS: (f64, f64) = (0.88, 1.25);

/// Factors of the days of a week, from Monday on. Their means in the trace's month were 0.81 to 1.23;
/// the order is our guess.
const WEEKDAYS: [f64; 7] = [1.0, 1.04, 1.14, 1.06, 1.0, 0.88, 0.88];

/// Number of days of which one is a bad one, and its factor. The trace's month of 29 days had one.
const BAD_DAY: (u64, f64) = (29, 1.9);

/// Mean of the factors above.
const MEAN: f64 = (HOURS.0 + (HOURS.1 - HOURS.0) / 3.0) * (1.0 + (BAD_DAY.1 - 1.0) / 29.0);

/// Waves in the rate: standard deviation, and the time in minutes after which about a third of one is
/// left. Chosen so that counts in windows vary and hang together as in the trace.
const WAVES: [(f64, f64); 3] = [(0.3, 4.0), (0.18, 90.0), (0.2, 600.0)];

/// A group that arrives.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arrival {
    /// A number that no other arrival has. It depends on the time alone, so that the same groups come
    /// at another load too, and others with them.
    pub(super) number: u64,
    pub(super) group: u32,
    pub(super) at_us: u64,
}

/// The arrivals from the beginning on.
#[derive(Debug)]
pub(super) struct Arrivals {
    draw: Draw,
    begin_us: u64,
    /// Clusters that begin in a slot on average.
    clusters_a_slot: f64,
    minute: u64,
    waves: [f64; WAVES.len()],
    /// Arrivals of the last minutes that nobody has asked for.
    next: Vec<Arrival>,
}

impl Arrivals {
    /// Lets `load` times as many groups arrive as in the recording.
    #[expect(clippy::cast_precision_loss, reason = "counts and times are far below 2^53")]
    pub(super) fn new(recording: &Recording, load: f64, seed: u64) -> Self {
        let window_us = recording.history.end_us - recording.history.begin_us;
        let groups_a_slot =
            recording.arriving.len() as f64 * SLOT_US as f64 / window_us.max(1) as f64;
        Self {
            draw: Draw::new(seed, 5),
            begin_us: recording.history.begin_us,
            clusters_a_slot: load * groups_a_slot * (1.0 - FOLLOWING),
            minute: 0,
            waves: [0.0; WAVES.len()],
            next: Vec::new(),
        }
    }

    /// Returns the arrivals after the last call and up to this time.
    pub(super) fn until(&mut self, until_us: u64, recording: &Recording) -> Vec<Arrival> {
        while self.begin_us + self.minute * MINUTE_US <= until_us {
            self.add_minute(recording);
        }
        self.next.sort_unstable_by_key(|arrival| (arrival.at_us, arrival.number));
        let later = self.next.partition_point(|arrival| arrival.at_us <= until_us);
        let later = self.next.split_off(later);
        std::mem::replace(&mut self.next, later)
    }

    fn add_minute(&mut self, recording: &Recording) {
        let from_us = self.begin_us + self.minute * MINUTE_US;
        let clusters_a_slot = self.clusters_a_slot * self.rate(from_us);
        for slot in 0..MINUTE_US / SLOT_US {
            let slot_us = from_us + slot * SLOT_US;
            let mut left = clusters_a_slot - self.draw.share(slot_us);
            let numbers = (slot_us - self.begin_us) / SLOT_US * SLOT_COUNT_MAX;
            let mut numbers = numbers..numbers + SLOT_COUNT_MAX;
            while left > 0.0 && !numbers.is_empty() {
                left -= 1.0;
                self.add_cluster(slot_us, &mut numbers, recording);
            }
        }
        self.minute += 1;
    }

    fn add_cluster(&mut self, slot_us: u64, numbers: &mut Range<u64>, recording: &Recording) {
        let Recording { arriving, groups, .. } = recording;
        let draw = Draw::new(self.draw.number(numbers.start), slot_us);
        let mut at_us = slot_us + draw.below(0, SLOT_US);
        let mut place = draw.below(1, arriving.len() as u64);
        for (step, number) in (1..).zip(numbers) {
            let group = arriving[usize::try_from(place).expect("an index")];
            self.next.push(Arrival { number, group, at_us });
            if draw.share(4 * step) >= FOLLOWING {
                break;
            }
            at_us += draw.below(4 * step + 1, FOLLOWS_WITHIN_US);
            let (first, count) = groups[group as usize].of_user;
            place = u64::from(first) + draw.below(4 * step + 2, count.into());
        }
    }

    /// Returns the factor of the rate in this minute.
    fn rate(&mut self, at_us: u64) -> f64 {
        let mut factor = 1.0;
        for (index, ((deviation, lasts), wave)) in (0..).zip(WAVES.iter().zip(&mut self.waves)) {
            let left = 1.0 - 1.0 / lasts;
            let normal = normal(self.draw, (self.minute << 8) + index);
            *wave = left * *wave + deviation * (1.0 - left * left).sqrt() * normal;
            factor += *wave;
        }
        let day = self.minute / DAY_MINUTES;
        let weekday = WEEKDAYS[usize::try_from(day % 7).expect("an index")];
        let month = Draw::new(self.draw.number(1), day / BAD_DAY.0);
        let is_bad = month.below(0, BAD_DAY.0) == day % BAD_DAY.0;
        let near_peak = 1.0 - distance_from_peak(at_us);
        let hour = HOURS.0 + (HOURS.1 - HOURS.0) * near_peak * near_peak;
        let day = if is_bad { BAD_DAY.1 } else { 1.0 };
        factor.max(0.1) * weekday * hour * day / MEAN
    }
}

/// Returns a number from nearly a normal distribution with mean 0 and variance 1: a sum of twelve
/// numbers between 0 and 1, less 6.
fn normal(draw: Draw, of: u64) -> f64 {
    (0..12).map(|index| draw.share((of << 4) + index)).sum::<f64>() - 6.0
}
