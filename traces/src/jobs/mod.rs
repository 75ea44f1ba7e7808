//! Any table with a row for each job, and the machines to run it on.
//!
//! In: a table of jobs, and a table of machines or `--cluster`. Out: a [`History`]. Named formats are
//! [`Preset`]s of this reader.
//!
//! - `units`, `mapping`: find the columns, and read their values.
//! - `read`: the rows as [`JobRow`]s. `plausibility` warns of what they hardly mean.
//! - `machines`: the machines. `infer` finds them from the jobs.
//! - `build`: makes tasks of the jobs, and the history.
//! - `span`: divides a job among nodes.

mod build;
mod infer;
pub(crate) mod machines;
pub(crate) mod mapping;
mod plausibility;
pub(crate) mod read;
mod span;
#[cfg(test)]
mod tests;
pub(crate) mod units;

use std::path::Path;

use cell::Machine;

pub(crate) use self::build::{build, origin_us};
use self::infer::Inferred;
pub(crate) use self::read::{Extra, JobRow, Jobs, Preset};
use crate::error::TraceError;
use crate::format::Reader;
use crate::history::History;

/// Reads the source `FORMAT:[MACHINES,]JOBS`.
pub(crate) fn history(reader: &mut Reader<'_>, preset: &Preset) -> Result<History, TraceError> {
    let (machines, jobs) = reader.source.machines_and_jobs()?;
    let jobs = Jobs::read(reader, &jobs, preset)?;
    let machines = machines_of(reader, machines.as_deref(), &jobs, preset)?;
    build(reader, machines, jobs)
}

/// Reads the machines from their table, or else from `--cluster`.
pub(crate) fn machines_of(
    reader: &mut Reader<'_>,
    table: Option<&Path>,
    jobs: &Jobs,
    preset: &Preset,
) -> Result<Vec<Machine>, TraceError> {
    let source = reader.source;
    if table.is_none() && read::choices(reader)?.iter().any(|it| it.field.starts_with("machine.")) {
        return Err(
            source.error("--columns names a field of machines, but there is no table of machines")
        );
    }
    if table.is_none() && source.reading.cluster == [machines::INFER] {
        let inferred = Inferred::of(jobs)
            .map_err(|it| source.error(format!("--cluster infer: the table {it}")))?;
        let (written, by) = (inferred.written(), inferred.by);
        reader.examiner.tell(
            &jobs.file,
            format!("the cluster is inferred from {by}, and may be larger: {written}"),
        );
        return Ok(inferred.machines);
    }
    match (table, machines::of_cluster(source)?) {
        (Some(_), Some(_)) => Err(source.error("name a table of machines or --cluster, not both")),
        (Some(table), None) => {
 let file = reader.read(table)?;
 machines::read(reader, &file, preset)
 }
        (None, Some(machines)) => Ok(machines),
        (None, None) => Err(match Inferred::of(jobs) {
            Ok(inferred) => source.error(format!(
                "it has no machines; by {}, there were at least {}: {}, or state them, as in --cluster 16:cpu=48,ram=376Gi,gpu=8",
                inferred.by,
                inferred.written(),
                machines::PROPOSAL
            )),
            Err(_) => machines::missing(source),
        }),
    }
}
