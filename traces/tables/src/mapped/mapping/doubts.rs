//! Watches the rows of a table for signs that a column or its unit was guessed wrongly.

use traces_model::examiner::Examiner;
use warnings::Note;

use super::find::{is_neutral, unbracketed};
use super::{Mapping, Rival};
use crate::mapped::advice::choice_of;
use crate::mapped::units::{Kind, PERCENT_WORDS};
use crate::mapped::{Choice, words};
use crate::records::Records;
use crate::rows::Value;

/// Units that no field has, and that are recognised at the end of a name even without brackets.
const FOREIGN_UNITS: [&str; 8] = ["hz", "khz", "mhz", "ghz", "mips", "cycles", "ticks", "jiffies"];

/// Words in brackets that say which amount a column has, and not in which unit.
const QUALIFIERS: [&str; 12] = [
    "total",
    "sum",
    "avg",
    "average",
    "mean",
    "min",
    "max",
    "req",
    "requested",
    "allocated",
    "used",
    "usage",
];

/// The doubts that no row has confirmed yet. Each one is reported once.
pub(in crate::mapped) struct Doubts {
    rivals: Vec<RivalReader>,
    /// The fields whose headers have a unit that is not understood.
    unknown_units: Vec<usize>,
}

struct RivalReader {
    rival: Rival,
    /// Reads the rival's column as its only field.
    mapping: Mapping,
}

/// Returns what looks like a unit in a header that has no known one.
pub fn unknown_unit_in(header: &str) -> Option<&str> {
    let is_qualifier = |text: &str| words(text).iter().all(|word| QUALIFIERS.contains(&&**word));
    let mut bracketed = header.split(['(', '[']).skip(1).map(unbracketed);
    let last_word = header.rsplit(|letter: char| !letter.is_alphanumeric()).next()?;
    let is_unit =
        FOREIGN_UNITS.iter().chain(&PERCENT_WORDS).any(|unit| unit.eq_ignore_ascii_case(last_word));
    bracketed.find(|text| !is_neutral(text) && !is_qualifier(text)).or(is_unit.then_some(last_word))
}

impl Mapping {
    /// Returns the unit in the header of a field if it is not understood, so that bare numbers get the field's default unit.
    pub fn unknown_unit<'a>(&'a self, records: &'a Records<'_>, field: usize) -> Option<&'a str> {
        let kind = self.fields[field].kind;
        if !self.lacks_unit(field) || kind.default_unit_name().is_none() {
            return None;
        }
        unknown_unit_in(self.column_name(records, field))
    }

    /// Returns the note about a field with an unknown unit, if the current row has a bare number in that field.
    pub fn doubt_about_unit(&self, records: &Records<'_>, field: usize) -> Option<Note> {
        records.as_number(self.value(records, field)).filter(|&number| number != 0.0)?;
        let kind = self.fields[field].kind;
        Some(Note::UnknownUnit {
            column: self.column_name(records, field).to_owned(),
            unit: self.unknown_unit(records, field)?.to_owned(),
            assumed_unit: kind.default_unit_name()?.to_owned(),
            field: self.option_name(field),
            pasteable: choice_of(records.rows.names(), self.column(field)?),
            units: self.unit_names(kind),
        })
    }

    fn reader_of(&self, rival: Rival, records: &mut Records<'_>) -> Option<RivalReader> {
        records.rows.want(rival.column);
        let field = self.fields[rival.field];
        let choice =
            Choice { field: field.name, column: &records.rows.names()[rival.column], unit: None };
        let mapped = self.map_from(&field, Ok(rival.column), choice, records).ok()?;
        let mapping = Self {
            fields: vec![field],
            mapped: vec![Some(mapped)],
            ignored: Vec::new(),
            tentative: Vec::new(),
            rivals: Vec::new(),
            first_row: Vec::new(),
            ..*self
        };
        Some(RivalReader { rival, mapping })
    }
}

impl Doubts {
    /// Begins to watch a table. Rivals count only if `doubts_columns`.
    pub(in crate::mapped) fn of(
        mapping: &Mapping,
        records: &mut Records<'_>,
        doubts_columns: bool,
    ) -> Self {
        let mut rivals = mapping.rivals.clone();
        // The first field names the row. Many tables have both an id and a name, and either will do.
        let is_name = |field: usize| field == 0 && mapping.fields[field].kind == Kind::Text;
        rivals.retain(|rival| {
            doubts_columns
                && !is_name(rival.field)
                && records.unread().any(|column| column == rival.column)
        });
        let fields = 0..mapping.fields.len();
        Self {
            unknown_units: fields
                .filter(|&field| mapping.unknown_unit(records, field).is_some())
                .collect(),
            rivals: rivals
                .into_iter()
                .filter_map(|rival| mapping.reader_of(rival, records))
                .collect(),
        }
    }

    /// Reports the doubts that the current row confirms.
    #[inline]
    pub(in crate::mapped) fn check(
        &mut self,
        records: &Records<'_>,
        mapping: &Mapping,
        examiner: &mut Examiner,
    ) {
        let mut is_open = |note: Option<Note>| {
            note.map(|note| examiner.tell_once(&records.file.label, note)).is_none()
        };
        self.unknown_units.retain(|&field| is_open(mapping.doubt_about_unit(records, field)));
        self.rivals.retain(|reader| is_open(reader.disagreement(records, mapping)));
    }
}

impl RivalReader {
    /// Returns a note if the rival has another value in the current row than the column that is read.
    fn disagreement(&self, records: &Records<'_>, mapping: &Mapping) -> Option<Note> {
        let Rival { field, column } = self.rival;
        let is_amount = mapping.fields[field].kind != Kind::Text;
        let value = self.mapping.value(records, 0).stated();
        let is_equal = match (mapping.number(records, field), self.mapping.number(records, 0)) {
            (Ok(own), Ok(other)) if is_amount => own == other,
            _ => value == mapping.value(records, field),
        };
        (!is_equal && value != Value::Missing).then(|| Note::RivalColumn {
            column: mapping.column_name(records, field).to_owned(),
            other_column: records.rows.names()[column].clone(),
            field: mapping.option_name(field),
            pasteable: choice_of(records.rows.names(), column),
            own_pasteable: mapping
                .column(field)
                .map(|own| choice_of(records.rows.names(), own))
                .unwrap_or_default(),
            is_amount,
        })
    }
}
