//! The codes of the reader's notes in a `results.json`, for which the released types of results have no field.

use serde::Serialize;
use traces::Doctor;

/// Some results, followed by the code of each note in their `trace.doctor`.
#[derive(Debug, Serialize)]
pub(crate) struct WithNoteCodes<R> {
    #[serde(flatten)]
    results: R,
    #[serde(skip_serializing_if = "Option::is_none")]
    note_codes: Option<Vec<NoteCode>>,
}

#[derive(Debug, Serialize)]
struct NoteCode {
    code: &'static str,
    count: u64,
}

/// Adds the codes of a doctor's findings. Without a doctor, the results are as releases up to 0.5 wrote them.
pub(crate) fn with_note_codes<R: Serialize>(
    results: R,
    doctor: Option<&Doctor>,
) -> WithNoteCodes<R> {
    let code = |finding: &traces::Finding| NoteCode { code: finding.code(), count: finding.count };
    let note_codes = doctor.map(|doctor| doctor.findings.iter().map(code).collect());
    WithNoteCodes { results, note_codes }
}
