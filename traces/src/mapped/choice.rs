//! The parts of `--columns`, and which table each part is about.

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;

use super::schema::Schema;
use crate::Reading;
use crate::records::plain;
use crate::source::Source;

/// What every table takes besides its fields: `sheet=NAME` and `where=COLUMN:VALUE`.
pub(super) const SHEET: &str = "sheet";
pub(super) const WHERE: &str = "where";

/// The prefixes of the tables that have options of their own, and so go with a trace of any format.
pub(crate) const SIDE_TABLES: [&str; 5] = ["catalogue.", "carbon.", "spot.", "speeds.", "usage."];

/// A part of `--columns`: `FIELD=COLUMN[:UNIT]`, `FIELD=VALUE` or `FIELD=-`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Choice<'a> {
    pub(crate) field: &'a str,
    pub(crate) column: &'a str,
    pub(crate) unit: Option<&'a str>,
}

impl<'a> Choice<'a> {
    pub(crate) fn parse(text: &'a str) -> Option<Self> {
        let (field, column) = text.split_once('=')?;
        let split = column.rsplit_once(':');
        let (column, unit) =
            split.map_or((column, None), |(column, unit)| (column, Some(unit.trim())));
        Some(Self { field: field.trim(), column: column.trim(), unit })
    }

    /// Whether it maps a field, and does not choose a sheet or rows.
    pub(super) fn is_of_a_field(&self) -> bool {
        !self.field.ends_with(SHEET) && !self.field.ends_with(WHERE)
    }

    /// Returns the user's choices for a trace, which have to be among these fields.
    pub(crate) fn all_of(
        source: &'a Source<'_>,
        known: &[impl AsRef<str>],
    ) -> Result<Vec<Self>, TraceError> {
        let parts = source.reading.columns.iter().flat_map(|option| option.split(','));
        Self::checked(parts, known).map_err(|problem| source.error(problem))
    }

    fn checked(
        parts: impl Iterator<Item = &'a str>,
        known: &[impl AsRef<str>],
    ) -> Result<Vec<Self>, String> {
        let known: Vec<&str> = known.iter().map(AsRef::as_ref).collect();
        let mut choices: Vec<Self> = Vec::new();
        for text in parts {
            let wrong = |problem: &str| format!("--columns {text}: {problem}");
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
    pub(crate) fn choosable(&self) -> Vec<String> {
        let names = self.fields.iter().map(|field| field.name).chain([SHEET, WHERE]);
        names.map(|name| format!("{}{name}", self.prefix)).collect()
    }
}

/// How the tables beside a trace are read: a catalogue, series, speeds and usage.
#[derive(Clone, Debug, Default)]
pub struct TableOptions {
    pub(crate) read: ReadOptions,
    /// The parts of `--columns` that are about these tables.
    columns: Vec<String>,
}

impl TableOptions {
    /// Takes `--columns` from the name of a trace.
    #[must_use]
    pub fn of(trace: &str, read: ReadOptions) -> Self {
        Self { read, columns: Reading::split(trace).1.take_side_columns() }
    }

    /// Whether `--columns` says something about the table with this prefix.
    #[must_use]
    pub fn mentions(&self, prefix: &str) -> bool {
        self.columns.iter().any(|part| part.starts_with(prefix))
    }

    /// Returns the choices for a kind of table. An error blames the file at `path`.
    pub(crate) fn choices(
        &self,
        schema: &Schema,
        path: &str,
    ) -> Result<Vec<Choice<'_>>, TraceError> {
        self.choices_among(&schema.choosable(), schema, path)
    }

    /// Returns the choices for a table whose fields are not known beforehand. The reader has to check their names.
    pub(crate) fn choices_of_any_field(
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
