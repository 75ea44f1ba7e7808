//! Amounts of tasks by band and situation, and their integrals over time.

use std::ops::{Add, AddAssign, Index, IndexMut, Sub, SubAssign};

use cell::Band;
use serde::{Deserialize, Serialize};

/// Amounts of the two resources that can be reclaimed and autoscaled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CpuAndMemory {
    pub milli_cpu: u64,
    pub bytes: u64,
}

impl CpuAndMemory {
    /// Whether either amount is above that of `other`.
    pub(crate) const fn exceeds(self, other: Self) -> bool {
        self.milli_cpu > other.milli_cpu || self.bytes > other.bytes
    }

    /// Returns the smaller amount of each resource.
    pub(crate) fn min_each(self, other: Self) -> Self {
        Self { milli_cpu: self.milli_cpu.min(other.milli_cpu), bytes: self.bytes.min(other.bytes) }
    }
}

impl From<cell::Resources> for CpuAndMemory {
    fn from(resources: cell::Resources) -> Self {
        Self { milli_cpu: resources.cpu.0, bytes: resources.ram.0 }
    }
}

impl From<&cell::Capacity> for CpuAndMemory {
    fn from(capacity: &cell::Capacity) -> Self {
        Self { milli_cpu: capacity.cpu.0, bytes: capacity.ram.0 }
    }
}

impl From<[u64; 2]> for CpuAndMemory {
    fn from([milli_cpu, bytes]: [u64; 2]) -> Self {
        Self { milli_cpu, bytes }
    }
}

impl From<CpuAndMemory> for [u64; 2] {
    fn from(amounts: CpuAndMemory) -> Self {
        [amounts.milli_cpu, amounts.bytes]
    }
}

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
    pub(crate) fn add(&mut self, load: Load, us: u64) {
        self.count_us += u128::from(load.count) * u128::from(us);
        self.milli_cpu_us += u128::from(load.milli_cpu) * u128::from(us);
        self.worth_us += u128::from(load.worth) * u128::from(us);
        self.milli_gpu_us += u128::from(load.milli_gpu) * u128::from(us);
        self.byte_us += u128::from(load.bytes) * u128::from(us);
    }
}

/// The tasks of one band that are there now.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    pub running: Load,
    /// The running tasks that the policy placed, and not the recorded scheduler.
    pub placed: Load,
    pub waiting: Load,
    /// Number of waiting initial tasks that an empty start has not placed yet.
    #[serde(default)]
    pub initial_waiting: u64,
    pub held: Load,
}

/// A value for each band.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Bands<T>(pub [T; Band::ALL.len()]);

impl<T> Bands<T> {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Band, &T)> {
        Band::ALL.into_iter().zip(&self.0)
    }
}

impl<T> Index<Band> for Bands<T> {
    type Output = T;

    fn index(&self, band: Band) -> &T {
        &self.0[band as usize]
    }
}

impl<T> IndexMut<Band> for Bands<T> {
    fn index_mut(&mut self, band: Band) -> &mut T {
        &mut self.0[band as usize]
    }
}
