//! Tables of values over time: a column of times, and one for each series.
//!
//! `carbon` finds the column and the unit of a carbon intensity, and `spot` the column of each spot type.
//! `clock` puts the rows on the trace's clock.

pub mod carbon;
pub(crate) mod clock;
pub mod spot;

use cell::cost::Series;
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_tables::input::{self, InputFile};
use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{
    Choice, Conflict, Field, Opening, Schema, Table, TableOptions, is_known, with_date_order,
};
use warnings::{Note, problem};

use crate::job_fields::BESIDE_JOBS;
use crate::remarks::Remarks;

pub(crate) const TIME_FIELD: Field =
    Field::new("time", Kind::Instant, "time timestamp datetime datetimeutc date")
        .or_tentatively("timeutc timestamputc utctime dateutc pointtime")
        .suggested_by("time timestamp datetime date from start period hour utc");
const TIME: usize = 0;

/// A table with any number of series, which a replay knows as the supply of spot machines.
const SCHEMA: Schema =
    Schema { prefix: "spot.", fields: &[TIME_FIELD], required: &[&[TIME]], ..BESIDE_JOBS };

/// Most series of a table. Our own limit, that of the types in a catalogue.
const SERIES_COUNT_MAX: usize = crate::machines::catalogue::TYPE_COUNT_MAX;

/// How a series is read.
#[derive(Clone, Debug, Default)]
pub struct SeriesOptions {
    /// The columns, and whether wrong rows are skipped.
    pub table: TableOptions,
    /// The date in the table at which the trace's clock begins.
    pub start: Option<String>,
}

/// The values of all series at one time.
struct Sample {
    time_us: u64,
    line: u64,
    values: Vec<f64>,
}

/// The rows of a table, in the order of their times.
struct Samples {
    rows: Vec<Sample>,
    /// What to say if the times look like a spreadsheet's day numbers.
    day_number_advice: Option<Note>,
}

/// A column, and the name of the series that it holds.
struct NamedColumn {
    series: String,
    column: String,
}

/// Decides which columns of a table are read.
type ChooseColumns<'a> =
    &'a dyn Fn(&mut Table<'_>, &mut Examiner) -> Result<Vec<NamedColumn>, TraceError>;

