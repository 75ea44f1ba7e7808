//! Amounts of resources: integers with units, so that sums are exact on every machine.
//!
//! CPU is in milli-cores, RAM and disk in bytes, GPU in milli-GPUs. Each unit has a type of its
//! own, so that amounts in different units cannot be mixed.

use std::iter::Sum;
use std::ops::{Add, AddAssign, Sub, SubAssign};

use serde::{Deserialize, Deserializer, Serialize};

macro_rules! amount {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
        #[serde(transparent)]
        pub struct $name(pub u64);

        impl From<u64> for $name {
            fn from(units: u64) -> Self {
                Self(units)
            }
        }

        impl $name {
            /// Zero.
            pub const ZERO: Self = Self(0);

            /// Returns `self - other`, or zero if `other` is larger.
            #[must_use]
            pub fn saturating_sub(self, other: Self) -> Self {
                Self(self.0.saturating_sub(other.0))
            }
        }

        impl Add for $name {
            type Output = Self;
            fn add(self, other: Self) -> Self {
                Self(self.0 + other.0)
            }
        }

        impl AddAssign for $name {
            fn add_assign(&mut self, other: Self) {
                self.0 += other.0;
            }
        }

        impl Sub for $name {
            type Output = Self;
            fn sub(self, other: Self) -> Self {
                Self(self.0 - other.0)
            }
        }

        impl SubAssign for $name {
            fn sub_assign(&mut self, other: Self) {
                self.0 -= other.0;
            }
        }

        impl Sum for $name {
            fn sum<I: Iterator<Item = Self>>(amounts: I) -> Self {
                amounts.fold(Self::ZERO, Add::add)
            }
        }
    };
}

amount! {
    /// CPU in thousandths of a core.
    MilliCpu
}
amount! {
    /// RAM or disk in bytes.
    Bytes
}
/// Deserialises an amount as an integer in its own unit. The amounts' own `Deserialize` is for
/// specs, which people write: there `2` means two cores.
fn in_units<'de, D: Deserializer<'de>, T: From<u64>>(deserializer: D) -> Result<T, D::Error> {
    u64::deserialize(deserializer).map(T::from)
}

fn optional_bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Bytes>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(Bytes))
}

amount! {
    /// GPU in thousandths of one device.
    MilliGpu
}

/// A whole GPU device.
pub const GPU_DEVICE: MilliGpu = MilliGpu(1000);

/// Maximum number of GPU devices of one machine. Our own limit, twice the largest machine of any
/// trace that we read, so that a machine's devices can be kept in a fixed array.
pub const GPU_DEVICE_COUNT_MAX: usize = 16;

/// GPUs that a task asks for: a share of one device, or one or more whole devices.
///
/// A share never straddles two devices.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct GpuRequest {
    /// Number of devices, 0..=[`GPU_DEVICE_COUNT_MAX`].
    pub count: u32,
    /// Share of each device, 1..=1000: always 1000 if `count` is above one, and 0 if `count` is 0.
    #[serde(deserialize_with = "in_units")]
    pub milli_each: MilliGpu,
}

impl GpuRequest {
    /// No GPU.
    pub const NONE: Self = Self { count: 0, milli_each: MilliGpu(0) };

    /// Returns the sum over all devices.
    #[must_use]
    pub fn total(self) -> MilliGpu {
        MilliGpu(u64::from(self.count) * self.milli_each.0)
    }
}

/// Resources of one task or alloc: its limit (the most that it may use) or its reservation.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Resources {
    /// CPU.
    #[serde(deserialize_with = "in_units")]
    pub cpu: MilliCpu,
    /// RAM.
    #[serde(deserialize_with = "in_units")]
    pub ram: Bytes,
    /// Local disk.
    #[serde(deserialize_with = "in_units")]
    pub disk: Bytes,
    /// GPUs.
    pub gpu: GpuRequest,
    /// Limits that were not stated, and so are zero. Kubernetes treats a stated zero differently:
    /// its scores assume a default only where nothing is stated.
    pub unstated: Unstated,
}

/// Flags for limits that were not stated.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Unstated {
    /// Whether the CPU limit was not stated.
    pub cpu: bool,
    /// Whether the RAM limit was not stated.
    pub ram: bool,
}

/// Resources of a machine.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Capacity {
    /// CPU.
    #[serde(deserialize_with = "in_units")]
    pub cpu: MilliCpu,
    /// RAM.
    #[serde(deserialize_with = "in_units")]
    pub ram: Bytes,
    /// Local disk; `None` if the trace does not state it: then disk constrains nothing.
    #[serde(deserialize_with = "optional_bytes")]
    pub disk: Option<Bytes>,
    /// Number of GPU devices, 0..=[`GPU_DEVICE_COUNT_MAX`].
    pub gpu_count: u32,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gpu_total_is_devices_times_share() {
        let check = |count, milli, total| {
            let request = GpuRequest { count, milli_each: MilliGpu(milli) };
            assert_eq!(request.total(), MilliGpu(total));
        };
        check(0, 0, 0);
        check(1, 460, 460);
        check(8, 1000, 8000); // 8 · 1000
    }

    #[test]
    fn amounts_of_one_kind_add_up() {
        let sum: MilliCpu = [MilliCpu(1), MilliCpu(20), MilliCpu(300)].into_iter().sum();
        assert_eq!(sum, MilliCpu(321));
        assert_eq!(Bytes(3).saturating_sub(Bytes(5)), Bytes::ZERO);
    }
}
