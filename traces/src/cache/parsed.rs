//! What a reader makes of a trace, as the cache stores it. The encoding lasts as long as the readers' code.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use cell::{Cell, CowChunks, CowVec, Job, Machine, MachineId};
use serde::de::{Error, SeqAccess, Visitor};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::events::{Kinship, Usage};
use crate::format::Parents;
use crate::history::{Act, BatchLog, Decision, Family, History, Life, Outside, TaskNumber};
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
    #[serde(with = "StoredCell")]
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
    log: BatchLog,
    dependencies: BTreeMap<u64, Vec<u64>>,
    holds_never_ran: bool,
    generator: Option<String>,
    #[serde(with = "StoredDoctor")]
    doctor: Doctor,
    sha256: String,
    first_numbers: Vec<TaskNumber>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Cell")]
struct StoredCell {
    machines: CowVec<Machine>,
    users: CowVec<String>,
    #[serde(serialize_with = "store_jobs", deserialize_with = "jobs")]
    jobs: CowChunks<Job>,
    kube: Option<Box<cell::kube::Objects>>,
    port_hosts: BTreeMap<MachineId, MachineId>,
}

/// A job, and if it is stored without tasks, the earlier job whose tasks it shares.
type StoredJob<'a> = (Cow<'a, Job>, Option<usize>);

fn store_jobs<S: Serializer>(jobs: &CowChunks<Job>, serializer: S) -> Result<S::Ok, S::Error> {
    let (mut owners, none) = (foldhash::HashMap::default(), CowVec::default());
    let mut all = serializer.serialize_seq(Some(jobs.len()))?;
    for (at, job) in jobs.iter().enumerate() {
        let stored: StoredJob<'_> = match *owners.entry(job.tasks.as_ptr()).or_insert(at) {
            owner if owner == at => (Cow::Borrowed(job), None),
            owner => (Cow::Owned(Job { tasks: none.clone(), ..job.clone() }), Some(owner)),
        };
        all.serialize_element(&stored)?;
    }
    all.end()
}

fn jobs<'de, D: Deserializer<'de>>(deserializer: D) -> Result<CowChunks<Job>, D::Error> {
    struct Jobs;
    impl<'de> Visitor<'de> for Jobs {
        type Value = CowChunks<Job>;

        fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
            f.write_str("jobs")
        }

        fn visit_seq<A: SeqAccess<'de>>(self, mut all: A) -> Result<Self::Value, A::Error> {
            let mut jobs = Self::Value::default();
            while let Some((job, owner)) = all.next_element::<StoredJob<'_>>()? {
                let mut job = job.into_owned();
                if let Some(owner) = owner {
                    let owner = jobs.get(owner).ok_or_else(|| A::Error::custom("no such job"))?;
                    job.tasks = owner.tasks.clone();
                }
                jobs.push(job);
            }
            Ok(jobs)
        }
    }
    deserializer.deserialize_seq(Jobs)
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ParsedDoctor(#[serde(with = "StoredDoctor")] pub(crate) Doctor);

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
