//! The table `vm`, each row of which becomes a job of one task.

use std::collections::BTreeMap;

use cell::{Band, Priority};
use traces_model::error::TraceError;
use traces_model::examiner::Examiner;
use traces_model::finding::FindingKind;
use traces_model::scale::priority_of;
use traces_model::submissions::Run;
use traces_tables::records::Records;
use traces_tables::rows::rounded;

use super::host::Requests;
use crate::jobs::{JobRow, Jobs};

const DAY_MS: f64 = 86_400_000.0;

/// The latest time in days. The publisher stops at 90, so a much later time has another unit.
const DAYS_MAX: f64 = 1000.0;

/// The positions of the table's columns.
struct Columns {
    id: usize,
    tenant: usize,
    vm_type: usize,
    priority: usize,
    start: usize,
    end: usize,
}

/// A row of the table. Times are negative before the trace begins.
struct Vm {
    id: i64,
    tenant: Option<i64>,
    vm_type: i64,
    priority: Priority,
    start_us: i64,
    /// `None` for a VM that outlived the trace.
    end_us: Option<i64>,
}

/// Reads the VMs that run on the host.
pub(super) fn read(
    records: &mut Records<'_>,
    requests: &Requests,
    examiner: &mut Examiner,
) -> Result<Jobs, TraceError> {
    let columns = Columns::of(records)?;
    records.report_unread(examiner);

    let mut jobs = Jobs::new(records.file.label.clone(), false);
    records.for_each(examiner, |row, examiner| {
        let vm = Vm::of(row, &columns)?;
        let detail = || format!("VM {} of type {}", vm.id, vm.vm_type);
        let mut remark = |kind, rows| examiner.remark(kind, rows, &row.place(), detail);
        let Some(request) = requests.get(&vm.vm_type) else {
            remark(FindingKind::MissingValue, "VMs of a type that vmType lacks, left out");
            return Ok(());
        };
        let Some(request) = request else {
            let rows = "VMs that run only on other machine types, left out";
            remark(FindingKind::OrphanConstraint, rows);
            return Ok(());
        };
        if vm.start_us < 0 && vm.end_us.is_some_and(|end_us| end_us <= 0) {
            remark(FindingKind::BeforeTheBeginning, "VMs that ended before time 0, left out");
            return Ok(());
        }
        if vm.start_us < 0 {
            let rows = "VMs from before time 0, which arrive then for the rest of their lifetimes";
            remark(FindingKind::ClippedValue, rows);
        }
        if request.is_coarse {
            let rows = "VMs that lose over 1 % of their CPU demand to rounding, because the machines have few cores";
            remark(FindingKind::ClippedValue, rows);
        }

        let submit_us = vm.start_us.max(0);
        jobs.rows.push(JobRow {
            user: jobs.users.number(vm.tenant.map(|tenant| tenant.to_string()).as_deref()),
            submit: Some(submit_us.unsigned_abs()),
            duration: vm.end_us.map(|end_us| end_us.abs_diff(submit_us)),
            otherwise: Run::Endless,
            milli_cpu: Some(request.milli_cpu),
            ram: Some(request.ram),
            disk: request.disk,
            priority: vm.priority,
            ..JobRow::new(row.rows.line(), vm.id.to_string())
        });
        Ok(())
    })?;
    Ok(jobs)
}

/// Returns the number of VMs of each `vmTypeId`.
pub(super) fn count_by_type(
    records: &mut Records<'_>,
    examiner: &mut Examiner,
) -> Result<BTreeMap<i64, u64>, TraceError> {
    let vm_type = records.required_column("vmTypeId")?;
    let mut counts = BTreeMap::new();
    records.for_each(examiner, |row, _| {
        *counts.entry(integer(row, vm_type)?).or_default() += 1;
        Ok(())
    })?;
    Ok(counts)
}

impl Columns {
    fn of(records: &mut Records<'_>) -> Result<Self, TraceError> {
        Ok(Self {
            id: records.required_column("vmId")?,
            tenant: records.required_column("tenantId")?,
            vm_type: records.required_column("vmTypeId")?,
            priority: records.required_column("priority")?,
            start: records.required_column("starttime")?,
            end: records.required_column("endtime")?,
        })
    }
}

impl Vm {
    fn of(row: &Records<'_>, columns: &Columns) -> Result<Self, TraceError> {
        let band = match integer(row, columns.priority)? {
            0 => Band::Production,
            1 => Band::Free,
            other => {
                let problem = format!("{other} is neither 0, high, nor 1, low");
                return Err(row.error(columns.priority, problem));
            }
        };
        let start_us =
            time_us(row, columns.start)?.ok_or_else(|| row.error(columns.start, "is empty"))?;
        let end_us = time_us(row, columns.end)?;
        if end_us.is_some_and(|end_us| end_us < start_us) {
            return Err(row.error(columns.end, "is before the start"));
        }
        Ok(Self {
            id: integer(row, columns.id)?,
            tenant: row.integer(Some(columns.tenant))?,
            vm_type: integer(row, columns.vm_type)?,
            priority: priority_of(band),
            start_us,
            end_us,
        })
    }
}

fn integer(row: &Records<'_>, column: usize) -> Result<i64, TraceError> {
    row.integer(Some(column))?.ok_or_else(|| row.error(column, "is empty"))
}

/// Converts days to whole milliseconds, because the published days miss their whole seconds by some microseconds.
fn time_us(row: &Records<'_>, column: usize) -> Result<Option<i64>, TraceError> {
    match row.number(Some(column))? {
        Some(days) if days > DAYS_MAX => {
            let value = row.value(Some(column)).quoted();
            Err(row.error(column, format!("{value} is more than {DAYS_MAX} days")))
        }
        days => Ok(days.map(|days| rounded(days * DAY_MS).saturating_mul(1000))),
    }
}
