//! Files that are not read but known, so that the error can name them: published traces that may be taken for `openb`,
//! and the logs of other batch systems.

use traces_model::error::TraceError;
use traces_tables::input::InputFile;

/// Columns that identify a table, and a description of the table and its trace.
const TABLES: &[(&[&str], &str)] = &[
    (
        &["gpu_capacity_num", "cpu_num"],
        "a node list of Alibaba's trace of spot GPUs of 2026 (cluster-trace-v2026-spot-gpu)",
    ),
    (
        &["worker_num", "gpu_request"],
        "a job list of Alibaba's trace of spot GPUs of 2026 (cluster-trace-v2026-spot-gpu)",
    ),
    (&["collection_id", "priority"], "a table of Google's trace of 2019 (clusterdata-2019)"),
    (&["machine_id", "capacity"], "a table of Google's trace of 2019 (clusterdata-2019)"),
];

/// Replaces the error about missing columns by one that names the trace, if the table belongs to a
/// known one.
pub(crate) fn named(file: &InputFile, error: TraceError) -> TraceError {
    let Ok(text) = file.text() else { return error };
    let header = text.bytes.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let header = String::from_utf8_lossy(header).to_lowercase();
    let names: Vec<&str> =
        header.split([',', ';', '\t']).map(|name| name.trim_matches(['"', ' ', '\r'])).collect();
    let is_of = |columns: &[&str]| columns.iter().all(|column| names.contains(column));
    match TABLES.iter().find(|(columns, _)| is_of(columns)) {
        None => error,
        Some((_, trace)) => TraceError::Unreadable {
            file: file.label.to_string(),
            problem: format!(
                "this is {trace}, but `openb` reads the lists of cluster-trace-gpu-v2023: \
                 try `jobs:` or `google-2019:`"
            )
            .into(),
        },
    }
}

/// Says what to do with the accounting log of LSF or Grid Engine, if a text begins like one.
pub(crate) fn batch_log(start: &str) -> Option<String> {
    let line = start.lines().find(|it| !it.starts_with('#'))?;
    let (system, fields) = match line.split(':').count() {
        _ if line.starts_with("\"JOB_FINISH\"") => ("LSF", "8, 11, 3 and 7"),
        40.. if !line.contains(['|', '{']) => ("Grid Engine", "9, 10, 11 and 35"),
        _ => return None,
    };
    Some(format!(
        "this is an accounting log of {system}, which is not read: make a table with the columns submit, start, end and \
         cpus of its fields {fields}"
    ))
}
