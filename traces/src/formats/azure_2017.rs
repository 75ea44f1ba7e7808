//! The virtual machines of Azure's traces of 2017 and 2019: `vmtable.csv`, or a table with lifetimes in bins.
//!
//! Source: `AzurePublicDatasetV1.md` of `Azure/AzurePublicDataset`, and its analysis notebook for version 2.

use traces_model::finding::FindingKind;

use crate::format::{Format, Probe};
use crate::jobs::{self, Preset};

pub(super) const FORMAT: Format = Format::of_jobs(
    ["azure-2017", "azure-2017:[MACHINES,]VMS", "the virtual machines in Azure's 2017 trace"],
    |it| it.has_columns(&["created", "lifetime_min"]) || is_vm_table(it) && !is_of_2019(it),
    |reader| jobs::history(reader, &PRESET),
);

pub(super) const FORMAT_2019: Format = Format::of_jobs(
    ["azure-2019", "azure-2019:[MACHINES,]VMS", "the virtual machines in Azure's 2019 trace"],
    |it| is_vm_table(it) && is_of_2019(it),
    |reader| jobs::history(reader, &PRESET),
);

fn is_vm_table(probe: &Probe) -> bool {
    [",Delay-insensitive,", ",Unkown,"].iter().any(|it| probe.start.contains(it))
}

/// The later trace has open buckets, and has corrected the spelling of a category.
fn is_of_2019(probe: &Probe) -> bool {
    [",Unknown,", ",>24,", ",>64"].iter().any(|it| probe.start.contains(it))
}

/// How the table of jobs is read.
pub const PRESET: Preset = Preset {
    columns: &[
        "user=subscription",
        "start=created",
        "end=deleted",
        "duration=lifetime_min:s",
        "ram=memory_gb:GiB",
        // The names in the publisher's schema and notebooks.
        "user=subscriptionid",
        "submit=vmcreated",
        "start=vmcreated",
        "end=vmdeleted",
        "cpu=vmcorecount",
        "cpu=vmcorecountbucket",
        "ram=vmmemory:GiB",
        "ram=vmmemorybucket:GiB",
    ],
    without_header: &[
        "vmid",
        "subscription",
        "deployment",
        "created",
        "deleted",
        "max_usage",
        "mean_usage",
        "p95_usage",
        "category",
        "cores",
        "memory_gb",
    ],
    stand_ins: &[(">24", 30.0), (">64", 70.0)],
    adjust: |vm, extra| {
        if vm.milli_cpu == Some(30_000) || vm.ram == Some(70 << 30) {
            let rows = "VMs in the open buckets, with 30 cores for >24 and 70 GiB for >64 as in Azure's notebook";
            extra.remark(FindingKind::ImputedValue, rows, vm);
        }
        Ok(true)
    },
    spans: false,
    ..Preset::PLAIN
};
