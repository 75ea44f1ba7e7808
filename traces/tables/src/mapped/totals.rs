//! Recognises the rows of totals that spreadsheets add. A job may well be named `sum`, so a label alone rarely decides.

use super::mapping::Mapping;
use super::schema::Schema;
use crate::records::Records;
use crate::rows::{Value, plain};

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

/// The running sums of one field.
struct Sum {
    field: usize,
    plain: f64,
    /// With each row weighted by the first summed field, as cores are by the number of machines.
    weighted: f64,
}

/// What the rows so far add up to.
pub(super) struct Totals {
    sums: Vec<Sum>,
    is_inventory: bool,
    row_count: u64,
    has_unnamed_row: bool,
}

impl Totals {
    /// Returns `None` if no valid row can be one of totals, which saves a long table the work.
    pub(super) fn new(schema: &Schema, records: &Records<'_>, mapping: &Mapping) -> Option<Self> {
        let spellings =
            CLEAR_WORDS.iter().flat_map(|word| [word[1..].to_owned(), word.to_uppercase()]);
        (schema.is_inventory || records.rows.may_contain(&Vec::from_iter(spellings)))
            .then_some(())?;
        let fields = schema.summed.iter().filter(|&&field| mapping.column(field).is_some());
        Some(Self {
            sums: fields.map(|&field| Sum { field, plain: 0.0, weighted: 0.0 }).collect(),
            is_inventory: schema.is_inventory,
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

    /// Judges a row before it is read. A row of data is added to the sums.
    pub(super) fn is_total(&mut self, records: &Records<'_>, mapping: &Mapping) -> bool {
        let value = |field| mapping.number(records, field).ok().flatten();
        // Whether the row has numbers, each of which is the sum of the rows above, divided by `divisor`.
        let adds_up = |divisor: u64, tolerance: f64| {
            let mut stated = self
                .sums
                .iter()
                .filter_map(|sum| Some((value(sum.field)? * divisor as f64, sum)))
                .peekable();
            self.row_count >= 2
                && stated.peek().is_some()
                && stated.all(|(stated, sum)| {
                    [sum.plain, sum.weighted]
                        .iter()
                        .any(|sum| (stated - sum).abs() <= sum * tolerance)
                })
        };
        let is_sum = || adds_up(1, 1e-6);
        let is_unnamed = self.is_inventory && mapping.has_no_text(records);
        // In an unread column of a row that has a name, "8 cores total" is a remark.
        let label = Self::label(records, mapping)
            .filter(|label| mapping.reads(label.column) || mapping.has_no_text(records));
        let text = |column| records.rows.get(column).text().unwrap_or_default();
        let is_total = match label {
            Some(Label { column, .. }) if !self.is_inventory => {
                let is_whole_label =
                    CLEAR_WORDS.contains(&plain(&text(column)).trim_start_matches("grand"));
                is_whole_label
                    && (mapping.column(0) == Some(column) || !mapping.reads(column))
                    && is_sum()
            }
            Some(Label { is_clear: true, column }) => {
                mapping.reads(column) || !self.has_unnamed_row && self.row_count > 0 || is_sum()
            }
            Some(Label { column, .. }) if ["Mean", "Average"].contains(&&*text(column)) => {
                adds_up(self.row_count, 1e-3)
            }
            Some(_) => is_sum(),
            None => is_unnamed && !self.has_unnamed_row && is_sum(),
        };

        if !is_total {
            let mut weight = None;
            for sum in &mut self.sums {
                let amount = value(sum.field).unwrap_or(0.0);
                sum.plain += amount;
                sum.weighted += amount * weight.unwrap_or(1.0);
                weight.get_or_insert(amount);
            }
            self.row_count += 1;
            self.has_unnamed_row |= is_unnamed;
        }
        is_total
    }
}
