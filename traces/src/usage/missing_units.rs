//! Collects the units that the files of `--usage` lack, so that one error can ask for all of them.

use std::collections::BTreeSet;
use std::path::PathBuf;

use traces_model::error::TraceError;
use traces_tables::input::InputFile;
use traces_tables::mapped::{Choice, Table};
use warnings::problem;

use super::layout::{Layout, RAM, SCHEMA};
use super::metrics::resource_in;
use super::prometheus::VALUE;
use super::samples::Resource;
use super::subjects::Subjects;

/// The most files that are searched, and the most rows in each. Our choice.
const FILE_COUNT_MAX: usize = 20;
const ROW_COUNT_MAX: usize = 100;

/// Returns an error that asks for all units, if the first of these files lacks a unit and more than one is missing in all.
pub(super) fn ask_for_all(
    paths: &[PathBuf],
    choices: &[Choice<'_>],
    subjects: &Subjects,
    is_one_of_several: bool,
) -> Option<TraceError> {
    // The files of one folder and one resource are alike.
    let mut kinds = BTreeSet::new();
    let different = paths.iter().filter(|path| {
        let resource = path.file_name().and_then(|name| resource_in(&name.to_string_lossy()));
        kinds.insert((path.parent(), resource.map(Resource::name)))
    });

    let mut labels = Vec::new();
    let mut parts: Vec<String> = Vec::new();
    let mut is_wide = false;
    for path in different.take(FILE_COUNT_MAX) {
        let Ok(file) = InputFile::read_table(path) else { break };
        let Ok(layout) = Layout::of(&file, choices, subjects, is_one_of_several) else { break };
        let own = layout.with_table(&file, None, |table| lacked_by(table, &layout));
        let Ok(mut own) = own else { break };

        own.retain(|part| parts.iter().all(|known| field_in(known) != field_in(part)));
        if !own.is_empty() {
            is_wide |= !layout.subject_columns.is_empty();
            labels.push(file.label.to_string());
            parts.append(&mut own);
        }
        if parts.is_empty() {
            break;
        }
    }

    // The reader of a table with a row per sample asks for all of its own units.
    let adds_advice = parts.len() > 1 && (is_wide || labels.len() > 1);
    adds_advice.then(|| TraceError::Unreadable {
        file: labels.join(", "),
        problem: problem!(
            UnclearUnit,
            "some numbers lack their units: check these guesses, and add {--columns=<parts>}",
            parts = parts.join(",")
        ),
    })
}

fn field_in(part: &str) -> Option<&str> {
    Choice::parse(part).map(|choice| choice.field)
}

/// Returns a part of `--columns` for each unit that a table lacks.
fn lacked_by(mut table: Table<'_>, layout: &Layout) -> Result<Vec<String>, TraceError> {
    table.check_required()?;
    let mut parts = table.missing_units();

    let mut fields = Vec::new();
    for of in layout.subject_columns.iter().filter(|of| of.resource == Resource::Memory) {
        let (field, unit) = (SCHEMA.fields[RAM], of.unit.as_deref());
        fields.push(table.mapping.add_in_unit(field, of.column, unit, &mut table.records)?);
    }
    for _ in 0..ROW_COUNT_MAX {
        let Some(Ok(())) = table.records.rows.advance() else { break };
        let missing =
            fields.iter().find_map(|&field| table.mapping.missing_unit(&table.records, field));
        if let Some(missing) = missing {
            parts.push(format!("usage.ram={VALUE}:{}", missing.likely));
            break;
        }
    }
    Ok(parts)
}
