//! `shape-fit-2`: the price of room that `shape-fit` computes, plus the costs that make a placement safe to run.
//!
//! ```text
//! room        as in shape-fit, with two changes:
//!             a shape's share is 0.9 × its share of the last 3 arrivals per machine + 0.1 × its share of all arrivals;
//!             x slots of a wide job with at most k tasks per machine count as x / (1 + x / (2.5 k))
//! spread      (32 × replicas on the machine + 8 × replicas in its rack) × (0.06 + 1 / (placed replicas + 1))
//!             + 100 × the share of the soft constraints, or the number of Kubernetes' soft rules, that the machine breaks
//!             + 0.4 × the share of the packages that it lacks
//! peaks       1000 × growth of the sum over the past 168 hours of max(0, machine's peak CPU / capacity - 1)²
//!             / the same sum of the task's peak CPU / capacity; likewise for the past day's peak of memory
//! spare       0 if the queue leaves up to 10 % of the cell free, rising to 1 at 30 %
//! empty       2 if the machine has only daemons; `room` gains 0.5 × spare × the mean free fraction, and is capped near 2;
//!             after a wide job instead 0.4 × spare if the machine is empty, + 0.6 × spare if it is left over 90 % full;
//!             nothing while the queue needs empty machines in any case
//! score       -(room + spread + peaks + empty)
//! ```
//!
//! A rack counts only the replicas that it has more than the rack with the fewest. Power domains count as racks do.
//! If the racks are uneven, the weight 32 rises, so that a shared machine always costs more than a crowded rack.
//! A job is *wide* if its limit per machine makes it need more than a quarter of the machines.
//! A task typically takes room that costs 1, which is the unit of the other weights.
//! An hourly peak is moved 15 % of the way to the week's peak, because a burst may come at another hour, and 2 % of the
//! limit that has never been used is added. A task without a past counts as halfway between its charge and its limit.
//! So peaks cost nothing on a machine that can serve the limits, unless tasks have exceeded their limits.
//!
//! `least-loss` has the same terms, but its peaks are the 576 five-minute windows of the past two days, because short bursts
//! rarely coincide. A window is moved 15 % of the way to the two days' peak, gains 30 % of what the week's peak is higher, and
//! then gains a margin of 25 %. It never rises above both the task's limit and its peak. A shared machine and the peaks
//! of memory weigh 30 times as much as under `shape-fit-2`, so that CPU peaks rarely put two replicas together.
//!
//! The baseline `load-aware` has the same term for spreading, and [`load_cost`] instead of the other three.

use std::ops::Range;

use super::{Machine, Quote};
use crate::state::services::{HISTORY_HOURS, HISTORY_WINDOWS, Used};

pub(crate) const RECENT_WEIGHT: f64 = 0.9;
pub(crate) const WIDE_DEPTH: f32 = 2.5;

const SAME_MACHINE: f32 = 32.0;
const SAME_DOMAIN: f32 = 8.0;
const CROWDING_FLOOR: f32 = 0.06;
pub(crate) const BROKEN_PREFERENCE: f32 = 100.0;
pub(crate) const MISSING_PACKAGES: f32 = 0.4;

const OVERLOAD: f32 = 1000.0;
pub(crate) const OTHER_HOUR_DOUBT: f32 = 0.15;
pub(crate) const UNUSED_LIMIT_DOUBT: f32 = 0.02;
pub(crate) const NO_PAST_DOUBT: f32 = 0.5;
const OTHER_DAY_DOUBT: f32 = 0.3;
const WINDOW_MARGIN: f32 = 1.25;
const WINDOW_EMPHASIS: f32 = 30.0;

const EMPTY_MACHINE: f32 = 2.0;
const SPARE_FIT_WEIGHT: f32 = 0.5;
const WAIVED_SHARE_MAX: f32 = 0.999;
/// The free share of the cell over which these two rise from 0 to their full values.
const SPARE_SHARES: Range<f32> = 0.1..0.3;
/// The machines in use suffice for the queue if they have this share of it more than it needs.
pub(crate) const QUEUE_SLACK: f64 = 0.05;
/// Once a wide job has arrived, the term is weaker, and each machine in use keeps a share of its CPU and memory for the next one.
const STRENGTH_WITH_WIDE_JOBS: f32 = 0.2;
const HEADROOM: f64 = 0.1;
const LOST_HEADROOM: f32 = 0.6;

/// The parts of the policy, which an ablation switches off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Parts {
    pub room: bool,
    pub spread: bool,
    pub peaks: bool,
    /// Whether the peaks are those of five-minute windows, as under `least-loss`.
    pub windows: bool,
    pub empty: bool,
    /// Whether the present load counts instead of the free room, as under `load-aware`.
    pub load: bool,
}

