//! Converts Google's units into ours: normalised resources and renumbered priorities.
//!
//! The trace divides each resource by the cell's largest capacity of that resource. We assume that
//! the largest machine has 32 cores, 128 GiB of RAM and 128 GiB of disk, and round up. The
//! arithmetic is decimal: as a float, 0.1 · 32000 would become a limit of 3201.

use cell::{Band, Bytes, GpuRequest, Machine, MilliCpu, Priority, Resources, Unstated};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// CPU for which the normalised value 1 stands. Our choice: 32 cores.
pub const CPU_OF_ONE: u64 = 32_000;

/// RAM, and disk, for which the normalised value 1 stands. Our choice: 128 GiB.
pub const BYTES_OF_ONE: u64 = 128 << 30;

/// Units in which a share of the largest machine is exact: the trace states at most ten decimals.
pub const SHARES_OF_ONE: u64 = 10_000_000_000;

/// Highest priority of the trace.
pub const PRIORITY_MAX: u8 = 11;

/// Priority of the three jobs that run a daemon on every second machine.
pub const PRIORITY_MONITORING: u8 = PRIORITY_MAX;

/// Amounts of a row, each of which may be missing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Amounts {
    /// CPU.
    pub cpu: Option<MilliCpu>,
    /// RAM.
    pub ram: Option<Bytes>,
    /// Disk.
    pub disk: Option<Bytes>,
    /// GPUs, which only our own tables have.
    pub gpu: GpuRequest,
    /// CPU and RAM as the row states them, in `SHARES_OF_ONE`ths of the largest machine.
    pub shares: [u64; 2],
    /// Number of amounts that were above 1, the share of the largest machine, and were reduced to
    /// 1.
    pub clipped_count: u32,
    /// The largest amount as the row states it, without its fraction.
    pub largest: u64,
}

/// What the normalised value 1 stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scale {
    /// The CPU of the largest machine.
    pub milli_cpu: u64,
    /// The RAM of the largest machine.
    pub bytes: u64,
}

impl Scale {
    /// The scale of Google's own tables.
    pub const USUAL: Self = Self { milli_cpu: CPU_OF_ONE, bytes: BYTES_OF_ONE };

    /// Returns the largest CPU and the largest RAM among the machines; `None` if there are no machines.
    pub fn of_largest<'a>(machines: impl Iterator<Item = &'a Machine>) -> Option<Self> {
        let sizes = machines.map(|it| (it.capacity.cpu.0.max(1), it.capacity.ram.0.max(1)));
        let (milli_cpu, bytes) = sizes.reduce(|a, b| (a.0.max(b.0), a.1.max(b.1)))?;
        Some(Self { milli_cpu, bytes })
    }

    /// Whether a stored scale is in range.
    pub fn is_valid(self) -> bool {
        self.milli_cpu.max(self.bytes) < 1 << 53
    }

    /// Converts amounts that were read by the usual scale. A share has ten decimals, so RAM is right to a KiB.
    pub fn apply(self, amounts: &mut Amounts) {
        let of = |at: usize, of_one: u64, step: u64| {
            let steps = (u128::from(amounts.shares[at]) * u128::from(of_one / step) * 2)
                .div_euclid(SHARES_OF_ONE.into());
            u64::try_from(steps.div_ceil(2)).expect("a share is at most 1") * step
        };
        let (cpu, ram) = (of(0, self.milli_cpu, 1), of(1, self.bytes, 1024));
        amounts.cpu = amounts
            .cpu
            .map(|usual| if self.milli_cpu == CPU_OF_ONE { usual } else { MilliCpu(cpu) });
        amounts.ram =
            amounts.ram.map(|usual| if self.bytes == BYTES_OF_ONE { usual } else { Bytes(ram) });
    }
}

impl Amounts {
    /// Takes amounts that are in real units, and not on Google's scale.
    pub fn exact(
        cpu: Option<MilliCpu>,
        ram: Option<Bytes>,
        disk: Option<Bytes>,
        gpu: GpuRequest,
    ) -> Self {
        Self { cpu, ram, disk, gpu, ..Self::default() }
    }

    /// Returns whether CPU, RAM and disk are all stated, as in a complete request.
    pub fn is_complete_request(self) -> bool {
        self.cpu.is_some() && self.ram.is_some() && self.disk.is_some()
    }

    /// Takes the amounts that are missing from an earlier row.
    #[must_use]
    pub fn or(self, earlier: Self) -> Self {
        Self {
            cpu: self.cpu.or(earlier.cpu),
            ram: self.ram.or(earlier.ram),
            disk: self.disk.or(earlier.disk),
            shares: [
                if self.cpu.is_some() { self.shares[0] } else { earlier.shares[0] },
                if self.ram.is_some() { self.shares[1] } else { earlier.shares[1] },
            ],
            ..self
        }
    }

