//! The six accounts of a machine by name. The scheduler's interface has them as an array.

use std::ops::{Add, Sub};

use serde::{Deserialize, Serialize};

use crate::tally::CpuAndMemory;

/// What a task is charged, or what a machine has free. Free amounts are negative on a machine that is overfull.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Accounts {
    pub milli_cpu: i64,
    pub bytes: i64,
    pub disk_bytes: i64,
    pub milli_gpu: i64,
    /// The CPU limits of production tasks, which some accountings keep apart.
    pub production_milli_cpu: i64,
    /// The memory limits of production tasks, which some accountings keep apart.
    pub production_bytes: i64,
}

impl Accounts {
    /// Whether this much free room holds a charge. An overfull account still holds a task that asks for none of it.
    pub(crate) fn holds(self, charge: Self) -> bool {
        self.to_array()
            .into_iter()
            .zip(charge.to_array())
            .all(|(free, needed)| needed <= free.max(0))
    }

    /// Returns the charge of a task whose CPU and memory follow its usage.
    pub(crate) const fn with_reservation(self, reservation: CpuAndMemory) -> Self {
        Self {
            milli_cpu: reservation.milli_cpu.cast_signed(),
            bytes: reservation.bytes.cast_signed(),
            ..self
        }
    }

    /// Returns the amounts in the order of [`scheduler::Snapshot::charged`].
    pub(crate) const fn to_array(self) -> [i64; 6] {
        [
            self.milli_cpu,
            self.bytes,
            self.disk_bytes,
            self.milli_gpu,
            self.production_milli_cpu,
            self.production_bytes,
        ]
    }

    fn combine(self, other: Self, operation: impl Fn(i64, i64) -> i64) -> Self {
        let left = self.to_array();
        let right = other.to_array();
        std::array::from_fn(|account| operation(left[account], right[account])).into()
    }
}

impl From<[i64; 6]> for Accounts {
    fn from(amounts: [i64; 6]) -> Self {
        let [milli_cpu, bytes, disk_bytes, milli_gpu, production_milli_cpu, production_bytes] =
            amounts;
        Self { milli_cpu, bytes, disk_bytes, milli_gpu, production_milli_cpu, production_bytes }
    }
}

// Both operations saturate, because a machine that states no disk has a huge amount of it.
impl Add for Accounts {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, i64::saturating_add)
    }
}

impl Sub for Accounts {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.combine(other, i64::saturating_sub)
    }
}
