//! Rows that a reader has made of a file which is no table.

use traces_model::error::TraceError;

use crate::rows::{Rows, Value};

/// The fields of one row, in the order of the columns.
#[derive(Default)]
pub struct ConvertedRow {
    /// The line at which the row begins.
    pub line: u64,
    /// The texts. An empty text is a missing value.
    pub fields: Vec<String>,
}

/// A table of converted rows.
pub struct Converted {
    names: Vec<String>,
    rest: std::vec::IntoIter<Result<ConvertedRow, TraceError>>,
    row: ConvertedRow,
}

impl Converted {
    /// Makes a table with the columns `names`.
    pub fn boxed(names: &[&str], rows: Vec<Result<ConvertedRow, TraceError>>) -> Box<dyn Rows> {
        let names = names.iter().map(|&name| name.to_owned()).collect();
        Box::new(Self { names, rest: rows.into_iter(), row: ConvertedRow::default() })
    }
}

impl Rows for Converted {
    fn names(&self) -> &[String] {
        &self.names
    }

    fn advance(&mut self) -> Option<Result<(), TraceError>> {
        Some(self.rest.next()?.map(|row| self.row = row))
    }

    fn get(&self, column: usize) -> Value<'_> {
        self.row
            .fields
            .get(column)
            .filter(|text| !text.is_empty())
            .map_or(Value::Missing, |text| Value::Text(text))
    }

    fn line(&self) -> u64 {
        self.row.line.max(1)
    }
}
