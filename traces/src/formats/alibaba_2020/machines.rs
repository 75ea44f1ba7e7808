//! The table `pai_machine_spec`.

use std::collections::BTreeSet;
use std::path::Path;

use cell::{Bytes, Capacity, Machine, MilliCpu};
use traces_model::error::{TraceError, quoted};
use warnings::problem;

use super::table::{self, GB, Table};
use crate::format::Reader;
use crate::machines::{self, gpu_types};

const MACHINES: Table = Table {
    name: "pai_machine_spec",
    columns: &["machine", "gpu_type", "cap_cpu", "cap_mem", "cap_gpu"],
};

pub(super) fn read(reader: &mut Reader<'_>, folder: &Path) -> Result<Vec<Machine>, TraceError> {
    let Some(file) = MACHINES.read(reader, folder)? else {
        return Err(reader.source.error(problem!(
            NoMachines,
            "the folder has no pai_machine_spec.tar.gz: add it, or state machines, as in \
                 {--cluster=16:cpu=96,ram=512Gi,gpu=8}"
        )));
    };
    let mut records = MACHINES.open(&file)?;
    let name = records.required_column("machine")?;
    let gpu_type = records.required_column("gpu_type")?;
    let cpu = records.required_column("cap_cpu")?;
    let ram = records.required_column("cap_mem")?;
    let gpu = records.required_column("cap_gpu")?;

    let mut all = Vec::new();
    let mut names = BTreeSet::new();
    records.for_each(&mut reader.examiner, |row, _| {
        let empty = |column| row.error(column, "is empty");
        let gpu_count = table::count(row, gpu)?.ok_or_else(|| empty(gpu))?;
        let capacity = Capacity {
            cpu: MilliCpu(table::amount(row, cpu, 1000.0)?.ok_or_else(|| empty(cpu))?),
            ram: Bytes(table::amount(row, ram, GB)?.ok_or_else(|| empty(ram))?),
            gpu_count: machines::gpu_count(gpu_count.into())
                .map_err(|problem| row.error(gpu, format!("{gpu_count} {problem}")))?,
            ..Capacity::default()
        };
        let mut machine =
            Machine { name: table::name(row, name)?.into_owned(), capacity, ..Machine::default() };
        if let Some(gpu_type) = table::text(row, gpu_type) {
            machines::set_type(&mut machine, &gpu_type);
            // Machines without GPUs have the type `CPU`.
            if gpu_count > 0 {
                gpu_types::add(&mut machine, &gpu_type);
            }
        }

        if !names.insert(machine.name.clone()) {
            return Err(row.error(name, format!("{} has an earlier row", quoted(&machine.name))));
        }
        all.push(machine);
        Ok(())
    })?;
    reader.examiner.tell(&file.label, machines::summary(&all));
    Ok(all)
}
