//! Events as the trace cache stores them. The encoding lasts as long as the readers' code.

use cell::{Bytes, GpuRequest, MilliCpu, Priority};
use serde::{Deserialize, Deserializer, Serialize};

use crate::events::{MachineEvent, MachineEventKind, TaskEvent, TaskEventKind};
use crate::keys::{TaskKey, TimeUs};
use crate::place::Place;
use crate::scale::Amounts;

/// An event of a machine.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredMachine(#[serde(with = "MachineFields")] pub MachineEvent);

/// An event of a task, without its user.
#[derive(Debug, Serialize, Deserialize)]
pub struct StoredTask(#[serde(with = "TaskFields")] pub TaskEvent);

// Places are left out: what is odd about a row has been reported before it is stored.
#[derive(Serialize, Deserialize)]
#[serde(remote = "MachineEvent")]
struct MachineFields {
    #[serde(skip)]
    place: Place,
    time: TimeUs,
    machine: u64,
    #[serde(with = "MachineKind")]
    kind: MachineEventKind,
    platform: String,
    #[serde(with = "AmountFields")]
    capacity: Amounts,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "MachineEventKind")]
enum MachineKind {
    Add,
    Remove,
    Update,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "TaskEvent")]
struct TaskFields {
    #[serde(skip)]
    place: Place,
    time: TimeUs,
    is_imputed: bool,
    task: TaskKey,
    machine: Option<u64>,
    kind: TaskEventKind,
    #[serde(skip)]
    user: Option<String>,
    priority: u8,
    #[serde(with = "AmountFields")]
    request: Amounts,
    different_machines: Option<bool>,
    exact_priority: Option<Priority>,
}

/// For `#[serde(with)]` on [`Amounts`].
#[derive(Debug, Serialize, Deserialize)]
#[serde(remote = "Amounts")]
pub struct AmountFields {
    #[serde(deserialize_with = "milli_cpu")]
    cpu: Option<MilliCpu>,
    #[serde(deserialize_with = "bytes")]
    ram: Option<Bytes>,
    #[serde(deserialize_with = "bytes")]
    disk: Option<Bytes>,
    gpu: GpuRequest,
    shares: [u64; 2],
    clipped_count: u32,
    largest: u64,
}

// The amounts' own readers also take text with units, which only a self-describing format can tell.
fn milli_cpu<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<MilliCpu>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(MilliCpu))
}

fn bytes<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Bytes>, D::Error> {
    Ok(Option::deserialize(deserializer)?.map(Bytes))
}