impl Parts {
    pub(crate) const ALL: Self =
        Self { room: true, spread: true, peaks: true, windows: false, empty: true, load: false };
    pub(crate) const LEAST_LOSS: Self = Self { windows: true, ..Self::ALL };
    pub(crate) const LOAD_AWARE: Self =
        Self { room: false, spread: true, peaks: false, windows: false, empty: false, load: true };

    /// Returns the factor on the costs of a shared machine and of memory peaks.
    pub(crate) const fn emphasis(self) -> f32 {
        if self.windows { WINDOW_EMPHASIS } else { 1.0 }
    }
}

/// The other replicas of a task's service, as seen from one machine.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Crowding {
    pub on_machine: f32,
    /// The sum over the machine's rack and power domain, or its zone.
    pub in_domains: f32,
    /// The maximum of `in_domains` over all machines.
    pub in_worst_domains: f32,
    pub in_cell: f32,
}

impl Crowding {
    #[inline(always)]
    pub(crate) fn cost(self, emphasis: f32) -> f32 {
        // To share a machine is worse than any rack. Otherwise a rack of one machine would get half of a service.
        let same_machine = SAME_MACHINE + SAME_DOMAIN * larger(self.in_worst_domains - 1.0, 0.0);
        (emphasis * same_machine * self.on_machine + SAME_DOMAIN * self.in_domains)
            * (CROWDING_FLOOR + 1.0 / (self.in_cell + 1.0))
    }
}

/// What a task or a machine is expected to use.
#[derive(Clone, Debug)]
pub(crate) struct Load {
    /// The peak in each hour of the past week, or the usage in each five-minute window of the past two days.
    pub milli_cpu: Vec<f32>,
    pub bytes: f32,
}

/// Sums and maxima over the hours run in so many lanes, so that they compile to vector instructions.
const LANE_COUNT: usize = 8;

/// So many periods are checked for overload together. Most blocks have none, and then need no sum.
const BLOCK_LENGTH: usize = 3 * LANE_COUNT;
const _: () = assert!(
    HISTORY_HOURS.is_multiple_of(BLOCK_LENGTH) && HISTORY_WINDOWS.is_multiple_of(BLOCK_LENGTH)
);

#[inline(always)]
fn larger(a: f32, b: f32) -> f32 {
    if a > b { a } else { b }
}

#[inline(always)]
fn overload(share: f32) -> f32 {
    let excess = larger(share - 1.0, 0.0);
    excess * excess
}

impl Load {
    pub(crate) fn none(period_count: usize) -> Self {
        Self { milli_cpu: vec![0.0; period_count], bytes: 0.0 }
    }

    #[inline]
    pub(crate) fn add(&mut self, other: &Self) {
        for (sum, peak) in self.milli_cpu.iter_mut().zip(&other.milli_cpu) {
            *sum += peak;
        }
        self.bytes += other.bytes;
    }

    /// Does the same as [`Load::add`], but adds no more CPU than a ceiling in any period.
    #[inline]
    pub(crate) fn add_up_to(&mut self, other: &Self, ceiling_milli_cpu: f32) {
        for (sum, &used) in self.milli_cpu.iter_mut().zip(&other.milli_cpu) {
            *sum += if used < ceiling_milli_cpu { used } else { ceiling_milli_cpu };
        }
        self.bytes += other.bytes;
    }

    /// Turns the measured usage of five-minute windows into what is expected.
    pub(crate) fn add_doubt_to_windows(&mut self, peak_of_week_milli_cpu: f32) {
        let peak = self.peak_milli_cpu();
        let of_other_days = OTHER_DAY_DOUBT * larger(peak_of_week_milli_cpu - peak, 0.0);
        for used in &mut self.milli_cpu {
            *used = WINDOW_MARGIN * (*used + OTHER_HOUR_DOUBT * (peak - *used) + of_other_days);
        }
    }

    pub(crate) fn peak_milli_cpu(&self) -> f32 {
        let mut peaks = [0.0; LANE_COUNT];
        for hours in self.milli_cpu.as_chunks::<LANE_COUNT>().0 {
            for (peak, &hour) in peaks.iter_mut().zip(hours) {
                *peak = larger(*peak, hour);
            }
        }
        peaks.into_iter().fold(0.0, larger)
    }

    /// Returns the sum of the CPU over all periods.
    pub(crate) fn cpu_volume(&self) -> f32 {
        let mut volume = [0.0; LANE_COUNT];
        for periods in self.milli_cpu.as_chunks::<LANE_COUNT>().0 {
            for (sum, &used) in volume.iter_mut().zip(periods) {
                *sum += used;
            }
        }
        volume.iter().sum()
    }

