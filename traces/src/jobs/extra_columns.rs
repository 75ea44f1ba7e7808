//! Reads the columns of a job table that the simulation does not use, such as a deadline.
//!
//! No value in such a column is an error: a column that holds anything but numbers or dates is text.

use std::sync::atomic::{AtomicBool, Ordering};

use traces_model::extra_columns::{Content, ExtraColumn, ExtraColumns, RowStart};
use traces_model::keys::TaskKey;
use traces_tables::mapped::units::{self, DateOrder};
use traces_tables::records::Records;
use traces_tables::rows::{LIST_SEPARATOR, Value};

use super::read::JobRow;
use super::rows::JobRows;

/// Whole numbers from here on lose digits as floats. They are ids, and are kept as text.
const EXACT_MAX: u128 = 1 << 53;

/// Once texts outnumber other values by this much, the rest of a column is not parsed.
const TEXT_MAJORITY: i64 = 100;

/// A value that lies more than ten years after its job's submission is not taken for a time.
const HORIZON_S: f64 = 3.2e8;

static ARE_KEPT: AtomicBool = AtomicBool::new(false);

/// Lets this process keep the extra columns of job tables. A program that cannot use them saves their time and memory.
pub fn keep_extra_columns() {
    ARE_KEPT.store(true, Ordering::Relaxed);
}

pub(crate) fn are_kept() -> bool {
    ARE_KEPT.load(Ordering::Relaxed)
}

/// The extra columns of a table that is being read.
#[derive(Debug, Default)]
pub(crate) struct ExtraRows {
    columns: Vec<Draft>,
    rows: Vec<RowStart>,
    row_count: u32,
}

/// One column that is being read.
#[derive(Debug)]
struct Draft {
    column: ExtraColumn,
    /// The number of values that are numbers or dates, less the number of the other values.
    numeric_majority: i64,
}

impl ExtraRows {
    /// Begins a file of the table. Returns the position of each extra column in that file, which may lack some.
    pub(super) fn begin_file(&mut self, records: &mut Records<'_>) -> Vec<Option<usize>> {
        let unread = if are_kept() { records.want_unread() } else { Vec::new() };
        let names = records.rows.names();
        for name in unread.iter().map(|&position| &names[position]) {
            // pandas stores an index without a name as such a column.
            let is_named = !name.is_empty() && !name.starts_with("__index_level_");
            if is_named && self.columns.iter().all(|draft| draft.column.name != *name) {
                let column = ExtraColumn {
                    name: name.clone(),
                    numbers: vec![f64::NAN.to_bits(); self.row_count as usize],
                    text_ends: vec![0; self.row_count as usize],
                    ..ExtraColumn::default()
                };
                self.columns.push(Draft { column, numeric_majority: 0 });
            }
        }

        let position_of = |Draft { column, .. }: &Draft| {
            unread.iter().copied().find(|&position| names[position] == column.name)
        };
        self.columns.iter().map(position_of).collect()
    }

    /// Adds the values of the current row, and returns the row's number.
    pub(super) fn add_row(
        &mut self,
        records: &Records<'_>,
        positions: &[Option<usize>],
        order: Option<DateOrder>,
    ) -> u32 {
        for (column, &position) in self.columns.iter_mut().zip(positions) {
            column.add(records.value(position), records, order);
        }
        self.row_count += 1;
        self.row_count - 1
    }

    /// Notes the first task that was made of a row.
    pub(super) fn set_first_task(&mut self, job: &JobRow, task: TaskKey) {
        if let Some(row) = job.extra_row.filter(|_| !self.columns.is_empty()) {
            self.rows.push(RowStart { task, row });
        }
    }

    /// Settles the type of each column, and puts dates on the trace's clock, which begins at `origin_us`.
    pub(super) fn finish(mut self, jobs: &JobRows, origin_us: u64) -> ExtraColumns {
        if self.columns.is_empty() {
            return ExtraColumns::default();
        }
        self.rows.sort_by_key(|start| start.task);
        let columns = self.columns.into_iter().map(|draft| draft.finish(jobs, origin_us));
        ExtraColumns { columns: columns.collect(), rows: self.rows, row_count: self.row_count }
    }
}

