//! Reads the tables of an SQLite database as rows. In errors, the line is the number of the row.
//!
//! SQLite gets a copy of the bytes that were hashed, and never opens the user's file. So the database may be packed.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use rusqlite::fallible_streaming_iterator::FallibleStreamingIterator;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, MAIN_DB};
use traces_model::error::{TraceError, one_line};
use traces_tables::input::InputFile;
use traces_tables::records::Records;
use traces_tables::rows::{Rows, Value};

/// The position of the header's two bytes that are 1 for a rollback journal, and 2 for a write-ahead log ("Database File
/// Format" §1.3.3). SQLite opens only the first kind from memory.
const JOURNAL_KIND_OFFSET: usize = 18;

pub(super) struct Database {
    label: Arc<str>,
    connection: Connection,
}

impl Database {
    /// Opens the unpacked `bytes` of the `file` at `path`.
    pub(super) fn open(path: &Path, file: &InputFile, bytes: &[u8]) -> Result<Self, TraceError> {
        let label = file.label.clone();
        let mut log = path.as_os_str().to_owned();
        log.push("-wal");
        if Path::new(&log).metadata().is_ok_and(|log| log.len() > 0) {
            let problem = "some of its rows may be in the -wal file beside it: close the program that has it open";
            return Err(unreadable(&label, problem));
        }

        let (Some(before), Some(after)) =
            (bytes.get(..JOURNAL_KIND_OFFSET), bytes.get(JOURNAL_KIND_OFFSET + 2..))
        else {
            return Err(unreadable(&label, "the database ends within its header"));
        };
        let content = before.chain(&[1, 1][..]).chain(after);
        let failed = |error| sqlite_error(&label, &error);
        let mut connection = Connection::open_in_memory().map_err(failed)?;
        let is_read_only = true;
        connection
            .deserialize_read_exact(MAIN_DB, content, bytes.len(), is_read_only)
            .map_err(failed)?;
        Ok(Self { label, connection })
    }

    /// Calls `read` with the rows of a table, in the order in which they are stored.
    pub(super) fn read<T>(
        &self,
        table: &str,
        read: impl FnOnce(&mut Records<'_>) -> Result<T, TraceError>,
    ) -> Result<T, TraceError> {
        let failed = |error| sqlite_error(&self.label, &error);
        // A view is a query, which need not end.
        let find = "SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = ?1 COLLATE NOCASE";
        if !self.connection.prepare(find).map_err(failed)?.exists([table]).map_err(failed)? {
            return Err(unreadable(&self.label, &format!("the database has no table {table}")));
        }

        let query = format!("SELECT * FROM {table} NOT INDEXED");
        let mut statement = self.connection.prepare(&query).map_err(failed)?;
        let names = statement.column_names().map(str::to_owned).collect();
        let file = InputFile::of(&format!("{}, table {table}", self.label), &[]);
        let rows = statement.query([]).map_err(failed)?;
        let rows = TableRows { label: file.label.clone(), names, rows, number: 0 };
        read(&mut Records::of(&file, Box::new(rows)))
    }
}

struct TableRows<'a> {
    label: Arc<str>,
    names: Vec<String>,
    rows: rusqlite::Rows<'a>,
    /// The number of the current row, from 1.
    number: u64,
}

impl Rows for TableRows<'_> {
    fn names(&self) -> &[String] {
        &self.names
    }

    fn advance(&mut self) -> Option<Result<(), TraceError>> {
        self.number += 1;
        match self.rows.advance() {
            Ok(()) => self.rows.get().map(|_| Ok(())),
            Err(error) => Some(Err(sqlite_error(&self.label, &error))),
        }
    }

    fn get(&self, column: usize) -> Value<'_> {
        match self.rows.get().and_then(|row| row.get_ref(column).ok()) {
            None | Some(ValueRef::Null) => Value::Missing,
            Some(ValueRef::Integer(number)) => Value::Int(number),
            Some(ValueRef::Real(number)) => Value::Float(number),
            Some(ValueRef::Text(bytes) | ValueRef::Blob(bytes)) => {
                Value::Text(str::from_utf8(bytes).unwrap_or("\u{fffd}"))
            }
        }
    }

    fn line(&self) -> u64 {
        self.number.max(1)
    }
}

fn sqlite_error(label: &str, error: &rusqlite::Error) -> TraceError {
    unreadable(label, &format!("SQLite cannot read it: {error}"))
}

fn unreadable(label: &str, problem: &str) -> TraceError {
    TraceError::Unreadable { file: label.to_owned(), problem: one_line(problem).into() }
}
