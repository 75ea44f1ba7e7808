//! Azure's trace for packing of 2020 (Protean, OSDI '20): the tables `vm` and `vmType`, as a database or as two files.
//!
//! The trace lists no machines. It gives the demand of each VM type as fractions of each machine type that can run it,
//! whereas a task has one request. So a replay has one machine type, which `--cluster` names and gives a size, and leaves
//! out the VMs that cannot run on that type.
//!
//! - `tables`: opens the two tables. `sqlite` reads them from the database.
//! - `vm_types`: the demands on each machine type. `host`: the machine type of the replay, and the requests on it.
//! - `vms`: makes a job of each VM.
//!
//! Source: `AzureTracesForPacking2020.md` of `Azure/AzurePublicDataset`.

mod host;
#[cfg(any(test, feature = "sqlite"))]
mod sqlite;
mod tables;
#[cfg(test)]
mod tests;
mod vm_types;
mod vms;

use std::cmp::Reverse;

use traces_model::error::TraceError;
use traces_model::history::History;
use warnings::{Problem, problem};

use self::host::Host;
use self::tables::Tables;
use self::vm_types::VmTypes;
use crate::format::{Format, Probe, Reader};
use crate::jobs;
use crate::machines::cluster::of_cluster;

pub(super) const FORMAT: Format = Format {
    takes_columns: false,
    ..Format::of_jobs(
        [
            "azure-2020",
            "azure-2020:PATH",
            "Azure's 2020 packing trace, on one machine type: the SQLite database, or a folder with vm.csv and vmType.csv",
        ],
        recognises,
        history,
    )
};

/// The number of machine types that an error lists. The published trace has dozens.
const LISTED_TYPE_COUNT: usize = 5;

fn recognises(probe: &Probe) -> bool {
    let is_database = probe.start.starts_with("SQLite format 3")
        && ["vmTypeId", "machineId"].iter().all(|column| probe.start.contains(column));
    is_database || probe.has_entry("vm.") && probe.has_entry("vmtype.")
}

fn history(reader: &mut Reader<'_>) -> Result<History, TraceError> {
    let source = reader.source;
    reader.reads_machine_types = true;
    let machines = of_cluster(reader)?.unwrap_or_default();
    let host = Host::of(&machines).map_err(|problem| source.error(problem))?;

    let tables = Tables::open(reader)?;
    let has_disk = host.as_ref().is_some_and(Host::has_disk);
    let vm_types =
        tables.read("vmType", |records| VmTypes::read(records, has_disk, &mut reader.examiner))?;
    let Some(host) = host.filter(|host| vm_types.demands.contains_key(&host.machine_type)) else {
        return Err(source.error(advice_about_types(reader, &tables, &vm_types)?));
    };

    let requests = host.requests(&vm_types);
    let jobs = tables.read("vm", |records| vms::read(records, &requests, &mut reader.examiner))?;
    drop(tables);
    if jobs.rows.is_empty() {
        return Err(source.error(format!("none of its VMs runs on type {}", host.machine_type)));
    }
    jobs::build(reader, machines, jobs)
}

/// Says how to choose a machine type, and which types run the most VMs.
fn advice_about_types(
    reader: &mut Reader<'_>,
    tables: &Tables,
    vm_types: &VmTypes,
) -> Result<Problem, TraceError> {
    struct Choice {
        machine_type: i64,
        vm_count: u64,
    }

    let counts = tables.read("vm", |records| vms::count_by_type(records, &mut reader.examiner))?;
    let mut choices = Vec::new();
    for (&machine_type, demands) in &vm_types.demands {
        let vm_count = demands.keys().filter_map(|vm_type| counts.get(vm_type)).sum();
        choices.push(Choice { machine_type, vm_count });
    }
    choices.sort_by_key(|choice| Reverse(choice.vm_count));

    let Some(best) = choices.first() else { return Ok("its table vmType has no rows".into()) };
    let listed = choices.iter().take(LISTED_TYPE_COUNT);
    let listed =
        listed.map(|choice| format!("type {} runs {}", choice.machine_type, choice.vm_count));
    Ok(problem!(
        NoMachines,
        "its demands are fractions of a machine type, so state machines of any size with a machineId of the table vmType, \
         as in {--cluster=1000:cpu=100,ram=1Ti,disk=4Ti,type=<machine_type>}; of its {vm_count} VMs, {types}",
        machine_type = best.machine_type,
        vm_count = counts.values().sum::<u64>(),
        types = listed.collect::<Vec<_>>().join(", ")
    ))
}
