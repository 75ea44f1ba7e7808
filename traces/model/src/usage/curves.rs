//! Usage as step functions of time. The replicas of a service share one curve.

use std::borrow::Cow;
use std::fmt::Debug;
use std::ops::Range;
use std::panic::RefUnwindSafe;
use std::sync::Arc;

use serde::{Deserialize, Serialize, Serializer};

use crate::keys::TaskKey;

/// What one task uses from a time on, until the next step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageStep {
    /// The time on the trace's clock.
    pub time_us: u64,
    /// The demand for CPU.
    pub milli_cpu: u64,
    /// The memory in use.
    pub bytes: u64,
}

impl UsageStep {
    /// The maximum CPU of a task: a million cores. Sums over the tasks of a machine then fit in 64 bits.
    pub const MILLI_CPU_MAX: u64 = 1_000_000_000;
    /// The maximum memory of a task: a pebibyte.
    pub const BYTES_MAX: u64 = 1 << 50;
}

/// The tasks of one job whose indexes are consecutive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TaskRange {
    /// The task with the lowest index.
    pub first: TaskKey,
    /// The number of tasks.
    pub count: u32,
}

impl TaskRange {
    /// Returns the range of all tasks of a job.
    pub const fn whole_job(job: u64) -> Self {
        Self { first: TaskKey { job, index: 0 }, count: u32::MAX }
    }

    /// Whether a task is in the range.
    pub const fn contains(&self, task: TaskKey) -> bool {
        task.job == self.first.job
            && task.index >= self.first.index
            && task.index - self.first.index < self.count
    }

    /// Whether a task is the next one after the range.
    pub const fn is_followed_by(&self, task: TaskKey) -> bool {
        task.job == self.first.job
            && task.index >= self.first.index
            && task.index - self.first.index == self.count
    }
}

/// Tasks that share a curve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Assignment {
    /// The tasks.
    pub tasks: TaskRange,
    /// The number of the curve.
    pub curve: usize,
}

/// Numbered curves that are too long for the memory. None of them is empty.
pub trait StoredCurves: Debug + Send + Sync + RefUnwindSafe {
    /// Returns the number of curves.
    fn count(&self) -> usize;

    /// Returns the time of a curve's first step.
    fn begin_us(&self, number: usize) -> u64;

    /// See [`Curve::around`].
    fn around(&self, number: usize, span_us: &Range<u64>) -> Vec<UsageStep>;
}

/// The steps of one curve, by ascending time.
#[derive(Clone, Copy, Debug)]
pub enum Curve<'a> {
    /// In memory.
    Held(&'a [UsageStep]),
    /// One of the stored curves, with its number.
    Stored(&'a dyn StoredCurves, usize),
}

impl<'a> Curve<'a> {
    /// Returns the time of the first step, if there is one.
    #[inline]
    pub fn begin_us(self) -> Option<u64> {
        match self {
            Self::Held(steps) => steps.first().map(|step| step.time_us),
            Self::Stored(curves, number) => Some(curves.begin_us(number)),
        }
    }

    /// Returns the time of the last step, if there is one.
    pub fn last_us(self) -> Option<u64> {
        self.around(&(u64::MAX..u64::MAX)).last().map(|step| step.time_us)
    }

    /// Returns consecutive steps, among which are those that hold within a span of time, and the next one.
    #[inline]
    pub fn around(self, span_us: &Range<u64>) -> Cow<'a, [UsageStep]> {
        match self {
            Self::Held(steps) => Cow::Borrowed(steps),
            Self::Stored(curves, number) => Cow::Owned(curves.around(number, span_us)),
        }
    }

    /// Returns all steps.
    pub fn steps(self) -> Cow<'a, [UsageStep]> {
        self.around(&(0..u64::MAX))
    }

    /// Whether two tasks of a workload share this curve.
    pub fn is_shared_with(self, other: Self) -> bool {
        match (self, other) {
            (Self::Held(own), Self::Held(other)) => std::ptr::eq(own, other),
            (Self::Stored(_, own), Self::Stored(_, other)) => own == other,
            (Self::Held(_), Self::Stored(..)) | (Self::Stored(..), Self::Held(_)) => false,
        }
    }
}

/// All curves by their numbers. They are compared and serialized as lists of steps.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(transparent)]
struct Numbered {
    held: Vec<Vec<UsageStep>>,
    /// If there are stored curves, none is held.
    #[serde(skip)]
    stored: Option<Arc<dyn StoredCurves>>,
}

impl Numbered {
    fn count(&self) -> usize {
        self.stored.as_ref().map_or(self.held.len(), |stored| stored.count())
    }

    #[inline]
    fn get(&self, number: usize) -> Curve<'_> {
        match &self.stored {
            Some(stored) => Curve::Stored(&**stored, number),
            None => Curve::Held(&self.held[number]),
        }
    }

    fn all(&self) -> impl Iterator<Item = Cow<'_, [UsageStep]>> {
        (0..self.count()).map(|number| self.get(number).steps())
    }
}

impl PartialEq for Numbered {
    fn eq(&self, other: &Self) -> bool {
        self.all().eq(other.all())
    }
}

impl Eq for Numbered {}

impl Serialize for Numbered {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.all())
    }
}

/// The curves of a workload.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Curves {
    curves: Numbered,
    /// The ranges do not overlap, and are ascending after [`Curves::sorted`].
    assignments: Vec<Assignment>,
}

