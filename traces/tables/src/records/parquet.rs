//! Parquet files, decoded column by column in batches of rows.

use std::fmt::{Display, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};

use parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::DataType;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::schema::types::ColumnDescriptor;
use traces_model::error::{TraceError, one_line};

use super::arrow_schema;
use crate::input::InputFile;
use crate::rows::{LIST_SEPARATOR, Rows, Value};

const BATCH_ROW_COUNT: usize = 4096;

/// Levels that writers put around the items of a list.
const LIST_LEVELS: [&str; 5] = ["list", "element", "item", "array", "bag"];

pub(super) struct Parquet<'a> {
    file: &'a InputFile,
    reader: SerializedFileReader<bytes::Bytes>,
    names: Vec<String>,
    /// `None` for a column that nobody wants.
    columns: Vec<Option<Column>>,
    durations: Vec<(String, f64)>,
    next_group: usize,
    left_in_group: usize,
    /// Rows in the batch, and how many of them were read.
    batch: (usize, usize),
    line: u64,
}

#[derive(Default)]
struct Column {
    reader: Option<ColumnReader>,
    /// The unit of a duration, in seconds.
    unit: Option<f64>,
    fields: Vec<Field>,
    texts: String,
}

#[derive(Clone, Copy)]
enum Field {
    Plain(Value<'static>),
    /// A range of [`Column::texts`].
    Text(usize, usize),
}

/// Turns the library's panics on damaged files into errors.
fn guarded<T>(work: impl FnOnce() -> Result<T, ParquetError>) -> Result<T, String> {
    match catch_unwind(AssertUnwindSafe(work)) {
        Ok(done) => done.map_err(|error| {
            one_line(&format!("damaged, or written in a way that is not read: {error}"))
        }),
        Err(_) => Err("damaged".to_owned()),
    }
}

impl<'a> Parquet<'a> {
    pub(super) fn open(file: &'a InputFile, bytes: Vec<u8>) -> Result<Self, TraceError> {
        let reader = guarded(|| SerializedFileReader::new(bytes::Bytes::from(bytes)));
        let reader = reader.map_err(|problem| TraceError::Unreadable {
            file: file.label.to_string(),
            problem: problem.into(),
        })?;
        let name = |column: &ColumnDescriptor| {
            let parts = column.path().parts().iter().map(String::as_str).enumerate();
            let parts = parts.filter(|(at, part)| *at == 0 || !LIST_LEVELS.contains(part));
            parts.map(|(_, part)| part).collect::<Vec<_>>().join(".")
        };
        let schema = reader.metadata().file_metadata().schema_descr();
        let names: Vec<String> = schema.columns().iter().map(|it| name(it)).collect();
        let columns = names.iter().map(|_| None).collect();
        let mut about =
            reader.metadata().file_metadata().key_value_metadata().into_iter().flatten();
        let schema = about.find(|it| it.key == "ARROW:schema").and_then(|it| it.value.as_deref());
        let (durations, batch) =
            (schema.and_then(arrow_schema::durations).unwrap_or_default(), (0, 0));
        Ok(Self {
            file,
            reader,
            names,
            columns,
            durations,
            next_group: 0,
            left_in_group: 0,
            batch,
            line: 0,
        })
    }

