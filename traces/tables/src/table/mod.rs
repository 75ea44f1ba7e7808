//! Tables: csv files as programs and spreadsheets save them, with or without a header.
//!
//! In: a file and the names of the wanted columns. Out: the rows one by one, their fields on
//! request, and errors that name the file, the line and the field. The module knows no trace
//! format.
//!
//! Fields are separated by commas, semicolons or tabs. Blank rows and columns, titles above a
//! header, and headers among the rows are skipped. [`Table::report`] tells the doctor about skipped
//! titles and headers.

mod any;
mod header;
mod notation;
mod record;
mod value;

use std::borrow::Cow;
use std::io::Read;
use std::str::{self, FromStr};

use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use warnings::Problem;

use crate::input::{InputFile, PIECE_BYTES, Text};
use crate::rows::is_missing;
pub(crate) use any::AnyTable;
use record::{DELIMITERS, OpenQuote, Record};

/// Maximum number of lines searched for the header, blank ones not counted. Our guess at how much
/// people write above a table.
const HEADER_LINE_MAX: usize = 20;

/// The place of a table's column names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Header {
    /// Above the rows. The columns may be in any order and among others.
    FirstLine,
    /// Nowhere: the file has the wanted columns, in their order. If it has a header nevertheless, that
    /// decides the order if it has their names. Otherwise it is skipped, or refused if it shows another order.
    None,
}

/// A table that is being read. A column is named by its index in the list of names with which the
/// table was opened.
pub struct Table<'a> {
    file: &'a InputFile,
    text: Cow<'a, [u8]>,
    /// What follows the text, if that is only a piece.
    rest: Option<Box<dyn Read + 'a>>,
    broken_off: Option<String>,
    /// The byte that ends a line.
    line_end: u8,
    /// Offset of the next line.
    next: usize,
    header: Header,
    names: &'static [&'static str],
    /// Number of columns that the file must have: the first ones of `names`.
    required: usize,
    /// Position of each column in the file; `None` where an optional one is absent.
    positions: Vec<Option<usize>>,
    /// Number of fields that each row must have.
    width: usize,
    record: Record,
    /// Line of the current record, from 1.
    line: u64,
    /// File and line of the current row.
    place: Place,
    /// Whether the end of the file, or of its undamaged part, was reached.
    ended: bool,
    /// Skipped lines: the kind of finding, the line's number, and its text.
    passed_over: Vec<(FindingKind, u64, String)>,
    /// Names in the header that nobody wants.
    unread: Vec<String>,
}