impl Draft {
    fn add(&mut self, value: Value<'_>, records: &Records<'_>, order: Option<DateOrder>) {
        let text = value.text().unwrap_or_default();
        if text.contains(LIST_SEPARATOR) {
            self.column.texts.push_str(&text.replace(LIST_SEPARATOR, ","));
        } else {
            self.column.texts.push_str(&text);
        }
        self.column.text_ends.push(self.column.texts.len());
        if self.numeric_majority < -TEXT_MAJORITY {
            return;
        }

        let is_id = text.parse::<i128>().is_ok_and(|whole| whole.unsigned_abs() > EXACT_MAX);
        let (content, number) = match value.stated() {
            Value::Missing => return self.column.numbers.push(f64::NAN.to_bits()),
            Value::Instant(us) => (Content::Dates, us as f64),
            Value::Float(number) | Value::Duration(number) => (Content::Numbers, number),
            Value::Int(number) if !is_id => (Content::Numbers, number as f64),
            Value::Text(text) if !is_id && let Some(number) = number_in(text, records) => {
                (Content::Numbers, number)
            }
            Value::Text(text) if let Ok(us) = units::instant(text, order) => {
                (Content::Dates, us as f64)
            }
            Value::Int(_) | Value::Text(_) => (Content::Text, f64::NAN),
        };
        self.numeric_majority += if content == Content::Text { -1 } else { 1 };
        if content == Content::Text && !is_id && self.column.odd_value.is_none() {
            let place = records.place();
            self.column.odd_value =
                Some(format!("{} in {}, line {}", value.quoted(), place.file, place.line));
        }

        let is_uniform = [Content::Nothing, content].contains(&self.column.content);
        self.column.content = if is_uniform { content } else { Content::Text };
        self.column.numbers.push(number.to_bits());
    }

    fn finish(mut self, jobs: &JobRows, origin_us: u64) -> ExtraColumn {
        if self.column.is_text() {
            self.column.odd_value.take_if(|_| self.numeric_majority <= 0);
            self.column.numbers = Vec::new();
            return self.column;
        }

        (self.column.texts, self.column.text_ends) = Default::default();
        if self.column.content == Content::Dates {
            for bits in &mut self.column.numbers {
                *bits = ((f64::from_bits(*bits) - origin_us as f64) / 1e6).to_bits();
            }
        }
        let is_numeric_time = self.column.content == Content::Numbers
            && self.follows_submissions(jobs, origin_us > 0);
        self.column.looks_like_times = self.column.content == Content::Dates || is_numeric_time;
        self.column.looks_like_unix_times = is_numeric_time && origin_us > 0;
        self.column
    }

    /// Whether the values lie after their jobs' submissions, and move with them. Zero and below often mean "none".
    fn follows_submissions(&self, jobs: &JobRows, has_dates: bool) -> bool {
        let (mut values, mut offsets) = (Vec::new(), Vec::new());
        for job in jobs.iter() {
            let value = self.column.number(job.extra_row.map(|row| row as usize));
            if value > 0.0 {
                values.push(value);
                offsets.push(value - job.submit.unwrap_or(0) as f64 / 1e6);
            }
        }
        let later_count =
            offsets.iter().filter(|offset| (0.0..HORIZON_S).contains(*offset)).count();
        // Subtracting the submission narrows the spread of a point in time, and widens that of any unrelated number.
        later_count * 10 > values.len() * 9
            && (has_dates || spread(&offsets) < 0.9 * spread(&values))
    }
}

/// Returns the sum of the squared distances from the mean.
fn spread(values: &[f64]) -> f64 {
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    values.iter().map(|value| (value - mean) * (value - mean)).sum()
}

/// Parses a number in the file's notation. As in Parquet tables, truth values are 0 and 1, and durations are seconds.
fn number_in(text: &str, records: &Records<'_>) -> Option<f64> {
    if records.rows.has_types() {
        return None;
    }
    if text.contains(':') {
        return units::duration(text).map(|us| us / 1e6);
    }
    let truth = ["false", "true"].iter().position(|word| text.eq_ignore_ascii_case(word));
    truth.map(|value| value as f64).or_else(|| records.rows.number(text))
}
