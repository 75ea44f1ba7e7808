//! GPUs of nodes, and GPU requests of pods.

use std::collections::{BTreeMap, BTreeSet};

use cell::{
    Constraint, GPU_DEVICE, GPU_DEVICE_COUNT_MAX, GpuRequest, MilliGpu, Predicate, Strength,
};
use traces_model::error::{TraceError, quoted};
use traces_model::finding::FindingKind;
use traces_tables::table::Row;

use super::{GPU_COUNT, GPU_MODEL, Oddity, POD_GPU_MILLI, POD_GPU_SPEC, read_amount};

/// Types of the nodes' GPUs. Types that differ only in letter case are the same; the first node
/// that has a type decides its spelling.
#[derive(Debug, Default)]
pub(super) struct Models(BTreeMap<String, String>);

impl Models {
    /// Adds a node's type and returns its spelling.
    pub(super) fn add(&mut self, model: &str) -> String {
        self.0.entry(model.to_lowercase()).or_insert_with(|| model.to_owned()).clone()
    }

    fn spelled(&self, model: &str) -> Option<&str> {
        self.0.get(&model.to_lowercase()).map(String::as_str)
    }
}

/// Reads a number of GPUs. A missing number is taken as 0.
pub(super) fn read_count(
    row: &Row<'_>,
    column: usize,
    oddities: &mut Vec<Oddity>,
) -> Result<u32, TraceError> {
    if row.optional(column)?.is_none() {
        oddities.push((FindingKind::ImputedValue, "no number of GPUs: taken as 0"));
        return Ok(0);
    }
    let count = read_amount(row, column)?;
    u32::try_from(count)
        .ok()
        .filter(|count| *count as usize <= GPU_DEVICE_COUNT_MAX)
        .ok_or_else(|| row.error(column, format!("{count} GPUs; at most {GPU_DEVICE_COUNT_MAX}")))
}

/// Reads a pod's GPU request.
pub(super) fn read_request(
    row: &Row<'_>,
    oddities: &mut Vec<Oddity>,
) -> Result<GpuRequest, TraceError> {
    let count = read_count(row, GPU_COUNT, oddities)?;
    let is_given = row.optional(POD_GPU_MILLI)?.is_some();
    let milli = if is_given { read_amount(row, POD_GPU_MILLI)? } else { 0 };
    let whole = GPU_DEVICE.0;
    let (milli_each, oddity) = match (count, milli) {
        (0, 0) => (0, None),
        (0, _) => (0, Some((FindingKind::ClippedValue, "gpu_milli without a GPU, taken as 0"))),
        (_, 0) => {
            (whole, Some((FindingKind::ImputedValue, "gpu_milli is 0: taken as whole devices")))
        }
        (1, milli) if milli <= whole => (milli, None),
        (_, milli) if milli == whole => (whole, None),
        (_, _) => (
            whole,
            Some((FindingKind::ClippedValue, "gpu_milli is not a share of one GPU: taken as 1000")),
        ),
    };
    oddities.extend(oddity);
    Ok(GpuRequest { count, milli_each: MilliGpu(milli_each) })
}

/// Reads the constraint on the type of a pod's GPUs, if it has one.
pub(super) fn read_spec(
    row: &Row<'_>,
    gpu: GpuRequest,
    models: &Models,
    oddities: &mut Vec<Oddity>,
) -> Result<Option<Constraint>, TraceError> {
    let Some(text) = row.optional(POD_GPU_SPEC)? else { return Ok(None) };
    if gpu.count == 0 {
        oddities.push((FindingKind::ClippedValue, "gpu_spec without a GPU, left out"));
        return Ok(None);
    }
    let wanted: Vec<&str> = text.split('|').map(str::trim).collect();
    if wanted.contains(&"") {
        return Err(row.error(POD_GPU_SPEC, format!("{} has an empty GPU type", quoted(text))));
    }
    if !wanted.iter().any(|model| models.spelled(model).is_some()) {
        oddities.push((FindingKind::OrphanConstraint, "no node has a GPU of its gpu_spec"));
    }
    let wanted: BTreeSet<String> =
        wanted.iter().map(|model| models.spelled(model).unwrap_or(model).to_owned()).collect();
    Ok(Some(Constraint {
        attribute: GPU_MODEL.to_owned(),
        predicate: Predicate::In(wanted),
        strength: Strength::Hard,
    }))
}
