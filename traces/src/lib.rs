//! Readers of cluster traces and cell files.
//!
//! [`load()`] takes a source, `FORMAT:PATH` or the name of a bundled trace, and returns a [`Trace`]:
//! the [`cell::Cell`] as it stood at one moment, a hash of the input files, and the [`Doctor`]'s
//! report on everything odd in them. Reading is strict by default: the first wrong row is an error
//! that names file, line and field. A lenient reader skips such rows and counts them.
//!
//! The crate never schedules, and never panics, whatever the input.
//!
//! [`history()`] reads a trace over time instead of one moment of it, and [`follow`] the rows of Google's of 2011.
//! [`Format::all`] lists the formats, and [`Reading`] has the options that a source may end with.
//!
//! The types of a workload are in the crate `traces-model`. `traces-tables` reads files and tables, and `traces-kube` reads
//! Kubernetes' objects. This crate re-exports what users need of them. Its own modules form layers, from the bottom up:
//!
//! - `reading`, `source`: the name of a trace, parsed. `trace`: a cell that was read. `format`: what a format is.
//! - `cache`: keeps what the readers make of files on disk, if a program asks for that.
//! - `memory`: refuses what would not fit.
//! - `stream`: the jobs of a long trace on disk, which replays take in piece by piece.
//! - `scaled`, `part`: traces that are made of others.
//! - `job_fields`, `machines`, `jobs`: any table of jobs, and the machines to run it on.
//! - [`speeds`], [`series`], `usage`: tables beside a trace. `remarks`: what is said about them.
//! - `google_2011`, `google_2019`, `openb`, `swf`, `alibaba_2017`, `cell_folder`, [`manifests`]: the larger readers.
//!   `rules` is how written files hold placement rules, and `other_traces` names the tables that are not read.
//! - `services`, `generated`: long-running services, and seeded workloads with the statistics of published traces.
//! - `formats`: the list of formats, and a file for each of the smaller readers.
//! - `recognise`: finds the format of a path. `traits`: what a name says about its trace.
//! - `parsed`: runs a reader through the cache.
//! - `over_time`, `load`, `streamed`: read a trace as a history, as a cell, or as a stream of events.
//! - [`export`]: writes the schemas of Google's traces of 2019 and 2011.

mod alibaba_2017;
pub mod cache;
mod cell_folder;
pub mod export;
pub mod format;
pub mod formats;
mod generated;
pub mod google_2011;
pub mod google_2019;
mod job_fields;
pub mod jobs;
pub mod load;
mod machines;
pub mod manifests;
pub mod memory;
pub mod name;
mod openb;
mod other_traces;
mod over_time;
mod parsed;
mod part;
pub mod reading;
pub mod recognise;
pub mod remarks;
mod rules;
mod scaled;
pub mod series;
mod services;
pub mod source;
pub mod speeds;
pub mod stream;
pub mod streamed;
mod swf;
#[cfg(test)]
#[path = "../tests/it/testing.rs"]
mod testing;
pub mod trace;
mod traits;
pub mod usage;

pub use format::Format;
pub use load::{load, load_manifest, moment, with_arrivals};
pub use over_time::{can_infer_machines, history};
pub use reading::Reading;
pub use recognise::recognise;
pub use source::is_bundled;
pub use streamed::follow;
pub use trace::{Trace, Workload};
pub use traces_model::doctor::{Doctor, Example, FileRows, Finding, ReadOptions, Topic};
pub use traces_model::error::TraceError;
pub use traces_model::finding::FindingKind;
pub use traces_tables::progress;
pub use traits::{Traits, traits};

pub mod catalogue {
    //! A catalogue: a table of the machine types that can be rented. `docs/reference/cost-rules.md` has the columns.

    pub use traces_model::catalogue::Listed;

    pub use crate::machines::catalogue::Catalogue;
}

pub mod history {
    //! Events that reached a cell from outside over time, apart from where its tasks were placed.
    //!
    //! A recording mixes two kinds of events. Some came from outside: users submitted and killed jobs,
    //! machines broke. Others followed from where the scheduler had put the tasks. A [`History`] keeps
    //! the first kind, and instead of the second what each task does when it runs: its [`Act`]s. Another
    //! scheduler can therefore be given the same work.
    //!
    //! Times are in microseconds on the trace's own clock.

    pub use traces_model::extra_columns::{ExtraColumn, ExtraColumns};
    pub use traces_model::history::pieces::{LargeRequest, Numbering, Piece, Totals, is_copy};
    pub use traces_model::history::{
        Act, ActEnd, Arrival, BatchLog, Decision, DecisionKind, Family, History, HistoryOptions,
        JobTerms, Life, Outside, Start, TaskNumber, What,
    };
}

pub mod recorded {
    //! The state of a cell as its trace records it, from one event to the next.

    pub use traces_model::recorded::Recorded;
}

pub mod sample {
    //! The state of a cell at one moment of a trace or of a replay, in a few figures.

    pub use traces_model::sample::{
        ByBand, EventCounts, MachinesUp, NotUp, OverCapacity, Pair, ProjectUnits, Sample, Spread,
    };
    pub use traces_model::scale::Share;
}

pub mod events {
    //! Rows of Google's trace of 2011 as typed events; see [`follow`](crate::follow).

    pub use crate::export::tables_2011::TableWriter;
    pub use traces_model::events::RunEnd;
    pub use traces_model::events::{
        BEGIN_US, Event, Happened, MachineEvent, MachineEventKind, TaskEvent, TaskEventKind,
        machine_events,
    };
    pub use traces_model::keys::{JOB_IDS, original_job};
    pub use traces_model::keys::{TaskKey, TimeUs};
    pub use traces_model::kinship::Kinship;
    pub use traces_model::scale::{Amounts, priority};
    pub use traces_model::usage::Usage;
    pub use traces_model::usage::curves::UsageStep;
}

pub mod input {
    //! How readers open users' files and tables.

    pub use traces_tables::input::scope::{
        Substitute, note_input, path as input_path, with_inputs,
    };
    pub use traces_tables::mapped::TableOptions;
}

pub mod kube {
    //! Recordings of Kubernetes clusters, and the nodes that a catalogue offers to such a cluster.

    pub use traces_kube::offered::kept::{Kept, is_control_plane};
    pub use traces_kube::offered::{OfferedNode, Offering};
    pub use traces_kube::recording::fields::{RECORDED_KINDS, Redaction};
    pub use traces_kube::recording::lines::{LineType, RECORDING_VERSION};
    pub use traces_kube::recording::pools::{has_spot_nodes, rent_from_pools};
}