fn read_numbers(
    path: &str,
    history: &History,
    options: &SeriesOptions,
    choices: &[Choice<'_>],
    choose_columns: ChooseColumns<'_>,
) -> Result<(Vec<(String, Series)>, Remarks), TraceError> {
    let file = InputFile::read(&input::path(path))?;
    let mut examiner = Examiner::new(options.table.read);
    let (columns, mut samples) = with_date_order(&mut examiner, |order, examiner| {
        let mut table = Opening { order, ..Opening::new(&SCHEMA, choices) }.open(&file)?;
        table.check_required()?;
        let columns = choose_columns(&mut table, examiner)?;
        let mut written = table.mapping.written(&table.records);
        let mut fields = Vec::new();
        for NamedColumn { series, column } in &columns {
            fields.push(table.mapping.add(
                Field::new("count", Kind::Number, ""),
                column,
                &mut table.records,
            )?);
            written += &format!(",{}{series}={column}", SCHEMA.prefix);
        }
        table.report_columns_as(&written, examiner);
        Ok((columns, read_samples(&mut table, &fields, None, examiner)?))
    })?;

    let mut remarks = Remarks::of(examiner);
    // A table of supply has a row only where the supply changes, so a long time without rows is no gap.
    clock::set(&mut samples, &file, history, options, &mut remarks.warnings)?
        .warn_of_early_end(&mut remarks.warnings);
    let all = columns
        .into_iter()
        .enumerate()
        .map(|(position, column)| (column.series, series_of(&samples, position)));
    Ok((all.collect(), remarks))
}

fn series_of(samples: &Samples, position: usize) -> Series {
    Series(samples.rows.iter().map(|sample| (sample.time_us, sample.values[position])).collect())
}

/// A column that may be a series.
struct ValueColumn {
    name: String,
    /// A hash of all its values.
    digest: u64,
}

/// Returns the unread columns in which some value is a number, and those whose name says that they should have numbers.
fn value_columns(
    table: &Table<'_>,
    is_expected: &dyn Fn(&str) -> bool,
) -> Result<Vec<ValueColumn>, TraceError> {
    let mut table = table.reopen()?;
    let names = table.records.rows.names().to_vec();
    let mut columns = table.records.want_unread();
    columns.retain(|&column| {
        let name = &names[column];
        // pandas writes its index under these names.
        let is_index =
            name.is_empty() || name.starts_with("Unnamed: ") || name.starts_with("__index_level_");
        !is_index && !is_known(&[TIME_FIELD], &[], name)
    });
    if columns.len() > SERIES_COUNT_MAX {
        let problem = format!("it has more than {SERIES_COUNT_MAX} columns");
        return Err(TraceError::Unreadable {
            file: table.records.file.label.to_string(),
            problem: problem.into(),
        });
    }

    // The error about a wrong value in the only column says more than "no values".
    let mut has_number: Vec<bool> =
        columns.iter().map(|&column| columns.len() == 1 || is_expected(&names[column])).collect();
    let mut has_row = false;
    let mut digests = vec![0; columns.len()];
    table.for_each(
        &mut Examiner::new(traces_model::doctor::ReadOptions { lenient: true }),
        |records, _, _| {
            has_row = true;
            for (position, &column) in columns.iter().enumerate() {
                let value = records.rows.get(column);
                let text = value.text().unwrap_or_default();
                let has_unit =
                    || text.starts_with(|c: char| c.is_ascii_digit()) && text.ends_with("Wh");
                has_number[position] |= records.as_number(value).is_some() || has_unit();
                digests[position] =
                    xxhash_rust::xxh3::xxh3_64_with_seed(text.as_bytes(), digests[position]);
            }
            Ok(())
        },
    )?;
    let numeric = (0..columns.len()).filter(|&position| has_number[position] || !has_row);
    Ok(numeric
        .map(|position| ValueColumn {
            name: names[columns[position]].clone(),
            digest: digests[position],
        })
        .collect())
}

/// Reads the rows in the order of their times. The field `unit` may state a unit of carbon intensity for each row.
fn read_samples(
    table: &mut Table<'_>,
    fields: &[usize],
    unit: Option<usize>,
    examiner: &mut Examiner,
) -> Result<Samples, TraceError> {
    let mut samples = Vec::new();
    table.for_each(examiner, |records, mapping, examiner| {
        let time_us = mapping
            .amount(records, TIME)?
            .ok_or_else(|| mapping.error(records, TIME, "is empty"))?;
        // A unit in the value itself comes first.
        let unit = unit.filter(|&unit| {
            mapping.has(unit)
                && mapping
                    .text(records, fields[0])
                    .is_some_and(|text| Kind::Intensity.unit(&text).is_none())
        });
        let unit = unit.and_then(|field| {
            let known = mapping.text(records, field).and_then(|text| Kind::Intensity.unit(&text));
            if known.is_none() {
                let rows =
                    "rows whose unit is empty or unknown, so that each is read as grams per kWh";
                examiner.remark(FindingKind::UnlikelyAmount, rows, &records.place(), || {
                    mapping.value(records, field).quoted()
                });
            }
            known
        });
        let value = |&field: &usize| match mapping.number(records, field)? {
            Some(value @ 0.0..=1e6) => Ok(value * unit.map_or(1.0, |(_, size)| size)),
            Some(_) => Err(mapping.error(records, field, "needs a number from 0 to a million")),
            None => Err(mapping.error(
                records,
                field,
                problem!(
                    "has no value; to let the previous row's value hold, add {--lenient=true}"
                ),
            )),
        };
        let values = fields.iter().map(value).collect::<Result<_, _>>()?;
        samples.push(Sample { time_us, line: records.rows.line(), values });
        Ok(())
    })?;

    let mut conflicts = Vec::new();
    samples.sort_by_key(|sample| sample.time_us);
    samples.dedup_by(|later, earlier| {
        let is_same_time = later.time_us == earlier.time_us;
        if is_same_time && later.values != earlier.values {
            let problem = "an earlier row has another value for this time".to_owned();
            conflicts.push(Conflict {
                line: later.line,
                earlier_line: earlier.line,
                field: TIME,
                problem,
            });
        }
        is_same_time
    });
    table.refuse_conflicts(conflicts, examiner)?;
    if samples.is_empty() || fields.is_empty() {
        let problem = format!("it has no values{}", examiner.why_no_rows());
        return Err(TraceError::Unreadable {
            file: table.records.file.label.to_string(),
            problem: problem.into(),
        });
    }
    Ok(Samples { rows: samples, day_number_advice: table.advice_about_day_numbers(TIME) })
}
