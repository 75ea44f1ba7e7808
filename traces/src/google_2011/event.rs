//! Rows of the tables `machine_events`, `task_events` and `job_events` as typed events, in the order of the file.
//!
//! In: one part of a table. Out: one event for each row, or what is wrong with the row. Every row
//! is read and checked, whatever its time. [`audit`](super::audit) checks events against the
//! earlier ones.

use std::marker::PhantomData;

use cell::Priority;

use serde::{Deserialize, Serialize};

use super::scale::{self, Amounts, check_scheduling_class, read_flag, read_priority};
use crate::doctor::Examiner;
use crate::error::TraceError;
use crate::input::{InputFile, Place};
use crate::table::{Row, Table};

/// Time in microseconds; 0 means "before the trace", and 2^63 − 1 "after its end".
pub type TimeUs = u64;

/// The kind of a machine event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MachineEventKind {
    /// The machine joins the cell.
    Add,
    /// The machine leaves the cell.
    Remove,
    /// The machine's capacity changes.
    Update,
}

/// A row of `machine_events`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MachineEvent {
    pub(crate) place: Place,
    /// The time.
    pub time: TimeUs,
    /// The machine's id.
    pub machine: u64,
    /// The kind of event.
    pub kind: MachineEventKind,
    /// Hash of the microarchitecture and chipset; empty if missing.
    pub platform: String,
    /// The capacity, as far as the row states it.
    pub capacity: Amounts,
}

/// The kind of a task event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TaskEventKind {
    /// The task begins to wait.
    Submit,
    /// The task gets a machine.
    Schedule,
    /// The task loses its machine.
    Evict,
    /// The task ends with an error of its own.
    Fail,
    /// The task ends by itself.
    Finish,
    /// The task is ended by its user, or because another one ended.
    Kill,
    /// The task ended at an unknown time.
    Lost,
    /// The task's request or priority changes while it waits.
    UpdatePending,
    /// The task's request or priority changes while it runs.
    UpdateRunning,
}

/// A task's identity in the trace: its job's id and its index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct TaskKey {
    /// The job's id.
    pub job: u64,
    /// The task's index in its job.
    pub index: u32,
}

/// A row of `task_events`. The scheduling class is checked but not kept: it tells how
/// latency-sensitive a task is on its machine, which nothing here uses.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskEvent {
    pub(crate) place: Place,
    /// The time.
    pub time: TimeUs,
    /// Whether Google inserted the row in place of a lost one.
    pub is_imputed: bool,
    /// The task.
    pub task: TaskKey,
    /// The machine's id.
    pub machine: Option<u64>,
    /// The kind of event.
    pub kind: TaskEventKind,
    /// Hash of the user's name; Google's schema allows it to be missing.
    pub user: Option<String>,
    /// Priority in the trace's own numbers, 0..=11.
    pub priority: u8,
    /// The request, as far as the row states it.
    pub request: Amounts,
    /// Whether the tasks of the job have to be on different machines.
    pub different_machines: Option<bool>,
    /// The priority of a later trace, which has our scale.
    pub(crate) exact_priority: Option<Priority>,
}

impl TaskEvent {
    pub(crate) fn of_2019(
        time: TimeUs,
        task: TaskKey,
        machine: Option<u64>,
        kind: TaskEventKind,
        user: Option<String>,
        priority: Priority,
        request: Amounts,
    ) -> Self {
        Self {
            place: Place::default(),
            time,
            is_imputed: false,
            task,
            machine,
            kind,
            user,
            priority: scale::priority_in_trace(priority),
            request,
            different_machines: None,
            exact_priority: Some(priority),
        }
    }

    pub(super) fn our_priority(&self) -> Priority {
        self.exact_priority.unwrap_or_else(|| scale::priority(self.priority))
    }
}

/// A row of `job_events`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct JobEvent {
    pub(super) time: TimeUs,
    pub(super) job: u64,
    pub(super) kind: TaskEventKind,
    pub(super) user: Option<String>,
    /// The job's name, without the parts that differ between runs of the same program.
    pub(super) name: Option<String>,
    pub(super) class: Option<u8>,
}

/// Reads the events of one part of `machine_events`.
pub(super) fn machine_events(file: &InputFile) -> Result<Events<'_, MachineEvent>, TraceError> {
    const COLUMNS: &[&str] =
        &["time", "machine_id", "event_type", "platform_id", "cpu_capacity", "memory_capacity"];
    Events::open(file, COLUMNS)
}

const TASK_COLUMNS: &[&str] = &[
    "time",
    "missing_info",
    "job_id",
    "task_index",
    "machine_id",
    "event_type",
    "user",
    "scheduling_class",
    "priority",
    "cpu_request",
    "memory_request",
    "disk_request",
    "different_machines",
];

