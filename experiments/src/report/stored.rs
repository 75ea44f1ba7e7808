//! The `results.json` of a report that is being verified.
//!
//! An earlier version may have given fewer notes, warnings and metrics for the same runs. A repetition drops
//! those that the stored results lack, so that the rest can be compared byte for byte. Notes and warnings are compared
//! by their codes and never by their words. The data files of a study hold neither.

use std::path::Path;

use replay::Report;
use serde::Deserialize;
use serde_json::Value;
use traces::{Doctor, Finding};
use warnings::Warning;

use crate::output::RESULTS_JSON;
use crate::replay::results::ReplayResults;

/// The results that a report has stored.
#[derive(Debug)]
pub(crate) struct StoredResults {
    json: Value,
}

impl StoredResults {
    /// Reads the results in `folder`. If the file is missing or damaged, nothing is dropped, and the file fails its check.
    pub(super) fn read(folder: &Path) -> Self {
        let bytes = std::fs::read(folder.join(RESULTS_JSON)).unwrap_or_default();
        let json: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        Self { json }
    }

    /// Keeps only those of the reader's notes about the trace that the stored results have, by their code and count.
    /// Results without codes are compared by the kinds of their notes.
    pub(super) fn drop_newer_notes(&self, doctor: &mut Doctor) {
        let Some(notes) = self.json["trace"]["doctor"].as_array() else { return };
        let mut found = std::mem::take(&mut doctor.findings);
        for (position, stored) in notes.iter().enumerate() {
            let code = self.json["note_codes"][position]["code"].as_str();
            let is_same = |finding: &Finding| {
                stored["kind"] == finding.kind.name()
                    && stored["count"] == finding.count
                    && code.is_none_or(|code| code == finding.code())
            };
            let position = found.iter().position(is_same);
            doctor.findings.extend(position.map(|position| found.remove(position)));
        }
    }

    /// Returns the doctor whose codes the repetition has to list; `None` if the stored results have no codes.
    pub(crate) fn coded<'a>(&self, doctor: &'a Doctor) -> Option<&'a Doctor> {
        self.json.get("note_codes").map(|_| doctor)
    }

    /// Drops the metrics of a replay that the version which wrote the results did not have.
    pub(crate) fn drop_newer_metrics(&self, report: &mut Report) {
        let Some(keys) = self.json["rows"][0]["metrics"].as_object() else { return };
        report.metrics.retain(|key| keys.contains_key(key));
        if keys.get("wait_s").is_none_or(|wait| wait.get("by_width").is_none()) {
            report.metrics.drop_widths();
        }
        if let Some(load) = report.offered_load.as_mut().filter(|_| !self.has_peak_load()) {
            load.peak = None;
        }
    }

    /// Drops the warnings that the version which wrote the results did not give yet.
    pub(crate) fn drop_newer_warnings(&self, results: &mut ReplayResults) {
        let Some(stored) = self.json["warning_codes"].as_array() else {
            return self.allow_for_uncoded_warnings(results);
        };
        let is_kept = |warning: &Warning| {
            !warnings::released::is_added_later(warning)
                || stored.iter().any(|stored| stored["code"] == *warning.code())
        };
        let Some(load) = results.loads.last_mut() else { return };
        let Some(by_row) = &mut load.warnings else { return };

        // `rows` may end with a copy of `recorded`, whose warnings are the last.
        let of_reports = by_row.iter().take(results.rows.len()).zip(&mut results.rows);
        for (warnings, report) in of_reports.chain(by_row.last().zip(results.recorded.as_mut())) {
            let mut keeps = warnings.iter().map(is_kept);
            report.warnings.retain(|_| keeps.next().unwrap_or(true));
        }
        by_row.iter_mut().for_each(|warnings| warnings.retain(is_kept));
    }

    /// For stored results without codes: if their sentences agree with the repetition's warnings, gives the repetition
    /// those sentences and no codes either. If they disagree, the codes make the two files differ.
    fn allow_for_uncoded_warnings(&self, results: &mut ReplayResults) {
        let Some(rows) = self.json["rows"].as_array() else { return };
        let stored = rows
            .iter()
            .chain([&self.json["recorded"]])
            .map(|row| Vec::<String>::deserialize(&row["warnings"]).unwrap_or_default());
        let stored: Vec<Vec<String>> = stored.collect();
        let Some(load) = results.loads.last_mut() else { return };

        let agrees = |(sentences, warnings): (&Vec<String>, &Vec<Warning>)| {
            let mut warnings = warnings.clone();
            warnings.retain(|warning| {
                self.has_peak_load() || !matches!(warning, Warning::Overload { .. })
            });
            warnings::released::agree(sentences, &warnings)
        };
        if stored.iter().zip(load.warnings.iter().flatten()).all(agrees) {
            load.warnings = None;
            for (report, sentences) in
                results.rows.iter_mut().chain(&mut results.recorded).zip(stored)
            {
                report.warnings = sentences;
            }
        }
    }

    /// Whether the version which wrote the results drained recorded clusters.
    pub(crate) fn has_safe_drains(&self) -> bool {
        self.json["loads"][0].get("safe_drains").is_some()
    }

    fn has_peak_load(&self) -> bool {
        self.json["rows"][0].get("peak_offered_load").is_some()
    }
}
