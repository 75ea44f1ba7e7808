//! Samples of usage, and how those of several rows, files and containers become one series.

use std::collections::BTreeMap;
use std::ops::Range;

use cell::Resources;
use serde::{Deserialize, Serialize};
use traces_tables::mapped::mapping::whole_amount;

use super::containers::{Container, Containers};
use crate::series::clock::GAP_STEP_COUNT;

/// The fewest intervals that show a series to be sampled regularly.
const REGULAR_INTERVAL_COUNT_MIN: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Resource {
    Cpu,
    Memory,
}

impl Resource {
    pub(super) const ALL: [Self; 2] = [Self::Cpu, Self::Memory];

    /// Returns the name in messages.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Cpu => "CPU",
            Self::Memory => "memory",
        }
    }

    /// Returns the millicores or the bytes of a request.
    pub(super) const fn of(self, request: &Resources) -> u64 {
        match self {
            Self::Cpu => request.cpu.0,
            Self::Memory => request.ram.0,
        }
    }
}

/// A measured amount: missing, in millicores or bytes, or in millionths of the request.
///
/// A table has tens of millions of these, so they are one number: NaN, a positive number, or a negative one.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Amount(f64);

impl Amount {
    pub(super) const MISSING: Self = Self(f64::NAN);

    pub(super) const fn absolute(amount: f64) -> Self {
        Self(amount.abs())
    }

    pub(super) const fn share_of_request(millionths: f64) -> Self {
        Self(-millionths.abs())
    }

    pub(super) const fn is_missing(self) -> bool {
        self.0.is_nan()
    }

    pub(super) const fn is_absolute(self) -> bool {
        !self.is_missing() && self.0.is_sign_positive()
    }

    /// Returns this amount, unless it is missing.
    pub(super) const fn or(self, other: Self) -> Self {
        if self.is_missing() { other } else { self }
    }

    /// Returns what a task uses that has this request and gets a `fraction` of absolute amounts.
    pub(super) fn for_task(self, request: u64, fraction: f64) -> f64 {
        match self {
            _ if self.is_missing() => request as f64,
            Self(amount) if self.is_absolute() => amount * fraction,
            Self(millionths) => -millionths * request as f64 / 1e6,
        }
    }

    fn contradicts(self, other: Self) -> bool {
        let stated = |amount: Self| (amount.is_absolute(), whole_amount(amount.0.abs()));
        !self.is_missing() && !other.is_missing() && stated(self) != stated(other)
    }
}

/// Where a sample was read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Origin {
    /// The position of the file among all files.
    pub file: u32,
    pub line: u32,
}

/// What one subject or container uses from a time on. At least one amount is there.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Sample {
    /// The time on the trace's clock, which is negative before that clock begins.
    pub time_us: i64,
    pub cpu: Amount,
    pub memory: Amount,
    pub origin: Origin,
}

impl Sample {
    pub(super) const fn amount(&self, resource: Resource) -> Amount {
        match resource {
            Resource::Cpu => self.cpu,
            Resource::Memory => self.memory,
        }
    }

    /// Returns a sample at the same time and place that has only one amount.
    pub(super) const fn with_only(&self, resource: Resource, amount: Amount) -> Self {
        match resource {
            Resource::Cpu => Self { cpu: amount, memory: Amount::MISSING, ..*self },
            Resource::Memory => Self { cpu: Amount::MISSING, memory: amount, ..*self },
        }
    }

    /// Returns the samples that have a resource, each with only that amount.
    pub(super) fn all_with_only(samples: &[Self], resource: Resource) -> Vec<Self> {
        let present = samples.iter().filter(|sample| !sample.amount(resource).is_missing());
        present.map(|sample| sample.with_only(resource, sample.amount(resource))).collect()
    }
}

/// Two samples with different amounts for one time.
pub(super) struct Contradiction {
    pub earlier: Origin,
    pub later: Origin,
}

/// Sorts samples, and makes one of all that have the same time. A sample that contradicts an earlier one is left out.
pub(super) fn join_equal_times(samples: &mut Vec<Sample>) -> Vec<Contradiction> {
    let mut contradictions = Vec::new();
    samples.sort_by_key(|sample| sample.time_us);
    samples.dedup_by(|later, earlier| {
        if later.time_us != earlier.time_us {
            return false;
        }
        if later.cpu.contradicts(earlier.cpu) || later.memory.contradicts(earlier.memory) {
            contradictions.push(Contradiction { earlier: earlier.origin, later: later.origin });
        } else {
            earlier.cpu = earlier.cpu.or(later.cpu);
            earlier.memory = earlier.memory.or(later.memory);
        }
        true
    });
    samples.shrink_to_fit();
    contradictions
}

/// Returns the times of the samples that have a resource.
fn times_us(samples: &[Sample], resource: Resource) -> Vec<i64> {
    let present = samples.iter().filter(|sample| !sample.amount(resource).is_missing());
    present.map(|sample| sample.time_us).collect()
}

fn intervals_us(times_us: &[i64]) -> impl Iterator<Item = i64> {
    times_us.windows(2).map(|pair| pair[1] - pair[0])
}

/// Returns the usual time between samples, if three quarters of the intervals are within a fifth of it.
/// A monitoring system samples so. A table that has a row for each change does not.
fn regular_interval_us(times_us: &[i64]) -> Option<i64> {
    let mut intervals: Vec<i64> = intervals_us(times_us).collect();
    let count = intervals.len();
    if count < REGULAR_INTERVAL_COUNT_MIN {
        return None;
    }
    let median = *intervals.select_nth_unstable(count / 2).1;
    let usual = intervals.iter().filter(|&&interval| (interval - median).abs() <= median / 5);
    (usual.count() * 4 >= count * 3).then_some(median)
}

