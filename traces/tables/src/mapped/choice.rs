//! The parts of `--columns`, and which table each part is about.

use cell::Band;
use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use warnings::{Problem, problem};

use super::schema::Schema;
use crate::rows::plain;

/// What every table takes besides its fields: `sheet=NAME` and `where=COLUMN:VALUE`.
pub(super) const SHEET: &str = "sheet";
pub(super) const WHERE: &str = "where";

/// The prefixes of the tables that have options of their own, and so go with a trace of any format.
pub const SIDE_TABLES: [&str; 5] = ["catalogue.", "carbon.", "spot.", "speeds.", "usage."];

/// A part of `--columns`: `FIELD=COLUMN[:UNIT]`, `FIELD=VALUE` or `FIELD=-`.
#[derive(Clone, Copy, Debug)]
pub struct Choice<'a> {
    /// The field, with the prefix of its table.
    pub field: &'a str,
    /// The column, the constant value, or `-`.
    pub column: &'a str,
    /// What follows the colon.
    pub unit: Option<&'a str>,
}

impl<'a> Choice<'a> {
    /// Splits a part; `None` if it has no `=`.
    pub fn parse(text: &'a str) -> Option<Self> {
        let (field, column) = text.split_once('=')?;
        // A constant such as `2025-03-13T10:00` has a colon too, but no unit begins with a digit.
        let has_digit_first = |text: &str| text.starts_with(|sign: char| sign.is_ascii_digit());
        let is_in_constant = |(before, after): &(&str, &str)| {
            !field.trim().ends_with(WHERE) && has_digit_first(before) && has_digit_first(after)
        };
        let split = column.rsplit_once(':').filter(|split| !is_in_constant(split));
        let (column, unit) =
            split.map_or((column, None), |(column, unit)| (column, Some(unit.trim())));
        Some(Self { field: field.trim(), column: column.trim(), unit })
    }

    /// Whether it maps a field, and does not choose a sheet or rows.
    pub(super) fn is_of_a_field(&self) -> bool {
        !self.field.ends_with(SHEET) && !self.field.ends_with(WHERE)
    }

    /// Whether it gives all rows one value, unless the table has a column of that name.
    pub(super) fn may_be_constant(&self) -> bool {
        let mut words = ["true", "false"].into_iter().chain(Band::ALL.map(Band::name));
        self.column.starts_with(|letter: char| letter.is_ascii_digit())
            || words.any(|word| word == self.column)
    }

    /// Whether it needs no column, or one that is among these.
    pub fn applies_to(&self, columns: &[String]) -> bool {
        let is_named =
            |column: &String| column == self.column || plain(column) == plain(self.column);
        self.field.ends_with(SHEET)
            || self.column == "-"
            || self.may_be_constant()
            || columns.iter().any(is_named)
    }

    /// Parses the parts of `--columns`, whose fields have to be among the `known` ones.
    pub fn checked(
        parts: impl Iterator<Item = &'a str>,
        known: &[impl AsRef<str>],
    ) -> Result<Vec<Self>, Problem> {
        let known: Vec<&str> = known.iter().map(AsRef::as_ref).collect();
        let mut choices: Vec<Self> = Vec::new();
        for text in parts {
            let wrong = |reason: &str| {
                problem!(BadValue, "{--columns=<choice>}: {reason}", choice = text, reason)
            };
            let choice = Self::parse(text).ok_or_else(|| wrong("write FIELD=COLUMN"))?;
            if !known.contains(&choice.field) {
                let others = SIDE_TABLES.map(|prefix| format!("`{prefix}`")).join(", ");
                return Err(wrong(&format!(
                    "the fields are {}; the prefixes of other tables are {others}",
                    known.join(", ")
                )));
            }
            if choice.field.ends_with(WHERE) {
                choice
                    .unit
                    .ok_or_else(|| wrong(&format!("write {}=COLUMN:VALUE", choice.field)))?;
            } else if let Some(earlier) =
                choices.iter_mut().find(|earlier| earlier.field == choice.field)
            {
                // A message may advise the unit of a column that is named already, or to leave its field out.
                let adds_unit = earlier.unit.is_none()
                    && choice.unit.is_some()
                    && plain(earlier.column) == plain(choice.column);
                if !adds_unit && choice.column != "-" {
                    return Err(wrong("the field is named twice"));
                }
                *earlier = choice;
                continue;
            }
            choices.push(choice);
        }
        Ok(choices)
    }
}

impl Schema {
    /// Returns all that `--columns` may name of this table.
    pub fn choosable(&self) -> Vec<String> {
        let names = self.fields.iter().map(|field| field.name).chain([SHEET, WHERE]);
        names.map(|name| format!("{}{name}", self.prefix)).collect()
    }
}

/// How the tables beside a trace are read: a catalogue, series, speeds and usage.
#[derive(Clone, Debug, Default)]
pub struct TableOptions {
    /// Whether wrong rows are skipped.
    pub read: ReadOptions,
    /// The parts of `--columns` that are about these tables.
    columns: Vec<String>,
}

impl TableOptions {
    /// Takes the parts of `--columns` that begin with one of the [`SIDE_TABLES`].
    #[must_use]
    pub const fn new(columns: Vec<String>, read: ReadOptions) -> Self {
        Self { read, columns }
    }

    /// Whether `--columns` says something about the table with this prefix.
    #[must_use]
    pub fn mentions(&self, prefix: &str) -> bool {
        self.columns.iter().any(|part| part.starts_with(prefix))
    }

    /// Returns the choices for a kind of table. An error blames the file at `path`.
    pub fn choices(&self, schema: &Schema, path: &str) -> Result<Vec<Choice<'_>>, TraceError> {
        self.choices_among(&schema.choosable(), schema, path)
    }

    /// Returns the choices for a table whose fields are not known beforehand. The reader has to check their names.
    pub fn choices_of_any_field(
        &self,
        schema: &Schema,
        path: &str,
    ) -> Result<Vec<Choice<'_>>, TraceError> {
        let named = self.columns.iter().filter_map(|part| Some(Choice::parse(part)?.field));
        self.choices_among(&Vec::from_iter(named), schema, path)
    }

    fn choices_among(
        &self,
        fields: &[impl AsRef<str>],
        schema: &Schema,
        path: &str,
    ) -> Result<Vec<Choice<'_>>, TraceError> {
        let own =
            self.columns.iter().map(String::as_str).filter(|part| part.starts_with(schema.prefix));
        Choice::checked(own, fields)
            .map_err(|problem| TraceError::Unreadable { file: path.to_owned(), problem })
    }
}
