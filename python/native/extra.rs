//! The extra columns of a job table, for hooks and for the tables of a replay.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use cell::TaskId;
use pyo3::prelude::*;
use traces::events::TaskKey;
use traces::history::History;
use traces::history::{ExtraColumn, ExtraColumns, is_copy};
use warnings::Warning;

use crate::judge::{lock, warn};
use crate::machines::array;
use crate::now::names;

/// The row of the job table that belongs to a record.
#[derive(serde::Serialize)]
pub(crate) struct TableRow {
    row: Option<usize>,
}

/// A column in Arrow's memory layout: floats, or texts with 64-bit offsets.
#[derive(IntoPyObject)]
pub(crate) struct PackedColumn {
    name: String,
    values: Vec<u8>,
    text_offsets: Option<Vec<u8>>,
}

/// The extra columns of one replay.
pub(crate) struct Extra {
    table: Arc<ExtraColumns>,
    keys: Mutex<Keys>,
    /// Whether some jobs are copies, which arrive at other times than their originals.
    has_copies: bool,
    /// The columns that hooks have read.
    read: Mutex<BTreeSet<usize>>,
}

/// The tasks of the present stretch.
#[derive(Default)]
struct Keys {
    by_number: Vec<TaskKey>,
    /// The number of each job's first task.
    first_numbers: Vec<usize>,
}

impl Extra {
    /// Returns the extra columns of a history, if it has any.
    pub(crate) fn of(history: &History) -> Option<Self> {
        let table = Some(&history.log.extra_columns).filter(|table| !table.columns.is_empty())?;
        Some(Self {
            table: Arc::clone(table),
            keys: Mutex::default(),
            has_copies: history.lives.iter().any(|life| is_copy(life.key.job)),
            read: Mutex::default(),
        })
    }

    /// Goes on with the next stretch.
    pub(crate) fn follow(&self, history: &History) {
        let sizes = history.cell.jobs.iter().map(|job| job.tasks.len());
        *lock(&self.keys) = Keys {
            by_number: history.lives.iter().map(|life| life.key).collect(),
            first_numbers: sizes
                .scan(0, |next, size| Some(std::mem::replace(next, *next + size)))
                .collect(),
        };
    }

    pub(crate) fn columns(&self) -> &[ExtraColumn] {
        &self.table.columns
    }

    /// Returns the values of the column at a position for these tasks, as a numpy array.
    pub(crate) fn values(
        &self,
        py: Python<'_>,
        position: usize,
        tasks: &[TaskId],
    ) -> PyResult<Py<PyAny>> {
        let column = &self.columns()[position];
        let is_first_use =
            self.read.lock().unwrap_or_else(PoisonError::into_inner).insert(position);
        // This cannot wait for the end of the replay, because the hook will probably fail.
        if is_first_use && let Some(warning) = about_odd_value(column) {
            warn(py, &warning)?;
        }

        let keys = lock(&self.keys);
        let row_of = |task: &TaskId| {
            let number = keys.first_numbers.get(task.job.index())? + task.position as usize;
            self.table.row_of(*keys.by_number.get(number)?)
        };
        let rows = tasks.iter().map(row_of).collect::<Vec<_>>().into_iter();
        drop(keys);
        match column.is_text() {
            true => names(py, rows.map(|row| column.text(row))),
            false => array(py, rows.map(|row| column.number(row)).collect()),
        }
    }

    /// Returns the row of the job table from which a task comes.
    pub(crate) fn row_of(&self, task: TaskKey) -> TableRow {
        TableRow { row: self.table.row_of(task) }
    }

    /// Returns the columns for Python, which joins them to the records only when these are asked for.
    pub(crate) fn packed(&self) -> Vec<PackedColumn> {
        let rows = || (0..self.table.row_count()).map(Some);
        let pack = |column: &ExtraColumn| {
            let name = column.name.clone();
            if !column.is_text() {
                let values = rows().flat_map(|row| column.number(row).to_ne_bytes()).collect();
                return PackedColumn { name, values, text_offsets: None };
            }
            let (mut values, mut offsets) = (Vec::new(), 0_u64.to_ne_bytes().to_vec());
            for row in rows() {
                values.extend(column.text(row).as_bytes());
                offsets.extend((values.len() as u64).to_ne_bytes());
            }
            PackedColumn { name, values, text_offsets: Some(offsets) }
        };
        self.columns().iter().map(pack).collect()
    }

    /// Warns of columns whose values would mislead. `is_measured` names the columns that metric functions read.
    pub(crate) fn warnings(&self, is_measured: impl Fn(&str) -> bool) -> Vec<Warning> {
        let read = self.read.lock().unwrap_or_else(PoisonError::into_inner);
        let mut warnings = Vec::new();
        for (position, column) in self.columns().iter().enumerate() {
            if read.contains(&position) {
                warnings.extend(self.about_times(column));
            } else if is_measured(&column.name) {
                warnings.extend(self.about_times(column).or_else(|| about_odd_value(column)));
            }
        }
        warnings
    }

    fn about_times(&self, column: &ExtraColumn) -> Option<Warning> {
        let is_unix = column.looks_like_unix_times;
        let misleads = is_unix || column.looks_like_times && self.has_copies;
        misleads.then(|| Warning::ColumnOfTimes { column: column.name.clone(), is_unix })
    }
}

fn about_odd_value(column: &ExtraColumn) -> Option<Warning> {
    let value = column.odd_value.as_ref()?;
    Some(Warning::ColumnReadAsText { column: column.name.clone(), value: value.clone() })
}
