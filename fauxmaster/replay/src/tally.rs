//! Counts and integrals over time of one band.

use std::ops::{Add, AddAssign, Sub, SubAssign};

use cell::Band;
use serde::{Deserialize, Serialize};
use traces::sample::ByBand;

use crate::waits::Waits;

/// Amounts of the tasks that are in one situation.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Load {
    pub count: u64,
    pub milli_cpu: u64,
    pub bytes: u64,
    /// Worth by the optimiser's objective, with the limits as submitted.
    #[serde(default)]
    pub worth: u64,
    #[serde(default)]
    pub milli_gpu: u64,
}

impl Add for Load {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            count: self.count + other.count,
            milli_cpu: self.milli_cpu + other.milli_cpu,
            bytes: self.bytes + other.bytes,
            worth: self.worth + other.worth,
            milli_gpu: self.milli_gpu + other.milli_gpu,
        }
    }
}

impl Sub for Load {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self {
            count: self.count - other.count,
            milli_cpu: self.milli_cpu - other.milli_cpu,
            bytes: self.bytes - other.bytes,
            worth: self.worth - other.worth,
            milli_gpu: self.milli_gpu - other.milli_gpu,
        }
    }
}

impl AddAssign for Load {
    fn add_assign(&mut self, other: Self) {
        *self = *self + other;
    }
}

impl SubAssign for Load {
    fn sub_assign(&mut self, other: Self) {
        *self = *self - other;
    }
}

/// The integral of a load over time. Wide, because a cell's bytes times a month's microseconds
/// exceed 64 bits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Integral {
    pub count_us: u128,
    pub milli_cpu_us: u128,
    pub byte_us: u128,
    #[serde(default)]
    pub worth_us: u128,
    #[serde(default)]
    pub milli_gpu_us: u128,
}

impl Integral {
    fn add(&mut self, load: Load, us: u64) {
        self.count_us += u128::from(load.count) * u128::from(us);
        self.milli_cpu_us += u128::from(load.milli_cpu) * u128::from(us);
        self.worth_us += u128::from(load.worth) * u128::from(us);
        self.milli_gpu_us += u128::from(load.milli_gpu) * u128::from(us);
        self.byte_us += u128::from(load.bytes) * u128::from(us);
    }
}

/// Everything that is counted about one band.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub running: Load,
    /// The running tasks that the policy placed, and not the recorded scheduler.
    pub placed: Load,
    pub waiting: Load,
    /// Number of waiting initial tasks that an empty start has not placed yet.
    #[serde(default)]
    pub initial_waiting: u64,
    pub held: Load,
    pub ran: Integral,
    pub ran_placed: Integral,
    pub waited: Integral,
    /// Events after the warm-up.
    pub counts: Counts,
    /// Waits for a place that began after the warm-up.
    pub waits: Waits,
    /// Bounded slowdowns of tasks, in thousandths.
    pub slowdowns: Waits,
}

/// Number of events of each kind, and the work that they ended.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Counts {
    pub submitted: u64,
    pub placed: u64,
    pub finished: u64,
    pub failed: u64,
    pub restarted: u64,
    pub lost: u64,
    pub killed_running: u64,
    pub killed_waiting: u64,
    pub preempted: u64,
    #[serde(default)]
    pub moved: u64,
    pub machine_left: u64,
    pub out_of_room: u64,
    /// CPU time of acts that finished, and of all acts that ended.
    pub finished_milli_cpu_us: u128,
    pub ended_milli_cpu_us: u128,
    /// CPU time that evictions made worthless.
    pub wasted_milli_cpu_us: u128,
    /// Initial tasks that the first pass of an empty start left waiting, and how long they waited.
    #[serde(default)]
    pub initial_left: u64,
    #[serde(default)]
    pub initial_waited_us: u128,
}

impl Counts {
    pub(crate) const fn evicted(&self) -> u64 {
        self.preempted + self.machine_left + self.out_of_room
    }

    /// Returns the CPU time whose outcome is known: the denominator of goodput.
    pub(crate) const fn spent_milli_cpu_us(&self) -> u128 {
        self.ended_milli_cpu_us + self.wasted_milli_cpu_us
    }
}

impl Tally {
    pub(crate) const fn has_tasks(&self) -> bool {
        self.ran.count_us + self.waited.count_us > 0 || self.counts.submitted > 0
    }

    /// Lets time pass.
    pub(crate) fn advance(&mut self, us: u64) {
        self.ran.add(self.running, us);
        self.ran_placed.add(self.placed, us);
        self.waited.add(self.waiting, us);
        self.counts.initial_waited_us += u128::from(self.initial_waiting) * u128::from(us);
    }
}

/// Stores the tallies of all bands as a list.
pub(crate) mod of_bands {
    use serde::{Deserializer, Serializer};

    use super::{Band, ByBand, Deserialize, Serialize, Tally};

    pub(crate) fn serialize<S: Serializer>(
        tallies: &ByBand<Tally>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        tallies.0.serialize(serializer)
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<ByBand<Tally>, D::Error> {
        <[Tally; Band::ALL.len()]>::deserialize(deserializer).map(ByBand)
    }
}