impl<'a> Table<'a> {
    /// Opens a table. The file must have the first `required` columns; the others are optional.
    pub fn open(
        file: &'a InputFile,
        header: Header,
        names: &'static [&'static str],
        required: usize,
    ) -> Result<Self, TraceError> {
        Self::of_text(file, file.text()?, header, names, required)
    }

    /// Opens a table without a header. If it is packed, it is unpacked piece by piece, and may have any length.
    pub fn open_in_pieces(
        file: &'a InputFile,
        names: &'static [&'static str],
        required: usize,
    ) -> Result<Self, TraceError> {
        let Some((piece, rest)) = file.first_piece() else {
            return Self::open(file, Header::None, names, required);
        };
        let text = Text { bytes: Cow::Owned(piece), broken_off: None };
        Ok(Self {
            rest: Some(Box::new(rest)),
            ..Self::of_text(file, text, Header::None, names, required)?
        })
    }

    /// Replaces the lines that were read by the next piece.
    fn next_piece(&mut self) {
        let Some(mut rest) = self.rest.take() else { return };
        let text = self.text.to_mut();
        text.drain(..std::mem::take(&mut self.next).min(text.len()));
        let read = match text.len() as u64 > PIECE_BYTES {
            true => Err(std::io::Error::other("a line is longer than 4 MiB")),
            false => rest.by_ref().take(PIECE_BYTES).read_to_end(text),
        };
        match read {
            Ok(length) => self.rest = (length > 0).then_some(rest),
            Err(error) => self.broken_off = Some(traces_model::error::one_line(&error.to_string())),
        }
    }

    /// Opens a table whose text was changed after it was read from the file. Lines keep their
    /// numbers.
    pub fn of_text(
        file: &'a InputFile,
        text: Text<'a>,
        header: Header,
        names: &'static [&'static str],
        required: usize,
    ) -> Result<Self, TraceError> {
        let Text { bytes: text, broken_off } = text;
        // Old programs for the Mac end lines with a carriage return alone.
        let line_end = if text.contains(&b'\n') || !text.contains(&b'\r') { b'\n' } else { b'\r' };
        let mut table = Self {
            file,
            text,
            rest: None,
            broken_off,
            line_end,
            next: 0,
            header,
            names,
            required,
            positions: (0..names.len()).map(Some).collect(),
            width: if header == Header::None { required } else { names.len() },
            record: Record::new(b','),
            line: 0,
            place: Place { file: file.label.clone(), line: 0 },
            ended: false,
            passed_over: Vec::new(),
            unread: Vec::new(),
        };
        match header {
            Header::FirstLine => table.find_header()?,
            Header::None => table.find_delimiter(),
        }
        Ok(table)
    }

    /// Finds the header and reads up to its end.
    fn find_header(&mut self) -> Result<(), TraceError> {
        let mut first = None;
        for _ in 0..HEADER_LINE_MAX {
            let Some(line) = self.next_line() else { break };
            let mut best: Option<(usize, Record, header::Header)> = None;
            for delimiter in DELIMITERS {
                let mut record = Record::new(delimiter);
                if record.split(&self.text, line.clone()).is_err() {
                    continue;
                }
                let header = header::Header::read(self.names, &record, &self.text);
                let found = header.found(self.required);
                if best.as_ref().is_none_or(|(most, ..)| found > *most) {
                    best = Some((found, record, header));
                }
            }
            let Some((found, record, header)) = best else { continue };
            if header.width == 0 {
                continue;
            }
            let title = String::from_utf8_lossy(&self.text[line]).trim().to_owned();
            if found == self.required {
                self.record = record;
                return self.take_header(header);
            }
            if first.is_none() {
                first = Some((self.line, header, title.clone()));
            }
            // Excel writes such a line for itself, to note the separator.
            if !title.to_ascii_lowercase().starts_with("sep=") {
                self.passed_over.push((FindingKind::TitleLine, self.line, quoted(&title)));
            }
        }
        if first.is_none() && self.broken_off.is_some() {
            return Err(self.break_off());
        }
        let (line, header, title) = first.unwrap_or_else(|| {
            let nothing = vec![None; self.names.len()];
            (1, header::Header { positions: nothing, repeated: None, width: 0 }, String::new())
        });
        let place = Place { file: self.file.label.clone(), line };
        let missing = header.positions.iter().position(Option::is_none).unwrap_or_default();
        let problem = match title.as_str() {
            "" => "there is no such column: the table is empty".to_owned(),
            json if json.starts_with(['{', '[']) => "this is JSON, not a table".to_owned(),
            title => format!("there is no such column in the header, {}", quoted(title)),
        };
        Err(place.field(self.names[missing], problem))
    }

    fn take_header(&mut self, header: header::Header) -> Result<(), TraceError> {
        if let Some(column) = header.repeated {
            return Err(self.last_place().field(self.names[column], "this column is there twice"));
        }
        for (at, name) in self.record.fields(&self.text).map(String::from_utf8_lossy).enumerate() {
            if !header.positions.contains(&Some(at)) && !self.unread.iter().any(|it| *it == name) {
                self.unread.push(name.into_owned());
            }
        }
        (self.positions, self.width) = (header.positions, header.width);
        Ok(())
    }

    /// Chooses the separator of a table without a header: the first that splits one of the first
    /// lines into enough fields.
    fn find_delimiter(&mut self) {
        let mut found = None;
        for _ in 0..HEADER_LINE_MAX {
            let Some(line) = self.next_line().filter(|_| found.is_none()) else { break };
            found = DELIMITERS.into_iter().map(Record::new).find_map(|mut record| {
                let is_split = record.split(&self.text, line.clone()).is_ok();
                (is_split && record.len() >= self.width).then_some(record)
            });
        }
        (self.next, self.line) = (0, 0);
        self.record = found.unwrap_or(Record::new(DELIMITERS[0]));
    }

    /// Returns the next row, or `None` after the last. After a wrong row the next one can be read;
    /// after the error of a damaged file there is no next row.
    pub fn next_row(&mut self) -> Option<Result<Row<'_>, TraceError>> {
        if self.ended {
            return None;
        }
        loop {
            let Some(line) = self.next_line() else {
                self.ended = true;
                return self.broken_off.is_some().then(|| Err(self.break_off()));
            };
            if let Err(OpenQuote) = self.record.split(&self.text, line) {
                let problem = "a quote opens and is not closed on this line".to_owned();
                return Some(Err(self.wrong_row(problem)));
            }
            match self.pass_over_header() {
                Err(error) => return Some(Err(error)),
                Ok(true) => continue,
                Ok(false) => {}
            }
            if self.record.fields(&self.text).any(|field| !field.is_empty()) {
                self.place.line = self.line;
                return Some(self.row());
            }
        }
    }

    /// Skips the current line if it is a header: a second one, as where tables were joined, or one
    /// in a table that should have none. Returns whether it was.
    fn pass_over_header(&mut self) -> Result<bool, TraceError> {
        let field = |at| self.record.field(&self.text, at).unwrap_or_default();
        let may_be = match self.header {
            Header::FirstLine => {
                let first = self.positions[0].map(field).unwrap_or_default();
                first.len() == self.names[0].len()
                    && first.eq_ignore_ascii_case(self.names[0].as_bytes())
            }
            // The first column is a number, so a line that begins with a digit above 0 is a row.
            // Some headers count the columns from 0.
            Header::None => !field(0).first().is_some_and(|byte| (b'1'..=b'9').contains(byte)),
        };
        if !may_be {
            return Ok(false);
        }
        let is_header = match self.header {
            Header::FirstLine => {
                let header = header::Header::read(self.names, &self.record, &self.text);
                let is_header = header.found(self.required) == self.required;
                if is_header {
                    self.take_header(header)?;
                }
                is_header
            }
            // Many rows begin with the time 0, and matching names is slow.
            Header::None if field(0) == b"0" => header::names_columns(&self.record, &self.text),
            Header::None if !header::names_columns(&self.record, &self.text) => false,
            Header::None => {
                let header = header::Header::read_any(self.names, &self.record, &self.text);
                let is_moved =
                    |(at, found): (usize, &Option<usize>)| found.is_some_and(|it| it != at);
                if header.found(self.required) == self.required && header.repeated.is_none() {
                    (self.positions, self.width) = (header.positions, header.width);
                } else if header.positions.iter().enumerate().any(is_moved) {
                    let (file, line, names) =
                        (self.file.label.to_string(), self.line, self.names.join(","));
                    let problem = format!(
                        "the header in line {line} has another order than {names}, and not all of these"
                    );
                    return Err(TraceError::Unreadable { file, problem: problem.into() });
                }
                true
            }
        };
        if is_header {
            let said: Vec<_> =
                self.record.fields(&self.text).map(String::from_utf8_lossy).collect();
            let said = quoted(&said.join(","));
            self.passed_over.push((FindingKind::RepeatedHeader, self.line, said));
        }
        Ok(is_header)
    }

    /// Returns the range of the next line that is not blank. Leaves out the last line of a damaged
    /// file, which may be incomplete.
    fn next_line(&mut self) -> Option<std::ops::Range<usize>> {
        loop {
            let rest = self.text.get(self.next..).unwrap_or_default();
            let end = memchr::memchr(self.line_end, rest);
            if end.is_none() && self.rest.is_some() {
                self.next_piece();
                continue;
            }
            if rest.is_empty() {
                return None;
            }
            self.line += 1;
            if end.is_none() && self.broken_off.is_some() {
                return None;
            }
            let line = self.next..self.next + end.unwrap_or(rest.len());
            self.next = line.end + 1;
            if !self.text[line.clone()].trim_ascii().is_empty() {
                return Some(line);
            }
        }
    }

    fn break_off(&self) -> TraceError {
        let problem = self.broken_off.as_deref().unwrap_or_default();
        TraceError::BrokenOff {
            file: self.file.label.to_string(),
            line: self.line.max(1),
            problem: format!("damaged, or ends early: {problem}").into(),
        }
    }

    fn wrong_row(&self, problem: String) -> TraceError {
        TraceError::Row {
            file: self.file.label.to_string(),
            line: self.line,
            problem: problem.into(),
        }
    }

    fn row(&self) -> Result<Row<'_>, TraceError> {
        let row = Row { table: self, plain: self.record.plain(&self.text) };
        let count = self.record.len();
        if count < self.width {
            let is_missing = |position: &Option<usize>| position.is_some_and(|at| at >= count);
            if let Some(column) = self.positions.iter().position(is_missing) {
                let problem = format!("missing: the row has {count} of {} fields", self.width);
                return Err(row.error(column, problem));
            }
        }
        // Spreadsheets add blank columns at the end.
        let is_blank = |at| self.record.field(&self.text, at).is_some_and(<[u8]>::is_empty);
        let width_max =
            if self.header == Header::None { self.names.len().max(self.width) } else { self.width };
        if count < self.width || !(width_max..count).all(is_blank) {
            let problem = format!("the row has {count} fields instead of {width_max}");
            return Err(self.wrong_row(problem));
        }
        Ok(row)
    }

    /// Returns whether the file has this column.
    pub fn has(&self, column: usize) -> bool {
        self.positions[column].is_some()
    }

    /// Returns a column's name.
    pub fn name(&self, column: usize) -> &'static str {
        self.names[column]
    }

    /// Returns the place of the line that was read last: before the first row, that of the header.
    pub fn last_place(&self) -> Place {
        Place { file: self.file.label.clone(), line: self.line.max(1) }
    }

    /// Reports the skipped lines and columns to the doctor.
    pub fn report(self, examiner: &mut Examiner) {
        examiner.tell_unread(&self.file.label, self.unread.iter().map(String::as_str));
        for (kind, line, said) in self.passed_over {
            let place = Place { file: self.file.label.clone(), line };
            examiner.note(kind, &place, || said);
        }
    }
}

