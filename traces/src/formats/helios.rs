//! The GPU jobs of SenseTime's Helios (SC '21): `cluster_log.csv`, or the tables of Lucid's simulator.

use crate::format::Format;
use crate::jobs::{self, Preset};

pub(super) const FORMAT: Format = Format::of_jobs(
    [
        "helios",
        "helios:[VCS,]JOBS",
        "the GPU jobs of SenseTime's Helios, and the nodes of each virtual cluster",
    ],
    |it| it.has_columns(&["vc", "gpu_num", "submit_time"]),
    |reader| jobs::history(reader, &PRESET),
);

pub(crate) const PRESET: Preset = Preset {
    // The first column of `vc_config.csv` has no name, until pandas gives it one.
    columns: &["nodes=-", "machine.partition=", "machine.partition=Unnamed 0"],
    gpus_of_a_node: 8,
    ..Preset::PLAIN
};