/// Leaves out the steps that change nothing, except for the second and the last one, which can mark the beginning and the
/// end of the measurements.
pub fn without_repeats(mut steps: Vec<UsageStep>) -> Vec<UsageStep> {
    let last = steps.pop();
    let second_us = steps.get(1).map(|step| step.time_us);
    steps.dedup_by(|next, kept| {
        Some(next.time_us) != second_us
            && next.milli_cpu == kept.milli_cpu
            && next.bytes == kept.bytes
    });
    steps.extend(last);
    steps.shrink_to_fit();
    steps
}

impl Curves {
    /// Takes stored curves, to which no other can be added.
    pub fn stored(curves: Arc<dyn StoredCurves>, assignments: Vec<Assignment>) -> Self {
        Self { curves: Numbered { held: Vec::new(), stored: Some(curves) }, assignments }
    }

    /// Adds a curve whose times are ascending, [without repeats](without_repeats).
    pub fn add(&mut self, steps: Vec<UsageStep>, ranges: &[TaskRange]) {
        if steps.is_empty() {
            return;
        }
        let curve = self.curves.held.len();
        self.assignments.extend(ranges.iter().map(|&tasks| Assignment { tasks, curve }));
        self.curves.held.push(without_repeats(steps));
    }

    /// Prepares the curves for [`Curves::of`].
    pub(crate) fn sorted(mut self) -> Self {
        self.assignments.sort_unstable();
        self
    }

    /// Whether there is no curve.
    pub fn is_empty(&self) -> bool {
        self.curves.stored.is_none() && self.curves.held.is_empty()
    }

    /// Returns the curve of a task, which is empty if the task has none.
    pub(crate) fn of(&self, task: TaskKey) -> Curve<'_> {
        self.number_of(task).map_or(Curve::Held(&[]), |number| self.numbered(number))
    }

    pub(crate) fn number_of(&self, task: TaskKey) -> Option<usize> {
        let next = self.assignments.partition_point(|assignment| assignment.tasks.first <= task);
        let last = self.assignments[..next].last()?;
        last.tasks.contains(task).then_some(last.curve)
    }

    /// Returns the numbers of the curves of a job's tasks, by the time at which the curves begin.
    pub(crate) fn of_job(&self, job: u64) -> Vec<usize> {
        let first = self.assignments.partition_point(|assignment| assignment.tasks.first.job < job);
        let own = self.assignments[first..]
            .iter()
            .take_while(|assignment| assignment.tasks.first.job == job);
        self.by_beginning(own.map(|assignment| assignment.curve).collect())
    }

    /// Sorts the numbers of curves by the time at which the curves begin, and leaves out repeated ones.
    pub(crate) fn by_beginning(&self, mut numbers: Vec<usize>) -> Vec<usize> {
        numbers.retain(|&number| self.numbered(number).begin_us().is_some());
        numbers.sort_unstable_by_key(|&number| (self.numbered(number).begin_us(), number));
        numbers.dedup();
        numbers
    }

    #[inline]
    pub(crate) fn numbered(&self, number: usize) -> Curve<'_> {
        self.curves.get(number)
    }

    /// Whether curves from a stored file are as a reader makes them.
    pub fn is_sound(&self) -> bool {
        let is_in_range = |step: &UsageStep| {
            step.time_us < 1 << 56
                && step.milli_cpu <= UsageStep::MILLI_CPU_MAX
                && step.bytes <= UsageStep::BYTES_MAX
        };
        self.assignments.is_sorted()
            && self.assignments.iter().all(|assignment| assignment.curve < self.curves.count())
            && self.curves.all().all(|curve| curve.is_sorted_by(|a, b| a.time_us < b.time_us))
            && self.curves.all().all(|curve| curve.iter().all(is_in_range))
    }
}

/// A time in which the usage of a task does not change.
#[derive(Clone, Copy, Debug)]
pub struct UsagePeriod {
    /// The length of the period.
    pub duration_us: u64,
    /// The demand for CPU.
    pub milli_cpu: u64,
    /// The memory in use.
    pub bytes: u64,
}

/// Iterates over the periods of a curve between two times. The time before the first step belongs to no period.
pub fn usage_periods(
    curve: &[UsageStep],
    from_us: u64,
    until_us: u64,
) -> impl Iterator<Item = UsagePeriod> {
    let first = curve.partition_point(|step| step.time_us <= from_us).saturating_sub(1);
    (first..curve.len()).map_while(move |position| {
        let UsageStep { time_us, milli_cpu, bytes } = curve[position];
        let end_us = curve.get(position + 1).map_or(until_us, |next| next.time_us.min(until_us));
        let duration_us = end_us.saturating_sub(time_us.max(from_us));
        (duration_us > 0).then_some(UsagePeriod { duration_us, milli_cpu, bytes })
    })
}

/// Returns the mean CPU and the peak memory of a curve between two times; `None` if the curve begins later.
pub(crate) fn summarize(curve: Curve<'_>, from_us: u64, until_us: u64) -> Option<UsagePeriod> {
    let mut duration_us = 0;
    let mut milli_cpu_us = 0;
    let mut bytes = 0;
    for period in usage_periods(&curve.around(&(from_us..until_us)), from_us, until_us) {
        duration_us += period.duration_us;
        milli_cpu_us += u128::from(period.milli_cpu) * u128::from(period.duration_us);
        bytes = period.bytes.max(bytes);
    }
    let milli_cpu = milli_cpu_us.checked_div(duration_us.into())?.try_into().ok()?;
    Some(UsagePeriod { duration_us, milli_cpu, bytes })
}
