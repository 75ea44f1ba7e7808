//! Which column of a table holds which field, and in which unit. `find` decides that, `values` reads numbers by it, and
//! `doubts` reports where it may be wrong.

mod doubts;
mod find;
mod values;

use std::borrow::Cow;
use std::cell::OnceCell;

use traces_model::error::TraceError;
use warnings::{Problem, problem};

pub(super) use self::doubts::Doubts;
pub use self::doubts::unknown_unit_in;
pub use self::values::{MissingUnit, whole_amount};
use super::schema::{Field, KnownLayout};
use super::units::{self, DateOrder, Kind, Unit};
use crate::records::Records;
use crate::rows::Value;

/// The unit of a spreadsheet's day numbers.
const SERIAL: Unit = ("serial", 8.64e10);

struct Mapped {
    /// The column, or else the value of all rows.
    from: Result<usize, String>,
    unit: Option<Unit>,
    /// Whether a choice states the unit, which then holds against the table.
    is_unit_chosen: bool,
    order: Option<DateOrder>,
    /// Whether a bare number is seconds.
    takes_seconds: bool,
    /// The first currency among the values.
    currency: OnceCell<&'static str>,
}

impl Mapped {
    fn is_share_of_request(&self) -> bool {
        self.unit.is_some_and(|unit| units::SHARES_OF_REQUEST.contains(&unit))
    }
}

/// A column whose name fits a field, although the field is read from another column.
#[derive(Clone, Copy)]
struct Rival {
    field: usize,
    column: usize,
}

/// The columns of a list of fields.
pub struct Mapping {
    prefix: &'static str,
    fields: Vec<Field>,
    mapped: Vec<Option<Mapped>>,
    /// Fields that a choice `FIELD=-` leaves out.
    ignored: Vec<usize>,
    /// Fields that keep their column only if all its values can be read.
    tentative: Vec<usize>,
    rivals: Vec<Rival>,
    has_measured_amounts: bool,
    /// The known layout that the table has, if any.
    pub layout: Option<&'static KnownLayout>,
    /// How dates such as 01/02/2024 are read, if that is settled.
    pub order: Option<DateOrder>,
    /// The row below the header, in a csv file or a workbook.
    first_row: Vec<String>,
    has_row_of_units: bool,
}

impl Mapping {
    /// Returns the name of a field in `--columns`.
    pub(crate) fn option_name(&self, field: usize) -> String {
        format!("{}{}", self.prefix, self.fields[field].name)
    }

    /// Returns the position of a field's column; `None` if the field has none.
    #[inline]
    pub fn column(&self, field: usize) -> Option<usize> {
        self.mapped[field].as_ref()?.from.as_ref().ok().copied()
    }

    pub(super) fn mapped_count(&self) -> usize {
        self.mapped.iter().flatten().count()
    }

    pub(super) const fn has_row_of_units(&self) -> bool {
        self.has_row_of_units
    }

    /// Whether a field has no column, although nobody has asked to leave it out.
    pub fn is_open(&self, field: usize) -> bool {
        !self.has(field) && !self.ignored.contains(&field)
    }

    pub(super) fn reads(&self, column: usize) -> bool {
        (0..self.fields.len()).any(|field| self.column(field) == Some(column))
    }

    /// Whether a column is that of a time or a number.
    pub(super) fn holds_numbers(&self, column: usize) -> bool {
        (0..self.fields.len()).any(|field| {
            self.column(field) == Some(column) && self.fields[field].kind != Kind::Text
        })
    }

    /// Whether the first row allows that an unread column has times or numbers.
    pub(super) fn may_hold_numbers(&self, column: usize) -> bool {
        let first = self.first_row.get(column).filter(|_| !self.has_row_of_units);
        first.is_none_or(|text| {
            !text.starts_with(char::is_alphabetic)
                || Value::Text(text).stated() == Value::Missing
                || units::instant(text, None).is_ok()
        })
    }

    pub(super) fn has_empty_field(&self, records: &Records<'_>) -> bool {
        (0..self.fields.len()).any(|field| self.is_empty(records, field))
    }

    pub(super) fn has_no_text(&self, records: &Records<'_>) -> bool {
        (0..self.fields.len()).all(|field| {
            self.fields[field].kind != Kind::Text || self.value(records, field) == Value::Missing
        })
    }

