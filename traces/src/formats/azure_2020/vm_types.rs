//! The table `vmType`: what each VM type demands of each machine type that can run it.

use std::collections::BTreeMap;

use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_tables::records::Records;

/// Fractions of one machine, from 0 to 1.
pub(super) struct Demand {
    pub(super) core: f64,
    pub(super) memory: f64,
    pub(super) ssd: f64,
}

pub(super) struct VmTypes {
    /// The demands by `machineId`, and then by `vmTypeId`.
    pub(super) demands: BTreeMap<i64, BTreeMap<i64, Demand>>,
}

impl VmTypes {
    /// Reads the table. The SSD is read only for machines with a disk, and a note names the resources that are not read.
    pub(super) fn read(
        records: &mut Records<'_>,
        has_disk: bool,
        examiner: &mut Examiner,
    ) -> Result<Self, TraceError> {
        let vm_type = records.required_column("vmTypeId")?;
        let machine_type = records.required_column("machineId")?;
        let core = records.required_column("core")?;
        let memory = records.required_column("memory")?;
        let ssd = has_disk.then(|| records.required_column("ssd")).transpose()?;
        // The number of a row is no resource, so the note leaves it out.
        records.column("id")?;
        records.report_unread(examiner);

        let mut demands: BTreeMap<i64, BTreeMap<i64, Demand>> = BTreeMap::new();
        records.for_each(examiner, |row, examiner| {
            let empty = |column| row.error(column, "is empty");
            let id = |column| row.integer(Some(column))?.ok_or_else(|| empty(column));
            let vm_type_id = id(vm_type)?;
            let ssd_fraction = ssd.map_or(Ok(Some(0.0)), |column| fraction(row, column))?;
            let demand = Demand {
                core: fraction(row, core)?.ok_or_else(|| empty(core))?,
                memory: fraction(row, memory)?.ok_or_else(|| empty(memory))?,
                ssd: ssd_fraction.unwrap_or(0.0),
            };

            let of_machine = demands.entry(id(machine_type)?).or_default();
            if of_machine.contains_key(&vm_type_id) {
                let problem = format!("{vm_type_id} has an earlier row with the same machineId");
                return Err(row.error(vm_type, problem));
            }
            of_machine.insert(vm_type_id, demand);
            if ssd_fraction.is_none() {
                let rows = "demands without `ssd`, taken to need no disk";
                let detail = || format!("VM type {vm_type_id}");
                examiner.remark(FindingKind::ImputedValue, rows, &row.place(), detail);
            }
            Ok(())
        })?;
        Ok(Self { demands })
    }
}

fn fraction(row: &Records<'_>, column: usize) -> Result<Option<f64>, TraceError> {
    match row.number(Some(column))? {
        Some(number) if !(0.0..=1.0).contains(&number) => {
            let value = row.value(Some(column)).quoted();
            Err(row.error(column, format!("{value} is no fraction of a machine, from 0 to 1")))
        }
        number => Ok(number),
    }
}
