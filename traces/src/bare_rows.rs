//! Reads a history whose spare machines have no attributes.

use traces_model::doctor::ReadOptions;
use traces_model::error::TraceError;
use traces_model::history::{History, HistoryOptions};

use crate::reading::MachineForm;

/// Does the same as [`crate::history()`], but leaves a catalogue's spare machines bare unless the workload needs their attributes.
///
/// The caller has to read attributes through [`History::machine_model`], or to call [`History::complete_machines`] first.
///
/// # Errors
/// As [`crate::history()`].
pub fn bare_history(
    source: &str,
    options: ReadOptions,
    of: HistoryOptions,
) -> Result<History, TraceError> {
    let mut history = crate::read_history(source, options, of, MachineForm::Bare)?;
    if history.needs_attributes() {
        history.complete_machines();
    }
    Ok(history)
}
