//! What a reader makes of a trace, as the cache stores it. The encoding lasts as long as the readers' code.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};

use cell::{Cell, Machine, MachineId};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::events::{Kinship, Usage};
use crate::format::Parents;
use crate::history::{Act, Decision, Family, History, Life, Outside, TaskNumber};
use crate::{Doctor, Example, FileRows, Finding, FindingKind, Trace, Workload};

#[derive(Serialize, Deserialize)]
pub(crate) struct ParsedCell(#[serde(with = "StoredTrace")] pub(crate) Trace);

#[derive(Serialize, Deserialize)]
pub(crate) struct ParsedHistory {
    #[serde(with = "StoredHistory")]
    pub(crate) history: History,
    pub(crate) parents: Parents,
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

#[derive(Serialize, Deserialize)]
#[serde(remote = "History")]
struct StoredHistory {
    source: String,
    cell: Cell,
    begin_us: u64,
    end_us: u64,
    lives: Vec<Life>,
    acts: Vec<Act>,
    outside: Vec<Outside>,
    families: Vec<Family>,
    absent: Vec<MachineId>,
    kinship: Kinship,
    usage: Option<Arc<Usage>>,
    gangs: bool,
    nodes: Arc<[Machine]>,
    decisions: Arc<[Decision]>,
    requested_us: Arc<BTreeMap<u64, u64>>,
    dependencies: BTreeMap<u64, Vec<u64>>,
    holds_never_ran: bool,
    generator: Option<String>,
    #[serde(with = "StoredDoctor")]
    doctor: Doctor,
    sha256: String,
    first_numbers: Vec<TaskNumber>,
}

/// The doctor's own form leaves out empty fields, which only JSON can tell.
#[derive(Serialize, Deserialize)]
#[serde(remote = "Doctor")]
struct StoredDoctor {
    files: Vec<FileRows>,
    #[serde(serialize_with = "store_findings", deserialize_with = "findings")]
    findings: Vec<Finding>,
    unread_kinds: BTreeMap<String, u64>,
    unread_files: Vec<String>,
}

fn store_findings<S: Serializer>(findings: &[Finding], serializer: S) -> Result<S::Ok, S::Error> {
    let fields = |Finding { kind, count, note, example }| (kind, count, note, example);
    serializer.collect_seq(findings.iter().cloned().map(fields))
}

fn findings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Finding>, D::Error> {
    let stored = Vec::<(FindingKind, u64, String, Example)>::deserialize(deserializer)?;
    let finding =
        |(kind, count, note, example)| Finding { kind, count, note: interned(note), example };
    Ok(stored.into_iter().map(finding).collect())
}

/// Returns a note for the life of the process. All notes are literals of the readers, so there are few.
fn interned(note: String) -> &'static str {
    static NOTES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut notes = NOTES.lock().unwrap_or_else(PoisonError::into_inner);
    notes.get(&*note).copied().unwrap_or_else(|| {
        let note = &*note.leak();
        notes.insert(note);
        note
    })
}
