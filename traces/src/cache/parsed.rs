//! What a reader makes of a trace, as the cache stores it. The encoding lasts as long as the readers' code.

use std::ops::Range;
use std::sync::Arc;

use cell::Cell;
use serde::{Deserialize, Serialize};
use traces_model::doctor::{Doctor, StoredDoctor};
use traces_model::extended_doctor::Notes;
use traces_model::extra_columns::ExtraColumns;
use traces_model::history::History;
use traces_model::history::stored::StoredHistory;

use crate::format::Parents;
use crate::trace::{Trace, Workload};

#[derive(Serialize, Deserialize)]
pub(crate) struct ParsedCell {
    #[serde(with = "StoredTrace")]
    pub(crate) trace: Trace,
    pub(crate) notes: Notes,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ParsedHistory {
    #[serde(with = "StoredHistory")]
    pub(crate) history: History,
    pub(crate) parents: Parents,
    /// The [bare rows](History::bare_rows), which the stored form of a history leaves out.
    pub(crate) bare_rows: Vec<Range<usize>>,
    /// The stored form leaves these out too.
    pub(crate) extra_columns: Arc<ExtraColumns>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Trace")]
struct StoredTrace {
    source: String,
    cell: Cell,
    workload: Workload,
    #[serde(with = "StoredDoctor")]
    doctor: Doctor,
    sha256: String,
}
