//! Numbers of events over time, in windows of any length.
//!
//! Only windows with events take memory, so that a wrong time in a trace costs nothing.

use std::collections::BTreeMap;

use super::description::Range;

/// Number of events in each second from the beginning that has any.
#[derive(Clone, Debug, Default)]
pub(super) struct Counts(BTreeMap<u64, u64>);

/// Number of events in each window of one length.
#[derive(Clone, Debug)]
pub(super) struct Windows {
    /// Number of windows, with empty ones.
    count: u64,
    /// Number of events by the window's position, without empty ones.
    events: BTreeMap<u64, u64>,
}

impl Counts {
    /// Counts an event this long after the beginning.
    pub(super) fn add(&mut self, after_us: u64) {
        *self.0.entry(after_us / 1_000_000).or_default() += 1;
    }

    /// Returns the largest number of events in a window of this length.
    pub(super) fn most_in(&self, window_s: u64) -> u64 {
        self.sums(window_s).into_values().max().unwrap_or_default()
    }

    /// Returns the whole windows of this length within a duration.
    pub(super) fn windows(&self, window_s: u64, duration_us: u64) -> Windows {
        let count = duration_us / 1_000_000 / window_s;
        let mut events = self.sums(window_s);
        events.split_off(&count);
        Windows { count, events }
    }

    fn sums(&self, window_s: u64) -> BTreeMap<u64, u64> {
        let mut sums = BTreeMap::new();
        for (second, events) in &self.0 {
            *sums.entry(second / window_s).or_default() += events;
        }
        sums
    }
}

impl Windows {
    /// Returns the mean number of events; `None` without windows or events.
    pub(super) fn mean(&self) -> Option<f64> {
        let sum: u64 = self.events.values().sum();
        (sum > 0).then(|| sum as f64 / self.count as f64)
    }

    /// Returns the sum of the products of each window's distance from the mean with that of the
    /// window so many later.
    fn products(&self, mean: f64, later: u64) -> f64 {
        let distance = |events: u64| events as f64 - mean;
        // Pairs in which neither window is empty, then those with one that is, then the others.
        let (mut sum, mut other_count) = (0.0, self.count.saturating_sub(later));
        for (&at, &events) in &self.events {
            let partner = self.events.get(&(at + later)).copied();
            if at + later < self.count {
                sum += distance(events) * distance(partner.unwrap_or_default());
                other_count -= 1;
            }
            let is_lone = at >= later && !self.events.contains_key(&(at - later));
            if is_lone {
                sum += distance(0) * distance(events);
                other_count -= 1;
            }
        }
        sum + distance(0).powi(2) * other_count as f64
    }

    /// Returns the variance over the mean: 1 for independent events, more if they cluster. `None`
    /// below two windows, or without events.
    pub(super) fn dispersion(&self) -> Option<f64> {
        let mean = self.mean().filter(|_| self.count > 1)?;
        Some(self.products(mean, 0) / self.count as f64 / mean)
    }

    /// Returns the standard deviation over the mean. `None` below two windows, or without events.
    pub(super) fn variation(&self) -> Option<f64> {
        Some((self.dispersion()? / self.mean()?).sqrt())
    }

    /// Returns the correlation with the windows so many later, −1 to 1; `None` if there are fewer
    /// than twice as many windows, or all are alike.
    pub(super) fn autocorrelation(&self, later: u64) -> Option<f64> {
        let mean = self.mean().filter(|_| self.count >= 2 * later)?;
        let all = self.products(mean, 0);
        (all > 0.0).then(|| self.products(mean, later) / all)
    }

    /// Returns the range of the mean numbers of events at each position of a period, over the mean of
    /// all; `None` if there are not two periods.
    pub(super) fn over_period(&self, period: u64) -> Option<Range> {
        let mean = self.mean().filter(|_| self.count >= 2 * period)?;
        let sum_at = |position| -> u64 {
            let at_position = self.events.iter().filter(|(at, _)| *at % period == position);
            at_position.map(|(_, events)| events).sum()
        };
        range((0..period).map(|position| {
            let count = (self.count - position).div_ceil(period);
            sum_at(position) as f64 / count as f64 / mean
        }))
    }

    /// Returns the range of the numbers of events over their mean; `None` below two windows.
    pub(super) fn range(&self) -> Option<Range> {
        let mean = self.mean().filter(|_| self.count > 1)?;
        let has_empty = (self.events.len() as u64) < self.count;
        let events = self.events.values().copied().chain(has_empty.then_some(0));
        range(events.map(|events| events as f64 / mean))
    }
}

fn range(values: impl Iterator<Item = f64>) -> Option<Range> {
    values.fold(None, |range, value| match range {
        None => Some(Range { least: value, most: value }),
        Some(Range { least, most }) => {
            Some(Range { least: least.min(value), most: most.max(value) })
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Returns windows of a second with these numbers of events.
    fn windows(events: &[u64]) -> Windows {
        let mut counts = Counts::default();
        for (second, &events) in (0..).zip(events) {
            (0..events).for_each(|_| counts.add(second * 1_000_000 + 7));
        }
        counts.windows(1, events.len() as u64 * 1_000_000)
    }

    #[test]
    fn an_unfinished_window_counts_only_for_the_most() {
        let mut counts = Counts::default();
        [1, 2, 61, 121, 122, 123].iter().for_each(|second| counts.add(second * 1_000_000));
        assert_eq!(counts.most_in(60), 3);
        // Two whole minutes, with 2 and 1 events.
        let minutes = counts.windows(60, 130_000_000);
        assert_eq!((minutes.count, minutes.mean()), (2, Some(1.5)));
        assert_eq!(minutes.dispersion(), Some(0.25 / 1.5));
    }

    #[test]
    fn a_rhythm_shows_over_its_period() {
        let rhythm = windows(&[0, 1, 5, 0, 1, 5, 0]);
        // The mean is 12/7; the positions of a period of three have the means 0, 1 and 5.
        assert_eq!(rhythm.over_period(3), Some(Range { least: 0.0, most: 5.0 / (12.0 / 7.0) }));
        assert_eq!(rhythm.over_period(4), None);
        assert_eq!(windows(&[1, 3]).range(), Some(Range { least: 0.5, most: 1.5 }));
        assert_eq!(windows(&[0, 0]).range(), None);
    }

    proptest! {
        #[test]
        fn empty_windows_count_without_being_stored(
            events in prop::collection::vec(prop_oneof![Just(0), 0..9_u64], 2..30),
            later in 1..5_usize,
        ) {
            let mean = events.iter().sum::<u64>() as f64 / events.len() as f64;
            let distances: Vec<f64> = events.iter().map(|&events| events as f64 - mean).collect();
            let products = |later: usize| -> f64 {
                distances.iter().zip(distances.iter().skip(later)).map(|(a, b)| a * b).sum()
            };
            let expected = (products(0) > 1e-9 && events.len() >= 2 * later)
                .then(|| products(later) / products(0));
            match (windows(&events).autocorrelation(later as u64), expected) {
                (Some(value), Some(expected)) => prop_assert!((value - expected).abs() < 1e-9),
                // Rounding may leave a little where all windows are alike.
                (value, expected) => prop_assert!(value.is_none() || expected.is_none()),
            }
        }
    }
}