/// One row of a table.
pub struct Row<'a> {
    table: &'a Table<'a>,
    /// The line, if it is [plain](Record::plain).
    plain: Option<&'a str>,
}

impl Row<'_> {
    /// Returns the row's file and line.
    pub fn place(&self) -> &Place {
        &self.table.place
    }

    /// Returns whether the file has this column.
    pub fn has(&self, column: usize) -> bool {
        self.table.has(column)
    }

    /// Returns an error about one of the row's fields.
    #[cold]
    pub fn error(&self, column: usize, problem: impl Into<Problem>) -> TraceError {
        self.place().field(self.table.names[column], problem)
    }

    /// Returns a field's text as written; `None` if it is blank or the column is absent.
    #[inline(always)]
    fn written(&self, column: usize) -> Result<Option<&str>, TraceError> {
        let Some(line) = self.plain else { return self.written_in_any_line(column) };
        let Table { record, positions, .. } = self.table;
        let field = positions[column].and_then(|at| record.plain_field(line, at));
        Ok(field.filter(|text| !text.is_empty()))
    }

    fn written_in_any_line(&self, column: usize) -> Result<Option<&str>, TraceError> {
        let Table { record, text, positions, .. } = self.table;
        match positions[column].and_then(|at| record.field(text, at)) {
            None | Some([]) => Ok(None),
            Some(bytes) => str::from_utf8(bytes)
                .map(Some)
                .map_err(|_| self.error(column, format!("not UTF-8: {}", lossy(bytes)))),
        }
    }

    /// Returns a field's text; `None` if it stands for a missing value, in any tool's notation, or
    /// the column is absent.
    #[inline]
    pub fn optional(&self, column: usize) -> Result<Option<&str>, TraceError> {
        let written = self.written(column)?;
        Ok(written.filter(|text| !is_missing(text.as_bytes())))
    }

    /// Returns a field's text, which must not be missing.
    #[inline]
    pub(crate) fn required(&self, column: usize) -> Result<&str, TraceError> {
        self.optional(column)?.ok_or_else(|| self.error(column, "is empty"))
    }

    /// Returns a name, which must not be blank. Notations of missing values are names here:
    /// something may well be called `none`.
    pub fn name(&self, column: usize) -> Result<&str, TraceError> {
        self.written(column)?.ok_or_else(|| self.error(column, "is empty"))
    }

    /// Returns a number's text with a decimal point; `None` if it is missing.
    #[inline]
    pub fn number(&self, column: usize) -> Result<Option<Cow<'_, str>>, TraceError> {
        let delimiter = self.table.record.delimiter();
        Ok(self.optional(column)?.map(|text| value::with_point(text, delimiter)))
    }

    /// Parses a whole number in the notation of this table.
    pub fn whole<T: FromStr>(&self, text: &str) -> Option<T> {
        value::whole(text, self.table.record.delimiter())
    }

    /// Returns a field as read by `parse`, which must not be missing. `expected` completes "is not
    /// …".
    #[inline]
    pub fn parsed<T>(
        &self,
        column: usize,
        expected: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<T, TraceError> {
        let text = self.required(column)?;
        parse(text).ok_or_else(|| self.error(column, format!("{} is not {expected}", quoted(text))))
    }

    /// Returns an unsigned integer.
    pub fn integer<T: FromStr>(&self, column: usize) -> Result<T, TraceError> {
        self.parsed(column, "an unsigned integer (of the size that fits here)", |text| {
            self.whole(text)
        })
    }

    /// Returns a time in seconds, which may be negative, in microseconds; `None` if it is missing. It is
    /// whole, or has a fraction that cannot be thousands: `6.457` may be 6457.
    pub fn whole_seconds(&self, column: usize) -> Result<Option<i64>, TraceError> {
        if self.optional(column)?.is_none() {
            return Ok(None);
        }
        let with_fraction = |text: &str| {
            let text = value::with_point(text, self.table.record.delimiter());
            let (whole, fraction) = text.split_once('.')?;
            let may_be_thousands = whole.len() <= 3 && whole != "0" && fraction.len() == 3;
            let seconds = text
                .parse::<f64>()
                .ok()
                .filter(|_| !may_be_thousands && !text.contains(['e', 'E']));
            seconds.map(|seconds| crate::rows::rounded(seconds * 1e6))
        };
        let whole = |text: &str| self.whole::<i64>(text).map(|it| it.saturating_mul(1_000_000));
        let us = self.parsed(column, "a whole number of seconds", |it| {
            whole(it).or_else(|| with_fraction(it))
        })?;
        if us.unsigned_abs() >= 1 << 53 {
            let text = quoted(self.required(column)?);
            return Err(self.error(column, format!("{text} is too large for seconds")));
        }
        Ok(Some(us))
    }

    /// Returns a time in seconds, which may be negative and have a fraction, in microseconds; `None`
    /// if it is missing. Scientific notation is refused: a spreadsheet that writes a time that way has
    /// rounded it.
    pub fn seconds(&self, column: usize) -> Result<Option<i64>, TraceError> {
        let Some(text) = self.number(column)? else { return Ok(None) };
        if self.whole::<i64>(&text).is_some() {
            return self.whole_seconds(column);
        }
        let problem =
            || self.error(column, format!("{} is not a number of seconds", quoted(&text)));
        value::micros(&text).map(Some).ok_or_else(problem)
    }

    /// Returns what `of` makes of a small integer. `expected` completes "is not …".
    pub fn code<T>(
        &self,
        column: usize,
        expected: &str,
        of: impl Fn(u8) -> Option<T>,
    ) -> Result<T, TraceError> {
        self.parsed(column, expected, |text| self.whole(text).and_then(&of))
    }
}

