//! The table of `--spot-series`: which of its columns is the supply of which machine type.

use std::collections::{BTreeMap, BTreeSet};

use cell::cost::Series;
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::history::History;
use traces_tables::mapped::{Choice, Table, listed, pasteable};
use traces_tables::rows::plain;
use warnings::{Problem, problem};

use super::{NamedColumn, SCHEMA, SeriesOptions, read_numbers, value_columns};
use crate::remarks::Remarks;

/// Reads the number of available machines over time, for each spot type that has a column.
///
/// # Errors
/// If the file is no table of numbers over time, or if a column of numbers is for no spot type and is not ignored.
pub fn read_spot_supply(
    path: &str,
    history: &History,
    options: &SeriesOptions,
) -> Result<(Vec<(String, Series)>, Remarks), TraceError> {
    let choices = options.table.choices_of_any_field(&SCHEMA, path)?;
    let types = SpotTypes::of(history);
    read_numbers(path, history, options, &choices, &|table, examiner| {
        types.columns(table, &choices, examiner)
    })
}

/// The names of the machine types that can be taken away.
struct SpotTypes {
    names: BTreeSet<String>,
    /// A spreadsheet may have changed the letter case of a header, and `--columns` may have underscores for blanks.
    by_loose_name: BTreeMap<String, String>,
}

fn loose(name: &str) -> String {
    pasteable(name).to_lowercase()
}

impl SpotTypes {
    fn of(history: &History) -> Self {
        let spot = history.machine_models().filter(|machine| machine.terms().is_spot);
        let names: BTreeSet<String> =
            spot.map(|machine| machine.machine_type().to_owned()).collect();
        let mut by_loose_name: BTreeMap<String, String> =
            names.iter().map(|name| (loose(name), name.clone())).collect();
        // The exact name of another type is no misspelling.
        for other in
            history.machine_models().filter(|machine| !names.contains(machine.machine_type()))
        {
            by_loose_name.remove(&loose(other.machine_type()));
        }
        Self { names, by_loose_name }
    }

    fn find(&self, name: &str) -> Option<&String> {
        self.names.get(name).or_else(|| self.by_loose_name.get(&loose(name)))
    }

    /// Returns the columns that the user has chosen, and then those that are named for another spot type.
    fn columns(
        &self,
        table: &mut Table<'_>,
        choices: &[Choice<'_>],
        examiner: &mut Examiner,
    ) -> Result<Vec<NamedColumn>, TraceError> {
        let file = table.records.file.label.to_string();
        let wrong = |problem| TraceError::Unreadable { file: file.clone(), problem };
        let mut unclaimed = value_columns(table, &|name| self.find(name).is_some())?;
        let mut columns: Vec<NamedColumn> = Vec::new();

        let fixed_fields = SCHEMA.choosable();
        for choice in
            choices.iter().filter(|choice| fixed_fields.iter().all(|field| field != choice.field))
        {
            let name = &choice.field[SCHEMA.prefix.len()..];
            let wrong = |reason: &str| {
                wrong(problem!(
                    BadValue,
                    "{--columns=<choice>}: {reason}",
                    choice = choice.field,
                    reason
                ))
            };
            if choice.unit.is_some() {
                return Err(wrong("a number of machines has no unit"));
            }
            if choice.column == "-" {
                if table.records.rows.names().iter().all(|column| plain(column) != plain(name)) {
                    return Err(table.records.lacks(name, Problem::default()));
                }
                let is_exact = unclaimed.iter().any(|column| column.name == name);
                unclaimed.retain(|column| {
                    if is_exact { column.name != name } else { plain(&column.name) != plain(name) }
                });
                continue;
            }
            let series = self.find(name).ok_or_else(|| {
                wrong(&format!(
                    "the fields are {} and the spot types {}",
                    fixed_fields.join(", "),
                    listed(&self.names)
                ))
            })?;
            if columns.iter().any(|column| column.series == *series) {
                return Err(wrong("the field is named twice"));
            }
            let position = table
                .records
                .column(choice.column)?
                .ok_or_else(|| table.records.lacks(choice.column, Problem::default()))?;
            let column = table.records.rows.names()[position].clone();
            unclaimed.retain(|other| {
                self.find(&other.name).map_or(other.name != column, |own| own != series)
            });
            columns.push(NamedColumn { series: series.clone(), column });
        }

        let mut open_types: BTreeSet<&String> = self.names.iter().collect();
        columns.iter().for_each(|column| _ = open_types.remove(&column.series));
        unclaimed.sort_by_cached_key(|column| {
            (!self.names.contains(&column.name), self.find(&column.name).is_none())
        });
        for column in unclaimed.into_iter().map(|column| column.name) {
            if let Some(series) = self.find(&column).filter(|series| open_types.remove(series)) {
                columns.push(NamedColumn { series: series.clone(), column });
            } else if examiner.options().lenient && !columns.is_empty() {
                let note = "columns of no spot type, ignored";
                examiner.remark(FindingKind::MissingValue, note, &table.records.place(), || {
                    quoted(&column)
                });
            } else {
                return Err(wrong(unknown_column(&column, &open_types)));
            }
        }
        Ok(columns)
    }
}

/// Says what can be done with a column that is named for no type. The `open_types` have no column yet.
fn unknown_column(column: &str, open_types: &BTreeSet<&String>) -> Problem {
    let (prefix, option) = (SCHEMA.prefix, pasteable(column));
    let in_header = open_types.iter().filter(|name| loose(column).contains(&loose(name)));
    let likeliest = in_header.max_by_key(|name| name.len()).or(open_types.first());
    let to_read = likeliest.map_or_default(|name| {
        problem!(
            "to read it as the supply of {name:?}, add {--columns=<prefix><spot_type>=<option>}, or ",
            name,
            spot_type = pasteable(name),
            prefix,
            option
        )
    });
    problem!(
        UnclearColumn,
        "the column {column:?} is of no spot type; {to_read}to ignore it, add {--columns=<prefix><option>=-}",
        column,
        to_read,
        prefix,
        option
    )
}
