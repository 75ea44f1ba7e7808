//! Helpers for the tests of several readers. The unit tests include this file too.

#![allow(
    dead_code,
    unused_imports,
    reason = "each of the two test programs uses only some helpers"
)]

#[path = "../../tables/src/testing.rs"]
mod files;

use std::path::Path;

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::history::{History, HistoryOptions};

pub(crate) use self::files::{folder_with, gzip, tar, utf_16, zip};

/// Strict and lenient reading.
pub(crate) const STRICT: ReadOptions = ReadOptions { lenient: false };
pub(crate) const LENIENT: ReadOptions = ReadOptions { lenient: true };

/// Reads a history from files with this text. `DIR` in the source stands for their folder.
pub(crate) fn history_of(
    source: &str,
    files: &[(&str, &str)],
    options: ReadOptions,
) -> Result<History, String> {
    history_until(u64::MAX, source, files, options)
}

/// Like [`history_of`], up to a time in microseconds.
pub(crate) fn history_until(
    until_us: u64,
    source: &str,
    files: &[(&str, &str)],
    options: ReadOptions,
) -> Result<History, String> {
    let files: Vec<_> = files.iter().map(|(name, text)| (*name, text.as_bytes())).collect();
    let folder = folder_with(&files);
    let source = source.replace("DIR", folder.path().to_str().unwrap());
    let of = HistoryOptions { until_us, ..HistoryOptions::default() };
    crate::history(&source, options, of).map_err(|error| message(&error, folder.path()))
}

/// Returns the sum of the work of all tasks in microseconds, each act counted for every task.
pub(crate) fn work_us(history: &History) -> u64 {
    let ran = history.lives.iter().filter(|life| life.has_run);
    let acts = ran.flat_map(|life| life.acts.clone());
    acts.map(|act| history.acts[act as usize].work_us).sum()
}

/// Returns an error's message without `folder`, and checks that it is one line.
pub(crate) fn message(error: &TraceError, folder: &Path) -> String {
    let message = error.to_string();
    assert!(!message.contains(char::is_control), "not one line: {message:?}");
    message.replace(&format!("{}/", folder.display()), "")
}

/// Makes a workbook of named sheets. Each is given as lines with commas between the cells.
pub(crate) fn workbook(sheets: &[(&str, &str)]) -> Vec<u8> {
    let (mut parts, mut names, mut links) = (Vec::new(), String::new(), String::new());
    for (number, (name, text)) in (1..).zip(sheets) {
        let cell = |text: &str| format!(r#"<c t="inlineStr"><is><t>{text}</t></is></c>"#);
        let row =
            |line: &str| format!("<row>{}</row>", line.split(',').map(cell).collect::<String>());
        let rows: String = text.lines().map(row).collect();
        parts.push((
            format!("xl/{number}.xml"),
            format!("<worksheet><sheetData>{rows}</sheetData></worksheet>"),
        ));
        names += &format!(r#"<sheet name="{name}" sheetId="{number}" r:id="r{number}"/>"#);
        links +=
            &format!(r#"<Relationship Id="r{number}" Target="{number}.xml" Type="a/worksheet"/>"#);
    }
    let kind = "http://schemas.openxmlformats.org/officeDocument/2006/relationships/officeDocument";
    let root = format!(r#"<Relationship Id="r" Target="xl/workbook.xml" Type="{kind}"/>"#);
    for (path, links) in [("_rels/.rels", root), ("xl/_rels/workbook.xml.rels", links)] {
        parts.push((path.to_owned(), format!("<Relationships>{links}</Relationships>")));
    }
    parts.push((
        "xl/workbook.xml".to_owned(),
        format!("<workbook><sheets>{names}</sheets></workbook>"),
    ));
    zip(&parts.iter().map(|(path, text)| (&**path, &**text)).collect::<Vec<_>>())
}

/// Returns what the doctor says about a history, a line for each finding.
pub(crate) fn notes(history: &History) -> String {
    history.doctor.lines(|_| true).join("\n")
}
