//! Any table with a row for each job, and the machines to run it on.
//!
//! In: a table of jobs, and a table of machines or `--cluster`. Out: a [`History`]. Named formats are
//! [`Preset`]s of this reader.
//!
//! - `preset`: what a named format adds.
//! - `row`, `rows`: a [`JobRow`], and a list of them that may be on disk.
//! - `read`: reads the rows. `plausibility` warns of what they hardly mean.
//! - `eligible`: delays the jobs that entered the queue after their submission.
//! - `extra_columns`: the columns that only users' policies and metrics read.
//! - `infer`: finds the machines from the jobs.
//! - `rooms`: which machines a job may use, by its partition, its features and its type of GPU
//!   (`mixed_nodes`, `components`).
//! - `build`: makes tasks of the jobs, and the history.
//! - `division`: divides a job among nodes, with `span` or `unequal_nodes`.

mod build;
pub(crate) mod components;
mod division;
mod eligible;
pub mod extra_columns;
pub(crate) mod infer;
mod mixed_nodes;
mod plausibility;
mod preset;
pub(crate) mod read;
mod rooms;
mod row;
pub(crate) mod rows;
mod span;
#[cfg(test)]
mod tests;
mod unequal_nodes;

use std::collections::BTreeMap;
use std::path::Path;

use cell::Machine;
use warnings::{Note, problem};

use crate::machines::cluster::of_cluster;
use crate::machines::{self, features, gpu_types, machine_table};

pub(crate) use self::build::{DATE_US_MIN, build, origin_us};
use self::infer::Inferred;
pub(crate) use self::plausibility::overrun_limits;
pub(crate) use self::preset::Extra;
pub use self::preset::Preset;
pub use self::read::{JobRow, Jobs};
use traces_model::error::TraceError;
use traces_model::history::History;

use crate::format::Reader;

/// Reads the source `FORMAT:[MACHINES,]JOBS`.
pub(crate) fn history(reader: &mut Reader<'_>, preset: &Preset) -> Result<History, TraceError> {
    let (machines, jobs) = reader.source.machines_and_jobs()?;
    let jobs = Jobs::read(reader, &jobs, preset)?;
    let machines = machines_of(reader, machines.as_deref(), &jobs, preset)?;
    build(reader, machines, jobs)
}

/// Reads the machines from their table, from `--cluster`, or else from `--slurm-conf`, which otherwise adds its features.
pub(crate) fn machines_of(
    reader: &mut Reader<'_>,
    table: Option<&Path>,
    jobs: &Jobs,
    preset: &Preset,
) -> Result<Vec<Machine>, TraceError> {
    reader.has_gpu_types = jobs.rows.iter().any(|job| job.gpu_type.is_some());
    let (source, nodes) = (reader.source, std::mem::take(&mut reader.slurm_nodes));
    let Some(conf) = source.reading.slurm_conf.as_ref().filter(|_| !nodes.is_empty()) else {
        return stated(reader, table, jobs, preset);
    };
    if table.is_none() && !source.reading.states_machines() {
        let (mut all, count) = (Vec::new(), nodes.len());
        nodes
            .into_iter()
            .try_for_each(|it| machines::add_node(&mut all, it))
            .map_err(|it| source.error(it))?;
        reader
            .examiner
            .tell(conf, Note::NodesAsMachines { node_count: count, machine_count: all.len() });
        reader.examiner.tell(conf, machines::summary(&all));
        return Ok(all);
    }
    let mut all = stated(reader, table, jobs, preset)?;
    let by_name: BTreeMap<&str, &Machine> = nodes.iter().map(|it| (&*it.name, it)).collect();
    let known = all.iter_mut().filter_map(|it| Some((*by_name.get(&*it.name)?, it)));
    let count = known
        .map(|(node, machine)| {
            features::copy(node, machine);
            gpu_types::copy(node, machine);
        })
        .count();
    let has_gpu_types = nodes.iter().any(|node| gpu_types::of(node).next().is_some());
    reader.examiner.tell(conf, Note::OnlyNodeFeatures { machine_count: count, has_gpu_types });
    Ok(all)
}

fn stated(
    reader: &mut Reader<'_>,
    table: Option<&Path>,
    jobs: &Jobs,
    preset: &Preset,
) -> Result<Vec<Machine>, TraceError> {
    let source = reader.source;
    if table.is_none()
        && source.reading.slurm_conf.is_none()
        && machine_table::choices(reader)?.iter().any(|it| it.field.starts_with("machine."))
    {
        return Err(source.error(problem!(
            UnfitTrace,
            "{--columns} names a field of machines, but there is no table of machines"
        )));
    }
    if table.is_none()
        && source.reading.cluster == [machines::INFER]
        && source.reading.catalogue.is_none()
    {
        let inferred = Inferred::of(jobs).map_err(|it| {
            source.error(problem!(UnfitTrace, "{--cluster=infer}: the table {reason}", reason = it))
        })?;
        reader.examiner.tell(&jobs.file, inferred.note());
        return Ok(inferred.machines);
    }
    match (table, of_cluster(reader)?) {
        (Some(_), Some(_)) if source.reading.cluster.is_empty() => Err(source.error(problem!(
            Conflict,
            "name a table of machines or {--catalogue}, not both; its rows with a `max` are for rent"
        ))),
        (Some(_), Some(_)) => Err(source.error(problem!(Conflict, "name a table of machines or {--cluster}, not both"))),
        (Some(table), None) => {
            let file = reader.read_table(table)?;
            machine_table::read(reader, &file, &preset.machine_defaults())
        }
        (None, Some(machines)) => Ok(machines),
        (None, None) => Err(match Inferred::of(jobs) {
            Ok(inferred) if !inferred.is_least => source.error(problem!(
                InferableMachines,
                "it has no machines: state them, as in {--cluster=16:cpu=48,ram=376Gi,gpu=8}; hardly a job would wait on \
                 {machines}: take these with {--cluster=infer}",
                machines = inferred.written()
            )),
            Ok(inferred) => source.error(problem!(
                InferableMachines,
                "it has no machines; by {evidence}, there were at least {machines}: take these with {--cluster=infer}, \
                 or state them, as in {--cluster=16:cpu=48,ram=376Gi,gpu=8}",
                evidence = inferred.evidence(),
                machines = inferred.written()
            )),
            Err(_) => machines::missing(source),
        }),
    }
}
