//! Tables of speeds. `docs/reference/speed-rules.md` has the columns.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use crate::job_fields::BESIDE_JOBS;

pub use traces_model::speeds::{Profile, Row, Shared, Span, WorkUnit, check};

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_tables::input::{self, InputFile};
use traces_tables::mapped::mapping::Mapping;
use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{Conflict, Field, Opening, Schema, TableOptions};
use traces_tables::records::Records;

use crate::remarks::Remarks;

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
    ..BESIDE_JOBS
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
pub fn read(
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
        let mut row = row(records, mapping)?;
        row.is_factor = field == FACTOR;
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
