//! Parquet files, decoded column by column in batches of rows.

use std::panic::{AssertUnwindSafe, catch_unwind};

use parquet::basic::{ConvertedType, LogicalType, TimeUnit};
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::data_type::DataType;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::schema::types::ColumnDescriptor;

use super::{LIST_SEPARATOR, Rows, Value, arrow_schema};
use crate::error::{TraceError, one_line};
use crate::input::InputFile;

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
        let reader = reader
            .map_err(|problem| TraceError::Unreadable { file: file.label.to_string(), problem })?;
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
        let unit = self.unit;
        let int = |number: i64| match ns_each {
            None if let Some(unit) = unit => Value::Float(number as f64 * unit),
            Some(1) => Value::Instant(number / 1000),
            Some(ns) => Value::Instant(number.saturating_mul(ns / 1000)),
            None if is_decimal => decimal(number as f64),
            None => Value::Int(number),
        };
        let of_bytes = |bytes: &[u8], texts: &mut String| {
            if let (ConvertedType::INTERVAL, (&[[0, 0, 0, 0], days, ms], _)) =
                (about.converted_type(), bytes.as_chunks())
            {
                let [days, ms] = [days, ms].map(|it| f64::from(u32::from_le_bytes(it)));
                return Field::Plain(Value::Float(days * 86_400.0 + ms / 1e3));
            }
            if is_decimal {
                let sign = -f64::from(bytes.first().is_some_and(|byte| *byte >= 0x80));
                let digits = bytes.iter().fold(sign, |sum, byte| sum * 256.0 + f64::from(*byte));
                return Field::Plain(decimal(digits));
            }
            let from = texts.len();
            texts.push_str(
                &str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Into::into),
            );
            Field::Text(from, texts.len())
        };
        let (plain, of) = (Field::Plain, (about, count));
        match &mut reader {
            ColumnReader::BoolColumnReader(it) => {
                self.decode(it, of, |flag, _| plain(Value::Int(i64::from(*flag))))
            }
            ColumnReader::Int32ColumnReader(it) => {
                self.decode(it, of, |number, _| plain(int(i64::from(*number))))
            }
            ColumnReader::Int64ColumnReader(it) => self.decode(it, of, |it, _| plain(int(*it))),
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
                    return Some(Err(TraceError::BrokenOff { file, line, problem }));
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

    fn stated_count(&self) -> Option<u64> {
        u64::try_from(self.reader.metadata().file_metadata().num_rows()).ok()
    }
}