fn lossy(bytes: &[u8]) -> String {
    quoted(&String::from_utf8_lossy(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: &[&str] = &["a", "b", "c"];

    /// Returns the rows of a table as `LINE:A,C`, and wrong rows as their error; or why the table
    /// cannot be opened.
    fn read(text: &'static str, header: Header) -> Result<Vec<String>, String> {
        let file = InputFile::embedded("f.csv", text.as_bytes());
        let mut table =
            Table::open(&file, header, NAMES, if header == Header::None { 3 } else { 2 })
                .map_err(|error| error.to_string())?;
        let mut rows = Vec::new();
        while let Some(row) = table.next_row() {
            let text = row.and_then(|row| {
                let c = row.optional(2)?.unwrap_or("-").to_owned();
                Ok(format!("{}:{},{c}", row.place().line, row.required(0)?))
            });
            rows.push(text.unwrap_or_else(|error| error.to_string()));
        }
        Ok(rows)
    }

    #[test]
    fn rows_have_their_lines_whatever_ends_them() {
        let check = |text, expected: &[&str]| {
            assert_eq!(read(text, Header::None).unwrap(), expected, "{text:?}");
        };
        check("1,2,3\n4,5,6\n", &["1:1,3", "2:4,6"]);
        check("1,2,3\r\n4,5,6", &["1:1,3", "2:4,6"]);
        check("1,2,3\n\n\n4,5,\n", &["1:1,3", "4:4,-"]); // blank lines are not rows
        check("\r\n1,2,3\r\n\r\n4,5,6\r\n", &["2:1,3", "4:4,6"]);
        check("\"1\",2,\"3,4\"\n5,6,7\n", &["1:1,3,4", "2:5,7"]);
        check("1,2,3\r4,5,6\r", &["1:1,3", "2:4,6"]); // written by an old program for the Mac
        check("", &[]);
    }

    #[test]
    fn a_wrong_row_does_not_end_the_table() {
        let rows = read("1,2,3\n4,5\n6,7,8,9\n,2,3\n1,2,3\n", Header::None).unwrap();
        assert_eq!(
            rows,
            [
                "1:1,3",
                "f.csv:2: field `c`: missing: the row has 2 of 3 fields",
                "f.csv:3: the row has 4 fields instead of 3",
                "f.csv:4: field `a`: is empty",
                "5:1,3"
            ]
        );
    }

    #[test]
    fn columns_stand_in_any_order_under_a_header() {
        let check = |text, expected: Result<&[&str], &str>| {
            let expected = expected
                .map(|rows| rows.iter().map(|row| (*row).to_owned()).collect::<Vec<_>>())
                .map_err(str::to_owned);
            assert_eq!(read(text, Header::FirstLine), expected, "{text:?}");
        };
        check("x,c,a,b\n0,3,1,2\n", Ok(&["2:1,3"]));
        check("\u{feff}a, b\n1,2\n", Ok(&["2:1,-"])); // the optional column is absent
        check("a,c\n", Err(r#"f.csv:1: field `b`: there is no such column in the header, "a,c""#));
        check("[{\"a\": 1}]\n", Err("f.csv:1: field `a`: this is JSON, not a table"));
        check("a,b,a\n", Err("f.csv:1: field `a`: this column is there twice"));
        check("", Err("f.csv:1: field `a`: there is no such column: the table is empty"));
    }

    #[test]
    fn a_table_is_the_same_as_spreadsheets_save_it() {
        let check = |text, header, expected: &[&str]| {
            assert_eq!(read(text, header).unwrap(), expected, "{text:?}");
        };
        let rows = ["2:1,3", "3:4,-"];
        for text in [
            "a,b,c\n1,2,3\n4,5,\n",
            "a;b;c\n1;2;3\n4;5;NaN\n",
            "a\tb\tc\n1\t2\t3\n4\t5\tnull\n",
            "A, B , \"C\"\r\n1,2,3\r\n4,5,#N/A\r\n",
            "\"a\",\"b\",\"c\"\n\"1\",\"2\",\"3\"\n\"4\",\"5\",\"\"\n",
            "a,b,c,,\n1,2,3,,\n4,5,,,\n,,,,\n",
        ] {
            check(text, Header::FirstLine, &rows);
        }
        // The header is below a title and the separator that Excel notes for itself.
        check("sep=;\nMy table;;\n\na;b;c\n1;2;3\n", Header::FirstLine, &["5:1,3"]);
        // Two tables are joined, and the second has other columns.
        check("a,b,c\n1,2,3\na,b\n4,5\n", Header::FirstLine, &["2:1,3", "4:4,-"]);
        for header in ["# a,b,c", "time,machine,event", "0,1,2"] {
            let text: &'static str = format!("{header}\n1,2,3\n{header}\n4,5,\n").leak();
            check(text, Header::None, &["2:1,3", "4:4,-"]);
        }
        check("1;2;3\n", Header::None, &["1:1,3"]);
    }

    #[test]
    fn a_header_in_another_order_decides_by_other_names_too_or_is_refused() {
        let file = InputFile::embedded("f.csv", b"Event Type,timestamp\n1,2\n");
        let mut table = Table::open(&file, Header::None, &["time", "event_type"], 2).unwrap();
        assert_eq!(table.next_row().unwrap().unwrap().required(0), Ok("2"));
        let rows = read("b,a,x\n1,2,3\n", Header::None).unwrap();
        assert_eq!(
            rows[0],
            "f.csv: the header in line 1 has another order than a,b,c, and not all of these"
        );
    }

    #[test]
    fn a_stray_quote_costs_its_row_alone() {
        assert_eq!(
            read("1,2,3\n4,\"5,6\n7,8,9\n", Header::None).unwrap(),
            ["1:1,3", "f.csv:2: a quote opens and is not closed on this line", "3:7,9"]
        );
    }
}
