//! The cell of Google's 2011 trace at time 0, from two small files derived from the original
//! tables.
//!
//! In: `cell_t0_machines.csv` and `cell_t0_tasks.csv`, gzip or plain, with a header. Out: the same
//! cell that the original tables give. The two files of Google's cell are bundled.

use std::path::Path;

use cell::Cell;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_tables::input::{InputFile, InputHash, Reach, files_in, label};
use traces_tables::table::{Header, Row, Table};

use super::fields;
use super::snapshot::{self, SnapshotMachine, SnapshotTask};
use crate::google_2011::fields::{check_scheduling_class, read_flag, read_priority};

const MACHINES: &str = "cell_t0_machines.csv";
const TASKS: &str = "cell_t0_tasks.csv";

/// Name of the user column.
const USER: &str = "user_no";

const MACHINE_COLUMNS: &[&str] = &["machine_id", "platform", "cpu_capacity", "memory_capacity"];
const TASK_COLUMNS: &[&str] = &[
    "job_id",
    "task_index",
    "machine_id",
    "state",
    "priority",
    "scheduling_class",
    USER,
    "cpu_request",
    "memory_request",
    "disk_request",
    "different_machines",
];

fn bundled(name: &str, bytes: &'static [u8]) -> InputFile {
    InputFile::embedded(&format!("google-2011-t0/{name}.gz"), bytes)
}

/// Returns the bundled table of tasks.
pub(crate) fn bundled_tasks() -> InputFile {
    static TASKS_GZ: &[u8] = include_bytes!("../../data/google-2011-t0/cell_t0_tasks.csv.gz");
    bundled(TASKS, TASKS_GZ)
}

/// Reads the bundled files.
pub(crate) fn read_bundled(
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    const MACHINES_GZ: &[u8] = include_bytes!("../../data/google-2011-t0/cell_t0_machines.csv.gz");
    let (machines, tasks) = (bundled(MACHINES, MACHINES_GZ), bundled_tasks());
    // Pending tasks are not reported: the README of the bundled files has their number.
    let (machines, tasks) = read_files(&machines, &tasks, examiner, hash)?;
    snapshot::build(USER, machines, tasks, examiner)
}

/// Reads the files of a folder.
pub(crate) fn read(
    folder: &Path,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<Cell, TraceError> {
    let is_ours = |name: &str| name == MACHINES || name == TASKS;
    let files = files_in(folder, Reach::TopLevel, is_ours, examiner)?;
    let file = |wanted: &str| {
        let found = files.iter().find(|(name, _)| name.to_lowercase().starts_with(wanted));
        let (_, path) = found.ok_or_else(|| TraceError::Unreadable {
            file: label(folder),
            problem: format!("contains neither `{wanted}.gz` nor `{wanted}`").into(),
        })?;
        InputFile::read(path)
    };
    let (machines, tasks) = read_files(&file(MACHINES)?, &file(TASKS)?, examiner, hash)?;
    snapshot::note_waiting(&tasks, examiner);
    snapshot::build(USER, machines, tasks, examiner)
}

fn read_files(
    machines_file: &InputFile,
    tasks_file: &InputFile,
    examiner: &mut Examiner,
    hash: &mut InputHash,
) -> Result<(Vec<SnapshotMachine>, Vec<SnapshotTask>), TraceError> {
    for file in [machines_file, tasks_file] {
        hash.add(file.name(), file);
    }
    let machines = read_table(machines_file, MACHINE_COLUMNS, examiner, read_machine)?;
    for SnapshotMachine { place, id, capacity, .. } in &machines {
        fields::note_clipped(*capacity, place, &format_args!("machine {id}"), examiner);
    }
    let tasks = read_table(tasks_file, TASK_COLUMNS, examiner, read_task)?;
    for SnapshotTask { place, job, index, request, .. } in &tasks {
        fields::note_clipped(*request, place, &format_args!("task {job}/{index}"), examiner);
    }
    Ok((machines, tasks))
}

fn read_table<T>(
    file: &InputFile,
    columns: &'static [&'static str],
    examiner: &mut Examiner,
    read: impl Fn(&Row<'_>) -> Result<T, TraceError>,
) -> Result<Vec<T>, TraceError> {
    let mut table = Table::open(file, Header::FirstLine, columns, columns.len())?;
    examiner.open(&file.label);
    let mut rows = Vec::new();
    while let Some(row) = table.next_row() {
        rows.extend(examiner.admit(row.and_then(|row| read(&row)))?);
    }
    table.report(examiner);
    Ok(rows)
}

fn read_machine(row: &Row<'_>) -> Result<SnapshotMachine, TraceError> {
    Ok(SnapshotMachine {
        place: row.place().clone(),
        id: row.integer(0)?,
        platform: row.optional(1)?.unwrap_or_default().to_owned(),
        capacity: fields::read_amounts(row, 2, 3, None)?,
    })
}

fn read_task(row: &Row<'_>) -> Result<SnapshotTask, TraceError> {
    check_scheduling_class(row, 5)?;
    Ok(SnapshotTask {
        place: row.place().clone(),
        job: row.integer(0)?,
        index: row.integer(1)?,
        machine: row.optional(2)?.map(|_| row.integer(2)).transpose()?,
        is_running: row.parsed(3, "`running` or `pending`", |text| {
            let is = |state: &str| text.eq_ignore_ascii_case(state);
            (is("running") || is("pending")).then(|| is("running"))
        })?,
        priority: read_priority(row, 4)?,
        user: row.optional(6)?.map(|_| row.integer(6)).transpose()?,
        request: fields::read_amounts(row, 7, 8, Some(9))?,
        different_machines: read_flag(row, 10)?,
    })
}