    /// Decodes the next batch, and returns its number of rows.
    fn fill(&mut self) -> Result<usize, ParquetError> {
        while self.left_in_group == 0 {
            if self.next_group >= self.reader.num_row_groups() {
                return Ok(0);
            }
            let group = self.reader.get_row_group(self.next_group)?;
            self.left_in_group = usize::try_from(group.metadata().num_rows())?;
            self.next_group += 1;
            for (at, column) in self.columns.iter_mut().enumerate() {
                if let Some(column) = column {
                    column.reader = Some(group.get_column_reader(at)?);
                }
            }
        }
        let count = self.left_in_group.min(BATCH_ROW_COUNT);
        self.left_in_group -= count;
        let schema = self.reader.metadata().file_metadata().schema_descr();
        for (column, about) in self.columns.iter_mut().zip(schema.columns()) {
            column.as_mut().map_or(Ok(()), |column| column.fill(about, count))?;
        }
        Ok(count)
    }
}

impl Column {
    fn fill(&mut self, about: &ColumnDescriptor, count: usize) -> Result<(), ParquetError> {
        let Some(mut reader) = self.reader.take() else { return Ok(()) };
        let is_decimal = about.converted_type() == ConvertedType::DECIMAL;
        let decimal = |digits: f64| Value::Float(digits / 10_f64.powi(about.type_scale()));
        let ns_each = match (about.logical_type_ref(), about.converted_type()) {
            (Some(LogicalType::Timestamp(time)), _) if time.unit == TimeUnit::NANOS => Some(1),
            (_, ConvertedType::TIMESTAMP_MICROS) => Some(1000),
            (_, ConvertedType::TIMESTAMP_MILLIS) => Some(1_000_000),
            (_, ConvertedType::DATE) => Some(86_400_000_000_000),
            _ => None,
        };
        // Libraries take `00:10:00` in a csv file for a time of day.
        let unit = self.unit.or(match (about.logical_type_ref(), about.converted_type()) {
            (Some(LogicalType::Time(time)), _) if time.unit == TimeUnit::NANOS => Some(1e-9),
            (_, ConvertedType::TIME_MICROS) => Some(1e-6),
            (_, ConvertedType::TIME_MILLIS) => Some(1e-3),
            _ => None,
        });
        let text = |text: &dyn Display, texts: &mut String| {
            let from = texts.len();
            let _ = write!(texts, "{text}");
            Field::Text(from, texts.len())
        };
        // A whole number may be an id, which has to keep all its digits.
        let exact = |number: i128, texts: &mut String| match i64::try_from(number) {
            _ if is_decimal && about.type_scale() != 0 => Field::Plain(decimal(number as f64)),
            Ok(number) => Field::Plain(Value::Int(number)),
            Err(_) => text(&number, texts),
        };
        let int = |number: i64, texts: &mut String| match (ns_each, about.converted_type()) {
            (None, _) if let Some(unit) = unit => {
                Field::Plain(Value::Duration(number as f64 * unit))
            }
            (Some(1), _) => Field::Plain(Value::Instant(number / 1000)),
            (Some(ns), _) => Field::Plain(Value::Instant(number.saturating_mul(ns / 1000))),
            (None, ConvertedType::UINT_32) => exact((number & 0xffff_ffff).into(), texts),
            (None, ConvertedType::UINT_64) => exact(number.cast_unsigned().into(), texts),
            (None, _) => exact(number.into(), texts),
        };
        let of_bytes = |bytes: &[u8], texts: &mut String| {
            if let (ConvertedType::INTERVAL, (&[months, days, ms], _)) =
                (about.converted_type(), bytes.as_chunks())
            {
                let [months, days, ms] =
                    [months, days, ms].map(|it| f64::from(u32::from_le_bytes(it)));
                // A month has 30 days in DuckDB and PostgreSQL, which write such intervals.
                return Field::Plain(Value::Duration((months * 30.0 + days) * 86_400.0 + ms / 1e3));
            }
            match (about.logical_type_ref(), bytes) {
                _ if is_decimal => {
                    let sign = -i128::from(bytes.first().is_some_and(|byte| *byte >= 0x80));
                    let add = |sum: i128, byte: &u8| {
                        sum.saturating_mul(256).saturating_add((*byte).into())
                    };
                    exact(bytes.iter().fold(sign, add), texts)
                }
                (Some(LogicalType::Float16), &[low, high]) => {
                    Field::Plain(Value::Float(half_precision(u16::from_le_bytes([low, high]))))
                }
                (Some(LogicalType::Uuid), _) if let Ok(bytes) = bytes.try_into() => {
                    let mut digits = format!("{:032x}", u128::from_be_bytes(bytes));
                    [20, 16, 12, 8].into_iter().for_each(|at| digits.insert(at, '-'));
                    text(&digits, texts)
                }
                // Escaping keeps different bytes different.
                _ => match str::from_utf8(bytes) {
                    Ok(own) => text(&own, texts),
                    Err(_) => text(&bytes.escape_ascii(), texts),
                },
            }
        };
        let (plain, of) = (Field::Plain, (about, count));
        match &mut reader {
            ColumnReader::BoolColumnReader(it) => {
                self.decode(it, of, |flag, _| plain(Value::Int(i64::from(*flag))))
            }
            ColumnReader::Int32ColumnReader(it) => {
                self.decode(it, of, |number, texts| int(i64::from(*number), texts))
            }
            ColumnReader::Int64ColumnReader(it) => self.decode(it, of, |it, texts| int(*it, texts)),
            ColumnReader::Int96ColumnReader(it) => {
                self.decode(it, of, |time, _| plain(Value::Instant(time.to_micros())))
            }
            ColumnReader::FloatColumnReader(it) => {
                self.decode(it, of, |number, _| plain(Value::Float(f64::from(*number))))
            }
            ColumnReader::DoubleColumnReader(it) => {
                self.decode(it, of, |number, _| plain(Value::Float(*number)))
            }
            ColumnReader::ByteArrayColumnReader(it) => {
                self.decode(it, of, |bytes, texts| of_bytes(bytes.data(), texts))
            }
            ColumnReader::FixedLenByteArrayColumnReader(it) => {
                self.decode(it, of, |bytes, texts| of_bytes(bytes.data(), texts))
            }
        }?;
        self.reader = Some(reader);
        Ok(())
    }

