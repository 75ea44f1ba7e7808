//! The harm of overcommitment: how far the tasks on a machine use more than the machine has.
//!
//! The usage of a machine is a step function. It is kept as its changes, so a task costs one addition per step of its curve.

use std::ops::{AddAssign, Range};

use serde::{Deserialize, Serialize};
use traces_model::usage::curves::UsageStep;

use crate::tally::CpuAndMemory;
use crate::usage::WINDOW_US;

/// Sums over machines and time. They are integers, so that they do not depend on pauses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Harm {
    pub demanded_milli_cpu_us: u128,
    pub unserved_milli_cpu_us: u128,
    /// The five-minute windows in which a machine was up, and those in which it was short of each resource.
    pub window_count: u64,
    pub cpu_shortage_count: u64,
    pub memory_shortage_count: u64,
}

impl Harm {
    /// Returns the harm of one window in which the usage of a machine is constant.
    pub(crate) fn of_window(used: CpuAndMemory, capacity: CpuAndMemory) -> Self {
        let mut harm = Self { window_count: 1, ..Self::default() };
        harm.add_period(0..WINDOW_US, used, capacity, &mut Counted::default());
        harm
    }

    /// Adds a period of one machine in which its usage is constant. A machine that states no memory has enough.
    #[inline]
    fn add_period(
        &mut self,
        period_us: Range<u64>,
        used: CpuAndMemory,
        capacity: CpuAndMemory,
        counted: &mut Counted,
    ) {
        let duration_us = u128::from(period_us.end - period_us.start);
        self.demanded_milli_cpu_us += u128::from(used.milli_cpu) * duration_us;
        if used.milli_cpu > capacity.milli_cpu {
            self.unserved_milli_cpu_us +=
                u128::from(used.milli_cpu - capacity.milli_cpu) * duration_us;
            self.cpu_shortage_count += new_windows(&period_us, &mut counted.cpu_shortages);
        }
        if used.bytes > capacity.bytes && capacity.bytes > 0 {
            self.memory_shortage_count += new_windows(&period_us, &mut counted.memory_shortages);
        }
    }
}

impl AddAssign for Harm {
    fn add_assign(&mut self, other: Self) {
        self.demanded_milli_cpu_us += other.demanded_milli_cpu_us;
        self.unserved_milli_cpu_us += other.unserved_milli_cpu_us;
        self.window_count += other.window_count;
        self.cpu_shortage_count += other.cpu_shortage_count;
        self.memory_shortage_count += other.memory_shortage_count;
    }
}

/// For each count of one machine's windows, the first window that it does not include yet.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counted {
    pub up: u64,
    cpu_shortages: u64,
    memory_shortages: u64,
}

/// Counts the windows from `next_window` on that a period touches, and moves `next_window` past them.
pub(crate) fn new_windows(period_us: &Range<u64>, next_window: &mut u64) -> u64 {
    if period_us.is_empty() {
        return 0;
    }
    let first = (period_us.start / WINDOW_US).max(*next_window);
    *next_window = period_us.end.div_ceil(WINDOW_US);
    *next_window - first
}

/// A change of usage. The amounts wrap around, so a decrease is a large number.
#[derive(Clone, Copy, Debug, Default)]
struct Change(CpuAndMemory);

impl Change {
    #[inline]
    fn between(before: CpuAndMemory, after: CpuAndMemory) -> Self {
        Self(CpuAndMemory {
            milli_cpu: after.milli_cpu.wrapping_sub(before.milli_cpu),
            bytes: after.bytes.wrapping_sub(before.bytes),
        })
    }

    #[inline]
    fn add_to(self, amounts: &mut CpuAndMemory) {
        amounts.milli_cpu = amounts.milli_cpu.wrapping_add(self.0.milli_cpu);
        amounts.bytes = amounts.bytes.wrapping_add(self.0.bytes);
    }
}

#[derive(Clone, Copy, Debug)]
struct TimedChange {
    time_us: u64,
    change: Change,
}

/// The usage of one machine during a span of time.
#[derive(Debug)]
pub(crate) struct MachineUsage {
    first_window: u64,
    /// The change at the beginning of each window. Most usage is measured at those times, and so needs no sorting.
    at_windows: Vec<Change>,
    at_other_times: Vec<TimedChange>,
}

impl MachineUsage {
    /// The maximum length of `at_windows`. A longer span is one without events, and its later changes are sorted.
    const WINDOWS_MAX: u64 = 8192;

    pub(crate) fn new(span_us: &Range<u64>) -> Self {
        let first_window = span_us.start / WINDOW_US;
        let windows =
            first_window..=(span_us.end / WINDOW_US).min(first_window + Self::WINDOWS_MAX);
        Self {
            first_window,
            at_windows: windows.map(|_| Change::default()).collect(),
            at_other_times: Vec::new(),
        }
    }

    /// Adds a task that runs for a part of the span. It uses its request before the first step of its curve.
    pub(crate) fn add_task(
        &mut self,
        running_us: Range<u64>,
        curve: &[UsageStep],
        request: CpuAndMemory,
    ) {
        let amounts =
            |step: &UsageStep| CpuAndMemory { milli_cpu: step.milli_cpu, bytes: step.bytes };
        let (past, future) =
            curve.split_at(curve.partition_point(|step| step.time_us <= running_us.start));
        let mut used = past.last().map_or(request, amounts);
        self.add_change(running_us.start, Change(used));
        for step in future {
            if step.time_us >= running_us.end {
                break;
            }
            self.add_change(step.time_us, Change::between(used, amounts(step)));
            used = amounts(step);
        }
        self.add_change(running_us.end, Change::between(used, CpuAndMemory::default()));
    }

    #[inline(always)]
    fn add_change(&mut self, time_us: u64, change: Change) {
        let position =
            usize::try_from(time_us / WINDOW_US - self.first_window).unwrap_or(usize::MAX);
        match self.at_windows.get_mut(position) {
            Some(Change(sum)) if time_us.is_multiple_of(WINDOW_US) => change.add_to(sum),
            _ => self.at_other_times.push(TimedChange { time_us, change }),
        }
    }

    /// Returns the harm of the tasks that were added, and forgets them.
    pub(crate) fn take_harm(&mut self, capacity: CpuAndMemory, counted: &mut Counted) -> Harm {
        let mut harm = Harm::default();
        let mut used = CpuAndMemory::default();
        let mut since_us = 0;
        let mut follow = |TimedChange { time_us, change }| {
            harm.add_period(since_us..time_us, used, capacity, counted);
            change.add_to(&mut used);
            since_us = time_us;
        };

        self.at_other_times.sort_unstable_by_key(|other| std::cmp::Reverse(other.time_us));
        for (window, change) in (self.first_window..).zip(&mut self.at_windows) {
            let time_us = window * WINDOW_US;
            while let Some(other) = self.at_other_times.pop_if(|other| other.time_us < time_us) {
                follow(other);
            }
            follow(TimedChange { time_us, change: std::mem::take(change) });
        }
        while let Some(other) = self.at_other_times.pop() {
            follow(other);
        }
        harm
    }
}
