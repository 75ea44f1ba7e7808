//! Histories as the trace cache stores them. The encoding lasts as long as the readers' code.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use cell::{Cell, CowChunks, CowVec, Job, Machine, MachineId};
use serde::de::{Error, SeqAccess, Visitor};
use serde::ser::SerializeSeq;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::doctor::Doctor;
use crate::history::pieces::Whole;
use crate::history::{Act, BatchLog, Decision, Family, History, Life, Outside, TaskNumber};
use crate::kinship::Kinship;
use crate::usage::Usage;

/// For `#[serde(with)]` on a [`History`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(remote = "History")]
pub struct StoredHistory {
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
    doctor: Doctor,
    sha256: String,
    first_numbers: Vec<TaskNumber>,
    #[serde(skip)]
    whole: Option<Whole>,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Cell")]
struct StoredCell {
    #[serde(serialize_with = "store_machines", deserialize_with = "machines")]
    machines: CowVec<Machine>,
    users: CowVec<String>,
    #[serde(serialize_with = "store_jobs", deserialize_with = "jobs")]
    jobs: CowChunks<Job>,
    kube: Option<Box<cell::kube::Objects>>,
    port_hosts: BTreeMap<MachineId, MachineId>,
}

/// Consecutive machines that differ only in their names. A catalogue has a hundred of each type.
#[derive(Serialize, Deserialize)]
struct MachineRun<'a> {
    first: Cow<'a, Machine>,
    other_names: Vec<Cow<'a, str>>,
}

fn store_machines<S: Serializer>(
    machines: &CowVec<Machine>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let are_alike = |a: &Machine, b: &Machine| {
        let Machine { name: _, capacity, attributes, rack, power, packages } = a;
        (capacity, attributes, rack, power, packages)
            == (&b.capacity, &b.attributes, &b.rack, &b.power, &b.packages)
    };
    let runs = machines.chunk_by(are_alike).map(|run| MachineRun {
        first: Cow::Borrowed(&run[0]),
        other_names: run[1..].iter().map(|machine| Cow::Borrowed(&*machine.name)).collect(),
    });
    runs.collect::<Vec<_>>().serialize(serializer)
}

fn machines<'de, D: Deserializer<'de>>(deserializer: D) -> Result<CowVec<Machine>, D::Error> {
    let runs = Vec::<MachineRun<'_>>::deserialize(deserializer)?;
    let mut machines = Vec::with_capacity(runs.iter().map(|run| 1 + run.other_names.len()).sum());
    for MachineRun { first, other_names } in runs {
        let first_row = machines.len();
        machines.push(first.into_owned());
        for name in other_names {
            machines.push(Machine { name: name.into_owned(), ..machines[first_row].clone() });
        }
    }
    Ok(machines.into())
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
