//! The virtual machines of Azure's trace of 2017: `vmtable.csv`, or a table with lifetimes in bins.
//!
//! Source: `AzurePublicDatasetV1.md` of `Azure/AzurePublicDataset`.

use crate::format::Format;
use crate::jobs::{self, Preset};

pub(super) const FORMAT: Format = Format::of_jobs(
    ["azure-2017", "azure-2017:[MACHINES,]VMS", "the virtual machines of Azure's trace of 2017"],
    |it| {
        it.has_columns(&["created", "lifetime_min"])
            || [",Delay-insensitive,", ",Unkown,"]
                .iter()
                .any(|category| it.start.contains(category))
    },
    |reader| jobs::history(reader, &PRESET),
);

pub(crate) const PRESET: Preset = Preset {
    columns: &[
        "user=subscription",
        "start=created",
        "end=deleted",
        "duration=lifetime_min:s",
        "ram=memory_gb:GiB",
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
    spans: false,
    ..Preset::PLAIN
};
