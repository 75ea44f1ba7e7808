//! Signed amounts of a host's divisible resources: CPU, RAM and disk.

use cell::Resources;

/// Values of one core, one GiB, one GiB and one device.
pub(crate) const UNITS: [f64; 4] = [1000.0, (1_u64 << 30) as f64, (1_u64 << 30) as f64, 1000.0];

/// CPU in milli-cores, RAM and disk in bytes.
///
/// Signed, because a recorded state may be over-committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Amounts {
    pub cpu: i64,
    pub ram: i64,
    pub disk: i64,
}

/// Free disk of a machine that does not state its disk. Hundreds of the largest possible limits
/// still leave more than half of it, which is how code recognises such a machine.
pub(crate) const DISK_UNSTATED: i64 = 1 << 62;

impl Amounts {
    pub(crate) fn of(resources: &Resources) -> Self {
        let signed = |amount: u64| i64::try_from(amount).expect("quantities are below 2^53");
        Self {
            cpu: signed(resources.cpu.0),
            ram: signed(resources.ram.0),
            disk: signed(resources.disk.0),
        }
    }

    pub(crate) fn add(&mut self, other: Self) {
        self.cpu += other.cpu;
        self.ram += other.ram;
        self.disk += other.disk;
    }

    pub(crate) fn subtract(&mut self, other: Self) {
        self.cpu -= other.cpu;
        self.ram -= other.ram;
        self.disk -= other.disk;
    }
}

/// Converts an amount to a float without rounding.
///
/// # Panics
/// With debug assertions, if the amount is above 2^53. No quantity that was read from input is.
#[inline]
pub(crate) fn exact(amount: i64) -> f64 {
    debug_assert!(amount.abs() <= 1 << 53);
    #[expect(clippy::cast_precision_loss, reason = "at most 2^53")]
    {
        amount as f64
    }
}
