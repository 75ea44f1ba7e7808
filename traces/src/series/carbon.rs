//! The table of `--carbon`: which of its columns is the intensity, and in which unit.

use cell::cost::Series;
use traces_model::error::{TraceError, quoted};
use traces_model::examiner::Examiner;
use traces_model::history::History;
use traces_tables::input::{self, InputFile};
use traces_tables::mapped::units::Kind;
use traces_tables::mapped::{Field, Opening, Schema, Table, pasteable, with_date_order, words};
use warnings::{Warning, problem};

use super::{SeriesOptions, TIME_FIELD, clock, read_samples, series_of, value_columns};
use crate::remarks::Remarks;

/// The intensity has no usual name, because a table with several intensities needs the user's choice.
const SCHEMA: Schema = Schema {
    prefix: "carbon.",
    fields: &[
        TIME_FIELD,
        Field::new("intensity", Kind::Intensity, ""),
        Field::new("unit", Kind::Text, "").or_tentatively("unit units"),
    ],
    ..super::SCHEMA
};
const INTENSITY: usize = 1;
const UNIT: usize = 2;

/// A series that never reaches the first value is hardly in grams per kWh, and neither is one that exceeds the second. Lignite,
/// the dirtiest fuel, emits about 1,200 g.
const PLAUSIBLE_PEAKS: [f64; 2] = [2.0, 1500.0];

/// Reads a carbon intensity in grams per kWh, on a history's clock.
///
/// # Errors
/// If the file is no table of numbers over time, or if the table has several intensities and neither `column` nor the options name one.
pub fn read_carbon(
    path: &str,
    column: Option<&str>,
    history: &History,
    options: &SeriesOptions,
) -> Result<(Series, Remarks), TraceError> {
    let file = InputFile::read(&input::path(path))?;
    let choices = options.table.choices(&SCHEMA, path)?;
    let mut examiner = Examiner::new(options.table.read);
    let (mut samples, doubts) = with_date_order(&mut examiner, |order, examiner| {
        let mut table = Opening { order, ..Opening::new(&SCHEMA, &choices) }.open(&file)?;
        table.check_required()?;
        let field = intensity_field(&mut table, path, column)?;
        table.report_columns(examiner);
        let lacks_unit = table.mapping.lacks_unit(field);
        let samples = read_samples(&mut table, &[field], lacks_unit.then_some(UNIT), examiner)?;
        let peak = samples.rows.iter().map(|sample| sample.values[0]).fold(0.0, f64::max);
        let column = table.mapping.column_name(&table.records, field);
        let of_unit = doubt_about_unit(&file.label, column, peak)
            .filter(|_| lacks_unit && !table.mapping.has(UNIT));
        let of_places = table
            .advice_about_places()
            .map(|note| Warning::TableDoubt { file: file.label.to_string(), note });
        Ok((samples, [of_unit, of_places]))
    })?;

    let mut remarks = Remarks::of(examiner);
    let warnings = &mut remarks.warnings;
    warnings.extend(doubts.into_iter().flatten());
    let coverage = clock::set(&mut samples, &file, history, options, warnings)?;
    coverage.warn_of_early_end(warnings);
    coverage.warn_of_gap(warnings);
    Ok((series_of(&samples, 0), remarks))
}

/// Maps the intensity, unless `--columns` has, and returns its field.
fn intensity_field(
    table: &mut Table<'_>,
    path: &str,
    named: Option<&str>,
) -> Result<usize, TraceError> {
    let wrong = |problem| TraceError::Unreadable { file: path.to_owned(), problem };
    let column = match named {
        Some(name)
            if table.mapping.has(INTENSITY)
                && table.records.column(name)? != table.mapping.column(INTENSITY) =>
        {
            return Err(wrong(problem!(
                Conflict,
                "{--columns} names another intensity than {name:?}",
                name
            )));
        }
        _ if table.mapping.has(INTENSITY) => return Ok(INTENSITY),
        Some(name) => name.to_owned(),
        None => {
            let mut columns = value_columns(table, &names_intensity)?;
            if columns.iter().any(|column| names_intensity(&column.name)) {
                columns.retain(|column| names_intensity(&column.name));
            }
            let first = columns.first().ok_or_else(|| {
                wrong("it has no values: no column besides the time has numbers".into())
            })?;
            let unit = |name| Kind::Intensity.unit_in_name(name);
            if columns.iter().any(|column| {
                column.digest != first.digest || unit(&column.name) != unit(&first.name)
            }) {
                let names: Vec<String> =
                    columns.iter().take(80).map(|column| quoted(&column.name)).collect();
                let (count, names, example) =
                    (columns.len(), names.join(", "), pasteable(&first.name));
                return Err(wrong(problem!(
                    UnclearColumn,
                    "it has {count} series, {names}: name one, as in {path}:{example}, or add {--columns=carbon.intensity=<example>}",
                    count,
                    names,
                    path,
                    example
                )));
            }
            first.name.clone()
        }
    };
    table.mapping.add(SCHEMA.fields[INTENSITY], &column, &mut table.records)
}

fn names_intensity(column: &str) -> bool {
    let is_telling = |word: &String| ["intensity", "moer", "aoer"].contains(&word.as_str());
    Kind::Intensity.unit_in_name(column).is_some() || words(column).iter().any(is_telling)
}

/// Says why a column without a unit may not be in grams per kWh.
fn doubt_about_unit(file: &str, column: &str, peak: f64) -> Option<Warning> {
    let [least, most] = PLAUSIBLE_PEAKS;
    let is_implausible = peak > 0.0 && !(least..=most).contains(&peak);
    let likely_unit = if column.contains('/') {
        None
    } else if is_implausible {
        Some(if peak < least { "kg/kWh" } else { "lb/MWh" })
    } else if words(column).iter().any(|word| word == "moer") {
        Some("lb/MWh")
    } else {
        return None;
    };
    Some(Warning::CarbonUnitAssumed {
        file: file.to_owned(),
        column: column.to_owned(),
        pasteable: pasteable(column),
        likely_unit: likely_unit.map(str::to_owned),
        implausible_peak: is_implausible.then_some(peak),
        known_units: Kind::Intensity.unit_names().to_string(),
    })
}