    /// Whether a column or a constant gives the field.
    #[inline]
    pub fn has(&self, field: usize) -> bool {
        self.mapped[field].is_some()
    }

    /// Whether a field has a column, and nothing states its unit.
    pub fn lacks_unit(&self, field: usize) -> bool {
        self.mapped[field].as_ref().is_some_and(|it| it.from.is_ok() && it.unit.is_none())
    }

    /// Whether a field lacks a unit, and the first row does not show one either, as `10h` or `02:00:00` does.
    pub fn has_bare_numbers(&self, field: usize) -> bool {
        let first = self.column(field).and_then(|column| self.first_row.get(column));
        let has_unit = |text: &String| {
            text.starts_with(|sign: char| sign.is_ascii_digit())
                && (text.contains(':') || text.ends_with(char::is_alphabetic))
        };
        self.lacks_unit(field) && !first.is_some_and(has_unit)
    }

    /// Whether a field's amounts are millionths of a task's request.
    pub fn is_share_of_request(&self, field: usize) -> bool {
        self.mapped[field].as_ref().is_some_and(Mapped::is_share_of_request)
    }

    /// Whether only the table says that a field is a percentage, which leaves open of what.
    pub fn is_unexplained_percentage(&self, records: &Records<'_>, field: usize) -> bool {
        let has_sign =
            || matches!(self.value(records, field), Value::Text(text) if text.ends_with('%'));
        self.mapped[field].as_ref().is_some_and(|mapped| {
            !mapped.is_unit_chosen && (mapped.unit == Some(units::PERCENT) || has_sign())
        })
    }

    /// Whether a field has a column that has no value in this row.
    #[inline]
    pub fn is_empty(&self, records: &Records<'_>, field: usize) -> bool {
        self.has(field) && self.value(records, field).stated() == Value::Missing
    }

    /// Returns the mapping in the form of `--columns`.
    pub fn written(&self, records: &Records<'_>) -> String {
        let mapped = self.fields.iter().zip(&self.mapped).filter_map(|(field, mapped)| {
            let Mapped { from, unit, .. } = mapped.as_ref()?;
            let from = from.as_ref().map_or_else(|value| value, |&at| &records.rows.names()[at]);
            // Watts and prices per hour go without saying.
            let unit = unit.filter(|(_, size)| {
                !matches!((field.kind, size), (Kind::Price | Kind::Watts, 1.0))
            });
            let unit = unit.map(|unit| format!(":{}", units::shown(unit.0))).unwrap_or_default();
            Some(format!("{}{}={from}{unit}", self.prefix, field.name))
        });
        mapped.collect::<Vec<_>>().join(",")
    }

    /// Returns a field of the current row.
    #[inline]
    pub fn value<'a>(&'a self, records: &'a Records<'_>, field: usize) -> Value<'a> {
        match self.mapped[field].as_ref().map(|it| &it.from) {
            None => Value::Missing,
            Some(Ok(column)) => records.rows.get(*column),
            Some(Err(value)) => Value::Text(value),
        }
    }

    /// Returns the name by which messages call a field's column.
    pub fn column_name<'a>(&'a self, records: &'a Records<'_>, field: usize) -> &'a str {
        match self.mapped[field].as_ref().map(|it| &it.from) {
            Some(Ok(column)) => &records.rows.names()[*column],
            Some(Err(_)) | None => self.fields[field].name,
        }
    }

    /// Returns an error that begins with the field's value.
    pub fn error(
        &self,
        records: &Records<'_>,
        field: usize,
        problem: impl Into<Problem>,
    ) -> TraceError {
        let problem = match self.value(records, field) {
            Value::Missing => problem.into(),
            value @ (Value::Text(_)
            | Value::Int(_)
            | Value::Float(_)
            | Value::Instant(_)
            | Value::Duration(_)) => {
                problem!("{value} {problem}", value = value.quoted(), problem = problem.into())
            }
        };
        records.place().field(self.column_name(records, field), problem)
    }

    /// Returns a name; `None` if it is blank.
    #[inline]
    pub fn name<'a>(&'a self, records: &'a Records<'_>, field: usize) -> Option<Cow<'a, str>> {
        self.value(records, field).text()
    }

    /// Returns a text; `None` if it is missing in any notation.
    #[inline]
    pub fn text<'a>(&'a self, records: &'a Records<'_>, field: usize) -> Option<Cow<'a, str>> {
        self.value(records, field).stated().text()
    }
}
