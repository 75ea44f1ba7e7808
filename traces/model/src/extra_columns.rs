//! The columns of a job table that the simulation does not use, such as a deadline.
//!
//! Policies and metrics in Python can read them.

use serde::{Deserialize, Serialize};

use crate::keys::{TaskKey, original_job};

/// The extra columns of a job table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtraColumns {
    /// The columns, in the order of the table.
    pub columns: Vec<ExtraColumn>,
    /// The first task of each row that has any, in ascending order.
    pub rows: Vec<RowStart>,
    /// The number of rows.
    pub row_count: u32,
}

/// The first task that was made of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowStart {
    /// The task.
    pub task: TaskKey,
    /// The position of the row in the table.
    pub row: u32,
}

/// One extra column.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExtraColumn {
    /// The name in the table.
    pub name: String,
    /// Whether the values are dates, or numbers that follow the submission times.
    pub looks_like_times: bool,
    /// Whether the values seem to be seconds since 1970, whereas the trace's clock begins at its first day.
    pub looks_like_unix_times: bool,
    /// If most values are numbers or dates: the first other value, with its file and line.
    pub odd_value: Option<String>,
    /// What all values have in common.
    pub content: Content,
    /// The bits of each row's number, which is NaN where the value is missing.
    pub numbers: Vec<u64>,
    /// The texts of all rows.
    pub texts: String,
    /// Where the text of each row ends.
    pub text_ends: Vec<usize>,
}

/// What all values of a column have in common.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// All values are missing.
    #[default]
    Nothing,
    /// They are numbers.
    Numbers,
    /// They are dates.
    Dates,
    /// They are texts, or of several kinds.
    Text,
}

impl ExtraColumns {
    /// Returns the number of rows.
    #[must_use]
    pub const fn row_count(&self) -> usize {
        self.row_count as usize
    }

    /// Returns the row of the table from which a task comes. A resampled copy of a job has its original's row.
    #[must_use]
    pub fn row_of(&self, task: TaskKey) -> Option<usize> {
        let task = TaskKey { job: original_job(task.job), ..task };
        let start = self.rows[..self.rows.partition_point(|start| start.task <= task)].last()?;
        (start.task.job == task.job).then_some(start.row as usize)
    }
}

impl ExtraColumn {
    /// Whether the column has texts instead of numbers.
    #[must_use]
    pub fn is_text(&self) -> bool {
        self.content == Content::Text
    }

    /// Returns the number in a row, or NaN if there is none.
    #[must_use]
    pub fn number(&self, row: Option<usize>) -> f64 {
        row.and_then(|row| self.numbers.get(row)).map_or(f64::NAN, |&bits| f64::from_bits(bits))
    }

    /// Returns the text in a row, which is empty if there is none.
    #[must_use]
    pub fn text(&self, row: Option<usize>) -> &str {
        let Some(row) = row.filter(|&row| row < self.text_ends.len()) else { return "" };
        let start = row.checked_sub(1).map_or(0, |previous| self.text_ends[previous]);
        &self.texts[start..self.text_ends[row]]
    }
}
