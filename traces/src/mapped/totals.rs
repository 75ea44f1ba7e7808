//! Recognises the rows of totals that spreadsheets add. A job may well be named `sum`, so a label alone rarely decides.

use super::mapping::Mapping;
use super::schema::Schema;
use crate::records::{Records, Value};

pub(super) const LEFT_OUT: &str = "rows of totals, left out";

/// The first or last word of a label such as `Grand Total` or `Total (3 nodes)`.
const CLEAR_WORDS: [&str; 6] = ["total", "totals", "subtotal", "sub-total", "gesamt", "summe"];

/// The first words of labels that are also likely names.
const VAGUE_WORDS: [&str; 4] = ["sum", "all", "mean", "average"];

/// Number of columns in which a row's first value is looked for.
const LABEL_COLUMN_COUNT: usize = 3;

/// A value that may mark a row of totals.
#[derive(Clone, Copy)]
pub(super) struct Label {
    pub(super) column: usize,
    is_clear: bool,
}

impl Label {
    /// Whether a row that cannot be read is a row of totals, and not a job named `sum` with a wrong value.
    pub(super) fn explains_error(self, records: &Records<'_>, mapping: &Mapping) -> bool {
        self.is_clear || mapping.holds_numbers(self.column) || mapping.has_empty_field(records)
    }
}

/// The running sum of one field.
pub(super) struct Totals {
    field: Option<usize>,
    is_inventory: bool,
    sum: f64,
    row_count: u64,
    has_unnamed_row: bool,
}

impl Totals {
    /// Returns `None` if no valid row can be one of totals, which saves a long table the work.
    pub(super) fn new(schema: &Schema, records: &Records<'_>, mapping: &Mapping) -> Option<Self> {
        let may_have = |word: &&str| {
            records.rows.may_contain(&word[1..]) || records.rows.may_contain(&word.to_uppercase())
        };
        (schema.is_inventory || CLEAR_WORDS.iter().any(may_have)).then_some(())?;
        let field = schema.summed.iter().copied().find(|&field| mapping.column(field).is_some());
        Some(Self {
            field,
            is_inventory: schema.is_inventory,
            sum: 0.0,
            row_count: 0,
            has_unnamed_row: false,
        })
    }

    /// Looks for a label in the row's first value, and in the field that names the row.
    pub(super) fn label(records: &Records<'_>, mapping: &Mapping) -> Option<Label> {
        let label_in = |column| {
            let Value::Text(text) = records.rows.get(column) else { return None };
            let text = text.trim_end_matches(':');
            let is_among = |labels: &[&str], word: &str| {
                labels.iter().any(|label| label.eq_ignore_ascii_case(word))
            };
            let mut words = text.split(' ');
            let is_clear = [words.next(), words.next_back()]
                .into_iter()
                .flatten()
                .any(|word| is_among(&CLEAR_WORDS, word));
            (is_clear || is_among(&VAGUE_WORDS, text.split(' ').next()?))
                .then_some(Label { column, is_clear })
        };
        let mut columns = 0..records.rows.names().len().min(LABEL_COLUMN_COUNT);
        let first = columns.find(|&column| records.rows.get(column) != Value::Missing);
        first
            .and_then(label_in)
            .or_else(|| label_in(mapping.column(0).filter(|&name| Some(name) != first)?))
    }

    /// Judges a row before it is read. A row of data is added to the sum.
    pub(super) fn is_total(&mut self, records: &Records<'_>, mapping: &Mapping) -> bool {
        let value = self.field.and_then(|field| mapping.number(records, field).ok()?);
        let is_sum = self.sum > 0.0
            && value.is_some_and(|value| (value - self.sum).abs() <= self.sum * 1e-6);
        let is_unnamed = self.is_inventory && mapping.has_no_text(records);
        let is_mean = value.is_some_and(|value| {
            (value * self.row_count as f64 - self.sum).abs() <= self.sum * 1e-3
        });
        // In an unread column of a row that has a name, "8 cores total" is a remark.
        let label = Self::label(records, mapping)
            .filter(|label| mapping.reads(label.column) || mapping.has_no_text(records));
        let is_total = match label {
            Some(Label { is_clear: true, column }) => {
                is_sum
                    || self.is_inventory
                        && (mapping.reads(column) || !self.has_unnamed_row && self.row_count > 0)
            }
            Some(Label { column, .. }) => {
                let names_mean = records
                    .rows
                    .get(column)
                    .text()
                    .is_some_and(|text| ["Mean", "Average"].contains(&&*text));
                self.is_inventory
                    && self.row_count >= 2
                    && if names_mean { is_mean } else { is_sum }
            }
            None => is_unnamed && !self.has_unnamed_row && is_sum && self.row_count >= 2,
        };
        if !is_total {
            self.sum += value.unwrap_or(0.0);
            self.row_count += 1;
            self.has_unnamed_row |= is_unnamed;
        }
        is_total
    }
}
