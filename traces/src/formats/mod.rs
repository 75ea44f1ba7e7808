//! The formats. A new one is a file here and a line in `ALL`.

pub mod alibaba_2018;
mod alibaba_2020;
pub mod azure_2017;
mod azure_2020;
pub(crate) mod batsim;
mod built_in;
pub(crate) mod dlrm;
pub mod helios;
pub mod huawei;
pub mod not_found;
pub mod opendc;
pub mod pbs;
pub mod philly;
pub mod sacct;
mod usage_extracts;
mod usage_sources;

use std::fmt::Write as _;

use traces_model::error::TraceError;
use warnings::problem;

use crate::format::Format;
use crate::source::Source;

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
    azure_2020::FORMAT,
    huawei::FORMAT,
    alibaba_2018::FORMAT,
    alibaba_2020::FORMAT,
    dlrm::FORMAT,
    opendc::FORMAT,
    crate::google_2019::FORMAT,
    usage_extracts::GOOGLE_SERVICES,
    usage_extracts::BITBRAINS,
];

impl Format {
    /// Whether its traces can be read over time.
    #[must_use]
    pub const fn has_history(&self) -> bool {
        self.history.is_some()
    }

    /// Returns all formats.
    #[must_use]
    pub const fn all() -> &'static [Self] {
        ALL
    }

    /// Returns a line for each format, for `--help`.
    #[must_use]
    pub fn help() -> String {
        let mut help =
            "The trace: a path (its format is detected), or one of the forms below. A file named - is \
            standard input.\n"
                .to_owned();
        ALL.iter().for_each(|it| _ = write!(help, "\n{}\n    {}", it.syntax, it.about));
        help
    }
}

/// Returns the format of a source, which has to take the source's options.
pub(crate) fn of(source: &Source) -> Result<&'static Format, TraceError> {
    if let Some(error) = not_found::public_trace(source) {
        return Err(error);
    }
    let format = ALL.iter().find(|it| it.name == source.format);
    let format = format.ok_or_else(|| not_found::without_format(source))?;
    if format.name == built_in::GOOGLE_2011_4H.name && source.path.is_some() {
        return Err(not_found::unknown_format(source));
    }
    let reading = &source.reading;
    if !reading.cluster.is_empty() && !format.takes_cluster {
        return Err(source.error(problem!(
            UnfitTrace,
            "it has machines of its own, so {--cluster} does not apply"
        )));
    }
    if !reading.columns.is_empty() && !format.takes_columns {
        return Err(source
            .error(problem!(UnfitTrace, "its columns are fixed, so {--columns} does not apply")));
    }
    if reading.slurm_conf.is_some() && !format.is_log() {
        return Err(source
            .error(problem!(UnfitTrace, "{--slurm-conf} is for a table of jobs or an SWF log")));
    }
    if reading.tables && format.name != "google-2011" {
        return Err(source
            .error(problem!(UnfitTrace, "--tables is for a folder that `replay --events` wrote")));
    }
    Ok(format)
}