/// Returns the periods that the sorted samples of a resource cover, ascending.
///
/// A regular series does not cover gaps of more than five intervals. Any series ends one interval after its last sample,
/// except for a single sample, which states a constant.
pub(super) fn covered_periods(samples: &[Sample], resource: Resource) -> Vec<Range<i64>> {
    let times_us = times_us(samples, resource);
    let regular_us = regular_interval_us(&times_us);
    let last_interval_us = regular_us.or_else(|| intervals_us(&times_us).max()).unwrap_or(i64::MAX);
    let is_without_gap = |a: &i64, b: &i64| {
        regular_us.is_none_or(|usual| b - a <= GAP_STEP_COUNT.cast_signed() * usual)
    };
    let period = |run: &[i64]| run[0]..run[run.len() - 1].saturating_add(last_interval_us);
    times_us.chunk_by(is_without_gap).map(period).collect()
}

/// Whether the sorted samples of a resource are a row for each change, so that the last one is meant to last.
pub(super) fn are_changes(samples: &[Sample], resource: Resource) -> bool {
    let own = samples.iter().filter(|sample| !sample.amount(resource).is_missing());
    let differ = |(earlier, later): (&Sample, &Sample)| {
        let pairs = Resource::ALL.map(|it| (earlier.amount(it), later.amount(it)));
        pairs
            .iter()
            .any(|(a, b)| !a.is_missing() && !b.is_missing() && a.0.to_bits() != b.0.to_bits())
    };
    own.clone().zip(own.skip(1)).all(differ)
        && regular_interval_us(&times_us(samples, resource)).is_none()
}

/// The usage of a subject as a whole.
#[derive(Default)]
pub(super) struct Sum {
    pub samples: Vec<Sample>,
    /// Whether the subject's own samples took the place of those of its containers.
    pub has_total: bool,
    pub has_ended_container: bool,
}

/// Adds up containers whose samples are sorted. Fails with a share of a request, which cannot be added.
pub(super) fn add_up(mut containers: Containers) -> Result<Sum, Origin> {
    if containers.len() == 1 {
        let samples = containers.pop_first().map(|(_, samples)| samples).unwrap_or_default();
        return Ok(Sum { samples, ..Sum::default() });
    }

    let mut sum = Sum::default();
    for resource in Resource::ALL {
        let of_resource = |samples: &Vec<Sample>| Sample::all_with_only(samples, resource);
        let mut series: Vec<Vec<Sample>> = containers.values().map(of_resource).collect();
        let has_own = containers.contains_key(&Container::default()) && !series[0].is_empty();
        series.retain(|samples| !samples.is_empty());
        // cAdvisor reports a pod's cgroup beside those of its containers.
        if has_own && series.len() > 1 {
            series.truncate(1);
            sum.has_total = true;
        }
        sum.add_series(series, resource)?;
    }
    join_equal_times(&mut sum.samples);
    Ok(sum)
}

impl Sum {
    /// Adds the sum of some series of one resource, none of which is empty.
    fn add_series(
        &mut self,
        mut series: Vec<Vec<Sample>>,
        resource: Resource,
    ) -> Result<(), Origin> {
        let last_us = |samples: &[Sample]| samples[samples.len() - 1].time_us;
        series.sort_by_key(|samples| samples[0].time_us);
        // Containers that follow each other, such as the attempts of a job, take over from each other.
        if series.windows(2).all(|pair| last_us(&pair[0]) < pair[1][0].time_us) {
            self.samples.extend(series.into_iter().flatten());
            return Ok(());
        }

        if let Some(share) =
            series.iter().flatten().find(|sample| !sample.amount(resource).is_absolute())
        {
            return Err(share.origin);
        }
        self.end_stopped_containers(&mut series, resource);

        let mut changes: Vec<(usize, &Sample)> = Vec::new();
        for (container, samples) in series.iter().enumerate() {
            changes.extend(samples.iter().map(|sample| (container, sample)));
        }
        changes.sort_by_key(|(_, sample)| sample.time_us);
        // Only the containers that use something, since a pod may have had thousands.
        let mut current: BTreeMap<usize, f64> = BTreeMap::new();
        for at_one_time in changes.chunk_by(|(_, a), (_, b)| a.time_us == b.time_us) {
            for (container, sample) in at_one_time {
                current.insert(*container, sample.amount(resource).0);
            }
            current.retain(|_, amount| *amount > 0.0);
            let total = Amount::absolute(current.values().sum());
            self.samples.push(at_one_time[0].1.with_only(resource, total));
        }
        Ok(())
    }

    /// If the pod is sampled regularly, adds a sample of 0 wherever a container misses two intervals that another one has.
    fn end_stopped_containers(&mut self, series: &mut [Vec<Sample>], resource: Resource) {
        let longest = series.iter().max_by_key(|samples| samples.len());
        let Some(interval_us) =
            longest.and_then(|samples| regular_interval_us(&times_us(samples, resource)))
        else {
            return;
        };
        let mut all_us: Vec<i64> = series.iter().flatten().map(|sample| sample.time_us).collect();
        all_us.sort_unstable();

        for samples in series {
            let mut ends = Vec::new();
            for (position, sample) in samples.iter().enumerate() {
                let next_us = samples.get(position + 1).map_or(i64::MAX, |next| next.time_us);
                let later =
                    all_us.partition_point(|&time_us| time_us < sample.time_us + 2 * interval_us);
                if all_us.get(later).is_some_and(|&time_us| time_us < next_us - interval_us / 2) {
                    let end = Sample { time_us: sample.time_us + interval_us, ..*sample };
                    ends.push(end.with_only(resource, Amount::absolute(0.0)));
                }
            }
            self.has_ended_container |= !ends.is_empty();
            samples.append(&mut ends);
        }
    }
}
