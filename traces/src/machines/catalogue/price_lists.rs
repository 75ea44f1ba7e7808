//! The price lists of Vantage and SkyPilot: their columns, and their rows that are no machine type.

use cell::{GPU_DEVICE_COUNT_MAX, Machine};
use traces_model::error::TraceError;
use traces_tables::mapped::KnownLayout;
use traces_tables::mapped::mapping::Mapping;
use traces_tables::records::Records;

use crate::machines::machine_table::{CPU, GPU, GPU_TYPE, NAME, PRICE, RAM, TYPE};

/// The CSV export of instances.vantage.sh. Its `Name` is a description that several types share.
const VANTAGE: KnownLayout = KnownLayout {
    signature: &["API Name", "vCPUs"],
    columns: &[
        "name=API Name",
        "ram=Instance Memory",
        "price=price",
        "price=On Demand",
        "price=Linux On Demand cost",
        "gpu-type=GPU model",
    ],
};

/// A `vms.csv` of skypilot-org/skypilot-catalog, which has a row for each type and zone.
const SKYPILOT: KnownLayout = KnownLayout {
    signature: &["InstanceType", "AcceleratorCount"],
    columns: &["gpu=gpu", "gpu=AcceleratorCount", "gpu-type=AcceleratorName"],
};

pub(super) const LAYOUTS: [KnownLayout; 2] = [VANTAGE, SKYPILOT];

pub(super) const UNPRICED: &str = "rows without a price, left out";

/// Parts of the names of accelerators on which a job for GPUs cannot run.
const OTHER_ACCELERATORS: [&str; 6] = ["tpu", "inferentia", "trainium", "gaudi", "virtex", "fpga"];

/// Returns in the plural why a row of a price list is left out, if it is.
pub(super) fn why_left_out(
    records: &Records<'_>,
    mapping: &Mapping,
) -> Result<Option<&'static str>, TraceError> {
    if mapping.name(records, NAME).or(mapping.name(records, TYPE)).is_none() {
        return Ok(Some(
            "rows without a type, such as GPUs that are priced apart from their machines, left out",
        ));
    }
    // SkyPilot has 0 for a price that is not known. In a list that was cut down by hand, 0 may be meant.
    let is_as_published = records.rows.names().iter().any(|name| name == "SpotPrice");
    if mapping.has(PRICE)
        && mapping.number(records, PRICE)?.is_none_or(|price| price == 0.0 && is_as_published)
    {
        return Ok(Some(UNPRICED));
    }
    if mapping.is_empty(records, CPU) || mapping.is_empty(records, RAM) {
        return Ok(Some("rows without a size, left out"));
    }
    let milli_gpu = mapping.amount(records, GPU)?.unwrap_or(0);
    let is_odd = milli_gpu % 1000 != 0 || milli_gpu / 1000 > GPU_DEVICE_COUNT_MAX as u64;
    Ok(is_odd.then_some(
        "rows with a fraction of a GPU, or with more GPUs than a machine may have, left out",
    ))
}

/// Corrects a type that the list describes in a misleading way, and says in the plural what to know about it.
pub(super) fn adjust(
    machine: &mut Machine,
    records: &Records<'_>,
    mapping: &Mapping,
) -> Option<&'static str> {
    let accelerator = mapping.text(records, GPU_TYPE).unwrap_or_default().to_lowercase();
    if OTHER_ACCELERATORS.iter().any(|name| accelerator.contains(name)) {
        machine.capacity.gpu_count = 0;
        return Some("types with accelerators that are no GPUs, read without them");
    }
    mapping
        .text(records, CPU)?
        .ends_with("burst")
        .then_some("burstable types, taken to have all their vCPUs all the time")
}
