//! What a reader makes of a trace, as the cache stores it. The encoding lasts as long as the readers' code.

use cell::Cell;
use serde::{Deserialize, Serialize};
use traces_model::doctor::{Doctor, StoredDoctor};
use traces_model::extended_doctor::Notes;

use crate::trace::{Trace, Workload};

#[derive(Serialize, Deserialize)]
pub(crate) struct ParsedCell {
    #[serde(with = "StoredTrace")]
    pub(crate) trace: Trace,
    pub(crate) notes: Notes,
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
