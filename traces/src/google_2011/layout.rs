//! Finds the parts of the tables, and explains what a folder without them is.
//!
//! In: the folder that a user names. Out: the parts in order, or an error that says what the folder
//! contains and what to do: another trace of Google's, a single table, or tables that are files and
//! not folders.

use std::path::{Path, PathBuf};

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::place::Place;
use traces_tables::input::{Reach, files_in, label, listed};

use super::tables::{MACHINE_EVENTS, TASK_EVENTS};

/// Returns a table's parts in order, with the names under which they are hashed.
pub(super) fn parts(
    folder: &Path,
    table: &str,
    examiner: &mut Examiner,
) -> Result<Vec<(String, PathBuf)>, TraceError> {
    let table_folder = folder.join(table);
    if !table_folder.is_dir() {
        return Err(missing(folder, table));
    }
    let parts = files_in(&table_folder, Reach::TopLevel, is_part, examiner)?;
    if parts.is_empty() {
        let problem = match listed(&table_folder)?.iter().find(|(name, _)| name.contains(".json")) {
            Some(_) => OF_2019.to_owned(),
            None => "contains neither `part-*.csv.gz` nor `part-*.csv`".to_owned(),
        };
        return Err(TraceError::Unreadable { file: label(&table_folder), problem: problem.into() });
    }
    // A replay opens each part only when it gets there.
    for (_, path) in &parts {
        user_files::note_input(path);
    }
    let numbers: Vec<u32> = parts.iter().filter_map(|(name, _)| number_of(name)).collect();
    for pair in numbers.windows(2).filter(|pair| pair[1] > pair[0] + 1) {
        let place = Place { file: label(&table_folder).into(), line: 1 };
        examiner.note(FindingKind::MissingTable, &place, || {
            format!("part {} of `{table}`: there is a later one", pair[0] + 1)
        });
    }
    Ok(parts.into_iter().map(|(name, path)| (format!("{table}/{name}"), path)).collect())
}

/// Returns the number of a part that is named as Google names them.
fn number_of(name: &str) -> Option<u32> {
    name.strip_prefix("part-")?.split(['-', '.']).next()?.parse().ok()
}

fn is_part(name: &str) -> bool {
    name.starts_with("part-") && name.ends_with(".csv")
}

const OF_2019: &str = "this is Google's trace of 2019 (clusterdata-2019): write `google-2019:DIR`";

/// Returns the error for a folder that does not contain this table's folder.
fn missing(folder: &Path, table: &str) -> TraceError {
    let entries = match listed(folder) {
        Ok(entries) => entries,
        Err(error) => return error,
    };
    let has = |wanted: &dyn Fn(&str) -> bool| {
        entries.iter().map(|(name, _)| name).find(|name| wanted(&name.to_lowercase()))
    };
    let of_table = |name: &str| name.replace('-', "_").contains(table) && name.contains(".csv");
    let problem = if has(&|name| name.starts_with("instance_events")).is_some()
        || has(&|name| name.starts_with("collection_events")).is_some()
    {
        OF_2019.to_owned()
    } else if has(&is_part_or_packed).is_some() {
        format!(
            "this is one table; name the folder that holds `{MACHINE_EVENTS}` and `{TASK_EVENTS}`"
        )
    } else if has(&|name| name.starts_with("cell_t0_")).is_some() {
        "these are the tables of time 0: write `google-2011-t0:DIR`".to_owned()
    } else if let Some(file) = has(&of_table) {
        format!("each table is a folder of parts: put `{file}` there as `{table}/part-0.csv`")
    } else {
        // The table's folder cannot be listed, and the error says why.
        match listed(&folder.join(table)) {
            Err(error) => return error,
            Ok(_) => "changed while it was read".to_owned(),
        }
    };
    TraceError::Unreadable { file: label(folder), problem: problem.into() }
}

fn is_part_or_packed(name: &str) -> bool {
    is_part(traces_tables::input::unpacked(name))
}
