//! Tables of speeds, and what a trace says about its jobs for them. `docs/reference/speed-rules.md` has the columns.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use cell::JobId;
use serde::{Deserialize, Serialize};

use crate::batch_log::original_job;
use crate::doctor::Examiner;
use crate::error::TraceError;
use crate::history::History;
use crate::input::{self, InputFile};
use crate::mapped::mapping::Mapping;
use crate::mapped::units::Kind;
use crate::mapped::{Conflict, Field, Opening, Schema, TableOptions};
use crate::records::Records;
use crate::remarks::Remarks;

/// The kind, the bounds and the unit of work of a job.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Profile {
    /// Position in [`BatchLog::kinds`](crate::history::BatchLog::kinds); 0 is none.
    pub kind: u32,
    /// The least, the submitted and the greatest number of tasks of an elastic job. The cell has the greatest, of which those
    /// beyond the submitted ones arrive only [by an update](crate::history::Arrival::ByUpdate).
    pub task_counts: Option<[u32; 3]>,
    /// What the work of its acts counts.
    pub unit: WorkUnit,
}

/// What the work of an act counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum WorkUnit {
    /// Microseconds at speed 1.
    #[default]
    Time,
    /// Steps. No replay can take these before a table of speeds has converted them.
    Steps,
    /// Microseconds at so many steps a second, as the bits of an `f64`.
    TimeAt(u64),
}

impl History {
    /// Returns the profile of a job.
    #[must_use]
    pub fn profile(&self, job: JobId) -> Profile {
        let first = self.first_numbers.get(job.index()).filter(|_| !self.log.profiles.is_empty());
        let life = first.and_then(|&it| self.lives.get(it as usize));
        life.and_then(|it| self.log.profiles.get(&original_job(it.key.job)))
            .copied()
            .unwrap_or_default()
    }

    /// Whether the work of some job is in steps.
    #[must_use]
    pub fn has_steps(&self) -> bool {
        self.log.profiles.values().any(|it| it.unit == WorkUnit::Steps)
    }
}

/// How far apart the tasks of a gang are.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Span {
    /// They are on one machine.
    #[default]
    Machine,
    /// They are on several.
    Machines,
    /// They are in several racks.
    Racks,
}

/// What a job has in common with its neighbour.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum Shared {
    /// The machine.
    Machine,
    /// Also a GPU.
    Gpu,
}

/// The places for which a row holds. `None` is any.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct Row {
    /// The job's kind.
    pub kind: Option<String>,
    /// The machine's type.
    pub machine_type: Option<String>,
    /// The job's GPUs, or its cores if it has none.
    pub size: Option<u32>,
    /// How far apart its tasks are.
    pub span: Option<Span>,
    /// The kind of a neighbour, if the row is about one.
    pub beside: Option<Option<String>>,
    /// What the two share; `None`: a GPU if the job has any, and else the machine.
    pub shared: Option<Shared>,
    /// Whether the number is a factor instead of a speed.
    pub is_factor: bool,
}

/// Checks a speed or a factor.
///
/// # Errors
/// If it is out of range. The text completes a sentence about it.
pub fn check(number: f64) -> Result<(), &'static str> {
    match number {
        0.0 | 1e-9..=1e12 => Ok(()),
        _ => Err("is neither 0 nor from 1e-9 to 1e12"),
    }
}

/// The other usual names are Gavel's.
const SCHEMA: Schema = Schema {
    prefix: "speeds.",
    fields: &[
        Field::new("kind", Kind::Text, "kind model")
            .suggested_by("model workload application app job"),
        Field::new("machine_type", Kind::Text, "machinetype type gputype")
            .suggested_by("gpu machine device accelerator hardware instance"),
        Field::new("size", Kind::Count, "size gpus")
            .suggested_by("gpus workers replicas scalefactor numgpu gpucount"),
        Field::new("spread", Kind::Text, "spread"),
        Field::new("beside", Kind::Text, "beside"),
        Field::new("shares", Kind::Text, "shares"),
        Field::new("speed", Kind::Speed, "speed stepspers")
            .suggested_by("speed speedup throughput rate samples images tokens steps"),
        Field::new("factor", Kind::Number, "factor"),
    ],
    required: &[&[KIND], &[TYPE], &[SPEED, FACTOR]],
    summed: &[SPEED, FACTOR],
    has_numeric_settings: true,
    ..Schema::PLAIN
};
const KIND: usize = 0;
const TYPE: usize = 1;
const SIZE: usize = 2;
const SPREAD: usize = 3;
const BESIDE: usize = 4;
const SHARES: usize = 5;
const SPEED: usize = 6;
const FACTOR: usize = 7;