    fn decode<T: DataType>(
        &mut self,
        reader: &mut ColumnReaderImpl<T>,
        (about, count): (&ColumnDescriptor, usize),
        field: impl Fn(&T::T, &mut String) -> Field,
    ) -> Result<(), ParquetError> {
        let (mut defined, mut repeated, mut values) = (Vec::new(), Vec::new(), Vec::new());
        let (read, _, level_count) =
            reader.read_records(count, Some(&mut defined), Some(&mut repeated), &mut values)?;
        self.fields.clear();
        self.texts.clear();
        let mut values = values.iter();
        for at in 0..level_count {
            let is_there = defined.get(at).is_none_or(|&level| level == about.max_def_level());
            let from = self.texts.len();
            let goes_on = repeated.get(at).is_some_and(|&level| level > 0);
            if goes_on {
                self.texts.push(LIST_SEPARATOR);
            }
            let value = is_there.then(|| values.next()).flatten();
            let value = value.map_or(Field::Plain(Value::Missing), |it| field(it, &mut self.texts));
            if about.max_rep_level() == 0 {
                self.fields.push(value);
                continue;
            }
            if let Field::Plain(value) = value {
                self.texts.push_str(&value.text().unwrap_or_default());
            }
            match self.fields.last_mut() {
                Some(Field::Text(_, end)) if goes_on => *end = self.texts.len(),
                _ => self.fields.push(Field::Text(from, self.texts.len())),
            }
        }
        if (read, self.fields.len()) != (count, count) {
            return Err(ParquetError::EOF(format!("column {} lacks rows", about.path())));
        }
        Ok(())
    }
}

/// Decodes a binary16 of IEEE 754.
fn half_precision(bits: u16) -> f64 {
    let (exponent, fraction) = (i32::from(bits >> 10 & 0x1f), f64::from(bits & 0x3ff) / 1024.0);
    let size = match exponent {
        0 => libm::scalbn(fraction, -14),
        31 if fraction == 0.0 => f64::INFINITY,
        31 => f64::NAN,
        _ => libm::scalbn(1.0 + fraction, exponent - 15),
    };
    if bits >> 15 == 0 { size } else { -size }
}

impl Rows for Parquet<'_> {
    fn names(&self) -> &[String] {
        &self.names
    }

    fn want(&mut self, column: usize) {
        let unit = self.durations.iter().find(|it| it.0 == self.names[column]).map(|it| it.1);
        self.columns[column].get_or_insert_default().unit = unit;
    }

    fn advance(&mut self) -> Option<Result<(), TraceError>> {
        if self.batch.1 == self.batch.0 {
            self.batch = (0, 0);
            match guarded(|| self.fill()) {
                Ok(0) => return None,
                Ok(count) => self.batch.0 = count,
                Err(problem) => {
                    (self.next_group, self.left_in_group) = (usize::MAX, 0);
                    let (file, line) = (self.file.label.to_string(), self.line + 1);
                    return Some(Err(TraceError::BrokenOff {
                        file,
                        line,
                        problem: problem.into(),
                    }));
                }
            }
        }
        self.batch.1 += 1;
        self.line += 1;
        Some(Ok(()))
    }

    fn get(&self, column: usize) -> Value<'_> {
        let Some(column) = &self.columns[column] else { return Value::Missing };
        match column.fields[self.batch.1 - 1] {
            Field::Plain(value) => value,
            Field::Text(from, to) if from == to => Value::Missing,
            Field::Text(from, to) => Value::Text(&column.texts[from..to]),
        }
    }

    fn line(&self) -> u64 {
        self.line.max(1)
    }

    fn has_types(&self) -> bool {
        true
    }

    fn stated_count(&self) -> Option<u64> {
        u64::try_from(self.reader.metadata().file_metadata().num_rows()).ok()
    }
}
