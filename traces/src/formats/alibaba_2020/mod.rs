//! Alibaba's GPU trace of 2020, from its platform PAI (NSDI '22).
//!
//! A PAI job has a "task" for each role, such as `ps` and `worker`, and each of these has instances. Here these tasks are
//! called roles. A PAI job becomes one gang, with a task for each instance. The tables of measured usage are not read.
//!
//! - `table`: finds a table in the folder, and reads its fields.
//! - `machines`: the table of machines.
//! - `recorded`: joins the tables of jobs, roles, instances and tags.
//! - `gangs`: makes the rows of a job table from that.
//!
//! Source: the README and `analysis/utils.py` of `cluster-trace-gpu-v2020` in `alibaba/clusterdata`.

mod gangs;
mod machines;
mod recorded;
mod table;
#[cfg(test)]
mod tests;

use traces_model::error::TraceError;
use traces_model::history::History;
use warnings::problem;

use self::recorded::Recorded;
use crate::format::{Format, Reader};
use crate::jobs;
use crate::machines::cluster::of_cluster;
use crate::source::Source;

pub(super) const FORMAT: Format = Format::of_jobs(
    [
        "alibaba-2020",
        "alibaba-2020:DIR",
        "Alibaba's 2020 GPU trace: pai_job_table and pai_task_table, and optionally pai_machine_spec, \
             pai_group_tag_table and pai_instance_table",
    ],
    |probe| probe.has_entry("pai_job_table") && probe.has_entry("pai_task_table"),
    history,
);

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let folder = reader.source.folder()?;
    let ignores_gpu_types = ignores_gpu_types(reader.source)?;
    // A mistake in the machines is found before the long tables are read.
    let listed = match reader.source.reading.states_machines() {
        true => Vec::new(),
        false => machines::read(reader, &folder)?,
    };

    let mut recorded = Recorded::read(reader, &folder)?;
    if ignores_gpu_types {
        for job in &mut recorded.jobs {
            job.gpu_type = None;
        }
    }
    let jobs = gangs::of(recorded, &mut reader.examiner);

    reader.has_gpu_types = jobs.rows.iter().any(|job| job.gpu_type.is_some());
    let machines = of_cluster(reader)?.unwrap_or(listed);
    jobs::build(reader, machines, jobs)
}

/// Whether `--columns` switches off the requested GPU types, as the note about jobs without their type advises.
fn ignores_gpu_types(source: &Source) -> Result<bool, TraceError> {
    let columns = &source.reading.columns;
    if columns.iter().any(|choice| choice != "gpu-type=-") {
        return Err(source.error(problem!(
            UnfitTrace,
            "its columns are fixed, so {--columns} takes only gpu-type=-"
        )));
    }
    Ok(!columns.is_empty())
}
