//! Writes what happens in a live cell or a replay as Parquet, in the schema of Google's trace of 2019.
//!
//! The tables have no commands, environments or secrets. `google-2019:DIR` reads them.
//!
//! - `tables`: the schema, and rows in it.
//! - `parquet`: writes whole files.
//! - `live`, `replay`: make the rows.
//! - `tables_2011`: writes a replay's events in the schema of 2011 instead, for `--events`.
//! - `settings`: how the cell or the replay scheduled. `live_settings`: the same from the log of a cell.

mod live;
mod live_settings;
mod parquet;
pub mod replay;
mod settings;
mod tables;
pub mod tables_2011;

pub use self::live::CellExport;
pub use self::replay::ReplayExport;

/// Options of an export.
#[derive(Clone, Debug, Default)]
pub struct ExportOptions {
    /// A secret with which all names are hashed, so that nobody can test a guess; `None`: they stay as they are.
    pub salt: Option<[u8; 32]>,
}

/// What an export has written.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Exported {
    /// Rows of `machine_events`.
    pub machine_events: u64,
    /// Rows of `collection_events`.
    pub collection_events: u64,
    /// Rows of `instance_events`.
    pub instance_events: u64,
    /// First and last index of each part of a cell's log whose events are missing.
    pub gaps: Vec<[u64; 2]>,
}

impl Exported {
    /// Describes a gap.
    #[must_use]
    pub fn gap_line([first, last]: [u64; 2]) -> String {
        format!(
            "log entries {first} to {last} are not at hand: the state after them stands for their events"
        )
    }
}

impl std::fmt::Display for Exported {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { machine_events, collection_events, instance_events, .. } = self;
        write!(
            f,
            "{machine_events} events of machines, {collection_events} of jobs and {instance_events} of tasks"
        )
    }
}
