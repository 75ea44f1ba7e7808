//! The formats. A new one is a file here and a line in [`ALL`].

pub(crate) mod alibaba_2018;
pub(crate) mod azure_2017;
pub(crate) mod batsim;
mod built_in;
pub(crate) mod dlrm;
pub(crate) mod helios;
pub(crate) mod huawei;
pub(crate) mod opendc;
pub(crate) mod pbs;
pub(crate) mod philly;
pub(crate) mod sacct;
#[cfg(test)]
mod tests;
mod usage_extracts;

use crate::format::Format;

/// The formats, in the order of help and errors.
pub(crate) const ALL: &[Format] = &[
    built_in::GOOGLE_2011_T0,
    built_in::GOOGLE_2011,
    built_in::GOOGLE_2011_4H,
    built_in::OPENB,
    built_in::CELL,
    built_in::MANIFESTS,
    crate::manifests::recording::FORMAT,
    built_in::SCALED,
    built_in::PART,
    built_in::SWF,
    built_in::ALIBABA_2017,
    built_in::SYNTHETIC,
    built_in::STEADY,
    crate::generated::FORMAT,
    built_in::JOBS,
    sacct::FORMAT,
    pbs::FORMAT,
    helios::FORMAT,
    philly::FORMAT,
    batsim::FORMAT,
    azure_2017::FORMAT,
    azure_2017::FORMAT_2019,
    huawei::FORMAT,
    alibaba_2018::FORMAT,
    dlrm::FORMAT,
    opendc::FORMAT,
    crate::google_2019::FORMAT,
    usage_extracts::GOOGLE_SERVICES,
    usage_extracts::BITBRAINS,
];
