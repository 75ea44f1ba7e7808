//! Rows of a table with named columns, whether the file is CSV, JSON or Parquet.
//!
//! The file's first bytes tell its kind. Nested fields are columns with dots in their names, and a list is a text with
//! [`LIST_SEPARATOR`](crate::rows::LIST_SEPARATOR) between its items. In errors, the line of a Parquet file or a JSON array is the number of the row.

#[cfg(feature = "parquet")]
mod arrow_schema;
mod converted;
mod json;
#[cfg(feature = "parquet")]
mod parquet;

use std::collections::BTreeSet;

use crate::progress::{Step, Total};
use crate::rows::{FIELD_BYTES_MAX, Layout, Rows, Value, plain, rounded, too_long};

pub use self::converted::{Converted, ConvertedRow};
pub use self::json::parse as parse_json;
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::place::Place;
use warnings::{Problem, problem};

use crate::input::InputFile;
use crate::table::AnyTable;

/// Most rows of a table. Our own limit, that of the tasks in a history.
const ROW_COUNT_MAX: u64 = traces_model::submissions::TASK_COUNT_MAX;

/// A table that is being read.
pub struct Records<'a> {
    /// The file of the table.
    pub file: &'a InputFile,
    /// The rows, at the current one.
    pub rows: Box<dyn Rows + 'a>,
    /// Texts that stand for numbers in this format.
    pub stand_ins: &'static [(&'static str, f64)],
    /// The columns that somebody has asked for.
    wanted: BTreeSet<usize>,
}

impl<'a> Records<'a> {
    /// Opens a file as the kind of table that its first bytes tell.
    pub fn open(file: &'a InputFile, layout: &Layout<'_>) -> Result<Self, TraceError> {
        let unreadable = |problem| TraceError::Unreadable { file: file.label.to_string(), problem };
        let rows: Box<dyn Rows> = if let Some(long) = file.long_text() {
            Box::new(AnyTable::open_long(file, long, layout)?)
        } else if let Some(bytes) = file.parquet()? {
            #[cfg(feature = "parquet")]
            {
                Box::new(parquet::Parquet::open(file, bytes)?)
            }
            #[cfg(not(feature = "parquet"))]
            {
                drop(bytes);
                return Err(unreadable(crate::rows::NO_PARQUET.into()));
            }
        } else {
            let text = file.text()?;
            match text.bytes.trim_ascii_start().first() {
                Some(b'{' | b'[') => Box::new(json::Json::open(file, text)?),
                _ => Box::new(AnyTable::open(file, text, layout)?),
            }
        };
        if let Some(count) = rows.stated_count().filter(|&count| count > ROW_COUNT_MAX) {
            return Err(unreadable(
                format!("it has {count} rows, more than {ROW_COUNT_MAX}").into(),
            ));
        }
        if let Some(name) = rows.names().iter().find(|name| name.len() > FIELD_BYTES_MAX) {
            return Err(unreadable(
                format!("the column name {}", too_long(name, FIELD_BYTES_MAX)).into(),
            ));
        }
        Ok(Self::of(file, rows))
    }

    /// Opens one sheet of a workbook.
    pub(crate) fn of_sheet(
        file: &'a InputFile,
        sheet: &str,
        layout: &Layout<'_>,
    ) -> Result<Self, TraceError> {
        Ok(Self::of(file, Box::new(AnyTable::open(file, file.text_of_sheet(sheet)?, layout)?)))
    }

    /// Iterates over the positions of the columns that nobody has asked for.
    pub(crate) fn unread(&self) -> impl Iterator<Item = usize> {
        (0..self.rows.names().len()).filter(|column| !self.wanted.contains(column))
    }

    fn check_lengths(&self) -> Result<(), TraceError> {
        if self.rows.length_bound() <= FIELD_BYTES_MAX {
            return Ok(());
        }
        for &column in &self.wanted {
            if let Value::Text(text) = self.rows.get(column)
                && text.len() > FIELD_BYTES_MAX
            {
                return Err(self.error(column, too_long(text, FIELD_BYTES_MAX)));
            }
        }
        Ok(())
    }

    /// Makes a table of rows that the caller reads from a file.
    pub fn of(file: &'a InputFile, rows: Box<dyn Rows + 'a>) -> Self {
        Self { file, rows, stand_ins: &[], wanted: BTreeSet::new() }
    }

    /// Names the columns that nobody has asked for.
    pub fn report_unread(&self, examiner: &mut Examiner) {
        examiner
            .tell_unread(&self.file.label, self.unread().map(|column| &*self.rows.names()[column]));
    }

    /// Makes the columns readable that nobody has asked for, and returns their positions.
    pub fn want_unread(&mut self) -> Vec<usize> {
        let unread: Vec<usize> = self.unread().collect();
        unread.iter().for_each(|&column| self.rows.want(column));
        unread
    }

    /// Marks a column as one that is read.
    pub(crate) fn take(&mut self, column: usize) {
        self.rows.want(column);
        self.wanted.insert(column);
    }

    /// Whether the line that was taken for the header looks like a row of data.
    pub fn lacks_header(&self) -> bool {
        let names = self.rows.names();
        let number_count = names
            .iter()
            .filter(|name| name.starts_with(|sign: char| sign.is_ascii_digit()))
            .count();
        number_count > 0 && 2 * number_count >= names.len()
    }