    /// Returns the cost of the CPU that this task adds to a machine. `volume` is the task's [`Load::cpu_volume`].
    pub(crate) fn cpu_cost_on(&self, volume: f32, machine: &Self, capacity: f32) -> f32 {
        let per_unit = 1.0 / capacity;
        let mut growth = [0.0; LANE_COUNT];
        let blocks = self.milli_cpu.as_chunks::<BLOCK_LENGTH>().0.iter();
        for (own, others) in blocks.zip(machine.milli_cpu.as_chunks::<BLOCK_LENGTH>().0) {
            let shares = own.iter().zip(others).map(|(own, others)| (others + own) * per_unit);
            if !shares.fold(false, |is_overloaded, share| is_overloaded | (share > 1.0)) {
                continue;
            }
            let chunks = own.as_chunks::<LANE_COUNT>().0.iter();
            for (own, others) in chunks.zip(others.as_chunks::<LANE_COUNT>().0) {
                for lane in 0..LANE_COUNT {
                    growth[lane] += overload((others[lane] + own[lane]) * per_unit)
                        - overload(others[lane] * per_unit);
                }
            }
        }
        OVERLOAD * growth.iter().sum::<f32>() / larger(volume * per_unit, f32::EPSILON)
    }

    /// Returns the cost of the memory that this task adds to a machine.
    pub(crate) fn memory_cost_on(&self, machine: &Self, capacity: f32) -> f32 {
        let growth =
            overload((machine.bytes + self.bytes) / capacity) - overload(machine.bytes / capacity);
        OVERLOAD * growth / larger(self.bytes / capacity, f32::EPSILON)
    }
}

impl Quote {
    /// Makes a task prefer the machines that are in use, and the fuller ones among them.
    pub(crate) fn consolidate(&mut self, spare_share: f32, has_wide_jobs: bool) {
        let spare = ((spare_share - SPARE_SHARES.start) / (SPARE_SHARES.end - SPARE_SHARES.start))
            .clamp(0.0, 1.0);
        if has_wide_jobs {
            self.empty_cost = STRENGTH_WITH_WIDE_JOBS * EMPTY_MACHINE * spare;
            self.headroom_cost = LOST_HEADROOM * spare;
            self.waived_share = STRENGTH_WITH_WIDE_JOBS * WAIVED_SHARE_MAX * spare;
        } else {
            self.empty_cost = EMPTY_MACHINE;
            self.fit_weight += SPARE_FIT_WEIGHT * spare;
            self.waived_share = WAIVED_SHARE_MAX * spare;
        }
    }

    /// Returns the cost of taking an empty machine, or the headroom of a machine in use.
    #[inline(always)]
    pub(crate) fn cost_of_filling(&self, machine: &Machine) -> f32 {
        let lacks_headroom = || {
            let resource_count =
                machine.per_unit.iter().filter(|&&per_unit| per_unit > 0.0).count() as f64;
            (0..2).filter(|&resource| machine.per_unit[resource] > 0.0).any(|resource| {
                (machine.free[resource] - self.amounts[resource])
                    * machine.per_unit[resource]
                    * resource_count
                    < HEADROOM
            })
        };
        let of_headroom =
            if self.headroom_cost > 0.0 && lacks_headroom() { self.headroom_cost } else { 0.0 };
        of_headroom + if machine.is_empty { self.empty_cost } else { 0.0 }
    }

    /// Lowers a high cost of room. Prices only compare the shapes with each other, so even in a nearly empty cell each small task
    /// would otherwise take an empty machine to save one slot of a large shape.
    #[inline(always)]
    pub(crate) fn softened(&self, cost: f32) -> f32 {
        cost - self.waived_share * larger(cost - EMPTY_MACHINE, 0.0)
    }
}

/// Returns the cost of a machine under `load-aware`: the mean share of its CPU and memory that is in use with the task.
///
/// Source: Koordinator's `LoadAwareScheduling` with its default weights. Its filter rejects a node above 65 % of its CPU or
/// 95 % of its memory. Here such a node is only the last choice, so that no task waits for the filter.
pub(crate) fn load_cost(used: Used, capacity: Used) -> f32 {
    let share = |used: f32, capacity: f32| if capacity > 0.0 { used / capacity } else { 0.0 };
    let cpu = share(used.milli_cpu, capacity.milli_cpu);
    let memory = share(used.bytes, capacity.bytes);
    (cpu + memory) / 2.0 + f32::from(cpu > 0.65) + f32::from(memory > 0.95)
}
