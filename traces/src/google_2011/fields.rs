//! Reads the amounts, priorities and flags in Google's tables.

use cell::{Bytes, MilliCpu};
use traces_model::error::{TraceError, one_line};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_model::scale::{Amounts, BYTES_OF_ONE, CPU_OF_ONE, PRIORITY_MAX, SHARES_OF_ONE};
use traces_tables::table::Row;

/// Reads the amounts in these columns.
pub(super) fn read_amounts(
    row: &Row<'_>,
    cpu: usize,
    ram: usize,
    disk: Option<usize>,
) -> Result<Amounts, TraceError> {
    let mut amounts = Amounts::default();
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
    amounts: Amounts,
    place: &Place,
    of: &dyn std::fmt::Display,
    examiner: &mut Examiner,
) {
    for _ in 0..amounts.clipped_count {
        examiner.note(FindingKind::ClippedValue, place, || {
            format!("{of} has an amount above the largest machine: taken as 1")
        });
    }
    if amounts.largest >= 2 {
        examiner.note(FindingKind::UnlikelyAmount, place, || {
            format!(
                "{of} has {}, which looks like cores or GiB: amounts are shares of the largest \
                 machine, so it is taken as 1; divide each column by its largest capacity",
                amounts.largest
            )
        });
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
    use cell::Unstated;
    use traces_tables::input::InputFile;
    use traces_tables::table::{Header, Table};

    use super::*;

    fn read(cpu: &'static str) -> Result<Amounts, TraceError> {
        let file = InputFile::embedded("f.csv", cpu.as_bytes());
        let mut table = Table::open(&file, Header::None, &["cpu", "ram"], 2).unwrap();
        let row = table.next_row().unwrap().unwrap();
        read_amounts(&row, 0, 1, None)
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
}