    /// Finds a column for reading. Letter case and signs matter only if they tell two columns apart.
    pub fn column(&mut self, name: &str) -> Result<Option<usize>, TraceError> {
        let names = self.rows.names();
        let find = |is_it: &dyn Fn(&str) -> bool| {
            (0..names.len()).filter(|&at| is_it(&names[at])).collect::<Vec<_>>()
        };
        let wanted = plain(name);
        let mut found = find(&|it| it == name);
        if found.is_empty() && !wanted.is_empty() {
            found = find(&|it| plain(it) == wanted);
        }
        match found[..] {
            [] => Ok(None),
            [column] => {
                self.take(column);
                Ok(Some(column))
            }
            [..] => Err(self.place().field(name, "this column is there twice")),
        }
    }

    /// Finds a column that the table has to have.
    pub fn required_column(&mut self, name: &str) -> Result<usize, TraceError> {
        self.column(name)?.ok_or_else(|| self.lacks(name, Problem::default()))
    }

    /// Returns the file and the line of the current row.
    pub fn place(&self) -> Place {
        Place { file: self.file.label.clone(), line: self.rows.line() }
    }

    /// Returns an error about a column of the current row.
    pub fn error(&self, column: usize, problem: impl Into<Problem>) -> TraceError {
        self.place().field(&self.rows.names()[column], problem)
    }

    /// Returns the error for a column that is not there, with those that are.
    pub fn lacks(&self, name: &str, advice: Problem) -> TraceError {
        let names: Vec<String> = self.rows.names().iter().take(30).map(|it| quoted(it)).collect();
        let among =
            problem!(UnclearColumn, "there is no such column among {columns}", columns = names);
        let problem = match self.rows.names() {
            [] => "there is no such column: the table is empty".into(),
            _ if self.lacks_header() => {
                problem!(
                    "{among}, which look like values, so the header may be missing{advice}",
                    among,
                    advice
                )
            }
            [only]
                if only
                    .split(|letter: char| !letter.is_alphanumeric() && letter != '_')
                    .count()
                    > 2 =>
            {
                problem!(
                    "{among}; the header is one column, so check that its separator is a comma, a semicolon, a tab, `|` or blanks",
                    among
                )
            }
            _ => problem!("{among}{advice}", among, advice),
        };
        self.place().field(name, problem)
    }

    /// Returns a field of the current row, which is missing if the table lacks the column.
    pub fn value(&self, column: Option<usize>) -> Value<'_> {
        column.map_or(Value::Missing, |column| self.rows.get(column))
    }

    /// Returns a value as a finite number; `None` if it is none.
    #[inline]
    pub fn as_number(&self, value: Value<'_>) -> Option<f64> {
        let number = match value {
            Value::Missing | Value::Instant(_) => None,
            Value::Text(text) => self
                .rows
                .number(text)
                .or_else(|| self.stand_ins.iter().find(|it| it.0 == text).map(|it| it.1)),
            Value::Int(number) => Some(number as f64),
            Value::Float(number) | Value::Duration(number) => Some(number),
        };
        number.filter(|number| number.is_finite())
    }

    /// Returns a number; `None` if it is missing.
    pub fn number(&self, column: Option<usize>) -> Result<Option<f64>, TraceError> {
        let (value, Some(column)) = (self.value(column).stated(), column) else { return Ok(None) };
        match self.as_number(value) {
            None if value != Value::Missing => {
                Err(self.error(column, format!("{} is not a number", value.quoted())))
            }
            number => Ok(number),
        }
    }

    /// Returns a whole number, exactly; `None` if it is missing.
    pub fn integer(&self, column: Option<usize>) -> Result<Option<i64>, TraceError> {
        let (value, Some(column)) = (self.value(column).stated(), column) else { return Ok(None) };
        let exact = match value {
            Value::Missing => return Ok(None),
            Value::Int(number) => Some(number),
            // A spreadsheet that writes an id with an exponent has rounded it.
            Value::Text(text) if text.contains(['e', 'E']) => None,
            Value::Text(text) if let Ok(number) = text.parse() => Some(number),
            Value::Text(_) | Value::Float(_) | Value::Instant(_) | Value::Duration(_) => {
                self.as_number(value).filter(|it| it.fract() == 0.0).map(rounded)
            }
        };
        let wrong = || self.error(column, format!("{} is not a whole number", value.quoted()));
        exact.map(Some).ok_or_else(wrong)
    }

    /// Calls `each` for every row, and lets the examiner decide about wrong ones.
    pub fn for_each(
        &mut self,
        examiner: &mut Examiner,
        mut each: impl FnMut(&Self, &mut Examiner) -> Result<(), TraceError>,
    ) -> Result<(), TraceError> {
        examiner.open(&self.file.label);
        let total = self
            .rows
            .bytes_read()
            .map(|bytes| bytes.end as u64)
            .or_else(|| self.rows.stated_count());
        let step = Step::begin(
            format!("reading {}", self.file.label),
            total.map_or(Total::Unknown("rows"), Total::Known),
        );
        let mut count = 0;
        while let Some(row) = self.rows.advance() {
            count += 1;
            step.set(self.rows.bytes_read().map_or(count, |bytes| bytes.start as u64));
            if count > ROW_COUNT_MAX {
                let problem = format!("it has more than {ROW_COUNT_MAX} rows");
                return Err(TraceError::Unreadable {
                    file: self.file.label.to_string(),
                    problem: problem.into(),
                });
            }
            let done = row.and_then(|()| self.check_lengths()).and_then(|()| each(self, examiner));
            examiner.admit(done)?;
        }
        self.rows.report(examiner);
        Ok(())
    }
}
