//! The `results.json` of a report that is being verified.
//!
//! An earlier version may have given fewer notes, warnings and metrics for the same runs. A repetition drops
//! those that the stored results lack, so that the rest can be compared byte for byte. This is the only place
//! where a verification compares notes and warnings. The data files of a study hold neither.

use std::path::Path;

use replay::Report;
use replay::offered_load::OfferedLoad;
use serde_json::Value;
use traces::Doctor;

use crate::output::RESULTS_JSON;
use crate::trace_facts::Finding;

/// Phrases of warnings that released versions did not give. A report without them can still be verified.
const NEWER_WARNINGS: [&str; 6] = [
    "--power-model gpu",
    "look like throughputs",
    "of the table's kinds",
    "is read as grams per kWh",
    "ends before the trace begins",
    "one value holds in that gap",
];

/// The results that a report has stored.
#[derive(Debug)]
pub(crate) struct StoredResults {
    json: Value,
    /// `json` as text, in which warnings are searched.
    text: String,
}

impl StoredResults {
    /// Reads the results in `folder`. If the file is missing or damaged, nothing is dropped, and the file fails its check.
    pub(super) fn read(folder: &Path) -> Self {
        let bytes = std::fs::read(folder.join(RESULTS_JSON)).unwrap_or_default();
        let json: Value = serde_json::from_slice(&bytes).unwrap_or_default();
        Self { text: json.to_string(), json }
    }

    /// Drops the reader's notes about the trace that the stored results lack.
    pub(super) fn drop_newer_notes(&self, doctor: &mut Doctor) {
        let Some(notes) = self.json["trace"]["doctor"].as_array() else { return };
        doctor.findings.retain(|finding| {
            let note = Finding::of(finding).note;
            notes.iter().any(|stored| stored["note"] == note)
        });
    }

    /// Drops the metrics and warnings of a replay that the version which wrote the results did not have.
    pub(crate) fn drop_newer_parts(&self, report: &mut Report) {
        let Some(keys) = self.json["rows"][0]["metrics"].as_object() else { return };
        report.metrics.retain(|key| keys.contains_key(key));
        if keys.get("wait_s").is_none_or(|wait| wait.get("by_width").is_none()) {
            report.metrics.drop_widths();
        }
        report.warnings.retain(|warning| {
            NEWER_WARNINGS
                .iter()
                .all(|phrase| !warning.contains(phrase) || self.text.contains(phrase))
        });
        let has_peak = self.json["rows"][0].get("peak_offered_load").is_some();
        if let (Some(load), false) = (&mut report.offered_load, has_peak) {
            load.peak = None;
            report.warnings.retain(|warning| !warning.starts_with(OfferedLoad::OVERLOAD));
        }
    }
}
