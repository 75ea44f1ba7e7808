//! Finds a table of the trace, and reads its fields. The tables are published without headers, each in a `.tar.gz`.

use std::borrow::Cow;
use std::path::{Path, PathBuf};

use traces_model::error::TraceError;
use traces_tables::input::{InputFile, find_table, listed, unpacked};
use traces_tables::records::Records;
use traces_tables::rows::{Layout, plain, rounded};

use crate::format::Reader;

/// The greatest amount or time in a field. Our own limit, under which no product with a unit overflows.
const NUMBER_MAX: f64 = 1e9;

/// The bytes of what the trace calls a GB. Its requests, such as 29.296875, are round numbers of MiB.
pub(super) const GB: f64 = (1_u64 << 30) as f64;

pub(super) struct Table {
    pub(super) name: &'static str,
    /// The columns, as the table's `.header` file lists them.
    pub(super) columns: &'static [&'static str],
}

impl Table {
    /// Reads the table's file; `None` if the folder has none.
    pub(super) fn read(
        &self,
        reader: &mut Reader<'_>,
        folder: &Path,
    ) -> Result<Option<InputFile>, TraceError> {
        self.find(folder)?.map(|path| reader.read_rows(&path)).transpose()
    }

    /// Prefers an unpacked table to its archive.
    fn find(&self, folder: &Path) -> Result<Option<PathBuf>, TraceError> {
        if let Some(path) = find_table(folder, self.name)? {
            return Ok(Some(path));
        }
        let archive = format!("{}.tar", self.name);
        let mut entries = listed(folder)?.into_iter();
        Ok(entries
            .find(|(name, _)| unpacked(name).eq_ignore_ascii_case(&archive))
            .map(|(_, path)| path))
    }

    pub(super) fn open<'a>(&self, file: &'a InputFile) -> Result<Records<'a>, TraceError> {
        let is_known = |name: &str| self.columns.iter().any(|column| plain(column) == plain(name));
        Records::open(file, &Layout { is_known: &is_known, without_header: self.columns })
    }
}

pub(super) fn text<'a>(row: &'a Records<'_>, column: usize) -> Option<Cow<'a, str>> {
    row.value(Some(column)).stated().text()
}

/// Returns a text that every row has.
pub(super) fn name<'a>(row: &'a Records<'_>, column: usize) -> Result<Cow<'a, str>, TraceError> {
    text(row, column).ok_or_else(|| row.error(column, "is empty"))
}

/// Returns a number times its unit; `None` if the field is empty.
pub(super) fn amount(
    row: &Records<'_>,
    column: usize,
    unit: f64,
) -> Result<Option<u64>, TraceError> {
    match row.number(Some(column))? {
        Some(number) if !(0.0..=NUMBER_MAX).contains(&number) => {
            let value = row.value(Some(column)).quoted();
            Err(row.error(column, format!("{value} is not from 0 to {NUMBER_MAX}")))
        }
        number => Ok(number.map(|number| rounded(number * unit).unsigned_abs())),
    }
}

/// Returns a whole number that is not negative; `None` if the field is empty.
pub(super) fn count(row: &Records<'_>, column: usize) -> Result<Option<u32>, TraceError> {
    let wrong = |number| row.error(column, format!("{number} is not from 0 to {}", u32::MAX));
    let number = row.integer(Some(column))?;
    number.map(|number| u32::try_from(number).map_err(|_| wrong(number))).transpose()
}

/// Returns a time; `None` if it is empty or 0, which the publisher's analysis also takes for unknown.
pub(super) fn time_us(row: &Records<'_>, column: usize) -> Result<Option<u64>, TraceError> {
    Ok(amount(row, column, 1e6)?.filter(|&time_us| time_us > 0))
}