/// Reads the events of one part of `task_events`.
pub(super) fn task_events(file: &InputFile) -> Result<Events<'_, TaskEvent>, TraceError> {
    Events::open(file, TASK_COLUMNS)
}

/// Reads only their times.
pub(super) fn task_times(file: &InputFile) -> Result<Events<'_, Time>, TraceError> {
    Events::open(file, TASK_COLUMNS)
}

pub(super) struct Time(pub(super) TimeUs);

impl Event for Time {
    fn read(row: &Row<'_>) -> Result<Self, TraceError> {
        row.integer(0).map(Self)
    }
}

/// Reads the events of one part of `job_events`.
pub(super) fn job_events(file: &InputFile) -> Result<Events<'_, JobEvent>, TraceError> {
    const COLUMNS: &[&str] = &[
        "time",
        "missing_info",
        "job_id",
        "event_type",
        "user",
        "scheduling_class",
        "job_name",
        "logical_job_name",
    ];
    Events::open(file, COLUMNS)
}

/// A typed row of a table.
pub(super) trait Event: Sized {
    /// Reads a row of a table that was opened with the columns of this type.
    fn read(row: &Row<'_>) -> Result<Self, TraceError>;
}

/// A stream of events.
pub(super) struct Events<'a, E> {
    table: Table<'a>,
    event: PhantomData<E>,
}

impl<'a, E> Events<'a, E> {
    pub(super) fn open(
        file: &'a InputFile,
        columns: &'static [&'static str],
    ) -> Result<Self, TraceError> {
        Self::open_with(file, columns, columns.len())
    }

    /// Opens a table that may lack the columns after the first `required` ones.
    pub(super) fn open_with(
        file: &'a InputFile,
        columns: &'static [&'static str],
        required: usize,
    ) -> Result<Self, TraceError> {
        let table = Table::open_in_pieces(file, columns, required)?;
        Ok(Self { table, event: PhantomData })
    }

    /// Reports skipped lines, which were no events, to the doctor.
    pub(super) fn report(self, examiner: &mut Examiner) {
        self.table.report(examiner);
    }
}

impl<E: Event> Iterator for Events<'_, E> {
    type Item = Result<E, TraceError>;

    fn next(&mut self) -> Option<Self::Item> {
        Some(self.table.next_row()?.and_then(|row| E::read(&row)))
    }
}

impl Event for MachineEvent {
    fn read(row: &Row<'_>) -> Result<Self, TraceError> {
        Ok(Self {
            place: row.place().clone(),
            time: row.integer(0)?,
            machine: row.integer(1)?,
            kind: row.code(2, "a machine event type, 0 to 2", |code| match code {
                0 => Some(MachineEventKind::Add),
                1 => Some(MachineEventKind::Remove),
                2 => Some(MachineEventKind::Update),
                _ => None,
            })?,
            platform: row.optional(3)?.unwrap_or_default().to_owned(),
            capacity: Amounts::read(row, 4, 5, None)?,
        })
    }
}

impl Event for TaskEvent {
    fn read(row: &Row<'_>) -> Result<Self, TraceError> {
        let is_imputed = row.optional(1)?.is_some();
        if is_imputed {
            row.code(1, "0 to 2, or empty", |code| (code <= 2).then_some(()))?;
        }
        let machine = row.optional(4)?.map(|_| row.integer(4)).transpose()?;
        check_scheduling_class(row, 7)?;
        Ok(Self {
            place: row.place().clone(),
            time: row.integer(0)?,
            is_imputed,
            task: TaskKey { job: row.integer(2)?, index: row.integer(3)? },
            machine,
            kind: task_event_kind(row, 5)?,
            user: row.optional(6)?.map(str::to_owned),
            priority: read_priority(row, 8)?,
            request: Amounts::read(row, 9, 10, Some(11))?,
            different_machines: read_flag(row, 12)?,
            exact_priority: None,
        })
    }
}

impl Event for JobEvent {
    fn read(row: &Row<'_>) -> Result<Self, TraceError> {
        Ok(Self {
            time: row.integer(0)?,
            job: row.integer(2)?,
            kind: task_event_kind(row, 3)?,
            user: row.optional(4)?.map(str::to_owned),
            name: row.optional(7)?.map(str::to_owned),
            class: row.optional(5)?.and_then(|text| row.whole(text)).filter(|&class| class <= 3),
        })
    }
}

fn task_event_kind(row: &Row<'_>, column: usize) -> Result<TaskEventKind, TraceError> {
    row.code(column, "a task event type, 0 to 8", |code| {
        super::write::KINDS.get(usize::from(code)).copied()
    })
}
