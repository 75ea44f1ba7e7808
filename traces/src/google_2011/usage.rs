//! The table `task_usage`: what each task used in each five minutes.
//!
//! In: the parts of the table. Out: its rows, for a `Usage`. Of its twenty
//! columns only the times, the task, the CPU rate and the canonical memory usage are read.

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::keys::{TaskKey, TimeUs};
use traces_model::place::Place;
use traces_model::scale::SHARES_OF_ONE;
use traces_model::usage::{PARTS_OF_ONE, UsageRow, WINDOW_US};
use traces_tables::input::{InputFile, InputHash};
use traces_tables::progress::Step;
use traces_tables::table::Row;

use super::event::{Event, Events};
use super::fields;
use super::tables::Part;

/// Describes rows that would be taken for no usage at all.
pub(crate) const INCOMPLETE: &str = "rows of usage without CPU or memory, left out";

const COLUMNS: &[&str] = &[
    "start_time",
    "end_time",
    "job_id",
    "task_index",
    "machine_id",
    "cpu_rate",
    "canonical_memory_usage",
    "assigned_memory_usage",
    "unmapped_page_cache",
    "total_page_cache",
    "maximum_memory_usage",
    "disk_io_time",
    "local_disk_space_usage",
    "maximum_cpu_rate",
    "maximum_disk_io_time",
    "cycles_per_instruction",
    "memory_accesses_per_instruction",
    "sample_portion",
    "aggregation_type",
    "sampled_cpu_usage",
];

/// A row of the table.
struct Measured {
    window: u64,
    task: TaskKey,
    /// `None` if CPU or memory is missing.
    used: Option<[u32; 2]>,
    line: u64,
}

impl Event for Measured {
    fn read(row: &Row<'_>) -> Result<Self, TraceError> {
        let start: TimeUs = row.integer(0)?;
        let parts = |share: u64| {
            let parts = share / (SHARES_OF_ONE / PARTS_OF_ONE);
            u32::try_from(parts).expect("a share is at most 1")
        };
        let amounts = fields::read_amounts(row, 5, 6, None)?;
        Ok(Self {
            line: row.place().line,
            window: start / WINDOW_US,
            task: TaskKey { job: row.integer(2)?, index: row.integer(3)? },
            used: amounts.cpu.and(amounts.ram).map(|_| amounts.shares.map(parts)),
        })
    }
}

/// Passes the rows up to a time to `each`, with the numbers of their windows.
pub(super) fn read(
    parts: &[Part],
    until: TimeUs,
    examiner: &mut Examiner,
    hash: &mut InputHash,
    each: &mut dyn FnMut(u64, UsageRow) -> Result<(), TraceError>,
) -> Result<(), TraceError> {
    for part in Step::through("reading task_usage", parts.iter()) {
        let mut has_late = false;
        let file = part.read(hash)?;
        examiner.open(&file.label);
        let mut rows = measured(&file)?;
        for row in &mut rows {
            let Some(Measured { window, task, used, line }) = examiner.admit(row)? else {
                continue;
            };
            has_late = window * WINDOW_US > until;
            let Some(used) = used else {
                let place = Place { file: file.label.clone(), line };
                examiner.remark(FindingKind::MissingValue, INCOMPLETE, &place, || {
                    format!("task {}/{}", task.job, task.index)
                });
                continue;
            };
            if !has_late {
                each(window, (task, used))?;
            }
        }
        rows.report(examiner);
        // The parts are in the order of time, and this one ends too late.
        if has_late {
            break;
        }
    }
    Ok(())
}

fn measured(file: &InputFile) -> Result<Events<'_, Measured>, TraceError> {
    // The trace's first version lacks the last column.
    Events::open_with(file, COLUMNS, COLUMNS.len() - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_empty_reading_is_no_usage() {
        let rest = ",0".repeat(12);
        let text = format!("1,2,3,0,5,0.5,0.25{rest}\n1,2,3,1,5,,0.25{rest}\n");
        let file = InputFile::of("part-0.csv", text.as_bytes());
        let used: Vec<_> = measured(&file).unwrap().map(|it| it.unwrap().used).collect();
        assert_eq!(used, [Some([500_000_000, 250_000_000]), None]);
    }
}
