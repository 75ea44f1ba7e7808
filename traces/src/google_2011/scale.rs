//! Converts Google's units into ours: normalised resources and renumbered priorities.
//!
//! The trace divides each resource by the cell's largest capacity of that resource. We assume that
//! the largest machine has 32 cores, 128 GiB of RAM and 128 GiB of disk, and round up. The
//! arithmetic is decimal: as a float, 0.1 · 32000 would become a limit of 3201.

use cell::{Bytes, GpuRequest, Machine, MilliCpu, Priority, Resources, Unstated};
use serde::{Deserialize, Serialize};

use crate::doctor::{Examiner, FindingKind};
use crate::error::{TraceError, one_line};
use crate::input::Place;
use crate::sample::Share;
use crate::table::Row;

/// CPU for which the normalised value 1 stands. Our choice: 32 cores.
pub(super) const CPU_OF_ONE: u64 = 32_000;

/// RAM, and disk, for which the normalised value 1 stands. Our choice: 128 GiB.
pub(super) const BYTES_OF_ONE: u64 = 128 << 30;

/// Units in which a share of the largest machine is exact: the trace states at most ten decimals.
pub(crate) const SHARES_OF_ONE: u64 = 10_000_000_000;

/// Highest priority of the trace.
const PRIORITY_MAX: u8 = 11;

/// Priority of the three jobs that run a daemon on every second machine.
pub(super) const PRIORITY_MONITORING: u8 = PRIORITY_MAX;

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
    pub(crate) gpu: GpuRequest,
    /// CPU and RAM as the row states them, in [`SHARES_OF_ONE`]ths of the largest machine.
    pub(crate) shares: [u64; 2],
    /// Number of amounts that were above 1, the share of the largest machine, and were reduced to
    /// 1.
    pub(super) clipped_count: u32,
    /// The largest amount as the row states it, without its fraction.
    pub(super) largest: u64,
}

/// What the normalised value 1 stands for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Scale {
    pub(crate) milli_cpu: u64,
    pub(crate) bytes: u64,
}

impl Scale {
    pub(crate) const USUAL: Self = Self { milli_cpu: CPU_OF_ONE, bytes: BYTES_OF_ONE };

