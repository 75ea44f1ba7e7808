//! The error for a table that lacks a field. It names all that is missing, with one `--columns` that supplies it.

use traces_model::error::{TraceError, quoted};
use warnings::{Problem, problem};

use super::units::Kind;
use super::{Choice, Opening, Table, pasteable};

/// The number of rows in which missing units are looked for. A first row may well have only zeros.
const SEARCHED_ROW_COUNT: usize = 100;

/// One part of the advised `--columns`.
struct Part {
    field: usize,
    /// The field's name in `--columns`.
    name: String,
    /// The column; `None` if no column looks like the field.
    column: Option<String>,
    unit: Option<&'static str>,
}

impl Part {
    fn written(&self) -> String {
        let column = self.column.as_deref().map_or("COLUMN".to_owned(), pasteable);
        let unit = self.unit.map(|unit| format!(":{unit}")).unwrap_or_default();
        format!("{}={column}{unit}", self.name)
    }
}

impl Table<'_> {
    /// Returns the error for a missing field.
    pub fn lacks(&self, field: usize) -> TraceError {
        let schema = self.opening.schema;
        let mut advice =
            problem!(UnclearColumn, "; {completion}", completion = self.completion(field));
        if let Some(sheet) = &self.sheet {
            advice = problem!(
                " in the sheet {sheet:?}{advice}, or choose a sheet with {--columns=<prefix>sheet=NAME}",
                sheet,
                prefix = schema.prefix,
                advice
            );
        }
        self.records.lacks(schema.fields[field].name, advice)
    }

    /// Returns a part of `--columns` for each field whose values lack their unit.
    pub fn missing_units(&self) -> Vec<String> {
        let mut parts = Vec::new();
        self.add_units(&mut parts);
        parts.iter().map(Part::written).collect()
    }

    fn completion(&self, field: usize) -> Problem {
        let mut parts = self.parts_for_columns(field);
        let fields = self.opening.schema.fields;
        let others = parts.iter().filter(|part| part.field != field);
        let others: Vec<String> =
            others.map(|part| format!("`{}`", fields[part.field].name)).collect();
        let mut problems = self.add_units(&mut parts);
        if !others.is_empty() {
            problems.insert(0, format!("the table also lacks {}", others.join(", ")));
        }

        let choices = parts.iter().map(Part::written).collect::<Vec<_>>().join(",");
        if problems.is_empty() {
            let general = || problem!(UnclearColumn, "name it with {--columns=<choices>}", choices);
            return self.advice_for(field).map_or_else(general, Problem::from);
        }
        problem!(
            "{reason}; check these guesses, and add {--columns=<choices>}",
            reason = problems.join("; "),
            choices
        )
    }

    /// Returns a part for a field, for the other required fields that are missing, and for amounts that have a likely column.
    fn parts_for_columns(&self, lacking: usize) -> Vec<Part> {
        let schema = self.opening.schema;
        let is_missing = |group: &&[usize]| {
            !group.contains(&lacking) && !group.iter().any(|&field| self.mapping.has(field))
        };
        let groups = schema.required.iter().copied().filter(is_missing);
        let is_open_amount = |&field: &usize| {
            matches!(schema.fields[field].kind, Kind::Devices | Kind::Bytes)
                && self.mapping.is_open(field)
        };
        let amounts = (0..schema.fields.len()).filter(is_open_amount);

        let mut parts: Vec<Part> = Vec::new();
        for field in std::iter::once(lacking).chain(groups.map(|group| group[0])) {
            parts.push(self.part_for(field, &parts));
        }
        for field in amounts {
            let part = self.part_for(field, &parts);
            if part.column.is_some() && parts.iter().all(|other| other.field != field) {
                parts.push(part);
            }
        }

        // One field of a required group is enough.
        let found: Vec<usize> =
            parts.iter().filter(|part| part.column.is_some()).map(|part| part.field).collect();
        let is_covered = |field: usize| {
            let mut groups = schema.required.iter().filter(|group| group.contains(&field));
            groups.any(|group| group.iter().any(|other| found.contains(other)))
        };
        parts.retain(|part| part.column.is_some() || !is_covered(part.field));
        parts
    }

    fn part_for(&self, field: usize, earlier: &[Part]) -> Part {
        let is_free =
            |column: &&String| earlier.iter().all(|part| part.column.as_ref() != Some(column));
        let column = self.likely_columns(field).into_iter().find(is_free);
        Part {
            field,
            name: self.mapping.option_name(field),
            column: column.cloned(),
            unit: column.and_then(|column| self.suggested_unit(field, column)),
        }
    }

    /// Tries the parts on the first rows, and adds the units that are still missing then. Returns the reason for each.
    fn add_units(&self, parts: &mut Vec<Part>) -> Vec<String> {
        let advised = parts.iter().filter_map(|part| {
            Some(Choice { field: &part.name, column: part.column.as_deref()?, unit: part.unit })
        });
        let user: Vec<Choice<'_>> = advised.chain(self.opening.user.iter().copied()).collect();
        let opening = Opening { user: &user, ..self.opening };
        let Ok(mut trial) = opening.open_sheet(self.records.file, self.sheet.clone(), &[]) else {
            return Vec::new();
        };

        let mut with_units: Vec<Part> = Vec::new();
        let mut problems = Vec::new();
        for _ in 0..SEARCHED_ROW_COUNT {
            if !matches!(trial.records.rows.advance(), Some(Ok(()))) {
                break;
            }
            let Table { records, mapping, .. } = &trial;
            for field in 0..self.opening.schema.fields.len() {
                let column = mapping.column_name(records, field);
                let (problem, unit) = match mapping.missing_unit(records, field) {
                    _ if with_units.iter().any(|part| part.field == field) => continue,
                    Some(missing) => (missing.problem, missing.likely),
                    None if mapping.doubt_about_unit(records, field).is_some() => {
                        ("has a unit that is not understood", "UNIT")
                    }
                    None => continue,
                };
                problems.push(format!("{} {problem}", quoted(column)));
                let (name, column) = (mapping.option_name(field), Some(column.to_owned()));
                with_units.push(Part { field, name, column, unit: Some(unit) });
            }
        }
        drop(trial);

        for new in with_units {
            match parts.iter_mut().find(|part| part.field == new.field) {
                Some(part) => *part = new,
                None => parts.push(new),
            }
        }
        problems
    }
}
