//! What the name of a trace says about it, without reading its rows.

use crate::format::Format;
use crate::google_2011::workload_file;
use crate::reading::Reading;
use crate::recognise::resolve;
use crate::source::Source;
use crate::{formats, manifests, part};

/// What the defaults of a replay depend on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traits {
    /// Whether the workload is that of Google's tables of 2011.
    pub is_google_2011: bool,
    /// Whether it is a list of jobs that begins with an empty cell.
    pub is_job_table: bool,
    /// Whether it is such a list or an SWF log, which may have [recorded starts](crate::history::BatchLog).
    pub is_job_log: bool,
    /// Whether its history has the decisions of its own scheduler.
    pub has_decisions: bool,
    /// Whether it is the events of a replay, with the workload beside them.
    pub has_workload_file: bool,
    /// Whether it is the recording of a Kubernetes cluster.
    pub is_kube_recording: bool,
    /// Whether it has the format of Google's tables of 2019, as exports have.
    pub is_google_2019: bool,
    /// Whether it is the history of a Slurm cluster.
    pub is_of_slurm: bool,
    /// Whether one of our generators makes its jobs and its machines.
    pub is_generated: bool,
}

/// Returns the traits of a source, or of the trace that it is a part of. One that cannot be read has none.
#[must_use]
pub fn traits(source: &str) -> Traits {
    resolve(Source::new(source)).map_or_else(|_| Traits::default(), |source| traits_of(&source))
}

/// Does the work of [`traits`] for a source whose format is known.
pub(crate) fn traits_of(named: &Source) -> Traits {
    if let Some(part) = part::Wish::read(named) {
        return part.map_or(Traits::default(), |part| traits_of(part.of));
    }
    if let Ok(Some(header)) = workload_file::Header::of_source(named) {
        let workload_file::Header { is_google_2011, is_job_table, .. } = header;
        return Traits {
            is_google_2011,
            is_job_table,
            is_job_log: is_job_table,
            has_workload_file: true,
            ..Traits::default()
        };
    }
    let is_google_2011 = matches!(&*named.format, "google-2011" | "google-2011-4h");
    let is_kube_recording = named.format == manifests::recording::FORMAT.name;
    let is_google_2019 = named.format == "google-2019";
    let is_google = is_google_2011 || is_google_2019;
    Traits {
        is_google_2011,
        is_job_table: formats::of(named).is_ok_and(|it| it.is_job_table),
        is_job_log: formats::of(named).is_ok_and(Format::is_log),
        has_decisions: (is_kube_recording || is_google && named.reading.catalogue.is_none())
            && named.reading.from.is_none(),
        has_workload_file: false,
        is_kube_recording,
        is_google_2019,
        is_of_slurm: named.format == "sacct",
        is_generated: named.format == "generated",
    }
}

/// Returns whether a trace says where its tasks ran, so that [`follow`](crate::follow) can read it.
pub(crate) fn has_rows(source: &Source) -> bool {
    matches!(&*source.format, "google-2011" | "google-2011-4h")
        && Reading { tables: false, ..source.reading.clone() } == Reading::default()
}
