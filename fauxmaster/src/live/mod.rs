//! Answers questions about a live cell from its cell file: its status, why a task waited, how many
//! more tasks would have fitted, how the cell packs, and what another policy would have done.
//!
//! In: a [`CellFile`] and a log index in it. Out: reports that serialise to JSON, and tables.

mod fits;
mod fork;
mod status;
mod tables;
pub mod virtual_cell;

use std::io::{BufRead, BufReader};
use std::path::Path;

use anyhow::Context;
use cell::file::CellFile;
use cell::live::State;
use flate2::bufread::MultiGzDecoder;
use traces::{Doctor, Trace, Workload};

pub use borgmaster_core::ask::why;
pub use cell::live::view::Why as WhyReport;
pub use fits::{FitsReport, find_job, fits};
pub use fork::{ForkError, ForkOptions, ForkReport, Sample, SideReport, Waits, fork};
pub use status::{JobStatus, MachineStatus, StatusReport, status};
pub use tables::{of_fits, of_fork, of_status};

/// Reads a cell file, plain or compressed with gzip.
///
/// # Errors
/// If the file cannot be read, or is not a complete cell file; the message names the file, the line
/// and the field.
pub fn open(path: &Path) -> anyhow::Result<CellFile> {
    let name = || path.display().to_string();
    let mut input = BufReader::new(user_files::open(path).with_context(name)?);
    let is_compressed = match input.fill_buf() {
        Ok(bytes) => bytes.starts_with(&[0x1f, 0x8b]),
        // Opening a folder succeeds; only reading it fails.
        Err(error) => return Err(error).with_context(name),
    };
    if is_compressed {
        let input = BufReader::new(MultiGzDecoder::new(input));
        return CellFile::read(input).with_context(name);
    }
    CellFile::read(input).with_context(name)
}

/// Returns the living part of the state as a trace, to pack or to compact; see [`State::export`].
#[must_use]
pub fn as_trace(source: &str, state: &State, workload: Workload) -> Trace {
    Trace {
        source: source.to_owned(),
        cell: state.export(),
        workload,
        doctor: Doctor::default(),
        sha256: String::new(),
    }
}

/// Converts milliseconds to seconds.
#[expect(clippy::cast_precision_loss, reason = "to be shown")]
fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}

#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