/// Adds the rows of a file to a table, and returns what there is to say about the file.
///
/// # Errors
/// If it cannot be read, a value is wrong, or two rows are for the same places.
pub fn read(path: &str, table: &mut BTreeMap<Row, f64>) -> Result<Vec<String>, TraceError> {
    Ok(read_with(path, table, &TableOptions::default())?.warnings)
}

/// Does the same as [`read`] under the user's options. This is unstable.
///
/// # Errors
/// As [`read`].
#[doc(hidden)]
pub fn read_with(
    path: &str,
    speeds: &mut BTreeMap<Row, f64>,
    options: &TableOptions,
) -> Result<Remarks, TraceError> {
    let file = InputFile::read(&input::path(path))?;
    let choices = options.choices(&SCHEMA, path)?;
    let mut examiner = Examiner::new(options.read);
    let mut table = Opening::new(&SCHEMA, &choices).open(&file)?;
    table.check_required()?;
    table.report(&mut examiner);

    let either = if table.mapping.has(SPEED) { SPEED } else { FACTOR };
    let mut line_of = BTreeMap::new();
    let mut conflicts = Vec::new();
    table.for_each(&mut examiner, |records, mapping, _| {
        let wrong = |field, problem: &str| {
            records.place().field(mapping.column_name(records, field), problem)
        };
        let (number, field) =
            match (mapping.number(records, SPEED)?, mapping.number(records, FACTOR)?) {
                (Some(speed), None) => (speed, SPEED),
                (None, Some(factor)) => (factor, FACTOR),
                (None, None) => {
                    return Err(wrong(
                        either,
                        "is empty, but a row has either a speed or a factor",
                    ));
                }
                _ => return Err(wrong(either, "a row has either a speed or a factor")),
            };
        let row = Row { is_factor: field == FACTOR, ..row(records, mapping)? };
        check(number).map_err(|problem| wrong(field, &format!("{number} {problem}")))?;

        let (line, problem) = (records.rows.line(), "an earlier row is for the same places");
        if let Some(&earlier_line) = line_of.get(&row) {
            conflicts.push(Conflict { line, earlier_line, field, problem: problem.to_owned() });
        } else if let Entry::Vacant(entry) = speeds.entry(row.clone()) {
            entry.insert(number);
            line_of.insert(row, line);
        } else {
            return Err(wrong(field, &format!("{problem}, in another file")));
        }
        Ok(())
    })?;
    table.refuse_conflicts(conflicts, &mut examiner)?;

    let mut remarks = Remarks::of(examiner);
    // A misspelled `size` or `spread` changes what the rows mean.
    remarks.warn_of_unread_columns();
    Ok(remarks)
}

fn row(records: &Records<'_>, mapping: &Mapping) -> Result<Row, TraceError> {
    let name = |field| mapping.name(records, field).filter(|it| it != "*").map(String::from);
    let wrong = |field, problem| Err(mapping.error(records, field, problem));
    let span = match name(SPREAD).map(|it| it.to_lowercase()).as_deref() {
        None => None,
        Some("0" | "0.0" | "false" | "no") => Some(Span::Machine),
        Some("1" | "1.0" | "true" | "machines") => Some(Span::Machines),
        Some("2" | "2.0" | "racks") => Some(Span::Racks),
        Some(_) => return wrong(SPREAD, "is none of `no`, `machines` and `racks`, or 0 to 2"),
    };
    let beside = mapping.name(records, BESIDE).map(|_| name(BESIDE));
    let shared = match name(SHARES).map(|it| it.to_lowercase()).as_deref() {
        None => None,
        Some(_) if beside.is_none() => return wrong(SHARES, "needs a neighbour in `beside`"),
        Some("machine") => Some(Shared::Machine),
        Some("gpu") => Some(Shared::Gpu),
        Some(_) => return wrong(SHARES, "is neither `machine` nor `gpu`"),
    };
    let size =
        match name(SIZE).map_or(Ok(None), |_| mapping.amount(records, SIZE))?.map(u32::try_from) {
            None => None,
            Some(Ok(size)) => Some(size),
            Some(Err(_)) => return wrong(SIZE, "is too large"),
        };
    Ok(Row {
        kind: name(KIND),
        machine_type: name(TYPE),
        size,
        span,
        beside,
        shared,
        is_factor: false,
    })
}
