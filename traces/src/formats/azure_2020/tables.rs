//! Opens the tables of the trace, whether they are in the published database or exported into a folder.

use std::path::Path;

use traces_model::error::TraceError;
use traces_tables::input::{InputFile, find_table};
use traces_tables::records::Records;
use traces_tables::rows::{Layout, plain};

#[cfg(any(test, feature = "sqlite"))]
use super::sqlite::Database;
use crate::format::Reader;

/// The columns by which the header of an exported table is found.
const KNOWN_COLUMNS: [&str; 5] = ["vmid", "vmtypeid", "machineid", "starttime", "core"];

pub(super) enum Tables {
    #[cfg(any(test, feature = "sqlite"))]
    Database(Database),
    Exported {
        vms: InputFile,
        vm_types: InputFile,
    },
}

impl Tables {
    /// Reads the files that the reader's source names.
    pub(super) fn open(reader: &mut Reader<'_>) -> Result<Self, TraceError> {
        let source = reader.source;
        let path = source.path("PATH")?;
        if path.is_dir() {
            let mut read = |table: &str| {
                let missing = || {
                    source.error(format!(
                        "the folder has no {table}.csv; to read a database, name its file"
                    ))
                };
                reader.read(&find_table(&path, &table.to_lowercase())?.ok_or_else(missing)?)
            };
            return Ok(Self::Exported { vms: read("vm")?, vm_types: read("vmType")? });
        }

        let file = reader.read_table(&path)?;
        let Some(bytes) = file.database()? else {
            // A file of a known kind gets its own advice.
            file.text()?;
            return Err(source.error(
                "this is no SQLite database: name the database, or a folder with vm.csv and vmType.csv",
            ));
        };
        Self::of_database(&path, &file, &bytes)
    }

    #[cfg(any(test, feature = "sqlite"))]
    fn of_database(path: &Path, file: &InputFile, bytes: &[u8]) -> Result<Self, TraceError> {
        Database::open(path, file, bytes).map(Self::Database)
    }

    #[cfg(not(any(test, feature = "sqlite")))]
    fn of_database(_path: &Path, file: &InputFile, _bytes: &[u8]) -> Result<Self, TraceError> {
        let problem = "this build has no SQLite: `make build` and Cargo's `--features sqlite` make one that has; or export \
            the tables with their headers as vm.csv and vmType.csv, and name their folder";
        Err(TraceError::Unreadable { file: file.label.to_string(), problem: problem.into() })
    }

    /// Calls `read` with the table `vm` or `vmType`.
    pub(super) fn read<T>(
        &self,
        table: &str,
        read: impl FnOnce(&mut Records<'_>) -> Result<T, TraceError>,
    ) -> Result<T, TraceError> {
        match self {
            #[cfg(any(test, feature = "sqlite"))]
            Self::Database(database) => database.read(table, read),
            Self::Exported { vms, vm_types } => {
                let file = if table == "vm" { vms } else { vm_types };
                let is_known = |name: &str| KNOWN_COLUMNS.contains(&&*plain(name));
                let layout = Layout { is_known: &is_known, without_header: &[] };
                read(&mut Records::open(file, &layout)?)
            }
        }
    }
}