    pub(crate) fn of_largest<'a>(machines: impl Iterator<Item = &'a Machine>) -> Option<Self> {
        let sizes = machines.map(|it| (it.capacity.cpu.0.max(1), it.capacity.ram.0.max(1)));
        let (milli_cpu, bytes) = sizes.reduce(|a, b| (a.0.max(b.0), a.1.max(b.1)))?;
        Some(Self { milli_cpu, bytes })
    }

    pub(crate) fn is_valid(self) -> bool {
        self.milli_cpu.max(self.bytes) < 1 << 53
    }

    /// Converts amounts that were read by the usual scale. A share has ten decimals, so RAM is right to a KiB.
    pub(super) fn apply(self, amounts: &mut Amounts) {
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
    pub(crate) fn exact(
        cpu: Option<MilliCpu>,
        ram: Option<Bytes>,
        disk: Option<Bytes>,
        gpu: GpuRequest,
    ) -> Self {
        Self { cpu, ram, disk, gpu, ..Self::default() }
    }

    /// Reads the fields in these columns.
    pub(super) fn read(
        row: &Row<'_>,
        cpu: usize,
        ram: usize,
        disk: Option<usize>,
    ) -> Result<Self, TraceError> {
        let mut amounts = Self::default();
        let mut read = |column, of_one| {
            let Some((amount, share)) = normalised(row, column, of_one)? else {
                return Ok((None, 0));
            };
            amounts.clipped_count += u32::from(amount > of_one);
            amounts.largest = amounts.largest.max(amount / of_one);
            Ok::<_, TraceError>((Some(amount.min(of_one)), share.min(SHARES_OF_ONE)))
        };
        let (cpu, cpu_share) = read(cpu, CPU_OF_ONE)?;
        let (ram, ram_share) = read(ram, BYTES_OF_ONE)?;
        let disk = disk.map_or(Ok(None), |disk| read(disk, BYTES_OF_ONE).map(|(disk, _)| disk))?;
        amounts.shares = [cpu_share, ram_share];
        amounts.cpu = cpu.map(MilliCpu);
        amounts.ram = ram.map(Bytes);
        amounts.disk = disk.map(Bytes);
        Ok(amounts)
    }

    /// Reports amounts above 1 to the doctor. Amounts from 2 on are probably not shares that are a
    /// little too large, but cores or GiB, which is reported too.
    pub(super) fn note_clipped(
        self,
        place: &Place,
        of: &dyn std::fmt::Display,
        examiner: &mut Examiner,
    ) {
        for _ in 0..self.clipped_count {
            examiner.note(FindingKind::ClippedValue, place, || {
                format!("{of} has an amount above the largest machine: taken as 1")
            });
        }
        if self.largest >= 2 {
            examiner.note(FindingKind::UnlikelyAmount, place, || {
                format!(
                    "{of} has {}, which looks like cores or GiB: amounts are shares of the largest \
                     machine, so it is taken as 1; divide each column by its largest capacity",
                    self.largest
                )
            });
        }
    }

    /// Returns whether CPU, RAM and disk are all stated, as in a complete request.
    pub(super) fn is_complete_request(self) -> bool {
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

/// Returns an amount in our unit, of which the largest machine has `of_one`, and as a share.
fn normalised(row: &Row<'_>, column: usize, of_one: u64) -> Result<Option<(u64, u64)>, TraceError> {
    row.number(column)?
        .map(|text| {
            let scaled = |number| {
                let amount = cell::quantity::scaled_up(number, of_one)?;
                // Whatever is too large for a share is clipped anyway.
                let share = cell::quantity::scaled_up(number, SHARES_OF_ONE).unwrap_or(u64::MAX);
                Ok((amount, share))
            };
            cell::quantity::decimal(&text)
                .and_then(scaled)
                .map_err(|error| row.error(column, one_line(&error.to_string())))
        })
        .transpose()
}

/// Reads a priority in the trace's own numbers, 0..=11.
pub(super) fn read_priority(row: &Row<'_>, column: usize) -> Result<u8, TraceError> {
    row.code(column, "a priority, 0 to 11", |code| (code <= PRIORITY_MAX).then_some(code))
}

/// Checks a scheduling class, which may be missing. It is not kept: it tells how latency-sensitive
/// a task is on its machine, which nothing here uses.
pub(super) fn check_scheduling_class(row: &Row<'_>, column: usize) -> Result<(), TraceError> {
    if row.optional(column)?.is_none() {
        return Ok(());
    }
    row.code(column, "a scheduling class, 0 to 3", |code| (code <= 3).then_some(()))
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
pub(super) fn priority_in_trace(ours: Priority) -> u8 {
    (0..=PRIORITY_MAX).rfind(|&of_trace| priority(of_trace) <= ours).unwrap_or(0)
}

/// Reads the different-machines flag.
pub(super) fn read_flag(row: &Row<'_>, column: usize) -> Result<Option<bool>, TraceError> {
    if row.optional(column)?.is_none() {
        return Ok(None);
    }
    row.parsed(column, "0 or 1", |text| {
        let is = |forms: [&str; 3]| forms.iter().any(|form| form.eq_ignore_ascii_case(text));
        let is_set = is(["1", "1.0", "true"]);
        (is_set || is(["0", "0.0", "false"])).then_some(Some(is_set))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::InputFile;
    use crate::table::{Header, Table};

    fn read(cpu: &'static str) -> Result<Amounts, TraceError> {
        let file = InputFile::embedded("f.csv", cpu.as_bytes());
        let mut table = Table::open(&file, Header::None, &["cpu", "ram"], 2).unwrap();
        let row = table.next_row().unwrap().unwrap();
        Amounts::read(&row, 0, 1, None)
    }

    #[test]
    fn amounts_are_scaled_exactly_and_rounded_up() {
        let check = |text, cpu, ram| {
            let amounts = read(text).unwrap();
            assert_eq!(amounts.cpu, Some(MilliCpu(cpu)), "{text}");
            assert_eq!(amounts.ram, Some(Bytes(ram)), "{text}");
        };
        check("1,1", 32_000, 137_438_953_472);
        check("0.1,0.5", 3200, 68_719_476_736); // 0.1 · 32000 exactly
        check("0.01874,0", 600, 0); // 599.68
        check("0,1.526e-05", 0, 2_097_319); // 1.526e-5 · 2^37 = 2097318.43
        check("0.00001,0.2493", 1, 34_263_531_101); // 0.32; 0.2493 · 2^37 = 34263531100.57
    }

    #[test]
    fn amounts_above_one_are_clipped_and_counted() {
        let amounts = read("1.5,2").unwrap();
        assert_eq!(amounts.cpu, Some(MilliCpu(32_000)));
        assert_eq!(amounts.clipped_count, 2);
    }

    #[test]
    fn a_missing_amount_is_none_and_no_limit() {
        let amounts = read(",0.5").unwrap();
        assert_eq!(amounts.cpu, None);
        assert!(!amounts.is_complete_request());
        assert_eq!(amounts.limit().cpu, MilliCpu(0));
        assert_eq!(amounts.limit().unstated, Unstated { cpu: true, ram: false });
    }

    #[test]
    fn bad_amounts_name_file_line_and_field() {
        let check = |text, message: &str| {
            assert_eq!(read(text).unwrap_err().to_string(), message);
        };
        check("-0.5,1", r#"f.csv:1: field `cpu`: "-0.5" is negative"#);
        check("1,half", r#"f.csv:1: field `ram`: "half" is not a finite number"#);
        check("inf,1", r#"f.csv:1: field `cpu`: "inf" is not a finite number"#);
        check("1e20,1", r#"f.csv:1: field `cpu`: "100000000000000000000" is too large"#);
    }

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
