//! The machines, from the table `server_event`.

use std::collections::HashSet;

use cell::{Bytes, Capacity, Machine, MilliCpu};
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_model::submissions::Submissions;
use traces_tables::input::InputFile;
use traces_tables::table::{Header, Row, Table};

use super::{BYTES_OF_ONE, amount};

const COLUMNS: &[&str] = &["time", "machine_id", "event", "detail", "cpus", "memory", "disk"];
const TIME: usize = 0;
const MACHINE: usize = 1;
const EVENT: usize = 2;
const CPUS: usize = 4;
const MEMORY: usize = 5;

struct Event {
    place: Place,
    time_us: u64,
    machine: u32,
    /// The machine's capacity if it is added; `None` if it has an error.
    capacity: Option<Capacity>,
}

/// Reads the table, and adds the machines.
pub(super) fn read(
    file: &InputFile,
    submissions: &mut Submissions,
    examiner: &mut Examiner,
) -> Result<(), TraceError> {
    let mut table = Table::open(file, Header::None, COLUMNS, COLUMNS.len())?;
    examiner.open(&file.label);
    let mut known = HashSet::new();
    while let Some(row) = table.next_row() {
        let event = row.and_then(|row| read_event(&row));
        let Some(Event { place, time_us, machine, capacity }) = examiner.admit(event)? else {
            continue;
        };
        let Some(capacity) = capacity else {
            examiner.note(FindingKind::MachineError, &place, || format!("machine {machine}"));
            continue;
        };
        if !known.insert(machine) {
            examiner.note(FindingKind::OrphanMachineEvent, &place, || {
                format!("machine {machine} is added again")
            });
            continue;
        }
        let machine = Machine { name: machine.to_string(), capacity, ..Machine::default() };
        submissions.add_machine(machine, time_us);
    }
    table.report(examiner);
    Ok(())
}

fn read_event(row: &Row<'_>) -> Result<Event, TraceError> {
    let is_added = row.parsed(EVENT, "add, softerror or harderror", |text| {
        match text.to_ascii_lowercase().as_str() {
            "add" => Some(true),
            "softerror" | "harderror" => Some(false),
            _ => None,
        }
    })?;
    let time_us = row.whole_seconds(TIME)?.ok_or_else(|| row.error(TIME, "is empty"))?;
    Ok(Event {
        place: row.place().clone(),
        time_us: u64::try_from(time_us).unwrap_or_default(),
        machine: row.integer(MACHINE)?,
        capacity: is_added.then(|| read_capacity(row)).transpose()?,
    })
}

fn read_capacity(row: &Row<'_>) -> Result<Capacity, TraceError> {
    let stated =
        |column, of_one| amount(row, column, of_one)?.ok_or_else(|| row.error(column, "is empty"));
    Ok(Capacity {
        cpu: MilliCpu(stated(CPUS, 1000)?),
        ram: Bytes(stated(MEMORY, BYTES_OF_ONE)?),
        ..Capacity::default()
    })
}
