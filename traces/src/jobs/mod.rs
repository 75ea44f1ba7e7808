//! Any table with a row for each job, and the machines to run it on.
//!
//! In: a table of jobs, and a table of machines or `--cluster`. Out: a [`History`]. Named formats are
//! [`Preset`]s of this reader.
//!
//! - `units`, `mapping`: find the columns, and read their values.
//! - `read`: the rows as [`JobRow`]s.
//! - `machines`: the machines.
//! - `build`: makes tasks of the jobs, and the history.
//! - `span`: divides a job among nodes.

mod build;
pub(crate) mod machines;
pub(crate) mod mapping;
pub(crate) mod read;
mod span;
#[cfg(test)]
mod tests;
pub(crate) mod units;

use std::path::Path;

use cell::Machine;

pub(crate) use self::build::{build, origin_us};
pub(crate) use self::read::{Extra, JobRow, Jobs, Preset};
use crate::error::TraceError;
use crate::format::Reader;
use crate::history::History;

/// Reads the source `FORMAT:[MACHINES,]JOBS`.
pub(crate) fn history(reader: &mut Reader<'_>, preset: &Preset) -> Result<History, TraceError> {
    let (machines, jobs) = reader.source.machines_and_jobs()?;
    let jobs = Jobs::read(reader, &jobs, preset)?;
    let machines = machines_of(reader, machines.as_deref(), preset)?;
    build(reader, machines, jobs)
}

/// Reads the machines from their table, or else from `--cluster`.
pub(crate) fn machines_of(
    reader: &mut Reader<'_>,
    table: Option<&Path>,
    preset: &Preset,
) -> Result<Vec<Machine>, TraceError> {
    let source = reader.source;
    if table.is_none() && read::choices(reader)?.iter().any(|it| it.field.starts_with("machine.")) {
        return Err(
            source.error("--columns names a field of machines, but there is no table of machines")
        );
    }
    match (table, machines::of_cluster(source)?) {
        (Some(_), Some(_)) => Err(source.error("name a table of machines or --cluster, not both")),
        (Some(table), None) => machines::read(reader, table, preset),
        (None, Some(machines)) => Ok(machines),
        (None, None) => Err(machines::missing(source)),
    }
}