    /// Returns CPU and RAM in units of the largest machine; 0 if missing.
    #[must_use]
    pub fn of_largest(&self) -> [Share; 2] {
        self.shares.map(Share)
    }

    /// Returns the amounts of a limit or a capacity.
    pub(super) fn of(limit: &Resources) -> Self {
        let share = |amount: u64, of_one: u64| {
            let parts = u128::from(amount) * u128::from(SHARES_OF_ONE) / u128::from(of_one);
            u64::try_from(parts).unwrap_or(u64::MAX)
        };
        Self {
            cpu: (!limit.unstated.cpu).then_some(limit.cpu),
            ram: (!limit.unstated.ram).then_some(limit.ram),
            disk: Some(limit.disk),
            shares: [share(limit.cpu.0, CPU_OF_ONE), share(limit.ram.0, BYTES_OF_ONE)],
            ..Self::default()
        }
    }

    /// Returns the amounts as a limit. Missing amounts are zero, and marked as not stated.
    #[must_use]
    pub fn limit(self) -> Resources {
        Resources {
            cpu: self.cpu.unwrap_or_default(),
            ram: self.ram.unwrap_or_default(),
            disk: self.disk.unwrap_or_default(),
            gpu: self.gpu,
            unstated: Unstated { cpu: self.cpu.is_none(), ram: self.ram.is_none() },
        }
    }
}

/// Converts a priority of the trace to our scale: 0 and 1 are free, 2 to 8 batch, 9 and 10
/// production, 11 monitoring (as Tirmazi et al. read them, EuroSys '20).
///
/// # Panics
/// If the priority is above 11.
#[must_use]
pub fn priority(of_trace: u8) -> Priority {
    let value = match of_trace {
        0 | 1 => u16::from(of_trace),
        2..=8 => 100 + 2 * (u16::from(of_trace) - 2),
        9 => 200,
        10 => 210,
        PRIORITY_MONITORING => 360,
        12.. => panic!("priority {of_trace} was checked when it was read"),
    };
    Priority::new(value).expect("each of them is at most 360")
}

/// Returns the highest priority of the trace that [`priority`] makes no higher than this one.
pub fn priority_in_trace(ours: Priority) -> u8 {
    (0..=PRIORITY_MAX).rfind(|&of_trace| priority(of_trace) <= ours).unwrap_or(0)
}

/// Returns the priority that stands for a band.
#[must_use]
pub fn priority_of(band: Band) -> Priority {
    Priority::new([0, 100, 116, 200, 360][band as usize]).expect("each is at most 450")
}

/// Resources in units of the largest machine, exact to ten decimals. Written as a number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Share(pub u64);

impl Share {
    /// The largest machine.
    pub const ONE: Self = Self(SHARES_OF_ONE);

    /// Returns the value as a float.
    #[must_use]
    #[expect(clippy::cast_precision_loss, reason = "sums over a cell are far below 2^53")]
    pub fn value(self) -> f64 {
        self.0 as f64 / Self::ONE.0 as f64
    }

    /// Returns `self / whole`, rounded to six decimals; 0 if the whole is 0.
    #[must_use]
    pub fn over(self, whole: Self) -> f64 {
        match whole.0 {
            0 => 0.0,
            _ => (self.value() / whole.value() * 1e6).round() / 1e6,
        }
    }
}

impl std::iter::Sum for Share {
    fn sum<I: Iterator<Item = Self>>(shares: I) -> Self {
        Self(shares.map(|share| share.0).sum())
    }
}

impl Serialize for Share {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(self.value())
    }
}

impl<'de> Deserialize<'de> for Share {
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        clippy::cast_precision_loss,
        reason = "a share of a cell, which is not negative and far below 2^53"
    )]
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let value = f64::deserialize(deserializer)?;
        Ok(Self((value * Self::ONE.0 as f64).round() as u64))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn priorities_fall_into_tirmazis_bands() {
        let check = |of_trace, ours, band| {
            assert_eq!(priority(of_trace).get(), ours);
            assert_eq!(priority(of_trace).band(), band);
        };
        check(0, 0, cell::Band::Free);
        check(1, 1, cell::Band::Free);
        check(2, 100, cell::Band::Batch);
        check(8, 112, cell::Band::Batch); // 100 + 2 · 6
        check(9, 200, cell::Band::Production);
        check(10, 210, cell::Band::Production);
        check(11, 360, cell::Band::Monitoring);
    }
}
