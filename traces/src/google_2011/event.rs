//! Rows of the tables `machine_events`, `task_events` and `job_events` as typed events, in the order of the file.
//!
//! In: one part of a table. Out: one event for each row, or what is wrong with the row. Every row
//! is read and checked, whatever its time. [`audit`](super::audit) checks events against the
//! earlier ones.

use std::marker::PhantomData;

use traces_model::error::TraceError;
use traces_model::events::{MachineEvent, MachineEventKind, TaskEvent, TaskEventKind};
use traces_model::examiner::Examiner;
use traces_model::keys::{TaskKey, TimeUs};
use traces_tables::input::InputFile;
use traces_tables::table::{Row, Table};

use super::fields;
use crate::google_2011::fields::{check_scheduling_class, read_flag, read_priority};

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
        let time = row.integer(0)?;
        let machine = row.integer(1)?;
        let kind = row.code(2, "a machine event type, 0 to 2", |code| match code {
            0 => Some(MachineEventKind::Add),
            1 => Some(MachineEventKind::Remove),
            2 => Some(MachineEventKind::Update),
            _ => None,
        })?;
        let platform = row.optional(3)?.unwrap_or_default().to_owned();
        let mut event =
            Self::new(time, machine, kind, platform, fields::read_amounts(row, 4, 5, None)?);
        event.place = row.place().clone();
        Ok(event)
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
        let time = row.integer(0)?;
        let task = TaskKey { job: row.integer(2)?, index: row.integer(3)? };
        let mut event = Self::new(row.place().clone(), time, task, task_event_kind(row, 5)?);
        event.is_imputed = is_imputed;
        event.machine = machine;
        event.user = row.optional(6)?.map(str::to_owned);
        event.priority = read_priority(row, 8)?;
        event.request = fields::read_amounts(row, 9, 10, Some(11))?;
        event.different_machines = read_flag(row, 12)?;
        Ok(event)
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
        crate::google_2011::event::KINDS.get(usize::from(code)).copied()
    })
}

/// The kinds by their codes.
pub(crate) const KINDS: [TaskEventKind; 9] = [
    TaskEventKind::Submit,
    TaskEventKind::Schedule,
    TaskEventKind::Evict,
    TaskEventKind::Fail,
    TaskEventKind::Finish,
    TaskEventKind::Kill,
    TaskEventKind::Lost,
    TaskEventKind::UpdatePending,
    TaskEventKind::UpdateRunning,
];

pub(crate) fn code(kind: TaskEventKind) -> u8 {
    match kind {
        TaskEventKind::Submit => 0,
        TaskEventKind::Schedule => 1,
        TaskEventKind::Evict => 2,
        TaskEventKind::Fail => 3,
        TaskEventKind::Finish => 4,
        TaskEventKind::Kill => 5,
        TaskEventKind::Lost => 6,
        TaskEventKind::UpdatePending => 7,
        TaskEventKind::UpdateRunning => 8,
    }
}
